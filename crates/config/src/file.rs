//! Structure of `config.toml`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ring_api::client::BY_HOST;
use ring_types::{Memory, Name, SecurityLevel, Span};
use serde::{Deserialize, Serialize};

use super::dashboard::DashboardSection;
use super::images::ImagesSection;
use super::ingress::IngressSection;
use super::network::NetworkSection;
use super::telemetry::{TelemetrySection, error_message};
use super::unknown_keys::unknown_keys;
use super::values::{namespaced_names, port, span, word_or_bool};
use crate::error::CliError;
use crate::suggest::closest_name;

/// The configuration file. Missing keys have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigFile {
    /// The clusters that this user can select.
    pub contexts: BTreeMap<String, ContextSection>,
    /// Settings of the node and the control node on this host.
    pub server: ServerSection,
    #[serde(skip)]
    unknown_keys: Vec<String>,
}

/// `[contexts.NAME]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContextSection {
    /// True for the current context.
    pub current: bool,
    /// Control nodes, comma separated.
    pub host: String,
    /// Namespace of new objects that name none.
    pub namespace: Option<Name>,
    /// Scheme, port and trusted authority.
    pub api: ApiSection,
}

impl ContextSection {
    /// Creates a context for these control nodes.
    pub(crate) fn at(host: String, api: ApiSection) -> Self {
        Self { current: false, host, namespace: None, api }
    }
}

/// The keys `api` of a context.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ApiSection {
    /// `http`, `https` or `auto`. `auto` means `http` on loopback and `https` elsewhere.
    pub scheme: String,
    /// Port of the REST API.
    #[serde(deserialize_with = "port")]
    pub port: u16,
    /// SHA-256 fingerprints of the trusted certificate authorities, comma separated.
    pub ca_fingerprint: Option<String>,
    /// PEM file with the trusted certificate authorities.
    pub ca_file: Option<PathBuf>,
}

impl Default for ApiSection {
    fn default() -> Self {
        Self { scheme: BY_HOST.to_owned(), port: ring_api::API_PORT, ca_fingerprint: None, ca_file: None }
    }
}

/// `[server]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerSection {
    /// Interval of full reconciliations.
    pub scheduler: SchedulerSection,
    /// Removal of dead control nodes.
    pub members: MembersSection,
    /// The agent on this host.
    pub agent: AgentSection,
    /// The clean-up of images on this host.
    pub images: ImagesSection,
    /// The cluster network on this host.
    pub network: NetworkSection,
    /// The ingress on this host.
    pub ingress: IngressSection,
    /// Upgrades of the cluster.
    pub upgrade: UpgradeSection,
    /// The runtimes on this host.
    pub runtime: RuntimeSection,
    /// Deliveries to webhooks.
    pub webhooks: WebhooksSection,
    /// TLS of the REST API.
    pub tls: TlsSection,
    /// Connection and rate limits of the REST API.
    pub limits: LimitsSection,
    /// Access of instances to hosts.
    pub security: SecuritySection,
    /// The dashboard.
    pub dashboard: DashboardSection,
    /// The export of traces, metrics and logs.
    pub telemetry: TelemetrySection,
}

/// `[server.security]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SecuritySection {
    /// Security level of namespaces without their own level.
    pub default_level: Option<SecurityLevel>,
    /// On control nodes: host paths and NFS exports that every namespace may mount. On nodes: if set, the only paths that
    /// instances may mount.
    pub allowed_host_paths: Option<Vec<String>>,
    /// On nodes: if set, the only capabilities that containers may add.
    pub allowed_capabilities: Option<Vec<String>>,
}

/// `[server.scheduler]`
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SchedulerSection {
    /// Time between two full reconciliations.
    #[serde(deserialize_with = "span")]
    pub interval: Option<Span>,
}

/// `[server.members]`
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MembersSection {
    /// Time without contact to the leader after which a control node is removed from the cluster.
    #[serde(deserialize_with = "span")]
    pub remove_dead_after: Option<Span>,
}

/// `[server.agent]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentSection {
    /// If set, a stopping agent drains its node first. After this time, the remaining instances are stopped.
    #[serde(deserialize_with = "span")]
    pub drain_on_stop: Option<Span>,
    /// Ids of the GPUs that the node offers. None: the agent detects NVIDIA GPUs.
    pub gpus: Option<Vec<String>>,
    /// Free disk space below which the node reports disk pressure.
    pub min_free_disk: Option<Memory>,
}

/// `[server.upgrade]`
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct UpgradeSection {
    /// Keeps the cluster version while this control node is the leader.
    pub hold: bool,
}

/// `[server.runtime]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuntimeSection {
    /// Docker.
    pub docker: DockerSection,
    /// Podman.
    pub podman: DockerSection,
    /// Cloud Hypervisor.
    pub cloud_hypervisor: CloudHypervisorSection,
    /// The built-in process runtime.
    pub process: ProcessSection,
}

/// `[server.runtime.process]`
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProcessSection {
    /// Whether to use the runtime. The default is true.
    pub enabled: Option<bool>,
}

/// `[server.runtime.docker]` and `[server.runtime.podman]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DockerSection {
    /// Whether to use the engine. By default, it is used if `host` is set or the default socket exists.
    pub enabled: Option<bool>,
    /// Address of the engine, such as `unix:///var/run/docker.sock`.
    pub host: Option<String>,
    /// Maximum size of one log file of a container. `0` uses the settings of the engine.
    pub log_max_size: Option<Memory>,
    /// Number of log files that a container keeps.
    pub log_max_files: Option<u32>,
    /// Volumes as `NAMESPACE/NAME` whose data is in the existing volume `NAME` of the engine.
    #[serde(deserialize_with = "namespaced_names")]
    pub external_volumes: Vec<String>,
}

/// `[server.runtime.cloud_hypervisor]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CloudHypervisorSection {
    /// Whether to use micro-VMs.
    pub enabled: Option<bool>,
    /// Path of Cloud Hypervisor.
    pub binary_path: Option<PathBuf>,
    /// Firmware that boots disk images.
    pub firmware_path: Option<PathBuf>,
    /// Kernel for direct boot.
    pub kernel_path: Option<PathBuf>,
    /// Additional kernel arguments.
    pub kernel_cmdline: String,
    /// Paths of kernel modules.
    pub kernel_modules: Vec<PathBuf>,
    /// Path of `virtiofsd`, which shares directories with guests.
    pub virtiofsd_path: Option<PathBuf>,
    /// Directory for the sockets of the VMMs.
    pub socket_dir: Option<PathBuf>,
    /// System call filter of the VMMs: `true`, `false` or `log`.
    #[serde(deserialize_with = "word_or_bool")]
    pub seccomp: Option<String>,
    /// Network of the guests.
    pub network: GuestNetworkSection,
    /// Sources of images.
    pub images: GuestImagesSection,
}

/// `[server.runtime.cloud_hypervisor.network]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GuestNetworkSection {
    /// Whether guests have a network.
    pub enabled: Option<bool>,
    /// The range of guest addresses.
    pub address_range: Option<String>,
    /// Name servers of the guests.
    pub dns: Option<Vec<String>>,
}

/// `[server.runtime.cloud_hypervisor.images]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GuestImagesSection {
    /// Docker engine whose images have priority over registries, or `none`.
    pub engine: Option<String>,
    /// Registries without TLS.
    pub plain_http: Vec<String>,
    /// Maximum total size of the files of one image.
    pub max_size: Option<String>,
}

/// `[server.webhooks]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct WebhooksSection {
    /// Whether webhooks can use loopback addresses.
    pub allow_local: bool,
    /// PEM file with additional trusted authorities for webhooks.
    pub ca_file: Option<PathBuf>,
}

/// TLS mode of the REST API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TlsMode {
    /// TLS, and plain HTTP on loopback.
    #[default]
    Auto,
    /// TLS on all addresses, with a certificate of the cluster's authority.
    Cluster,
    /// Plain HTTP on all addresses.
    Plain,
}

/// `[server.tls]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TlsSection {
    /// TLS mode if no certificate is configured.
    pub mode: TlsMode,
    /// PEM file with a custom certificate and its chain.
    pub certificate: Option<PathBuf>,
    /// PEM file with the key of that certificate.
    pub key: Option<PathBuf>,
    /// Additional names in the certificate of the cluster's authority.
    pub names: Vec<String>,
}

/// `[server.limits]`
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsSection {
    /// Maximum number of open connections.
    pub connections: Option<usize>,
    /// Maximum number of open connections of one address.
    pub connections_per_address: Option<usize>,
    /// Maximum rate of new TLS connections of one address.
    pub handshakes_per_second: Option<u32>,
    /// Maximum rate of requests with one token.
    pub requests_per_second: Option<u32>,
    /// Maximum rate of requests without a valid token from one address.
    pub anonymous_requests_per_second: Option<u32>,
    /// Maximum number of open streams of one token.
    pub streams_per_token: Option<u32>,
}

impl ConfigFile {
    /// The error for an unknown context, with the closest existing name.
    pub(crate) fn no_context(&self, name: &str) -> CliError {
        CliError::NotFound { kind: "context", wanted: name.to_owned(), near: closest_name(name, self.contexts.keys()) }
    }

    /// Reads the file. A missing file counts as empty.
    pub(crate) fn load(path: &Path) -> Result<Self, CliError> {
        let text = match std::fs::read_to_string(path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(source) => return Err(CliError::Read { path: path.to_owned(), source }),
        };
        Self::parse(&text).map_err(|message| CliError::Config { path: path.to_owned(), message })
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        // Windows editors write a byte order mark at the beginning of a file.
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let message = |error: toml::de::Error| error_message(text, &error);
        let file: Self = toml::from_str(text).map_err(message)?;
        Ok(Self { unknown_keys: unknown_keys(&toml::from_str(text).map_err(message)?), ..file })
    }

    /// Keys that ring does not know and ignores, such as those of older releases.
    pub fn unknown_keys(&self) -> &[String] {
        &self.unknown_keys
    }

    /// Port of the REST API in the current context. `None` without a context.
    pub fn api_port(&self) -> Option<u16> {
        self.context(None).map(|(_, context)| context.api.port)
    }

    /// The context with this name. Without a name: the current context, or the first one if none is marked.
    pub(crate) fn context(&self, name: Option<&str>) -> Option<(&str, &ContextSection)> {
        let found = match name {
            Some(name) => self.contexts.get_key_value(name),
            None => self.contexts.iter().find(|(_, c)| c.current).or_else(|| self.contexts.iter().next()),
        };
        found.map(|(name, context)| (name.as_str(), context))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_file_is_read_and_unknown_keys_are_reported() {
        let text = r#"
[contexts.default]
current = true
host = "127.0.0.1"
api.scheme = "http"
api.port = 3030
user.salt = "x"

[server.scheduler]
interval = 10

[server.runtime.docker]
enabled = true
host = "unix:///var/run/docker.sock"

[misc]
a = 1
"#;
        let file = ConfigFile::parse(text).unwrap();
        assert_eq!(file.context(None).unwrap().1.host, "127.0.0.1");
        assert_eq!(file.server.scheduler.interval, Some(Span::seconds(10)));
        assert_eq!(file.server.runtime.docker.enabled, Some(true));
        assert_eq!(file.unknown_keys(), ["contexts.default.user", "misc"]);
    }

    #[test]
    fn micro_vm_settings_are_read_and_invalid_ones_are_reported() {
        let section = "[server.runtime.cloud_hypervisor]\n";
        let of = |text: &str| ConfigFile::parse(&format!("{section}{text}"));
        let written = of("seccomp = false\nkernel_modules = [\"/m/a.ko\"]\nnetwork = { enabled = false }\n").unwrap();
        let read = written.server.runtime.cloud_hypervisor;
        assert_eq!((read.seccomp.as_deref(), read.network.enabled), (Some("false"), Some(false)));
        assert_eq!(read.kernel_modules, [PathBuf::from("/m/a.ko")]);
        assert_eq!(of("seccomp = \"log\"").unwrap().server.runtime.cloud_hypervisor.seccomp.as_deref(), Some("log"));
        assert!(of("network.adress_range = \"10.0.0.0/8\"").unwrap_err().contains("adress_range"));
        assert!(of("images.engines = \"none\"").unwrap_err().contains("engines"));
    }

    #[test]
    fn a_port_may_be_quoted() {
        let port = |written: &str| ConfigFile::parse(&format!("\u{feff}[contexts.a]\nhost='x'\napi.port = {written}\n"));
        for written in ["3031", "\"3031\"", "' 3031 '"] {
            assert_eq!(port(written).unwrap().api_port(), Some(3031), "{written}");
        }
        for written in ["0", "70000", "\"x\"", "-1"] {
            let told = port(written).unwrap_err();
            assert!(told.contains("is not a port") && told.contains(written.trim_matches('"')), "{told}");
        }
    }

    #[test]
    fn access_to_hosts_is_read_and_a_mistake_is_no_silent_default() {
        let security = |text: &str| ConfigFile::parse(text).map(|file| file.server.security);
        let read = security("[server.security]\ndefault_level = \"baseline\"\nallowed_host_paths = [\"/srv\"]\n").unwrap();
        assert_eq!(read.default_level, Some(SecurityLevel::Baseline));
        assert_eq!(read.allowed_host_paths, Some(vec!["/srv".to_owned()]));
        assert_eq!(security("").unwrap(), SecuritySection::default());
        for wrong in ["default_level = \"strict\"", "default_levl = \"baseline\"", "allowed_host_paths = \"/srv\""] {
            assert!(security(&format!("[server.security]\n{wrong}\n")).is_err(), "{wrong}");
        }
        assert!(ConfigFile::parse("[server.runtime.process]\nenable = false\n").is_err());
    }

    #[test]
    fn the_current_context_is_the_one_marked() {
        let file = ConfigFile::parse("[contexts.a]\nhost='x'\n[contexts.b]\nhost='y'\ncurrent=true\n").unwrap();
        assert_eq!(file.context(None).unwrap().0, "b");
        assert_eq!(file.context(Some("a")).unwrap().0, "a");
        assert!(file.context(Some("c")).is_none());
    }
}
