//! Causes network faults between hosts.
//!
//! The receiving host drops packets before routing. So the sender gets no reply, as with an unplugged cable, and containers with
//! published ports are disconnected too. The connection between the test and each host always works, so the test can still check
//! a disconnected host.

use anyhow::Result;

use super::Lab;

/// The raw table comes before connection tracking, and Docker does not use it.
const CHAIN: [&str; 4] = ["--wait", "--table", "raw", "PREROUTING"];

impl Lab {
    /// Disconnects two hosts in both directions.
    pub fn cut(&self, one: &str, other: &str) -> Result<()> {
        self.cut_one_way(one, other)?;
        self.cut_one_way(other, one)
    }

    /// Drops packets from `from` to `to`. The other direction still works.
    pub fn cut_one_way(&self, from: &str, to: &str) -> Result<()> {
        let source = self.host(from).ip().to_string();
        let [wait, table, raw, chain] = CHAIN;
        let arguments = [wait, table, raw, "--insert", chain, "--source", &source, "--jump", "DROP"];
        self.host(to).exec("iptables", arguments)?.ok().map(drop)
    }

    /// Disconnects two groups of hosts.
    pub fn partition(&self, left: &[&str], right: &[&str]) -> Result<()> {
        for one in left {
            for other in right {
                self.cut(one, other)?;
            }
        }
        Ok(())
    }

    /// Disconnects a host from all other hosts.
    pub fn isolate(&self, host: &str) -> Result<()> {
        let others: Vec<&str> = self.hosts().iter().map(super::Host::name).filter(|name| *name != host).collect();
        self.partition(&[host], &others)
    }

    /// Drops all packets that a host sends, as after a power loss. The test cannot reach it either.
    pub fn unplug(&self, host: &str) -> Result<()> {
        let [wait, table, raw, _] = CHAIN;
        self.host(host).exec("iptables", [wait, table, raw, "--policy", "OUTPUT", "DROP"])?.ok().map(drop)
    }

    /// Ends [`Self::unplug`].
    pub fn plug_in(&self, host: &str) -> Result<()> {
        let [wait, table, raw, _] = CHAIN;
        self.host(host).exec("iptables", [wait, table, raw, "--policy", "OUTPUT", "ACCEPT"])?.ok().map(drop)
    }

    /// Returns the number of packets that the current faults have dropped.
    pub fn dropped(&self) -> Result<u64> {
        let [wait, table, raw, chain] = CHAIN;
        let mut sum = 0;
        for host in self.hosts() {
            let arguments = [wait, table, raw, "--list", chain, "--verbose", "--numeric", "--exact"];
            let listed = host.exec("iptables", arguments)?.ok()?;
            let rules = listed.lines().filter(|line| line.contains("DROP"));
            sum += rules.filter_map(|line| line.split_whitespace().next()?.parse::<u64>().ok()).sum::<u64>();
        }
        Ok(sum)
    }

    /// Ends all network faults.
    pub fn heal(&self) -> Result<()> {
        let [wait, table, raw, chain] = CHAIN;
        for host in self.hosts() {
            host.exec("iptables", [wait, table, raw, "--flush", chain])?.ok()?;
        }
        Ok(())
    }
}
