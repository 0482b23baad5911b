//! Finds the jobs of a manifest that run after a scheduled job, and refuses each chain whose meaning is unclear.

use std::collections::BTreeSet;

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_state::State;
use ring_types::{DependencySpec, Kind, Name, Prerequisite, Rule, Specification, Violation};

use super::dependencies::spec_of;

/// Sets [`Specification::chain`], and returns the violations.
pub(super) fn mark(manifest: &mut Manifest, state: &State) -> Vec<Violation> {
    let mut found = Vec::new();
    let reached: Vec<_> = manifest.deployments.iter().map(|entry| schedules_before(manifest, entry, state)).collect();
    for (entry, schedules) in manifest.deployments.iter_mut().zip(reached) {
        found.extend(join_chain(entry, &schedules));
    }
    for entry in &manifest.deployments {
        found.extend(outside_dependents(manifest, entry, state));
        found.extend(unclear_dependencies(manifest, entry, state));
    }
    found
}

fn violation(entry: &DeploymentEntry, field: &str, message: String) -> Violation {
    Violation::new(format!("deployments.{}.{field}", entry.label), "deployment.depends_on", Rule::Invalid, message)
}

/// The scheduled jobs among the dependencies, also those behind other jobs.
fn schedules_before(manifest: &Manifest, entry: &DeploymentEntry, state: &State) -> Vec<Name> {
    let (mut open, mut seen, mut schedules) = (vec![&entry.spec], BTreeSet::new(), Vec::new());
    while let Some(next) = open.pop() {
        let dependencies = next.depends_on.iter().filter_map(|one| spec_of(manifest, entry, one, state));
        for job in dependencies.filter(|one| one.kind == Kind::Job && seen.insert(&one.name)) {
            if job.schedule.is_some() {
                schedules.push(job.name.clone());
            } else {
                open.push(job);
            }
        }
    }
    schedules.sort();
    schedules
}

fn join_chain(entry: &mut DeploymentEntry, schedules: &[Name]) -> Vec<Violation> {
    let message = match schedules {
        [] => return Vec::new(),
        [first, ..] if entry.spec.kind == Kind::Worker => {
            format!("a worker cannot wait for the runs of the scheduled job '{first}': remove the dependency, or write kind: job")
        }
        [first, ..] if entry.spec.schedule.is_some() => {
            format!("the job runs after each run of '{first}', so it cannot have a second schedule: remove one of them")
        }
        [first, second, ..] => {
            format!(
                "the job would run after two schedules, '{first}' and '{second}': keep one, and let the other job depend on it"
            )
        }
        [first] => {
            let known = ring_types::check(&entry.spec);
            entry.spec.chain = Some(first.clone());
            let added = ring_types::check(&entry.spec).into_iter().filter(|one| !known.contains(one));
            let with_path =
                |one: Violation| Violation { property_path: format!("deployments.{}.{}", entry.label, one.property_path), ..one };
            return added.map(with_path).collect();
        }
    };
    vec![violation(entry, "depends_on", message)]
}

/// Only an apply sets the role of a job, so one outside the manifest would keep the wrong one.
fn outside_dependents(manifest: &Manifest, entry: &DeploymentEntry, state: &State) -> Option<Violation> {
    let Specification { namespace, name, .. } = &entry.spec;
    let (before, after) =
        (state.deployment_named(namespace, name).and_then(|old| old.spec.schedule_name()), entry.spec.schedule_name());
    let is_applied =
        |name: &Name| manifest.deployments.iter().any(|one| one.spec.namespace == *namespace && one.spec.name == *name);
    let dependents = state.dependents_of(namespace, name).filter_map(|id| state.deployment(id));
    let mut jobs = dependents.filter(|one| !one.deleting && one.run.is_none() && one.spec.kind == Kind::Job);
    let job = jobs.find(|job| {
        let chain = job.spec.chain.as_ref();
        chain != after && (after.is_some() || chain == before) && !is_applied(&job.spec.name)
    })?;
    let message = format!(
        "job '{0}' depends on it, so this changes when '{0}' runs: apply both in one manifest, or delete '{namespace}/{0}'",
        job.spec.name
    );
    Some(violation(entry, if entry.spec.chain.is_some() { "depends_on" } else { "schedule" }, message))
}

/// The violations in the dependencies of a scheduled job or a step.
fn unclear_dependencies(manifest: &Manifest, entry: &DeploymentEntry, state: &State) -> Vec<Violation> {
    let check = |(i, dependency): (usize, &DependencySpec)| {
        let job = spec_of(manifest, entry, dependency, state).filter(|one| one.kind == Kind::Job)?;
        let name = &job.name;
        let message = match dependency.condition {
            Prerequisite::Completed if job.is_template() => return None,
            _ if job.is_template() => format!("a step of a chain starts after the end of '{name}': set condition to completed"),
            Prerequisite::Deployed => return None,
            _ if serves_worker(manifest, job, state) => return None,
            _ => format!(
                "'{name}' runs only once, so each run would get the same result: give the schedule to the first job of the chain; \
                 if once is enough, set condition to deployed"
            ),
        };
        Some(violation(entry, &format!("depends_on[{i}]"), message))
    };
    entry.spec.depends_on.iter().enumerate().filter(|_| entry.spec.is_template()).filter_map(check).collect()
}

/// Such a job is a migration, which is meant to run once.
fn serves_worker(manifest: &Manifest, job: &Specification, state: &State) -> bool {
    let stored = state.dependents_of(&job.namespace, &job.name).filter_map(|id| state.deployment(id)).map(|one| &*one.spec);
    let needs_job = |one: &Specification| one.depends_on.iter().any(|dependency| dependency.deployment == job.name.as_str());
    let mut all = manifest.deployments.iter().map(|entry| &entry.spec).chain(stored);
    all.any(|one| one.kind == Kind::Worker && one.namespace == job.namespace && needs_job(one))
}
