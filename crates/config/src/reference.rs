//! Generates the reference of `config.toml`.

/// A key of the configuration file.
pub(super) struct Key {
    name: &'static str,
    /// Type and notation of the value.
    kind: &'static str,
    default: &'static str,
    what: &'static str,
    /// An example value in TOML. A test checks that the key is read.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test reads it"))]
    example: &'static str,
}

pub(super) const fn key(
    name: &'static str,
    kind: &'static str,
    default: &'static str,
    what: &'static str,
    example: &'static str,
) -> Key {
    Key { name, kind, default, what, example }
}

const KEYS: &[Key] = &[
    key("contexts.NAME.current", "boolean", "false", "whether this is the current context", "true"),
    key(
        "contexts.NAME.host",
        "string",
        "127.0.0.1",
        "control nodes, comma separated; `RING_HOST` has priority; with `0.0.0.0`, the first `ring server start` listens on all addresses",
        "\"10.0.0.1,10.0.0.2\"",
    ),
    key(
        "contexts.NAME.namespace",
        "name",
        "default",
        "namespace of new objects that name none; `-n` has priority; `ring context set-namespace` sets this key",
        "\"shop\"",
    ),
    key(
        "contexts.NAME.api.scheme",
        "`auto`, `http` or `https`",
        "auto",
        "scheme of addresses without a scheme; `auto` means `http` on loopback and `https` elsewhere",
        "\"https\"",
    ),
    key("contexts.NAME.api.port", "integer", "3030", "port of addresses without a port", "4040"),
    key(
        "contexts.NAME.api.ca_fingerprint",
        "string",
        "",
        "SHA-256 fingerprints of the trusted certificate authorities, comma separated; `ring login` sets this key; `RING_CA_FINGERPRINT` has priority",
        "\"ab12\"",
    ),
    key(
        "contexts.NAME.api.ca_file",
        "path",
        "",
        "PEM file with the trusted certificate authorities; `RING_CA_FILE` has priority",
        "\"/x.pem\"",
    ),
    key("server.scheduler.interval", "duration, or seconds", "30s", "interval of full reconciliations", "\"10s\""),
    key(
        "server.members.remove_dead_after",
        "duration, or seconds; 10 s or more",
        "never",
        "time without contact to the leader after which a control node is removed from the cluster, if the others keep a quorum; set it on all control nodes",
        "\"24h\"",
    ),
    key(
        "server.agent.drain_on_stop",
        "duration, or seconds",
        "never",
        "drain this node when its agent stops; instances that remain after this time are stopped",
        "\"10m\"",
    ),
    key(
        "server.agent.gpus",
        "list of NVIDIA UUIDs or indexes, CDI names and device paths",
        "",
        "[GPUs](../how-to/devices.md#gpus) that this node offers; without this key, the agent detects NVIDIA GPUs",
        "[\"/dev/dri/renderD128\"]",
    ),
    key(
        "server.upgrade.hold",
        "boolean",
        "false",
        "do not raise the cluster version while this control node is the leader, so that a downgrade stays possible; set it on all control nodes",
        "true",
    ),
    key("server.runtime.docker.enabled", "boolean", "if found", "use Docker", "true"),
    key(
        "server.runtime.docker.host",
        "string",
        "unix:///var/run/docker.sock",
        "address of the Docker engine",
        "\"unix:///x.sock\"",
    ),
    key("server.runtime.podman.enabled", "boolean", "if found", "use Podman", "true"),
    key(
        "server.runtime.podman.host",
        "string",
        "socket of the user, else of the system",
        "address of the Podman service",
        "\"unix:///x.sock\"",
    ),
    key(
        "server.runtime.docker.log_max_size",
        "bytes, or a size like `20Mi`",
        "10Mi",
        "maximum size of one log file of a container; `0` uses the settings of Docker",
        "\"20Mi\"",
    ),
    key("server.runtime.docker.log_max_files", "integer", "3", "number of log files that a container keeps", "5"),
    key("server.runtime.podman.log_max_size", "bytes, or a size like `20Mi`", "10Mi", "the same for Podman", "\"20Mi\""),
    key("server.runtime.podman.log_max_files", "integer", "3", "the same for Podman", "5"),
    key(
        "server.runtime.docker.external_volumes",
        "list of `NAMESPACE/NAME`",
        "",
        "volumes whose data is in the existing Docker volume `NAME`; ring never creates or deletes these Docker volumes",
        "[\"production/db-data\"]",
    ),
    key(
        "server.runtime.podman.external_volumes",
        "list of `NAMESPACE/NAME`",
        "",
        "the same for Podman",
        "[\"production/db-data\"]",
    ),
    key(
        "server.runtime.process.enabled",
        "boolean",
        "true",
        "use the built-in process runtime; drain the node before you set `false`",
        "false",
    ),
    key("server.runtime.cloud_hypervisor.enabled", "boolean", "if found", "use Cloud Hypervisor", "true"),
    key("server.runtime.cloud_hypervisor.binary_path", "path", "from PATH", "path of Cloud Hypervisor", "\"/x\""),
    key("server.runtime.cloud_hypervisor.firmware_path", "path", "", "firmware that boots disk images", "\"/x\""),
    key(
        "server.runtime.cloud_hypervisor.kernel_path",
        "path",
        "",
        "kernel for direct boot: for OCI images, and for disk images if there is no firmware",
        "\"/x\"",
    ),
    key(
        "server.runtime.cloud_hypervisor.kernel_cmdline",
        "string",
        "",
        "additional kernel arguments, at most 1,024 bytes",
        "\"mitigations=off\"",
    ),
    key(
        "server.runtime.cloud_hypervisor.kernel_modules",
        "list of paths",
        "",
        "kernel modules, in any order, that are loaded before an OCI image starts; needed if drivers are not built into the kernel",
        "[\"/x.ko\"]",
    ),
    key(
        "server.runtime.cloud_hypervisor.virtiofsd_path",
        "path",
        "from PATH, else the usual directories",
        "path of `virtiofsd`, which shares volumes and bind mounts with guests",
        "\"/x\"",
    ),
    key("server.runtime.cloud_hypervisor.socket_dir", "path", "in the data directory", "directory for the VMM sockets", "\"/x\""),
    key(
        "server.runtime.cloud_hypervisor.seccomp",
        "`true`, `false` or `log`",
        "true",
        "system call filter of the VMM",
        "\"log\"",
    ),
    key(
        "server.runtime.cloud_hypervisor.network.enabled",
        "boolean",
        "true",
        "give guests a network; without it, they cannot publish ports or open connections",
        "false",
    ),
    key(
        "server.runtime.cloud_hypervisor.network.address_range",
        "private IPv4 network, from /8 to /30",
        "the first unused one of a few private networks",
        "range of guest addresses, with four addresses for each guest; a change has no effect while there are instances",
        "\"10.99.0.0/16\"",
    ),
    key(
        "server.runtime.cloud_hypervisor.network.dns",
        "list of IPv4 addresses, at most 3",
        "name servers of the host that guests can reach",
        "name servers of the guests",
        "[\"192.0.2.53\"]",
    ),
    key(
        "server.runtime.cloud_hypervisor.images.engine",
        "address, or `none`",
        "server.runtime.docker.host",
        "Docker engine whose images have priority over registries; with `none`, all images come from registries",
        "\"none\"",
    ),
    key(
        "server.runtime.cloud_hypervisor.images.plain_http",
        "list of `host:port`",
        "",
        "registries without TLS, in addition to those on loopback",
        "[\"registry.lan:5000\"]",
    ),
    key(
        "server.runtime.cloud_hypervisor.images.max_size",
        "bytes, or a size like `8Gi`",
        "32Gi",
        "maximum total size of the files of one image",
        "\"8Gi\"",
    ),
    key(
        "server.network.enabled",
        "boolean",
        "true, except on loopback",
        "whether this host takes part in the cluster network; `RING_NETWORK` has priority",
        "false",
    ),
    key(
        "server.network.port",
        "integer",
        "first free port from 3032",
        "UDP port of the tunnel; `RING_NETWORK_PORT` has priority",
        "4000",
    ),
    key(
        "server.network.endpoint",
        "`IP` or `IP:PORT`",
        "",
        "address of the tunnel that other nodes try first; `RING_NETWORK_ENDPOINT` has priority",
        "\"192.0.2.1\"",
    ),
    key(
        "server.network.mtu",
        "integer",
        "MTU of the uplink - 80, at most 1420",
        "largest packet inside the tunnel, from 576 to 8920; `RING_NETWORK_MTU` has priority",
        "1300",
    ),
    key(
        "server.network.device",
        "`auto`, `kernel` or `userspace`",
        "auto",
        "implementation of WireGuard; `auto` prefers the kernel; `RING_NETWORK_DEVICE` has priority",
        "\"kernel\"",
    ),
    key(
        "server.ingress.address",
        "IP address",
        "all; 127.0.0.1 for ring dev",
        "address at which an ingress node listens; `RING_INGRESS_ADDRESS` has priority",
        "\"192.0.2.1\"",
    ),
    key(
        "server.ingress.http_port",
        "integer",
        "80",
        "port of an ingress node for HTTP; `RING_INGRESS_HTTP_PORT` has priority",
        "8080",
    ),
    key(
        "server.ingress.https_port",
        "integer",
        "443",
        "port of an ingress node for HTTPS; `RING_INGRESS_HTTPS_PORT` has priority",
        "8443",
    ),
    key(
        "server.ingress.access_log",
        "boolean",
        "true",
        "whether an ingress node writes an access log; `RING_INGRESS_ACCESS_LOG` has priority",
        "false",
    ),
    key(
        "server.ingress.threads",
        "integer",
        "number of cores",
        "threads that serve requests, from 1 to 256; `RING_INGRESS_THREADS` has priority",
        "2",
    ),
    key(
        "server.webhooks.allow_local",
        "boolean",
        "false",
        "allow webhooks to loopback addresses of the control node; set it on all control nodes",
        "true",
    ),
    key(
        "server.webhooks.ca_file",
        "path",
        "",
        "PEM file with certificate authorities that HTTPS webhooks trust in addition to those of the host; set it on all control nodes",
        "\"/x.pem\"",
    ),
    key("server.dashboard.enabled", "boolean", "true", "serve the [dashboard](../how-to/dashboard.md) at `/ui/`", "false"),
    key(
        "server.dashboard.listen_address",
        "`IP:PORT`",
        "address of the REST API",
        "separate address for browsers, which also serves the REST API; `server.tls` and `server.limits` apply; use the same port on all control nodes; an unusable address is an error in the log",
        "\"0.0.0.0:8443\"",
    ),
    key(
        "server.tls.mode",
        "`auto`, `cluster` or `plain`",
        "auto",
        "TLS of the REST API: `auto` uses TLS except on loopback, `cluster` uses TLS on all addresses, `plain` uses plain HTTP on all addresses (like `--plain-http`)",
        "\"cluster\"",
    ),
    key(
        "server.tls.certificate",
        "path",
        "issued by the cluster",
        "PEM file with a certificate for the REST API and its chain; ring reloads it after a change",
        "\"/x.pem\"",
    ),
    key("server.tls.key", "path", "", "PEM file with the key of that certificate", "\"/x.key\""),
    key(
        "server.tls.names",
        "list of strings",
        "",
        "additional names of this host in the certificate that the cluster issues",
        "[\"ring.example.com\"]",
    ),
    key("server.limits.connections", "integer", "4096", "open connections to the REST API", "9"),
    key(
        "server.limits.connections_per_address",
        "integer",
        "2048",
        "open connections from one address (for IPv6, from one /64 network)",
        "9",
    ),
    key("server.limits.handshakes_per_second", "integer", "200", "new TLS connections per second from one address", "9"),
    key("server.limits.requests_per_second", "integer", "2000", "requests per second with one token; `0`: no limit", "9"),
    key(
        "server.limits.anonymous_requests_per_second",
        "integer",
        "100",
        "requests per second without a valid token from one address; `0`: no limit",
        "9",
    ),
    key(
        "server.limits.streams_per_token",
        "integer",
        "64",
        "open log, event and exec streams with one token; `0`: no limit",
        "9",
    ),
    key(
        "server.security.default_level",
        "`privileged`, `baseline` or `restricted`",
        "privileged",
        "[security level](security-model.md#security-levels) of namespaces without their own level; set it on all control nodes",
        "\"baseline\"",
    ),
    key(
        "server.security.allowed_capabilities",
        "list of capabilities",
        "",
        "on nodes: if set, `cap_add` can contain only these capabilities, and privileged containers need `ALL`",
        "[\"NET_ADMIN\"]",
    ),
    key(
        "server.security.allowed_host_paths",
        "list of `/path` and `server:/path`",
        "",
        "on control nodes: host paths, devices and NFS exports that every namespace may mount, regardless of its level; on nodes: if set, instances can mount only these host paths, and symbolic links cannot lead outside them",
        "[\"/srv/data\"]",
    ),
];

fn keys() -> impl Iterator<Item = &'static Key> {
    KEYS.iter().chain(super::images::KEYS).chain(super::telemetry::KEYS.into_iter().flatten())
}

/// Returns whether the configuration has a value at this path. The path of a context contains `NAME`.
pub(super) fn is_key(path: &str) -> bool {
    keys().any(|key| key.name == path)
}

/// Returns whether the configuration has a section at this path.
pub(super) fn is_section(path: &str) -> bool {
    keys().any(|key| key.name.strip_prefix(path).is_some_and(|rest| rest.starts_with('.')))
}

/// Returns the reference of the configuration file in Markdown.
pub fn configuration_reference() -> String {
    let rows = keys().map(|key| {
        let default = if key.default.is_empty() { String::new() } else { format!("`{}`", key.default) };
        format!("| `{}` | {} | {default} | {} |", key.name, key.kind, key.what)
    });
    let table = rows.collect::<Vec<_>>().join("\n");
    format!(
        "# Configuration file\n\n\
         Do not edit this file. To generate it, run `RING_UPDATE_DOCS=1 cargo test -p ring-cli reference::`.\n\n\
         `ring init` writes the TOML file `config.toml` to the configuration directory. All keys are optional. Unknown keys, such as\n\
         `user.salt` of earlier releases, have no effect. `ring doctor` and the log of a node list them.\n\n\
         | key | value | default | description |\n|---|---|---|---|\n{table}\n"
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;
    use crate::config::ConfigFile;

    #[test]
    fn every_key_of_the_reference_is_read() {
        for key in keys() {
            let text = format!("{} = {}", key.name, key.example);
            let file = ConfigFile::parse(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
            let base: ConfigFile = toml::from_str(if key.name.starts_with("contexts") { "[contexts.NAME]" } else { "" }).unwrap();
            assert_ne!(file, base, "{text} has no effect");
            assert!(file.unknown_keys().is_empty(), "{text} is not a known key");
        }
    }

    #[test]
    fn every_key_that_is_read_is_in_the_reference() {
        let file: ConfigFile = toml::from_str("[contexts.NAME]").unwrap();
        let mut found = BTreeSet::new();
        collect("", &serde_json::to_value(file).unwrap(), &mut found);
        let known: BTreeSet<_> = keys().map(|key| key.name.to_owned()).collect();
        assert_eq!(found, known);
    }

    fn collect(path: &str, value: &Value, found: &mut BTreeSet<String>) {
        match value {
            Value::Object(map) => {
                for (key, value) in map {
                    let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                    collect(&path, value, found);
                }
            }
            _ => {
                found.insert(path.to_owned());
            }
        }
    }
}
