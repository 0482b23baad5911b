//! Formats the rules for `iptables-restore --noflush`.

use std::fmt::Write as _;

use ring_host_network::interfaces::bridge_prefixes;

use super::{CLUSTER_DNS, DNS_PROTOCOLS, Jump, Rules, SUBNET_HOST_MASK};
use crate::net::dns_relay::PORT as DNS;

impl Rules {
    /// Returns the complete input. Declaring a chain also empties it.
    pub(super) fn for_iptables(&self, missing: &[Jump]) -> String {
        let jumps = |text: &mut String, table: &str| {
            for Jump { from, to, .. } in missing.iter().filter(|jump| jump.table == table) {
                let _ = writeln!(text, "-I {from} -m comment --comment \"ring micro-VMs\" -j {to}");
            }
            text.push_str("COMMIT\n");
        };
        let mut text = String::new();
        self.write_raw(&mut text);
        jumps(&mut text, "raw");
        let _ = writeln!(text, "*filter\n:{} - [0:0]\n:{} - [0:0]", self.chain(), self.input_chain());
        self.write_forward(&mut text);
        self.write_input(&mut text);
        jumps(&mut text, "filter");
        self.write_nat(&mut text);
        jumps(&mut text, "nat");
        text
    }

    /// Writes the rules that must run before rules of the host change the destination.
    fn write_raw(&self, text: &mut String) {
        let (chain, taps) = (self.chain(), self.taps());
        let _ = writeln!(text, "*raw\n:{chain} - [0:0]\n-A {chain} -i {taps}+ -m rpfilter --invert -j DROP");
        for server in self.relayed_dns() {
            for protocol in DNS_PROTOCOLS {
                let _ = writeln!(text, "-A {chain} -i {taps}+ -d {server} -p {protocol} --dport {DNS} -j RETURN");
            }
        }
        for network in &self.blocked {
            let _ = writeln!(text, "-A {chain} -i {taps}+ -d {network} -j DROP");
        }
    }

    fn write_forward(&self, text: &mut String) {
        let (chain, taps) = (self.chain(), self.taps());
        for network in &self.blocked {
            let _ = writeln!(text, "-A {chain} -i {taps}+ -d {network} -j DROP");
        }
        // A drop in the table `ring` is final, also for packets that are accepted here.
        for (range, _) in self.cluster_networks() {
            let _ = writeln!(text, "-A {chain} -i {taps}+ -s {range} -d {range} -j ACCEPT");
            let _ = writeln!(text, "-A {chain} -o {taps}+ -s {range} -d {range} -j ACCEPT");
        }
        for namespace in &self.namespaces {
            let peers = self.taps_of(*namespace);
            let _ = writeln!(text, "-A {chain} -i {peers}+ -o {peers}+ -j ACCEPT");
        }
        let _ = writeln!(text, "-A {chain} -i {taps}+ -o {taps}+ -j DROP");
        // The owner of a bridge decides whether guests can reach it.
        for bridge in bridge_prefixes() {
            let _ = writeln!(text, "-A {chain} -i {taps}+ -o {bridge}+ -j RETURN");
        }
        let _ = writeln!(text, "-A {chain} -i {taps}+ -j ACCEPT");
        let _ = writeln!(text, "-A {chain} -o {taps}+ -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT");
        let _ = writeln!(text, "-A {chain} -o {taps}+ -j DROP");
    }

    fn write_input(&self, text: &mut String) {
        let (chain, taps) = (self.input_chain(), self.taps());
        let relays = self.relayed_dns().next().is_some();
        for protocol in DNS_PROTOCOLS.into_iter().filter(|_| relays) {
            let to = format!("-d {} -p {protocol} --dport {DNS}", self.range);
            let _ = writeln!(text, "-A {chain} -i {taps}+ {to} -j ACCEPT\n-A {chain} ! -i {taps}+ {to} -j DROP");
        }
        let _ = writeln!(text, "-A {chain} ! -i {taps}+ -j RETURN");
        let _ = writeln!(text, "-A {chain} -m conntrack --ctstate RELATED,ESTABLISHED -j RETURN");
        for open in &self.published {
            let address = open.address.map_or_default(|address| format!(" -d {address}"));
            let _ = writeln!(text, "-A {chain}{address} -p {} --dport {} -j RETURN", open.protocol, open.port);
        }
        for server in self.direct_dns() {
            for protocol in DNS_PROTOCOLS {
                let _ = writeln!(text, "-A {chain} -d {server} -p {protocol} --dport {DNS} -j RETURN");
            }
        }
        for guest in &self.cluster {
            let _ = writeln!(text, "-A {chain} -d {} -j DROP", guest.gateway());
        }
        for (range, dns) in self.cluster_networks() {
            for protocol in DNS_PROTOCOLS {
                let _ = writeln!(text, "-A {chain} -s {range} -d {dns} -p {protocol} --dport {CLUSTER_DNS} -j ACCEPT");
            }
            let _ = writeln!(text, "-A {chain} -d 0.0.0.1/{SUBNET_HOST_MASK} -j DROP");
            let _ = writeln!(text, "-A {chain} -s {range} -d {range} -j ACCEPT");
        }
        let _ = writeln!(text, "-A {chain} -j DROP");
    }

    fn write_nat(&self, text: &mut String) {
        let (chain, queries, taps) = (self.chain(), self.dns_chain(), self.taps());
        let _ = writeln!(text, "*nat\n:{chain} - [0:0]\n:{queries} - [0:0]");
        let _ = writeln!(text, "-A {chain} -s {} ! -o {taps}+ -j MASQUERADE", self.range);
        for guest in &self.cluster {
            let _ = writeln!(text, "-A {chain} -s {} ! -d {} ! -o {taps}+ -j MASQUERADE", guest.address, guest.range);
        }
        for server in self.relayed_dns() {
            for protocol in DNS_PROTOCOLS {
                let _ = writeln!(text, "-A {queries} -i {taps}+ -d {server} -p {protocol} --dport {DNS} -j REDIRECT");
            }
        }
    }
}
