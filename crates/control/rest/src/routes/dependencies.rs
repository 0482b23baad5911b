//! Checks the dependencies of a manifest together with the existing deployments.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_state::{State, dependency_cycle};
use ring_types::{DependencySpec, Kind, Name, Prerequisite, RestartOn, Rule, Specification, Violation};

/// Cycles that include existing deployments, and dependencies that can never be fulfilled.
pub(super) fn violations(manifest: &Manifest, state: &State) -> Vec<Violation> {
    let mut found: Vec<_> = manifest.deployments.iter().flat_map(|entry| never_completed(manifest, entry, state)).collect();
    let cycle = dependency_cycle(state, manifest.deployments.iter().map(|entry| &entry.spec));
    let in_cycle = |entry: &&DeploymentEntry| cycle.iter().any(|name| *name == entry.spec.name.as_str());
    if let Some(entry) = manifest.deployments.iter().filter(|e| !e.spec.depends_on.is_empty()).find(in_cycle) {
        let message = format!("these deployments depend on each other: {}", cycle.join(", "));
        let path = format!("deployments.{}.depends_on", entry.label);
        found.push(Violation::new(path, "deployment.depends_on", Rule::Cycle, message));
    }
    found
}

/// Dependencies on the completion of a server, or of a worker that restarts after each exit.
fn never_completed(manifest: &Manifest, entry: &DeploymentEntry, state: &State) -> Vec<Violation> {
    let waits = entry.spec.depends_on.iter().enumerate().filter(|(_, d)| d.condition == Prerequisite::Completed);
    let endless = waits.filter(|(_, dependency)| {
        spec_of(manifest, entry, dependency, state)
            .is_some_and(|spec| spec.kind == Kind::Worker && (spec.restart_on == RestartOn::Always || spec.is_server()))
    });
    let warnings = endless.map(|(i, dependency)| {
        let name = &dependency.deployment;
        let message = format!("'{name}' is a worker, which never completes: set condition to running, or make it a job");
        let path = format!("deployments.{}.depends_on[{i}].condition", entry.label);
        Violation::new(path, "deployment.depends_on.condition", Rule::Worker, message)
    });
    warnings.collect()
}

/// The specification of a dependency after the manifest is applied, or `None` if it does not exist.
pub(super) fn spec_of<'a>(
    manifest: &'a Manifest,
    entry: &DeploymentEntry,
    dependency: &DependencySpec,
    state: &'a State,
) -> Option<&'a Specification> {
    let namespace = &entry.spec.namespace;
    let name = Name::new(&dependency.deployment).ok()?;
    let new = manifest.deployments.iter().find(|e| e.spec.namespace == *namespace && e.spec.name == name);
    new.map(|entry| &entry.spec).or_else(|| state.deployment_named(namespace, &name).map(|d| &*d.spec))
}
