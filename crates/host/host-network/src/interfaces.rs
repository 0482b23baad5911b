//! Tells from the name of a network interface who owns it.

use std::collections::BTreeSet;
use std::{fs, io};

use ring_types::network::{INTERFACE, STAND_IN_INTERFACE};

/// The owner of an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InterfaceKind {
    /// The administrator has configured it, such as an uplink.
    Host,
    /// The tunnel of the cluster network, or the link for its tests.
    Tunnel,
    /// The tap of a micro-VM.
    Tap,
    /// A bridge of Docker or Podman, which can have instances.
    EngineBridge,
    /// A bridge for the containers or VMs of another program.
    OtherBridge,
}

/// Docker appends the first 12 digits of the id of a network. Other names with this prefix, such as `br-lan`, belong to the host.
const DOCKER_NETWORK: &str = "br-";

/// The name prefixes of bridges whose owners filter the traffic. The first match counts.
const BRIDGES: [(&str, InterfaceKind); 6] = [
    ("docker", InterfaceKind::EngineBridge),
    (DOCKER_NETWORK, InterfaceKind::EngineBridge),
    ("podman", InterfaceKind::EngineBridge),
    ("cni-podman", InterfaceKind::EngineBridge),
    ("cni", InterfaceKind::OtherBridge),
    ("virbr", InterfaceKind::OtherBridge),
];

impl InterfaceKind {
    /// An unknown name belongs to the host.
    pub fn of(name: &str) -> Self {
        let hex = |text: &str, length: usize| text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        match name.split('-').collect::<Vec<_>>()[..] {
            _ if name == INTERFACE || name == STAND_IN_INTERFACE => Self::Tunnel,
            // The prefix of taps is configurable, and a large address range has slots with more digits.
            [_, .., namespace, slot] if hex(namespace, 4) && hex(slot, slot.len().max(4)) => Self::Tap,
            _ if name.strip_prefix(DOCKER_NETWORK).is_some_and(|id| !hex(id, 12)) => Self::Host,
            _ => BRIDGES.iter().find(|(prefix, _)| name.starts_with(prefix)).map_or(Self::Host, |(_, kind)| *kind),
        }
    }
}

/// For packet filter rules, which can only compare the start of a name.
pub fn bridge_prefixes() -> impl Iterator<Item = &'static str> {
    BRIDGES.into_iter().map(|(prefix, _)| prefix)
}

/// `/sys/class/net` would show the namespace that mounted it.
pub(crate) fn names() -> io::Result<BTreeSet<String>> {
    let devices = fs::read_to_string("/proc/thread-self/net/dev")?;
    Ok(devices.lines().filter_map(|line| Some(line.split_once(':')?.0.trim().to_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::InterfaceKind;

    #[test]
    fn the_name_tells_the_owner() {
        let cases: [(InterfaceKind, &[&str]); 5] = [
            (InterfaceKind::Host, &["lo", "eth0", "br-lan", "br0", "ring-uplink", "a-1-2"]),
            (InterfaceKind::Tunnel, &["ring0", "ring0-check"]),
            (InterfaceKind::Tap, &["rvm-0001-00af", "br-0001-00af", "x-0001-1ffff"]),
            (InterfaceKind::EngineBridge, &["docker0", "docker_gwbridge", "br-0123456789ab", "podman1", "cni-podman0"]),
            (InterfaceKind::OtherBridge, &["cni0", "virbr0"]),
        ];
        for (kind, names) in cases {
            for name in names {
                assert_eq!(InterfaceKind::of(name), kind, "{name}");
            }
        }
    }
}
