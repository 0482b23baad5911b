//! Reads the `resolv.conf` of the host.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV6};
use std::path::{Path, PathBuf};

use resolv_conf::{Config, ScopedIp};

use super::{HostResolver, PORT};

pub(super) fn path() -> PathBuf {
    std::env::var_os("RING_NETWORK_RESOLV_CONF").map_or_else(|| PathBuf::from("/etc/resolv.conf"), PathBuf::from)
}

/// The current name servers and search domains of the host.
pub(crate) fn host_resolver() -> HostResolver {
    read(&path(), PORT)
}

/// The servers behind the stub of systemd-resolved. None if the host does not use the stub.
pub(crate) fn upstream_servers() -> Vec<SocketAddr> {
    let uses_stub = host_resolver().servers.contains(&SocketAddr::from(([127, 0, 0, 53], PORT)));
    if uses_stub { read(Path::new("/run/systemd/resolve/resolv.conf"), PORT).servers } else { Vec::new() }
}

/// Like the C library, this skips invalid lines, and uses the loopback address if the file names no server.
pub(super) fn read(path: &Path, port: u16) -> HostResolver {
    let (config, _) = Config::parse_with_errors(&std::fs::read(path).unwrap_or_default());
    let mut servers: Vec<_> = config.nameservers.iter().map(|server| socket_address(server, port)).collect();
    if servers.is_empty() {
        servers.push(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    }
    let search = config.get_last_search_or_domain().map(|domain| domain.trim_end_matches('.').to_owned());
    HostResolver { servers, search: search.filter(|domain| !domain.is_empty()).collect() }
}

fn socket_address(server: &ScopedIp, port: u16) -> SocketAddr {
    match server {
        ScopedIp::V4(address) => SocketAddr::from((*address, port)),
        ScopedIp::V6(address, scope) => {
            SocketAddrV6::new(*address, port, 0, scope.as_deref().and_then(interface_index).unwrap_or(0)).into()
        }
    }
}

fn interface_index(scope: &str) -> Option<u32> {
    scope.parse().ok().or_else(|| std::fs::read_to_string(format!("/sys/class/net/{scope}/ifindex")).ok()?.trim().parse().ok())
}
