//! Converts the section `[server.runtime.cloud_hypervisor]` to the configuration of the runtime.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use ring_types::Memory;

use crate::config::{SeccompError, VmConfig};
use crate::image::EngineAddress;
use crate::net::parse_range;

/// Maximum length of additional kernel parameters in bytes. On x86, Linux truncates all parameters at 2,048 bytes.
const MAX_CMDLINE: usize = 1024;

/// Maximum number of name servers. Resolvers use no more.
const MAX_SERVERS: usize = 3;

/// Values of the section as users write them. Missing keys have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// `enabled`. If missing, micro-VMs are enabled if the VMM program exists.
    pub enabled: Option<bool>,
    pub binary_path: Option<PathBuf>,
    pub firmware_path: Option<PathBuf>,
    pub kernel_path: Option<PathBuf>,
    /// `kernel_cmdline`: additional parameters for direct boot.
    pub kernel_cmdline: String,
    /// `kernel_modules`: paths in any order.
    pub kernel_modules: Vec<PathBuf>,
    pub virtiofsd_path: Option<PathBuf>,
    pub socket_dir: Option<PathBuf>,
    /// `seccomp`: `true`, `false` or `log`.
    pub seccomp: Option<String>,
    /// `network.enabled`. If missing, guests have a network.
    pub network: Option<bool>,
    /// `network.address_range`
    pub address_range: Option<String>,
    /// `network.dns`. None uses the name servers of the host.
    pub dns: Option<Vec<String>>,
    /// `images.engine`: an address or `none`.
    pub engine: Option<String>,
    /// `server.runtime.docker.host`: the engine if `images.engine` is missing.
    pub docker_host: Option<String>,
    /// `images.plain_http`: registries as `host:port`.
    pub plain_http: Vec<String>,
    /// `images.max_size`
    pub max_size: Option<String>,
}

/// A key with an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("server.runtime.cloud_hypervisor.{key}: {why}")]
pub struct SettingError {
    key: &'static str,
    why: String,
}

impl Settings {
    /// Returns the configuration of the runtime with its files in `data_dir`. Errors contain the key, the value and the expected
    /// format.
    pub fn config(&self, data_dir: &Path) -> Result<VmConfig, SettingError> {
        let mut config = VmConfig::new(data_dir);
        if let Some(binary) = &self.binary_path {
            config.binary.clone_from(binary);
        }
        if let Some(socket_dir) = &self.socket_dir {
            config.socket_dir = absolute("socket_dir", socket_dir)?;
        }
        let path = |key, path: Option<&Path>| path.map(|path| absolute(key, path)).transpose();
        config.kernel = path("kernel_path", self.kernel_path.as_deref())?;
        config.firmware = path("firmware_path", self.firmware_path.as_deref())?;
        config.cmdline = self.cmdline()?;
        config.modules = self.kernel_modules.iter().map(|path| absolute("kernel_modules", path)).collect::<Result<_, _>>()?;
        config.shares.program.clone_from(&self.virtiofsd_path);
        if let Some(seccomp) = &self.seccomp {
            config.seccomp = seccomp.parse().map_err(|error: SeccompError| setting_error("seccomp", error.to_string()))?;
        }
        self.network(&mut config)?;
        self.images(&mut config)?;
        Ok(config)
    }

    /// Returns whether micro-VMs are enabled on this host. The default depends on the VMM program.
    pub fn is_enabled(&self, config: &VmConfig) -> bool {
        self.enabled.unwrap_or_else(|| self.binary_path.is_some() || config.has_program())
    }

    /// Checks the additional kernel parameters: one line with printable characters. They follow the parameters of ring.
    fn cmdline(&self) -> Result<String, SettingError> {
        let words = self.kernel_cmdline.trim();
        let refuse = |reason: String| Err(setting_error("kernel_cmdline", reason));
        if !words.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
            return refuse("only printable ASCII characters are allowed".to_owned());
        }
        if words.len() > MAX_CMDLINE {
            return refuse(format!("{} bytes exceed the limit of {MAX_CMDLINE}", words.len()));
        }
        Ok(words.to_owned())
    }

    fn network(&self, config: &mut VmConfig) -> Result<(), SettingError> {
        let range = self.address_range.as_ref().map(|text| {
            let expected = "must be a private IPv4 network from /8 to /30, such as 10.99.0.0/16";
            parse_range(text).ok_or_else(|| setting_error("network.address_range", format!("'{text}' {expected}")))
        });
        let (range, dns) = (range.transpose()?, self.servers()?);
        if let Some(network) = &mut config.network {
            (network.range, network.dns) = (range, dns);
        }
        if self.network == Some(false) {
            config.network = None;
        }
        Ok(())
    }

    fn servers(&self) -> Result<Option<Vec<Ipv4Addr>>, SettingError> {
        let Some(servers) = &self.dns else { return Ok(None) };
        if servers.len() > MAX_SERVERS {
            return Err(setting_error(
                "network.dns",
                format!("{} name servers exceed the limit of {MAX_SERVERS}", servers.len()),
            ));
        }
        let parsed = servers.iter().map(|text| match text.parse::<Ipv4Addr>() {
            Ok(server) if !server.is_loopback() && !server.is_unspecified() => Ok(server),
            _ => Err(setting_error("network.dns", format!("'{text}' must be an IPv4 address that guests can reach"))),
        });
        parsed.collect::<Result<_, _>>().map(Some)
    }

    fn images(&self, config: &mut VmConfig) -> Result<(), SettingError> {
        config.images.engine = match self.engine.as_deref() {
            None | Some("") => match &self.docker_host {
                Some(address) if is_engine_address(address) => EngineAddress::Address(address.clone()),
                _ => EngineAddress::Default,
            },
            Some("none") => EngineAddress::None,
            Some(address) if is_engine_address(address) => EngineAddress::Address(address.to_owned()),
            Some(other) => {
                let expected = "must be 'none', unix:///path, /path, tcp://host:port or http://host:port";
                return Err(setting_error("images.engine", format!("'{other}' {expected}")));
            }
        };
        for registry in &self.plain_http {
            if registry.is_empty() || registry.contains(['/', ' ']) {
                return Err(setting_error(
                    "images.plain_http",
                    format!("'{registry}' must be a registry, such as registry.lan:5000"),
                ));
            }
        }
        config.images.plain_http.clone_from(&self.plain_http);
        if let Some(text) = &self.max_size {
            let size = text.parse::<Memory>().map_err(|error| setting_error("images.max_size", format!("'{text}': {error}")))?;
            if size.0 == 0 {
                return Err(setting_error("images.max_size", format!("'{text}' must be greater than 0")));
            }
            config.images.max_size = size.0;
        }
        Ok(())
    }
}

fn is_engine_address(address: &str) -> bool {
    ["/", "unix:///", "tcp://", "http://"].iter().any(|begin| address.starts_with(begin) && address.len() > begin.len())
}

/// Relative paths are rejected, because the working directory of an agent is not defined.
fn absolute(key: &'static str, path: &Path) -> Result<PathBuf, SettingError> {
    if path.is_absolute() {
        Ok(path.to_owned())
    } else {
        Err(setting_error(key, format!("'{}' must be an absolute path", path.display())))
    }
}

fn setting_error(key: &'static str, reason: String) -> SettingError {
    SettingError { key, why: reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Section in the configuration file.
    const SECTION: &str = "server.runtime.cloud_hypervisor";

    fn of(settings: &Settings) -> VmConfig {
        settings.config(Path::new("/data")).expect("a configuration")
    }

    #[test]
    fn omitted_keys_have_defaults() {
        let (config, plain) = (of(&Settings::default()), VmConfig::new("/data"));
        assert_eq!(format!("{config:?}"), format!("{plain:?}"));
    }

    #[test]
    fn every_key_is_applied() {
        let strings = |all: &[&str]| all.iter().map(|one| (*one).to_owned()).collect::<Vec<_>>();
        let config = of(&Settings {
            enabled: Some(true),
            binary_path: Some("ch".into()),
            firmware_path: Some("/f".into()),
            kernel_path: Some("/k".into()),
            kernel_cmdline: " nosmt mitigations=off ".to_owned(),
            kernel_modules: vec!["/m/a.ko".into(), "/m/b.ko".into()],
            virtiofsd_path: Some("/v".into()),
            socket_dir: Some("/s".into()),
            seccomp: Some("log".to_owned()),
            network: Some(true),
            address_range: Some("10.99.0.0/16".to_owned()),
            dns: Some(strings(&["192.0.2.1"])),
            engine: Some("unix:///x.sock".to_owned()),
            docker_host: Some("unix:///y.sock".to_owned()),
            plain_http: strings(&["registry.lan:5000"]),
            max_size: Some("2Gi".to_owned()),
        });
        assert_eq!((config.binary, config.firmware, config.kernel), ("ch".into(), Some("/f".into()), Some("/k".into())));
        assert_eq!(config.cmdline, "nosmt mitigations=off");
        assert_eq!(config.modules, [PathBuf::from("/m/a.ko"), "/m/b.ko".into()]);
        assert_eq!((config.shares.program, config.socket_dir), (Some("/v".into()), "/s".into()));
        assert_eq!(config.seccomp.to_string(), "log");
        let network = config.network.unwrap();
        assert_eq!((network.range, network.dns), (parse_range("10.99.0.0/16"), Some(vec![Ipv4Addr::new(192, 0, 2, 1)])));
        assert_eq!(config.images.engine, EngineAddress::Address("unix:///x.sock".to_owned()));
        assert_eq!((config.images.plain_http, config.images.max_size), (strings(&["registry.lan:5000"]), 2 << 30));
    }

    #[test]
    fn guests_may_have_no_network_and_images_no_engine() {
        let config = of(&Settings { network: Some(false), engine: Some("none".to_owned()), ..Settings::default() });
        assert!(config.network.is_none());
        assert_eq!(config.images.engine, EngineAddress::None);
        let docker = of(&Settings { docker_host: Some("tcp://h:1".to_owned()), ..Settings::default() });
        assert_eq!(docker.images.engine, EngineAddress::Address("tcp://h:1".to_owned()));
        // An empty list disables DNS, and a missing key uses the servers of the host.
        assert_eq!(of(&Settings { dns: Some(Vec::new()), ..Settings::default() }).network.unwrap().dns, Some(Vec::new()));
    }

    #[test]
    fn an_invalid_value_is_reported_with_its_key() {
        let text = |text: &str| Some(text.to_owned());
        let none = Settings::default;
        let cases = [
            (Settings { kernel_path: Some("vmlinux".into()), ..none() }, "kernel_path: 'vmlinux'"),
            (Settings { kernel_modules: vec!["a.ko".into()], ..none() }, "kernel_modules: 'a.ko'"),
            (Settings { kernel_cmdline: "a\nb".to_owned(), ..none() }, "kernel_cmdline: only printable"),
            (Settings { kernel_cmdline: "a".repeat(MAX_CMDLINE + 1), ..none() }, "kernel_cmdline: 1025 bytes"),
            (Settings { seccomp: text("yes"), ..none() }, "seccomp: 'yes'"),
            (Settings { address_range: text("8.8.8.0/24"), ..none() }, "network.address_range: '8.8.8.0/24'"),
            (Settings { address_range: text("10.0.0.0"), ..none() }, "network.address_range: '10.0.0.0'"),
            (Settings { dns: Some(vec!["127.0.0.53".to_owned()]), ..none() }, "network.dns: '127.0.0.53'"),
            (Settings { dns: Some(vec!["192.0.2.1".to_owned(); 4]), ..none() }, "network.dns: 4 name servers"),
            (Settings { engine: text("podman"), ..none() }, "images.engine: 'podman'"),
            (Settings { plain_http: vec!["http://x".to_owned()], ..none() }, "images.plain_http: 'http://x'"),
            (Settings { max_size: text("much"), ..none() }, "images.max_size: 'much'"),
            (Settings { max_size: text("0"), ..none() }, "images.max_size: '0'"),
        ];
        for (settings, wanted) in cases {
            let told = settings.config(Path::new("/data")).unwrap_err().to_string();
            assert!(told.starts_with(&format!("{SECTION}.{wanted}")), "{told}");
        }
    }

    #[test]
    fn micro_vms_are_enabled_by_configuration_or_an_installed_vmm() {
        let wanted = |settings: Settings| settings.is_enabled(&of(&settings));
        let nowhere = || Some(PathBuf::from("/no/such/program"));
        assert!(wanted(Settings { enabled: Some(true), ..Settings::default() }));
        assert!(wanted(Settings { binary_path: nowhere(), ..Settings::default() }));
        assert!(!wanted(Settings { enabled: Some(false), binary_path: nowhere(), ..Settings::default() }));
    }
}
