//! What the programs of a project have really done, and the rules that hold for each history.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::oracle::{Checked, Rule, require};

/// A line of the records, or an answer of the web server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) role: String,
    pub(super) event: String,
    pub(super) process: String,
    pub(super) version: u32,
    pub(super) secret: String,
    pub(super) config: String,
    /// The content of the image.
    pub(super) build: String,
    /// The rows of a database, or the file that another program keeps outside volumes.
    pub(super) data: String,
}

impl Record {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let value: Value = serde_json::from_str(text).ok()?;
        let [role, event, process, secret, config, build, data] =
            ["role", "event", "process", "secret", "config", "build", "data"]
                .map(|key| value[key].as_str().unwrap_or_default().to_owned());
        Some(Self { role, event, process, version: value["version"].as_u64()? as u32, secret, config, build, data })
    }

    pub(super) fn is(&self, role: &str, event: &str, version: u32) -> bool {
        self.role == role && self.event == event && self.version == version
    }

    fn is_end(&self) -> bool {
        matches!(self.event.as_str(), "succeeded" | "failed" | "stopped")
    }
}

pub(super) fn read(folder: &Path) -> Vec<Record> {
    fs::read_to_string(folder.join("records")).unwrap().lines().filter_map(Record::parse).collect()
}

/// The starts of the processes that have not ended.
pub(super) fn alive<'r>(records: &'r [Record], role: &str) -> Vec<&'r Record> {
    let has_ended = |start: &Record| records.iter().any(|one| one.process == start.process && one.is_end());
    records.iter().filter(|one| one.role == role && one.event == "started" && !has_ended(one)).collect()
}

pub(super) fn count(records: &[Record], role: &str, event: &str, version: u32) -> usize {
    records.iter().filter(|one| one.is(role, event, version)).count()
}

/// Whether the last run of a job had this version and has succeeded.
pub(super) fn has_succeeded(records: &[Record], job: &str, version: u32) -> bool {
    records.iter().rfind(|one| one.role == job).is_some_and(|last| last.is(job, "succeeded", version))
}

/// No job is interrupted or runs beside another run of itself, nothing starts before its dependency has succeeded, and no
/// request precedes the checks.
pub(super) fn check_order(records: &[Record]) -> Checked {
    for (at, one) in records.iter().enumerate() {
        let (earlier, role) = (&records[..at], one.role.as_str());
        let is_job = matches!(role, "snapshot" | "migrate");
        require(!is_job || one.event != "stopped", Rule::JobInterrupted, || format!("{one:?}"))?;
        require(one.event != "visited_early", Rule::RequestBeforeCheck, || format!("{one:?}"))?;
        if one.event != "started" {
            continue;
        }
        require(!is_job || alive(earlier, role).is_empty(), Rule::JobOrder, || format!("{one:?} beside another run"))?;
        let dependency = match role {
            "migrate" => "snapshot",
            "web" => "migrate",
            _ => continue,
        };
        let is_repeated = role == "migrate" && alive(earlier, dependency).iter().any(|run| run.version == one.version);
        let is_met = count(earlier, dependency, "succeeded", one.version) > 0 && !is_repeated;
        require(is_met, Rule::JobOrder, || format!("{one:?} before the success of {dependency}"))?;
    }
    Ok(())
}
