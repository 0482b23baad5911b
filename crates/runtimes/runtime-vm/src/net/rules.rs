//! Creates the packet filter rules for outgoing connections, traffic between guests, and source addresses.
//!
//! `iptables` is preferred, because container engines use it. Only a rule in the same place can accept packets that the engines
//! drop. The rules are in separate chains. One commented jump leads to them from each of `raw PREROUTING`, `filter FORWARD`,
//! `filter INPUT`, `nat PREROUTING` and `nat POSTROUTING`. Hosts without `iptables` need `nft`. There, the rules are in a separate
//! table.
//!
//! `nft` replaces all rules atomically, and `iptables-restore` replaces each kernel table atomically. Existing connections
//! continue.
//!
//! | packet | action |
//! |---|---|
//! | from a tap, with a source address that has no route to this tap | dropped |
//! | from a tap to a blocked network, see [`super::blocked_networks`] | dropped, also after a changed destination |
//! | from a tap to port 53 of a name server in a blocked network | redirected to the forwarder, see [`super::dns_relay`] |
//! | from or to a tap, between two addresses of the cluster network | decided by the table `ring` |
//! | from a tap to a tap of the same namespace | accepted |
//! | from a tap to a tap of another namespace | dropped |
//! | from a tap to a bridge of a container engine or other VMs | decided by the rules of the host |
//! | from a tap to other networks | accepted, with the address of the host as source |
//! | to a tap, as a reply | accepted |
//! | to a tap, otherwise | dropped, because a process of the host forwards published ports |
//! | from a tap to the host: reply, published port, or DNS of a configured name server | decided by the rules of the host |
//! | from a tap to the host, within the cluster network: DNS, or the address of a process | decided by the table `ring` |
//! | from a tap to the host, otherwise | dropped |
//!
//! If a firewall of the host uses `nft` and drops forwarded packets, it must accept the taps, because a drop in nftables is
//! final.

mod install;
mod iptables;
mod nft;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::Ipv4Net;
use ring_types::network::SUBNET_PREFIX;
use ring_types::{Port, Protocol};

use super::ClusterGuest;

/// Input rules see a query to the name server of the cluster after its redirection.
const CLUSTER_DNS: u16 = ring_runtime::ClusterAttachment::DNS_PORT;

const DNS_PROTOCOLS: [Protocol; 2] = [Protocol::Udp, Protocol::Tcp];

/// The host bits of a subnet in the cluster network. They are 1 in the address of the node and in the gateways of containers.
const SUBNET_HOST_MASK: Ipv4Addr = Ipv4Addr::from_bits(u32::MAX >> SUBNET_PREFIX);

/// Input for the rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rules {
    /// Prefix of the names of taps, chains and tables.
    pub(super) prefix: String,
    /// Range of all guest addresses.
    pub(super) range: Ipv4Net,
    /// Numbers of the namespaces with guests on this host.
    pub(super) namespaces: BTreeSet<u16>,
    /// Guests in the cluster network.
    pub(super) cluster: Vec<ClusterGuest>,
    /// Networks that guests cannot reach.
    pub(super) blocked: Vec<Ipv4Net>,
    /// Name servers of the guests.
    pub(super) dns: Vec<Ipv4Addr>,
    /// Bound published ports.
    pub(super) published: BTreeSet<PublishedPort>,
}

/// A published port that guests can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PublishedPort {
    protocol: Protocol,
    /// None means all addresses of the host.
    address: Option<Ipv4Addr>,
    port: u16,
}

impl PublishedPort {
    /// Returns None for ports that guests cannot reach: ports on loopback or on a single IPv6 address.
    pub(super) fn new(port: &Port) -> Option<Self> {
        let address = match port.host_ip.parse().ok()? {
            IpAddr::V4(address) if address.is_loopback() => return None,
            IpAddr::V4(address) => Some(address).filter(|address| !address.is_unspecified()),
            IpAddr::V6(address) if address.is_unspecified() => None,
            IpAddr::V6(_) => return None,
        };
        Some(Self { protocol: port.protocol, address, port: port.published })
    }
}

/// Jump from a chain of the kernel to a chain of ring.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Jump {
    table: &'static str,
    from: &'static str,
    to: String,
}

impl Jump {
    fn rule(&self) -> [&str; 7] {
        [self.from, "-m", "comment", "--comment", "ring micro-VMs", "-j", &self.to]
    }
}

impl Rules {
    fn chain(&self) -> String {
        format!("RING-{}", self.prefix.to_uppercase())
    }

    fn table(&self) -> String {
        format!("ring_{}", self.prefix)
    }

    /// Chain for packets from guests to the host.
    fn input_chain(&self) -> String {
        format!("{}-IN", self.chain())
    }

    /// Chain for DNS queries that the agent relays.
    fn dns_chain(&self) -> String {
        format!("{}-DNS", self.chain())
    }

    fn jumps(&self) -> [Jump; 5] {
        let jump = |table, from, to| Jump { table, from, to };
        [
            jump("raw", "PREROUTING", self.chain()),
            jump("filter", "FORWARD", self.chain()),
            jump("filter", "INPUT", self.input_chain()),
            jump("nat", "PREROUTING", self.dns_chain()),
            jump("nat", "POSTROUTING", self.chain()),
        ]
    }

    /// Returns the chains in an order in which no later chain uses an earlier one.
    fn chains(&self) -> [(&'static str, String); 6] {
        [
            ("raw", self.chain()),
            ("filter", self.chain()),
            ("filter", crate::migrate::host_chain(&self.chain())),
            ("filter", self.input_chain()),
            ("nat", self.dns_chain()),
            ("nat", self.chain()),
        ]
    }

    /// Returns the name servers in blocked networks. The agent relays queries to them.
    pub(super) fn relayed_dns(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.dns.iter().copied().filter(|server| self.is_blocked(*server))
    }

    /// Returns the name servers that guests query directly.
    fn direct_dns(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.dns.iter().copied().filter(|server| !self.is_blocked(*server))
    }

    /// Returns the range and the name server of the cluster network. There are two entries only during a change of the range.
    fn cluster_networks(&self) -> BTreeSet<(Ipv4Net, Ipv4Addr)> {
        self.cluster.iter().map(|guest| (guest.range, guest.dns)).collect()
    }

    fn is_blocked(&self, address: Ipv4Addr) -> bool {
        self.blocked.iter().any(|network| network.contains(&address))
    }

    /// Returns the common prefix of all taps.
    fn taps(&self) -> String {
        format!("{}-", self.prefix)
    }

    fn taps_of(&self, namespace: u16) -> String {
        format!("{}-{namespace:04x}-", self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::blocked_networks::default_networks;

    /// A reachable name server, and one in a blocked network.
    const SERVER: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 53);
    const CLOUD: Ipv4Addr = Ipv4Addr::new(169, 254, 169, 254);

    fn rules() -> Rules {
        Rules {
            prefix: "rvm".to_owned(),
            range: "10.214.0.0/16".parse().expect("a network"),
            namespaces: BTreeSet::from([1, 10]),
            cluster: Vec::new(),
            blocked: default_networks(),
            dns: vec![SERVER, CLOUD],
            published: ["0.0.0.0", "192.0.2.2", "127.0.0.1", "::1"]
                .into_iter()
                .filter_map(|host_ip| PublishedPort::new(&port(host_ip)))
                .collect(),
        }
    }

    fn port(host_ip: &str) -> Port {
        Port { published: 8080, target: 80, host_ip: host_ip.to_owned(), protocol: Protocol::Tcp }
    }

    /// Checks that the text contains these lines in this order.
    fn in_order(text: &str, lines: &[&str]) {
        let text = format!("\n{text}");
        let mut from = 0;
        for line in lines {
            let found = text[from..].find(&format!("\n{line}\n"));
            from += found.unwrap_or_else(|| panic!("'{line}' is missing or in the wrong order in {text}")) + 1;
        }
    }

    #[test]
    fn closed_networks_are_dropped_before_anything_is_accepted() {
        let text = rules().for_iptables(&[]);
        let drops = ["169.254.0.0/16", "168.63.129.16/32", "100.100.100.200/32", "192.0.0.192/32"]
            .map(|network| format!("-A RING-RVM -i rvm-+ -d {network} -j DROP"));
        let drops = drops.each_ref().map(String::as_str);
        in_order(&text, &[&["*raw", "-A RING-RVM -i rvm-+ -d 169.254.169.254 -p udp --dport 53 -j RETURN"], &drops[..]].concat());
        in_order(&text, &[&["*filter"], &drops[..], &["-A RING-RVM -i rvm-0001-+ -o rvm-0001-+ -j ACCEPT"]].concat());
        assert_eq!(text.matches("-d 169.254.169.254").count(), 4, "only redirected DNS queries may reach this address: {text}");
        assert_eq!(text.matches("-d 169.254.169.254 -p tcp --dport 53 -j REDIRECT").count(), 1);
        let text = rules().for_nft();
        let drop = "iifname \"rvm-*\" ip daddr { 169.254.0.0/16, 168.63.129.16/32, 100.100.100.200/32, 192.0.0.192/32 } drop";
        in_order(&text, &["chain source {", drop, "chain forward {", "type filter hook forward priority filter;", drop]);
        let first = text.split("hook forward priority filter;\n").nth(1).expect("the chain");
        assert!(first.starts_with(drop), "{text}");
    }

    #[test]
    fn the_host_allows_only_replies_dns_and_published_ports() {
        let lines = [
            "-A RING-RVM-IN ! -i rvm-+ -j RETURN",
            "-A RING-RVM-IN -m conntrack --ctstate RELATED,ESTABLISHED -j RETURN",
            "-A RING-RVM-IN -p tcp --dport 8080 -j RETURN",
            "-A RING-RVM-IN -d 192.0.2.2 -p tcp --dport 8080 -j RETURN",
            "-A RING-RVM-IN -d 192.0.2.53 -p udp --dport 53 -j RETURN",
            "-A RING-RVM-IN -d 192.0.2.53 -p tcp --dport 53 -j RETURN",
            "-A RING-RVM-IN -j DROP",
        ];
        let text = rules().for_iptables(&[]);
        in_order(&text, &lines);
        assert_eq!(text.matches("--dport 8080").count(), 2, "ports on loopback must not be accessible: {text}");
        let without = Rules { dns: Vec::new(), published: BTreeSet::new(), ..rules() };
        assert!(!without.for_iptables(&[]).contains("--dport"));
        assert!(!without.for_nft().contains("dport"));
    }

    #[test]
    fn peer_rules_come_first_and_only_missing_jumps_are_added() {
        let rules = rules();
        let text = rules.for_iptables(&rules.jumps()[1..2]);
        let at = |line: &str| text.find(line).unwrap_or_else(|| panic!("{line} is missing in {text}"));
        let strangers = at("-A RING-RVM -i rvm-+ -o rvm-+ -j DROP");
        assert!(at("-A RING-RVM -i rvm-0001-+ -o rvm-0001-+ -j ACCEPT") < strangers);
        assert!(at("-A RING-RVM -i rvm-000a-+ -o rvm-000a-+ -j ACCEPT") < strangers);
        assert!(at("-A RING-RVM -i rvm-+ -o br-+ -j RETURN") < at("-A RING-RVM -i rvm-+ -j ACCEPT"));
        assert_eq!(text.matches("-I ").count(), 1);
        at("-I FORWARD -m comment --comment \"ring micro-VMs\" -j RING-RVM");
    }

    #[test]
    fn an_nft_table_is_replaced_whole() {
        let text = rules().for_nft();
        assert!(text.starts_with("add table ip ring_rvm\ndelete table ip ring_rvm\ntable ip ring_rvm {\n"), "{text}");
        assert_eq!(text.matches('{').count(), text.matches('}').count());
    }
}
