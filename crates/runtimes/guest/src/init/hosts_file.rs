//! Sets the host name and writes `/etc/hosts` and `/etc/resolv.conf`.

use std::fmt::Write as _;
use std::fs;
use std::net::IpAddr;

use ring_guest::{Network, WorkloadSpec};

pub(super) fn apply(start: &WorkloadSpec) -> Result<(), String> {
    if !start.hostname.is_empty() {
        let set = rustix::system::sethostname(start.hostname.as_bytes());
        set.map_err(|error| format!("cannot set the host name '{}': {error}", start.hostname))?;
        write_file("/etc/hostname", &format!("{}\n", start.hostname))?;
    }
    write_file("/etc/hosts", &hosts_text(&start.hostname, start.network.as_ref()))?;
    match start.network.as_ref().filter(|network| !network.dns.is_empty()) {
        Some(network) => write_file("/etc/resolv.conf", &resolv_conf_text(&network.dns, &network.search)),
        None => Ok(()),
    }
}

fn hosts_text(own: &str, network: Option<&Network>) -> String {
    let mut text = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n".to_owned();
    let addresses = network.map_or_default(|network| network.addresses.as_slice());
    let mut line = |address: &IpAddr, name: &str| {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{address} {name}");
    };
    if !own.is_empty() {
        for address in addresses {
            line(&address.address, own);
        }
        if addresses.is_empty() {
            line(&IpAddr::from([127, 0, 1, 1]), own);
        }
    }
    for (address, name) in network.map_or_default(|network| network.hosts.as_slice()) {
        line(address, name);
    }
    text
}

fn resolv_conf_text(servers: &[IpAddr], search: &[String]) -> String {
    let mut text = String::new();
    if !search.is_empty() {
        let _ = writeln!(text, "search {}", search.join(" "));
    }
    for server in servers {
        let _ = writeln!(text, "nameserver {server}");
    }
    text
}

/// Replaces symbolic links. The image may link to a file that a missing service would create.
fn write_file(path: &str, text: &str) -> Result<(), String> {
    let written = fs::create_dir_all("/etc").and_then(|()| {
        if fs::symlink_metadata(path).is_ok_and(|found| found.is_symlink()) {
            fs::remove_file(path)?;
        }
        fs::write(path, text)
    });
    written.map_err(|error| format!("cannot write {path}: {error}"))
}

#[cfg(test)]
mod tests {
    use ring_guest::Address;

    use super::*;

    #[test]
    fn files_contain_the_configured_values() {
        let address = Address { address: IpAddr::from([10, 0, 0, 2]), prefix: 24 };
        let network = Network {
            addresses: vec![address],
            hosts: vec![(IpAddr::from([10, 0, 0, 3]), "db".to_owned())],
            ..Network::default()
        };
        let localhost = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n";
        assert_eq!(hosts_text("web", Some(&network)), format!("{localhost}10.0.0.2 web\n10.0.0.3 db\n"));
        assert_eq!(hosts_text("web", None), format!("{localhost}127.0.1.1 web\n"));
        assert_eq!(hosts_text("", None), localhost);
        let servers = [IpAddr::from([10, 0, 0, 1]), IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1])];
        assert_eq!(resolv_conf_text(&servers, &["lan".to_owned()]), "search lan\nnameserver 10.0.0.1\nnameserver ::1\n");
    }
}
