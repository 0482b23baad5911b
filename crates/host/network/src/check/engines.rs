//! Notices when another program deletes the packet filter rules of Docker or Podman.
//!
//! Only the engine can write them again. An engine can also be configured to write none, so only the loss of rules is a fault.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex};

use ring_host_network::interfaces::InterfaceKind;
use ring_host_network::{iptables, nft};
use ring_types::network::{NetworkFault, PathResult};

use crate::directory::{BRIDGES, Directory};
use crate::lock;
use crate::netlink::{Bridge, Netlink};

const PATH: &str = PathResult::ENGINE_RULES;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Engine {
    Docker,
    Podman,
}

impl Engine {
    fn of(bridge: &Bridge) -> Self {
        if bridge.name.contains("podman") { Self::Podman } else { Self::Docker }
    }

    fn fault(self) -> NetworkFault {
        let (name, remedy) = match self {
            Self::Docker => ("Docker", "`systemctl restart docker`, which restarts its containers unless live-restore is set"),
            Self::Podman => ("Podman", "`podman network reload --all`"),
        };
        let effect = "so published ports, outgoing traffic and new containers can fail";
        NetworkFault {
            cause: format!("another program has deleted packet filter rules of {name}, {effect}"),
            remedy: format!("on the host, run {remedy}"),
        }
    }
}

/// The packet filter of the host.
struct Rules {
    chains: String,
    filter: String,
    nat: String,
}

impl Rules {
    async fn read() -> io::Result<Self> {
        let list =
            |table| async move { if iptables::path().is_some() { iptables::list(table).await } else { Ok(String::new()) } };
        let (chains, filter, nat) = tokio::try_join!(nft::list_chains(), list("filter"), list("nat"))?;
        Ok(Self { chains, filter, nat })
    }

    /// Whether the engine accepts and translates the packets of a bridge, and those for published ports.
    fn serve(&self, bridge: &Bridge) -> bool {
        let Some(network) = bridge.network else { return false };
        let source = format!(" -s {network} ");
        let (table, accepted, ports) = match Engine::of(bridge) {
            Engine::Docker => ("table ip docker-bridges ", format!(" -i {} ", bridge.name), "-j DOCKER"),
            Engine::Podman => ("table inet netavark ", source.clone(), "-j NETAVARK-HOSTPORT-DNAT"),
        };
        self.chains.contains(table)
            || (reachable(&self.filter, "FORWARD").iter().any(|rule| rule.contains(&accepted) && rule.ends_with("-j ACCEPT"))
                && reachable(&self.nat, "POSTROUTING").iter().any(|rule| rule.contains(&source))
                && reachable(&self.nat, "PREROUTING").iter().any(|rule| rule.ends_with(ports)))
    }
}

/// The rules of a chain and of all chains to which it jumps, from the output of `iptables -S`.
fn reachable<'a>(listing: &'a str, start: &'a str) -> Vec<&'a str> {
    let (mut rules, mut open, mut seen) = (Vec::new(), vec![start], BTreeSet::new());
    while let Some(chain) = open.pop() {
        let prefix = format!("-A {chain} ");
        for rule in listing.lines().filter(|line| line.starts_with(&prefix)) {
            rules.push(rule);
            open.extend(rule.split(' ').skip_while(|word| !["-j", "-g"].contains(word)).nth(1).filter(|next| seen.insert(*next)));
        }
    }
    rules
}

pub(super) struct EngineRules {
    dir: Arc<Directory>,
    /// The bridges that have had all their rules.
    served: Mutex<BTreeSet<String>>,
}

impl EngineRules {
    pub(super) fn new(dir: Arc<Directory>) -> Self {
        Self { served: Mutex::new(dir.read(BRIDGES).unwrap_or_default()), dir }
    }

    /// One fault for each engine that has lost rules. None if no bridge with containers is known to need any.
    pub(super) async fn faults(&self, netlink: &Netlink) -> io::Result<Option<Vec<NetworkFault>>> {
        let mut bridges = netlink.bridges().await?;
        bridges.retain(|bridge| InterfaceKind::of(&bridge.name) == InterfaceKind::EngineBridge);
        if bridges.is_empty() {
            return Ok(None);
        }
        let rules = Rules::read().await?;
        let (complete, lacking): (Vec<_>, Vec<_>) = bridges.iter().partition(|bridge| rules.serve(bridge));
        let mut served = lock(&self.served);
        let lost: Vec<_> = lacking.into_iter().filter(|bridge| served.contains(&bridge.name)).collect();
        let current: BTreeSet<_> = complete.iter().chain(&lost).map(|bridge| bridge.name.clone()).collect();
        if current != *served {
            self.dir.store(BRIDGES, &current);
            *served = current;
        }
        // The bridges of a stopped engine stay, and need no rules.
        let engines: BTreeSet<_> = lost.into_iter().filter(|bridge| !bridge.namespaces.is_empty()).map(Engine::of).collect();
        let is_known = !engines.is_empty() || complete.iter().any(|bridge| !bridge.namespaces.is_empty());
        Ok(is_known.then(|| engines.into_iter().map(Engine::fault).collect()))
    }

    pub(super) async fn check(&self, netlink: &Netlink) -> PathResult {
        let join = |all: NetworkFault, next: NetworkFault| NetworkFault {
            cause: format!("{}; {}", all.cause, next.cause),
            remedy: format!("{}; {}", all.remedy, next.remedy),
        };
        match self.faults(netlink).await.map(|faults| faults.map(|faults| faults.into_iter().reduce(join))) {
            Ok(Some(Some(fault))) => PathResult::failed(PATH, fault),
            Ok(Some(None)) => PathResult::passed(PATH, "the engines have their rules for published ports and NAT"),
            Ok(None) => PathResult::untested(PATH, "no container runs, or ring has not seen any rules of its engine"),
            Err(error) => PathResult::untested(PATH, format!("cannot read the packet filter: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAT: &str =
        "-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n-A POSTROUTING -s 10.56.0.32/27 ! -o br-0 -j MASQUERADE";
    const ACCEPT: &str = "-A DOCKER-FORWARD -i br-0 -j ACCEPT\n-A DOCKER-FORWARD -j DOCKER-FORWARD";

    #[test]
    fn only_rules_that_packets_reach_count() {
        let network = "10.56.0.32/27".parse().ok();
        let bridge = Bridge { name: "br-0".to_owned(), address: None, network, namespaces: vec![1] };
        let serves = |chains: &str, filter: &str, nat: &str| {
            Rules { chains: chains.to_owned(), filter: filter.to_owned(), nat: nat.to_owned() }.serve(&bridge)
        };
        let complete = format!("-A FORWARD -j DOCKER-FORWARD\n{ACCEPT}");
        assert!(serves("", &complete, NAT));
        assert!(!serves("", ACCEPT, NAT), "the jump is missing");
        assert!(NAT.lines().all(|half| !serves("", &complete, half)));
        assert!(serves("table ip docker-bridges {", "", ""));
    }
}
