//! Finds the firewall that blocks the traffic of instances, and writes the commands that open it.
//!
//! ring does not run them, because the administrator owns the firewall.

use ring_host_network::nft;
use ring_types::network::{LocalNetwork, NetworkFault};

const FIREWALLD: &str = "inet firewalld";

/// The traffic that does not pass.
#[derive(Clone, Copy)]
pub(super) enum Blocked {
    /// Between instances, or to the name server.
    Cluster,
    Outgoing,
}

/// A chain of another program that filters packets.
struct Chain<'a> {
    /// Family and name.
    table: &'a str,
    name: &'a str,
    forwards: bool,
    drops: bool,
}

/// `port` is the UDP port of the tunnel.
pub(super) async fn explain(local: LocalNetwork, port: u16, blocked: Blocked, effect: &str) -> NetworkFault {
    let (owner, remedy) = remedy(&nft::list_chains().await.unwrap_or_default(), local, port, blocked);
    NetworkFault { cause: format!("{effect}, because of {owner}"), remedy }
}

/// Whether another program drops or rejects forwarded packets by default.
pub(super) async fn has_closed_chain() -> bool {
    let listing = nft::list_chains().await.unwrap_or_default();
    foreign_chains(&listing, &["forward"]).iter().any(|chain| chain.drops || chain.table == FIREWALLD)
}

/// The step that opens the port of the tunnel in the nftables tables of the administrator. None without such a table.
pub(super) async fn tunnel_remedy(port: u16) -> Option<String> {
    let listing = nft::list_chains().await.ok()?;
    let hooks = ["prerouting", "input", "output", "postrouting"];
    let chains = foreign_chains(&listing, &hooks).into_iter().filter(|chain| chain.table != FIREWALLD);
    let commands: Vec<_> =
        chains.map(|Chain { table, name, .. }| format!("nft insert rule {table} {name} udp dport {port} accept")).collect();
    (!commands.is_empty())
        .then(|| format!("to open it in the nftables rules of this host, run `{}`, and save the rules", commands.join(" && ")))
}

/// The owner of the rules, and the next step.
fn remedy(listing: &str, local: LocalNetwork, port: u16, blocked: Blocked) -> (String, String) {
    let (range, mut chains) = (local.plan.range, foreign_chains(listing, &["input", "forward"]));
    chains.extend(foreign_chains(listing, &["prerouting", "output", "postrouting"]).into_iter().filter(|chain| chain.drops));
    let has_firewalld = chains.iter().any(|chain| chain.table == FIREWALLD);
    // A chain that accepts by default, such as that of fail2ban, is only the last suspect.
    if has_firewalld || chains.iter().any(|chain| chain.drops) {
        chains.retain(|chain| chain.drops && chain.table != FIREWALLD);
    }
    let (mut owners, mut commands) = (Vec::new(), Vec::new());
    if has_firewalld {
        owners.push("firewalld".to_owned());
        commands.push(format!("firewall-cmd --permanent --zone=trusted --add-source={range}"));
        commands.extend([format!("firewall-cmd --permanent --add-port={port}/udp"), "firewall-cmd --reload".to_owned()]);
    }
    for Chain { table, name, forwards, .. } in &chains {
        owners.push(format!("the nftables table '{table}'"));
        // The table `ring` still decides which packets reach an instance.
        let rules = if *forwards {
            [format!("ip saddr {range}"), format!("ip daddr {range}")]
        } else {
            [format!("ip saddr {range} ip daddr {range}"), format!("udp dport {port}")]
        };
        commands.extend(rules.map(|rule| format!("nft insert rule {table} {name} {rule} accept")));
    }
    owners.dedup();
    if owners.is_empty() {
        return iptables_remedy(local, blocked);
    }
    let persist = if chains.is_empty() { "" } else { ", and add the same rules to the file that loads the table" };
    (owners.join(" or "), format!("on the host, run `{}`{persist}", commands.join(" && ")))
}

/// The exceptions of ring stay behind the rules that an administrator inserts before them. So does `ufw route`.
fn iptables_remedy(local: LocalNetwork, blocked: Blocked) -> (String, String) {
    let block = local.block;
    let commands = match blocked {
        Blocked::Cluster => "iptables -I FORWARD -j RING-NETWORK && iptables -I INPUT -j RING-NETWORK-IN".to_owned(),
        Blocked::Outgoing => format!(
            "iptables -I FORWARD -s {block} -j ACCEPT && \
             iptables -I FORWARD -d {block} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"
        ),
    };
    let remedy = format!("on the host, remove the rule that `iptables -S` shows for these packets, or run `{commands}`");
    ("a rule of iptables".to_owned(), remedy)
}

/// Reads the output of `nft list chains`. The chains of iptables have names in capitals.
fn foreign_chains<'a>(listing: &'a str, hooks: &[&str]) -> Vec<Chain<'a>> {
    // Other characters could change the meaning of the printed command.
    let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b" _-.".contains(&byte));
    let (mut chains, mut table, mut name) = (Vec::new(), "", "");
    for line in listing.lines().map(|line| line.trim().split(" {").next().unwrap_or_default()) {
        if let Some(rest) = line.strip_prefix("table ") {
            table = rest;
        } else if let Some(rest) = line.strip_prefix("chain ") {
            name = rest;
        } else if let Some((hook, _)) = line.strip_prefix("type filter hook ").and_then(|rest| rest.split_once(' '))
            && let Some(("ip" | "inet", owner)) = table.split_once(' ')
            && !(owner.starts_with("ring") || ["docker-bridges", "netavark"].contains(&owner))
            && hooks.contains(&hook)
            && name != hook.to_uppercase()
            && is_plain(table)
            && is_plain(name)
        {
            chains.push(Chain { table, name, forwards: hook == "forward", drops: line.contains("policy drop") });
        }
    }
    chains
}

#[cfg(test)]
mod tests {
    use ring_types::network::AddressPlan;

    use super::*;

    fn table(table: &str, chain: &str, hook: &str, policy: &str) -> String {
        format!("table {table} {{\n\tchain {chain} {{\n\t\ttype filter hook {hook} priority filter; policy {policy};\n\t}}\n}}\n")
    }

    fn remedy_for(tables: &[String]) -> (String, String) {
        let plan = AddressPlan { range: AddressPlan::DEFAULT_RANGES[0], node_prefix: 21 };
        remedy(&tables.concat(), LocalNetwork { plan, block: plan.blocks().next().unwrap() }, 3032, Blocked::Cluster)
    }

    #[test]
    fn the_remedy_names_only_the_chain_that_drops() {
        let tables = [
            table("ip ring", "forward", "forward", "accept"),
            table("ip filter", "FORWARD", "forward", "drop"),
            table("ip6 filter", "forward", "forward", "drop"),
            table("inet f2b-table", "f2b-chain", "input", "accept"),
            table("inet filter", "forward", "forward", "drop"),
        ];
        let (owner, remedy) = remedy_for(&tables);
        assert_eq!(owner, "the nftables table 'inet filter'");
        assert_eq!(remedy.matches("nft insert rule").count(), 2, "{remedy}");
        assert!(remedy.contains("nft insert rule inet filter forward ip saddr 10.56.0.0/13 accept"), "{remedy}");
        assert_eq!(remedy_for(&tables[..3]).0, "a rule of iptables");
    }

    #[test]
    fn an_output_chain_is_a_suspect_only_if_it_drops() {
        let (_, remedy) = remedy_for(&[table("inet fw", "out", "output", "drop")]);
        assert!(remedy.contains("nft insert rule inet fw out ip saddr 10.56.0.0/13 ip daddr 10.56.0.0/13 accept"), "{remedy}");
        assert_eq!(remedy_for(&[table("inet fw", "out", "output", "accept")]).0, "a rule of iptables");
    }

    #[test]
    fn the_command_for_firewalld_takes_effect_at_once() {
        let (owner, remedy) = remedy_for(&[table("inet firewalld", "filter_FORWARD", "forward", "accept")]);
        assert_eq!(owner, "firewalld");
        assert!(remedy.contains("--add-source=10.56.0.0/13") && remedy.ends_with("firewall-cmd --reload`"), "{remedy}");
    }

    #[test]
    fn a_name_with_shell_characters_enters_no_command() {
        assert_eq!(remedy_for(&[table("inet a$(b)", "input", "input", "drop")]).0, "a rule of iptables");
    }
}
