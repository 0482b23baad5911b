//! The rules that drop packets between the interfaces of the host.
//!
//! `nft` is preferred, because no rule of another program can override its drop, and because it can recognise bridges.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io;

use crate::{iptables, nft};

const TABLE: &str = "ring_forwarding";

/// A rule of iptables compares one name, so the first chain checks the source and the second one the destination.
const CHAINS: [&str; 2] = ["RING-FORWARDING", "RING-FORWARDING-TO"];
const JUMP: [&str; 3] = ["FORWARD", "-j", CHAINS[0]];

/// Always false with iptables, where writing the rules costs no more than checking them.
pub(super) async fn is_applied() -> bool {
    nft::forward_chain_drops(TABLE).await
}

/// `interfaces` contains at least the loopback interface.
pub(super) async fn apply(interfaces: &BTreeSet<String>) -> io::Result<()> {
    let script = for_nft(interfaces);
    // A host can have the program `nft`, but a kernel without nftables.
    if iptables::path().is_none() || nft::accepts(&script).await {
        nft::apply(&script).await
    } else {
        apply_iptables(interfaces).await
    }
}

pub(super) async fn apply_iptables(interfaces: &BTreeSet<String>) -> io::Result<()> {
    let [from, to] = CHAINS;
    let mut script = format!("*filter\n:{from} - [0:0]\n:{to} - [0:0]\n");
    // Other characters could change the meaning of a rule.
    let is_plain =
        |name: &&String| !name.starts_with('-') && name.chars().all(|c| c.is_ascii_alphanumeric() || ".-_@".contains(c));
    for name in interfaces.iter().filter(is_plain) {
        let _ = writeln!(script, "-A {from} -i {name} -j {to}\n-A {to} -o {name} -j DROP");
    }
    if !iptables::has_rule("filter", &JUMP).await? {
        let _ = writeln!(script, "-I {}", JUMP.join(" "));
    }
    iptables::restore(&(script + "COMMIT\n")).await
}

pub(super) async fn remove() -> io::Result<()> {
    nft::delete_table(TABLE).await?;
    if iptables::path().is_some() {
        iptables::delete_rule("filter", &JUMP).await?;
        for chain in CHAINS {
            iptables::delete_chain("filter", chain).await?;
        }
    }
    Ok(())
}

fn for_nft(interfaces: &BTreeSet<String>) -> String {
    let names: Vec<_> =
        interfaces.iter().filter(|name| !name.contains(['"', '\\', '*'])).map(|name| format!("\"{name}\"")).collect();
    // With `br_netfilter`, the hook also receives packets that stay on one bridge.
    let mut rules: Vec<_> =
        names.iter().map(|name| format!("iifname {name} oifname {name} meta iifkind \"bridge\" accept")).collect();
    rules.push(format!("iifname {{ {0} }} oifname {{ {0} }} drop", names.join(", ")));
    let chain = format!("chain forward {{\ntype filter hook forward priority -10;\n{}\n}}", rules.join("\n"));
    format!("{}table ip {TABLE} {{\n{chain}\n}}\n", nft::deletion(TABLE))
}
