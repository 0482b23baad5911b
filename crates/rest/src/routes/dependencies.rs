//! Checks the dependencies of a manifest together with the existing deployments.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_state::{State, dependency_cycle};
use ring_types::{Dependency, DependencyCondition, Kind, Name, Rule, Violation};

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

/// Dependencies on the completion of a worker. A worker never completes.
fn never_completed(manifest: &Manifest, entry: &DeploymentEntry, state: &State) -> Vec<Violation> {
    let waits = entry.spec.depends_on.iter().enumerate().filter(|(_, d)| d.condition == DependencyCondition::Completed);
    let endless = waits.filter(|(_, dependency)| kind(manifest, entry, dependency, state) == Some(Kind::Worker));
    let warnings = endless.map(|(i, dependency)| {
        let name = &dependency.deployment;
        let message = format!("'{name}' is a worker, which never completes: set condition to running");
        let path = format!("deployments.{}.depends_on[{i}].condition", entry.label);
        Violation::new(path, "deployment.depends_on.condition", Rule::Worker, message)
    });
    warnings.collect()
}

/// The kind of a dependency after the manifest is applied, or `None` if it does not exist.
fn kind(manifest: &Manifest, entry: &DeploymentEntry, dependency: &Dependency, state: &State) -> Option<Kind> {
    let namespace = &entry.spec.namespace;
    let name = Name::new(&dependency.deployment).ok()?;
    let new = manifest.deployments.iter().find(|e| e.spec.namespace == *namespace && e.spec.name == name);
    new.map(|entry| entry.spec.kind).or_else(|| state.deployment_named(namespace, &name).map(|d| d.spec.kind))
}
