//! Enables and disables IP forwarding on the host.
//!
//! A guest must not turn its host into a router. So when ring enables forwarding, it records the existing interfaces, and blocks
//! forwarding between them (see [`super::rules`]). After the last guest, ring disables forwarding, unless there are new
//! interfaces that may need it, or the tunnel of the cluster network.

use std::collections::BTreeSet;
use std::io;

use super::host::{HostNetwork, write_sysctl};

const SETTING: &str = "/proc/sys/net/ipv4/ip_forward";

/// Returns whether the host forwards packets.
pub(super) fn is_enabled() -> io::Result<bool> {
    Ok(std::fs::read_to_string(SETTING)?.trim() != "0")
}

pub(super) fn set_enabled(on: bool) -> io::Result<()> {
    write_sysctl("ipv4/ip_forward", if on { "1" } else { "0" })
}

/// Returns the names of all interfaces that do not belong to ring.
pub(super) async fn interfaces(host: &HostNetwork, taps: &str) -> io::Result<BTreeSet<String>> {
    let all = host.interfaces().await?;
    Ok(all.into_iter().map(|one| one.name).filter(|name| name != "lo" && !name.starts_with(taps)).collect())
}
