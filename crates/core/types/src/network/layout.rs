//! Divides the address range: a block for each node, subnets in each block, and the virtual IPs of services.
//!
//! The state machine allocates addresses with these functions. A change of their results needs a new format.

use std::net::Ipv4Addr;
use std::str::FromStr;

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

use crate::RuntimeKind;

/// The prefix length of a subnet. Its instances have the same node, namespace, runtime and networks.
pub const SUBNET_PREFIX: u8 = 27;
/// The last sixteenth of the range contains the virtual IPs.
const SERVICE_BITS: u8 = 4;

const fn network(a: u8, b: u8, prefix: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, 0, 0), prefix)
}

const PRIVATE: [Ipv4Net; 4] = [network(10, 0, 8), network(172, 16, 12), network(192, 168, 16), network(100, 64, 10)];

/// The address range of a cluster, and the size of its blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressPlan {
    /// All addresses of the cluster network.
    pub range: Ipv4Net,
    /// The prefix length of the block of each node.
    pub node_prefix: u16,
}

impl AddressPlan {
    /// The default of [`Self::node_prefix`].
    pub const NODE_PREFIX: u16 = 21;
    /// A cluster without a configured range takes the first of these that its hosts do not use.
    ///
    /// A host cannot see the networks behind its gateway. So the ranges avoid the defaults of clouds, container engines,
    /// Kubernetes and VPN servers. Each /12 in 10.0.0.0/8 contains such a default.
    pub const DEFAULT_RANGES: [Ipv4Net; 3] = [network(10, 56, 13), network(10, 24, 13), network(10, 72, 13)];

    /// Checks the plan. `example` is the range that a message recommends.
    ///
    /// # Errors
    /// A message with the field and the allowed values.
    pub fn check(self, example: Ipv4Net) -> Result<(), String> {
        let Self { range, node_prefix } = self;
        if range != range.trunc() {
            return Err(format!("range: {range} is not the start of a network; use {}", range.trunc()));
        }
        if range.prefix_len() > 18 || !PRIVATE.iter().any(|private| private.contains(&range)) {
            return Err(format!("range: {range} is not a private network from /8 to /18; use one such as {example}"));
        }
        let shortest = u16::from(range.prefix_len() + 2).max(16);
        if !(shortest..=24).contains(&node_prefix) {
            return Err(format!("node_prefix: {node_prefix} does not fit the range {range}; use {shortest} to 24"));
        }
        Ok(())
    }

    /// The part of the range with the virtual IPs.
    pub fn service_range(self) -> Ipv4Net {
        Ipv4Net::new_assert(self.range.broadcast(), (self.range.prefix_len() + SERVICE_BITS).min(32)).trunc()
    }

    /// All blocks for nodes, the lowest first.
    pub fn blocks(self) -> impl Iterator<Item = Ipv4Net> {
        let end = self.service_range().network();
        self.range.subnets(self.node_prefix as u8).into_iter().flatten().take_while(move |block| block.broadcast() < end)
    }
}

/// Parses and checks a range. The blocks get the default size.
impl FromStr for AddressPlan {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let example = Self::DEFAULT_RANGES[0];
        let range = text.parse().map_err(|_| format!("write an IPv4 network such as {example}"))?;
        let plan = Self { range, node_prefix: Self::NODE_PREFIX };
        plan.check(example).map(|()| plan).map_err(|message| message.trim_start_matches("range: ").to_owned())
    }
}

/// The address of the host itself in its block. The DNS server listens there.
pub fn node_address(block: Ipv4Net) -> Ipv4Addr {
    nth(block, 1)
}

/// The address of the network namespace that stands in for an instance in tests. Like a micro-VM, it has a /30.
pub fn stand_in_address(block: Ipv4Net) -> Ipv4Addr {
    nth(block, 6)
}

/// The subnets of a block. They omit the first one, which contains [`node_address`].
pub fn subnets_of(block: Ipv4Net) -> impl Iterator<Item = Ipv4Net> {
    block.subnets(SUBNET_PREFIX).into_iter().flatten().skip(1)
}

/// The subnet of an instance address.
pub fn subnet_of(address: Ipv4Addr) -> Ipv4Net {
    Ipv4Net::new_assert(address, SUBNET_PREFIX).trunc()
}

/// The addresses for instances in a subnet. Each micro-VM needs a /30. For other runtimes the last /30 stays free, so that an engine
/// can attach containers of other programs.
pub fn instance_addresses(subnet: Ipv4Net, runtime: RuntimeKind) -> impl Iterator<Item = Ipv4Addr> {
    let offsets = if runtime == RuntimeKind::CloudHypervisor { (2..32).step_by(4) } else { (2..28).step_by(1) };
    offsets.map(move |offset| nth(subnet, offset))
}

/// The address of the host on the bridge or tap of an instance.
pub fn gateway_of(address: Ipv4Addr, runtime: RuntimeKind) -> Ipv4Addr {
    nth(if runtime == RuntimeKind::CloudHypervisor { Ipv4Net::new_assert(address, 30) } else { subnet_of(address) }, 1)
}

fn nth(network: Ipv4Net, offset: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(network.network().to_bits().wrapping_add(offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(range: &str, node_prefix: u16) -> AddressPlan {
        AddressPlan { range: range.parse().unwrap(), node_prefix }
    }

    #[test]
    fn the_default_plan_has_the_documented_sizes() {
        let plan = AddressPlan { range: AddressPlan::DEFAULT_RANGES[0], node_prefix: AddressPlan::NODE_PREFIX };
        assert_eq!(("10.56.0.0/13".parse(), plan.blocks().count()), (Ok(plan), 240));
        assert_eq!(plan.service_range().to_string(), "10.63.128.0/17");
        let subnets: Vec<_> = subnets_of(plan.blocks().next().unwrap()).collect();
        assert_eq!((subnets.len(), subnets[0].to_string().as_str()), (63, "10.56.0.32/27"));
        for (runtime, count, gateway) in [(RuntimeKind::Docker, 26, 33), (RuntimeKind::CloudHypervisor, 8, 61)] {
            let addresses: Vec<_> = instance_addresses(subnets[0], runtime).collect();
            assert_eq!((addresses.len(), gateway_of(addresses[count - 1], runtime).octets()[3]), (count, gateway));
        }
    }

    #[test]
    fn the_default_ranges_avoid_the_defaults_of_other_products() {
        let clouds = "10.0.0.0/12 10.16.0.0/13 10.46.0.0/15 10.48.0.0/15 10.104.0.0/13 10.112.0.0/12 10.128.0.0/9 172.16.0.0/12";
        let containers = "10.32.0.0/12 10.85.0.0/16 10.87.0.0/16 10.88.0.0/13 10.96.0.0/12 192.168.0.0/16";
        let vpns = "10.8.0.0/24 10.64.0.0/13 100.64.0.0/10";
        for used in [clouds, containers, vpns].join(" ").split(' ').map(|text| text.parse::<Ipv4Net>().unwrap()) {
            for range in AddressPlan::DEFAULT_RANGES {
                assert!(!range.contains(&used) && !used.contains(&range), "{range} overlaps {used}");
            }
        }
    }

    #[test]
    fn no_block_contains_a_virtual_ip() {
        assert_eq!(plan("192.168.64.0/18", 20).blocks().last().unwrap().to_string(), "192.168.96.0/20");
    }

    #[test]
    fn an_invalid_plan_names_its_field() {
        let example = AddressPlan::DEFAULT_RANGES[0];
        for range in ["10.160.0.1/12", "192.0.0.0/16", "10.0.0.0/7", "10.0.0.0/24"] {
            assert!(plan(range, 21).check(example).unwrap_err().starts_with("range: "), "{range}");
        }
        for node_prefix in [0, 17, 25, 277] {
            assert!(plan("10.1.0.0/16", node_prefix).check(example).unwrap_err().ends_with("use 18 to 24"));
        }
    }
}
