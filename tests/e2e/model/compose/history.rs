//! The rules for the records of a project. They know what the user has requested, but no status in ring.

use std::collections::{BTreeMap, BTreeSet};

use super::steps::{Service, Web};
use crate::e2e::model::oracle::{Checked, Rule, require};
use crate::e2e::model::records::{Record, alive, count, has_succeeded};

/// The processes of a server that listen.
pub(super) fn serving(records: &[Record], service: Service) -> Vec<&Record> {
    let is_ready = |start: &&Record| records.iter().any(|one| one.process == start.process && one.event == "ready");
    alive(records, service.name()).into_iter().filter(is_ready).collect()
}

/// Whether the present data of the database has the result of a task.
pub(super) fn is_stored(records: &[Record], task: Service, version: u32) -> bool {
    let row = format!("{}-{version}", task.name());
    records.iter().rfind(|one| one.role == "db").is_some_and(|db| db.data.split(' ').any(|one| one == row))
}

#[derive(Default)]
pub(super) struct History {
    /// The number of records that have passed the rules.
    checked: usize,
    /// For each task, the number of records at its deletion, or when its data was replaced.
    voided: BTreeMap<Service, usize>,
    /// The runs that the present command may cause, each once.
    requested: Vec<(Service, u32)>,
    /// The versions of the web server that end at once, and that ring restarts without a command.
    pub(super) broken: BTreeSet<u32>,
}

impl History {
    pub(super) fn void(&mut self, task: Service, records: &[Record]) {
        self.voided.insert(task, records.len());
    }

    /// The one definition of finished work: the last run had this version, has succeeded, and still counts.
    pub(super) fn is_finished(&self, records: &[Record], task: Service, version: u32) -> bool {
        has_succeeded(&records[self.voided.get(&task).copied().unwrap_or(0)..], task.name(), version)
    }

    pub(super) fn request(&mut self, task: Service, version: u32) {
        self.requested.push((task, version));
    }

    pub(super) fn end_requests(&mut self) {
        self.requested.clear();
    }

    /// Checks the new records. `by_user` is false for those that a fault can have caused, because only the commands of a user
    /// promise an order.
    pub(super) fn check(&mut self, records: &[Record], web: Web, by_user: bool) -> Checked {
        let from = std::mem::replace(&mut self.checked, records.len());
        for (at, one) in records.iter().enumerate().skip(from).filter(|(_, one)| one.event == "started") {
            let (earlier, later) = records.split_at(at);
            if one.role == "web" {
                let is_migration = |run: &Record| run.role == "migrate" && run.event == "succeeded" && run.build == one.build;
                require(earlier.iter().any(is_migration), Rule::UnmigratedBuild, || format!("{one:?}"))?;
            } else if one.role != "db" {
                let request = self.requested.iter().position(|(task, version)| one.is(task.name(), "started", *version));
                require(request.is_some(), Rule::RepeatedWork, || format!("{one:?}"))?;
                self.requested.remove(request.unwrap());
            }
            let is_restart =
                one.role == "web" && self.broken.contains(&one.version) && count(earlier, "web", "started", one.version) > 0;
            if by_user && !is_restart {
                check_start(one, earlier, later, web)?;
            }
        }
        Ok(())
    }
}

fn check_start(one: &Record, earlier: &[Record], later: &[Record], web: Web) -> Checked {
    let has_db = matches!(one.role.as_str(), "db" | "tool") || !serving(earlier, Service::Db).is_empty();
    require(has_db, Rule::StartBeforeDependency, || format!("{one:?} before db"))?;
    if one.role != "web" {
        return Ok(());
    }
    let is_migrated = later.iter().all(|run| run.role != "migrate");
    require(is_migrated, Rule::StartBeforeDependency, || format!("{one:?} before the end of migrate"))?;
    let may_overlap = web.replicas > 1 || web.has_route || web.has_check;
    require(may_overlap || alive(earlier, "web").is_empty(), Rule::RanTwice, || format!("{one:?}"))
}

/// A web server with several replicas or a route has a listening process after each of the records since `from`.
pub(super) fn check_no_outage(records: &[Record], from: usize, web: Web) -> Checked {
    let outage = (from..=records.len()).find(|end| serving(&records[..*end], Service::Web).is_empty());
    let is_promised = (web.replicas > 1 || web.has_route) && outage != Some(from);
    require(!is_promised || outage.is_none(), Rule::Outage, || format!("after record {outage:?}"))
}
