//! Enables IP forwarding without turning the host into a router.
//!
//! When ring enables forwarding, it records the existing interfaces, and blocks forwarding between them. These rules have their own
//! table. It outlives the cluster network if an engine or a new interface may need forwarding.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ring_types::network::INTERFACE;
use serde::{Deserialize, Serialize};

use super::{program, table};

const SETTING: &str = "/proc/sys/net/ipv4/ip_forward";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
const TABLE: &str = "ring_forwarding";
/// Name prefixes of the bridges and taps of containers and VMs. Their owners filter the traffic.
const GUEST_INTERFACES: [&str; 6] = ["docker", "podman", "cni", "virbr", "rvm", "ring"];

#[derive(Serialize, Deserialize)]
struct Record {
    /// A reboot resets the setting, and so ends the validity of the record.
    boot: String,
    interfaces: BTreeSet<String>,
}

pub(super) struct Forwarding {
    file: PathBuf,
}

impl Forwarding {
    pub(super) fn new(dir: &Path) -> Self {
        Self { file: dir.join("forwarding.json") }
    }

    /// Writes the record and the rules before the host forwards a packet.
    pub(super) async fn enable(&self) -> io::Result<()> {
        if fs::read_to_string(SETTING)?.trim() == "0" {
            let interfaces = interfaces()?.into_iter().filter(|name| !is_for_guests(name)).collect();
            let record = Record { boot: fs::read_to_string(BOOT_ID)?, interfaces };
            fs::write(&self.file, serde_json::to_vec(&record)?)?;
            program::nft(&script(&record.interfaces)).await?;
            return set("1");
        }
        let Some(record) = self.record() else { return Ok(()) };
        if program::forward_chain_drops(TABLE).await { Ok(()) } else { program::nft(&script(&record.interfaces)).await }
    }

    /// Disables forwarding if ring enabled it, and no other interface may need it.
    pub(super) async fn restore(&self) -> io::Result<()> {
        let Some(record) = self.record() else { return Ok(()) };
        if !interfaces()?.is_subset(&record.interfaces) {
            tracing::warn!("IP forwarding and the nft table {TABLE} stay, because other interfaces may need forwarding");
            return Ok(());
        }
        set("0")?;
        program::nft(&table::deletion(TABLE)).await?;
        fs::remove_file(&self.file)
    }

    fn record(&self) -> Option<Record> {
        let record: Record = serde_json::from_slice(&fs::read(&self.file).ok()?).ok()?;
        (record.boot == fs::read_to_string(BOOT_ID).ok()?).then_some(record)
    }
}

fn set(value: &str) -> io::Result<()> {
    fs::write(SETTING, value)
        .map_err(|error| io::Error::new(error.kind(), format!("cannot write {SETTING}: {error}; set it to {value}")))
}

fn interfaces() -> io::Result<BTreeSet<String>> {
    let devices = fs::read_to_string("/proc/thread-self/net/dev")?;
    let names = devices.lines().filter_map(|line| Some(line.split_once(':')?.0.trim()));
    Ok(names.filter(|name| *name != INTERFACE).map(str::to_owned).collect())
}

fn is_for_guests(name: &str) -> bool {
    let is_docker_network = name.strip_prefix("br-").is_some_and(|id| id.len() == 12);
    is_docker_network || GUEST_INTERFACES.iter().any(|prefix| name.starts_with(*prefix))
}

/// `interfaces` contains at least the loopback interface.
fn script(interfaces: &BTreeSet<String>) -> String {
    let names: Vec<_> =
        interfaces.iter().filter(|name| !name.contains(['"', '\\', '*'])).map(|name| format!("\"{name}\"")).collect();
    // With `br_netfilter`, the hook also receives packets that stay on one bridge.
    let mut rules: Vec<_> =
        names.iter().map(|name| format!("iifname {name} oifname {name} meta iifkind \"bridge\" accept")).collect();
    rules.push(format!("iifname {{ {0} }} oifname {{ {0} }} drop", names.join(", ")));
    let chain = format!("chain forward {{\ntype filter hook forward priority -10;\n{}\n}}", rules.join("\n"));
    format!("{}table ip {TABLE} {{\n{chain}\n}}\n", table::deletion(TABLE))
}
