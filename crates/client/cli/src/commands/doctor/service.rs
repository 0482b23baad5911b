//! Checks of a host that belongs to a cluster: its disk, its address and its service.

use std::path::Path;
use std::process::Command;

use ring_config::{KnownNode, Paths, has_service};

use super::check::Check;

/// The failure of the data directory, if it lacks the identity that it has had.
pub(super) fn missing_disk(paths: &Paths) -> Option<Check> {
    let identity = paths.data_dir.join("identity/host.json");
    let is_missing = identity.try_exists().is_ok_and(|exists| !exists);
    let Some(known) = KnownNode::load(paths).ok()? else {
        let elsewhere = KnownNode::elsewhere(paths).filter(|_| is_missing && has_service());
        return elsewhere.map(|detail| Check::failed("data directory", detail));
    };
    let record: serde_json::Value = serde_json::from_slice(&std::fs::read(identity).unwrap_or_default()).unwrap_or_default();
    if let Ok(cluster) = serde_json::from_value(record["cluster"].clone()) {
        return known
            .other_cluster(paths, cluster)
            .filter(|_| has_service())
            .map(|detail| Check::failed("data directory", detail));
    }
    (is_missing && !known.was_deleted(&paths.data_dir)).then(|| {
        let (dir, file) = (paths.data_dir.display(), KnownNode::file(paths));
        let detail = format!(
            "{dir} lacks the data of '{}': mount its disk, or delete {} to give up this node",
            known.name,
            file.display()
        );
        Check::failed("data directory", detail)
    })
}

pub(super) fn checks(paths: &Paths) -> Vec<Check> {
    let Ok(Some(known)) = KnownNode::load(paths) else { return Vec::new() };
    let address = known.lost_address().map(|detail| Check::failed("address", detail));
    let has_units = has_service() && Path::new("/run/systemd/system").is_dir();
    let units = has_units.then(|| ["ring-server", "ring-agent"].into_iter().filter_map(Unit::read).collect::<Vec<_>>());
    address.into_iter().chain(units.map(|units| service(&units))).collect()
}

struct Unit {
    name: &'static str,
    state: String,
    is_enabled: bool,
}

impl Unit {
    fn read(name: &'static str) -> Option<Self> {
        let output = Command::new("systemctl").args(["show", "--property=ActiveState,UnitFileState", name]).output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout);
        let state = text.lines().find_map(|line| line.strip_prefix("ActiveState="))?.to_owned();
        Some(Self { name, state, is_enabled: text.lines().any(|line| line == "UnitFileState=enabled") })
    }
}

fn service(units: &[Unit]) -> Check {
    const NAME: &str = "service";
    let mut used = units.iter().filter(|unit| unit.is_enabled || unit.state != "inactive");
    let Some(Unit { name, state, is_enabled }) = used.clone().find(|unit| unit.state != "active").or_else(|| used.next()) else {
        let detail = "ring does not start at boot; run: systemctl enable --now ring-server (on an agent: ring-agent)";
        return Check::warning(NAME, detail);
    };
    match (state.as_str(), is_enabled) {
        ("active", true) => Check::ok(NAME, format!("{name} runs, and starts at boot")),
        ("active", false) => Check::warning(NAME, format!("{name} does not start at boot; run: systemctl enable {name}")),
        ("inactive", _) => Check::warning(NAME, format!("{name} is stopped; run: systemctl start {name}")),
        _ => Check::failed(NAME, format!("{name} does not run; for the cause: journalctl -u {name} -p warning")),
    }
}
