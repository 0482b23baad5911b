//! Exempts the cluster network from the iptables rules of engines and firewalls. An accept in another table cannot prevent a drop.
//!
//! Docker keeps `DOCKER-USER` first in `FORWARD`, and never flushes it. Since version 28 it also drops packets in the table `raw`.

use std::io;

use ring_host_network::iptables::{self, list};
use ring_types::network::{INTERFACE, Ipv4Net, LocalNetwork, node_address};

use crate::dns::LISTEN_PORT;

struct Chain {
    table: &'static str,
    name: &'static str,
    callers: &'static [&'static str],
}

const DOCKER_USER: &str = "DOCKER-USER";
const FORWARD: Chain = Chain { table: "filter", name: "RING-NETWORK", callers: &[DOCKER_USER, "FORWARD"] };
const INPUT: Chain = Chain { table: "filter", name: "RING-NETWORK-IN", callers: &["INPUT"] };
const RAW: Chain = Chain { table: "raw", name: "RING-NETWORK", callers: &["PREROUTING"] };

/// The rules, exactly as `iptables -S` prints them.
#[derive(PartialEq, Eq)]
pub(super) struct Exceptions {
    forward: Vec<String>,
    input: Vec<String>,
    raw: Vec<String>,
}

impl Exceptions {
    /// The firewall of the host still decides whether local instances reach other services of the host. It also decides
    /// about foreign addresses in the range, so the rules name the tunnel instead of the range.
    pub(super) fn new(local: LocalNetwork, process_subnets: Vec<Ipv4Net>) -> Self {
        let (range, block, node) = (local.plan.range, local.block, node_address(local.block));
        let mut input =
            vec![format!("-i {INTERFACE}"), format!("-s {range} -d {block} -m conntrack --ctstate RELATED,ESTABLISHED")];
        input.extend(
            ["udp", "tcp"].map(|protocol| format!("-s {block} -d {node}/32 -p {protocol} -m {protocol} --dport {LISTEN_PORT}")),
        );
        input.extend(process_subnets.into_iter().map(|subnet| format!("-s {block} -d {subnet}")));
        let raw = vec![format!("-d {block} -i {INTERFACE}"), format!("-s {block} -d {block}")];
        Self { forward: [raw.clone(), vec![format!("-s {block} -o {INTERFACE}")]].concat(), input, raw }
    }

    /// Writes only the differences. A host without iptables needs no exceptions.
    pub(super) async fn apply(&self) -> io::Result<()> {
        if iptables::path().is_none() {
            return Ok(());
        }
        let listing = list(FORWARD.table).await?;
        commit(FORWARD.table, [FORWARD.changes(&listing, &self.forward), INPUT.changes(&listing, &self.input)].concat()).await?;
        // Some kernels lack this table.
        let Ok(listing) = list(RAW.table).await else { return Ok(()) };
        commit(RAW.table, RAW.changes(&listing, &self.raw)).await
    }
}

/// Removes the chains of ring. `DOCKER-USER` stays, because Docker may use it.
pub(super) async fn remove() -> io::Result<()> {
    for chain in [FORWARD, INPUT, RAW] {
        if let Ok(listing) = list(chain.table).await {
            commit(chain.table, chain.removal(&listing)).await?;
        }
    }
    Ok(())
}

impl Chain {
    fn changes(&self, listing: &str, matches: &[String]) -> Vec<String> {
        let name = self.name;
        let mut lines = Vec::new();
        let wanted: Vec<_> = matches.iter().map(|rule| format!("-A {name} {rule} -j ACCEPT")).collect();
        if wanted != rules_of(listing, name) {
            lines.push(format!(":{name} - [0:0]"));
            lines.extend(wanted);
        }
        for &caller in self.callers {
            if caller == DOCKER_USER && !has_chain(listing, caller) {
                lines.push(format!("-N {caller}"));
            }
            let (rules, jump) = (rules_of(listing, caller), format!("-A {caller} -j {name}"));
            if let Some(position) = rules.iter().position(|rule| *rule == jump) {
                // Podman inserts its isolation first. Rules of the administrator may stay before the jump.
                if !rules[..position].iter().any(|rule| rule.contains("-j NETAVARK") || rule.contains("-j CNI-")) {
                    continue;
                }
                lines.push(format!("-D {caller} -j {name}"));
            }
            lines.push(format!("-I {caller} -j {name}"));
        }
        lines
    }

    fn removal(&self, listing: &str) -> Vec<String> {
        let name = self.name;
        if !has_chain(listing, name) {
            return Vec::new();
        }
        let jump = format!(" -j {name}");
        let jumps = listing.lines().filter(|line| line.ends_with(&jump)).map(|line| line.replacen("-A", "-D", 1));
        jumps.chain([format!("-F {name}"), format!("-X {name}")]).collect()
    }
}

fn has_chain(listing: &str, chain: &str) -> bool {
    listing.lines().any(|line| line.strip_prefix("-N ") == Some(chain))
}

fn rules_of<'a>(listing: &'a str, chain: &str) -> Vec<&'a str> {
    let start = format!("-A {chain} ");
    listing.lines().filter(|line| line.starts_with(&start)).collect()
}

async fn commit(table: &str, lines: Vec<String>) -> io::Result<()> {
    if lines.is_empty() {
        return Ok(());
    }
    let script = format!("*{table}\n{}\nCOMMIT\n", lines.join("\n"));
    iptables::restore(&script).await
}

#[cfg(test)]
mod tests {
    use super::*;

    const APPLIED: &str =
        "-N DOCKER-USER\n-A FORWARD -j RING-NETWORK\n-A DOCKER-USER -j RING-NETWORK\n-A RING-NETWORK -i a -j ACCEPT";

    #[test]
    fn the_exception_precedes_the_rule_of_docker_28_against_direct_traffic() {
        let docker = "-A PREROUTING -d 10.160.0.34/32 ! -i br-0123456789ab -j DROP";
        let changes = RAW.changes(docker, &["-d 10.160.0.0/21 -i ring0".to_owned()]);
        let accept = "-A RING-NETWORK -d 10.160.0.0/21 -i ring0 -j ACCEPT";
        assert_eq!(changes, [":RING-NETWORK - [0:0]", accept, "-I PREROUTING -j RING-NETWORK"]);
    }

    #[test]
    fn the_jump_moves_only_before_the_rules_of_podman() {
        let changes = |first: &str| FORWARD.changes(&format!("-A FORWARD -j {first}\n{APPLIED}"), &["-i a".to_owned()]);
        assert!(changes(DOCKER_USER).is_empty());
        assert_eq!(changes("NETAVARK_FORWARD"), ["-D FORWARD -j RING-NETWORK", "-I FORWARD -j RING-NETWORK"]);
    }
}
