//! Formats the rules for `nft -f -`.

use std::fmt::{Display, Write as _};

use ring_host_network::nft::deletion;

use super::{CLUSTER_DNS, Rules, SUBNET_HOST_MASK};
use crate::net::ClusterGuest;
use crate::net::dns_relay::PORT as DNS;

impl Rules {
    /// Returns the script that replaces the table.
    pub(super) fn for_nft(&self) -> String {
        let table = self.table();
        let mut text = format!("{}table ip {table} {{\n", deletion(&table));
        text.push_str("comment \"ring micro-VMs\"\n");
        self.write_nft_raw(&mut text);
        self.write_nft_forward(&mut text);
        self.write_nft_input(&mut text);
        self.write_nft_nat(&mut text);
        text.push_str("}\n");
        text
    }

    /// Returns the match for DNS queries that the agent relays, or None if there are none.
    fn relayed_queries(&self) -> Option<String> {
        let servers = set(self.relayed_dns())?;
        Some(format!("iifname \"{}*\" ip daddr {servers} meta l4proto {{ tcp, udp }} th dport {DNS}", self.taps()))
    }

    /// Writes the rules that must run before rules of the host change the destination.
    fn write_nft_raw(&self, text: &mut String) {
        let taps = self.taps();
        let _ = writeln!(text, "chain source {{\ntype filter hook prerouting priority raw;");
        let _ = writeln!(text, "iifname \"{taps}*\" fib saddr . iif oif missing drop");
        if let Some(queries) = self.relayed_queries() {
            let _ = writeln!(text, "{queries} accept");
        }
        self.write_nft_blocked(text);
        text.push_str("}\n");
    }

    fn write_nft_blocked(&self, text: &mut String) {
        if let Some(closed) = set(self.blocked.iter()) {
            let _ = writeln!(text, "iifname \"{}*\" ip daddr {closed} drop", self.taps());
        }
    }

    fn write_nft_forward(&self, text: &mut String) {
        let taps = self.taps();
        let _ = writeln!(text, "chain forward {{\ntype filter hook forward priority filter;");
        self.write_nft_blocked(text);
        for (range, _) in self.cluster_networks() {
            let _ = writeln!(text, "iifname \"{taps}*\" ip saddr {range} ip daddr {range} accept");
            let _ = writeln!(text, "oifname \"{taps}*\" ip saddr {range} ip daddr {range} accept");
        }
        for namespace in &self.namespaces {
            let peers = self.taps_of(*namespace);
            let _ = writeln!(text, "iifname \"{peers}*\" oifname \"{peers}*\" accept");
        }
        let _ = writeln!(text, "iifname \"{taps}*\" oifname \"{taps}*\" drop");
        let _ = writeln!(text, "oifname \"{taps}*\" ct state established,related accept\noifname \"{taps}*\" drop");
        text.push_str("}\n");
    }

    fn write_nft_input(&self, text: &mut String) {
        let taps = self.taps();
        let _ = writeln!(text, "chain host {{\ntype filter hook input priority filter;");
        if self.relayed_dns().next().is_some() {
            let to = format!("ip daddr {} meta l4proto {{ tcp, udp }} th dport {DNS}", self.range);
            let _ = writeln!(text, "iifname \"{taps}*\" {to} accept\niifname != \"{taps}*\" {to} drop");
        }
        let _ = writeln!(text, "iifname != \"{taps}*\" accept\nct state established,related accept");
        for open in &self.published {
            let address = open.address.map_or_default(|address| format!("ip daddr {address} "));
            let _ = writeln!(text, "{address}{} dport {} accept", open.protocol, open.port);
        }
        if let Some(servers) = set(self.direct_dns()) {
            let _ = writeln!(text, "ip daddr {servers} meta l4proto {{ tcp, udp }} th dport {DNS} accept");
        }
        if let Some(gateways) = set(self.cluster.iter().map(ClusterGuest::gateway)) {
            let _ = writeln!(text, "ip daddr {gateways} drop");
        }
        for (range, dns) in self.cluster_networks() {
            let _ = writeln!(text, "ip saddr {range} ip daddr {dns} meta l4proto {{ tcp, udp }} th dport {CLUSTER_DNS} accept");
            let _ = writeln!(text, "ip saddr {range} ip daddr {range} ip daddr & {SUBNET_HOST_MASK} != 0.0.0.1 accept");
        }
        text.push_str("drop\n}\n");
    }

    fn write_nft_nat(&self, text: &mut String) {
        let taps = self.taps();
        if let Some(queries) = self.relayed_queries() {
            let _ = writeln!(text, "chain queries {{\ntype nat hook prerouting priority dstnat;\n{queries} redirect\n}}");
        }
        let _ = writeln!(text, "chain out {{\ntype nat hook postrouting priority srcnat;");
        for guest in &self.cluster {
            let _ = writeln!(text, "ip saddr {} ip daddr != {} oifname != \"{taps}*\" masquerade", guest.address, guest.range);
        }
        let _ = writeln!(text, "ip saddr {} oifname != \"{taps}*\" masquerade\n}}", self.range);
    }
}

/// Returns None for an empty set, which nft rejects.
fn set<T: Display>(elements: impl Iterator<Item = T>) -> Option<String> {
    let all: Vec<String> = elements.map(|element| element.to_string()).collect();
    (!all.is_empty()).then(|| format!("{{ {} }}", all.join(", ")))
}
