//! The files of the system service. Node commands of root use them too, so that a host has one configuration.

use std::env;
use std::path::Path;

use crate::sections::ingress::DEV_NODE_VARIABLE;

/// The configuration directory of the service.
pub(crate) const DIR: &str = "/etc/ring";
/// The configuration file of the service.
pub const SERVICE_CONFIG_FILE: &str = "/etc/ring/config.toml";
const ENVIRONMENT_FILE: &str = "/etc/ring/ring.env";
/// In the data directory. Each line is a further name or address for the certificate of the REST API.
pub const API_NAMES_FILE: &str = "api-names";
/// Has the time that workers get to leave this node at the next shutdown.
pub const PLANNED_REBOOT_FILE: &str = "/run/ring-reboot";

fn own_variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Whether node commands of this process use the files of the service. Another configuration directory stands for another node.
pub(crate) fn applies() -> bool {
    rustix::process::geteuid().is_root() && own_variable("RING_CONFIG_DIR").is_none() && own_variable(DEV_NODE_VARIABLE).is_none()
}

/// Whether this process belongs to root on a host with the units of ring.
pub fn has_service() -> bool {
    let folders = ["/etc/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"];
    applies() && folders.iter().any(|folder| Path::new(folder).join("ring-server.service").exists())
}

/// A variable for a node command: from the environment, else from `ring.env` of the service. An empty value counts as none.
pub fn node_variable(name: &str) -> Option<String> {
    own_variable(name).or_else(|| applies().then(|| service_variable(name))?)
}

/// A variable from `ring.env` of the service.
pub fn service_variable(name: &str) -> Option<String> {
    find_variable(&std::fs::read_to_string(ENVIRONMENT_FILE).ok()?, name)
}

/// As in systemd, the last assignment counts.
fn find_variable(text: &str, name: &str) -> Option<String> {
    let value = text.lines().filter_map(|line| line.split_once('=')).rfind(|(key, _)| key.trim() == name)?.1.trim();
    let unquoted = ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(value);
    (!unquoted.is_empty()).then(|| unquoted.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_read_as_systemd_reads_them() {
        let text = "# A=0\nA=1\r\n B = \"two words\" \nA='k=='\nC=\n";
        let found = ["A", "B", "C", "D"].map(|name| find_variable(text, name));
        assert_eq!(found, [Some("k==".to_owned()), Some("two words".to_owned()), None, None]);
    }
}
