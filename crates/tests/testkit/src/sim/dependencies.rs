//! Checks dependencies with other code than the planner.

use std::collections::BTreeMap;

use ring_state::{Deployment, RowKey, State};
use ring_types::{DependencySpec, DeploymentId, DeploymentStatus, Goal, InstanceState, Name, Prerequisite, Revision};

use super::run::Sim;

/// The times when dependencies were fulfilled.
#[derive(Default)]
pub(crate) struct DependencyHistory {
    /// The last entry after which a dependency on this name was fulfilled.
    last: BTreeMap<(Name, &'static str), Revision>,
    /// The entry that created a deployment.
    made: BTreeMap<DeploymentId, Revision>,
}

/// Returns true if a dependency on this name is fulfilled.
fn is_fulfilled(state: &State, namespace: &Name, name: &Name, condition: Prerequisite) -> bool {
    let all: Vec<_> = state.deployments_named(namespace, name).filter(|d| !d.deleting).collect();
    let completed = all.iter().any(|d| d.status == DeploymentStatus::Completed);
    let serves = |d: &Deployment| {
        let ready = |ready: bool| !d.spec.health_checks.iter().any(|check| check.readiness) || ready;
        let mut instances = state.instances_of(d.id);
        instances.any(|i| i.goal == Goal::Run && i.state == InstanceState::Running && ready(i.ready_at.is_some()))
    };
    match condition {
        Prerequisite::Completed => completed,
        Prerequisite::Deployed => completed || (all.len() == 1 && all.iter().any(|d| serves(d))),
        Prerequisite::Running | Prerequisite::Started => completed || all.iter().any(|d| serves(d)),
    }
}

const BOTH: [Prerequisite; 2] = [Prerequisite::Completed, Prerequisite::Running];

fn key(name: &Name, condition: Prerequisite) -> (Name, &'static str) {
    (name.clone(), condition.as_str())
}

/// Returns the dependencies without those on jobs that a rollback does not run.
fn required(deployment: &Deployment) -> impl Iterator<Item = &DependencySpec> {
    deployment.spec.depends_on.iter().filter(|one| !deployment.membership.skipped_dependencies.contains(&one.deployment))
}

/// Returns true if a deployment has never started and has an unfulfilled dependency.
pub(crate) fn waits(state: &State, deployment: &Deployment) -> bool {
    let spec = &deployment.spec;
    let missing =
        |name: &str, condition| Name::new(name).is_ok_and(|name| !is_fulfilled(state, &spec.namespace, &name, condition));
    !deployment.released && required(deployment).any(|one| missing(&one.deployment, one.condition))
}

impl Sim {
    /// Checks that the first instance is created only if each dependency was fulfilled after the apply. The dependency may have
    /// failed again since the leader planned.
    pub(crate) fn check_dependencies(&mut self, before: &State, after: &State, keys: &[RowKey]) -> Result<(), String> {
        for key in keys {
            match key {
                RowKey::Deployment(id) => {
                    let Some(now) = after.deployment(*id).or_else(|| before.deployment(*id)) else { continue };
                    let at = after.revision();
                    self.checks.dependencies.made.entry(*id).or_insert(at);
                    self.summary.released += u64::from(now.released && before.deployment(*id).is_some_and(|was| !was.released));
                    self.record_fulfilled(before, now);
                    self.record_fulfilled(after, now);
                }
                RowKey::Instance(id) => {
                    let Some(row) = after.instance(*id).or_else(|| before.instance(*id)) else { continue };
                    let Some(deployment) = after.deployment(row.deployment) else { continue };
                    if before.instance(*id).is_none() {
                        self.check_started(before, deployment)?;
                    }
                    self.record_fulfilled(before, deployment);
                    self.record_fulfilled(after, deployment);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn record_fulfilled(&mut self, state: &State, deployment: &Deployment) {
        let (namespace, name) = (&deployment.spec.namespace, &deployment.spec.name);
        for condition in BOTH.into_iter().filter(|condition| is_fulfilled(state, namespace, name, *condition)) {
            self.checks.dependencies.last.insert(key(name, condition), state.revision());
        }
    }

    fn check_started(&self, before: &State, deployment: &Deployment) -> Result<(), String> {
        let there = &self.checks.dependencies;
        if before.deployment(deployment.id).is_some_and(|was| was.released) {
            return Ok(());
        }
        for one in required(deployment) {
            let Ok(name) = Name::new(&one.deployment) else { continue };
            let since = there.made.get(&deployment.id);
            let was = there.last.get(&key(&name, one.condition)).is_some_and(|last| Some(last) >= since);
            if !was && !is_fulfilled(before, &deployment.spec.namespace, &name, one.condition) {
                return Err(format!("{} starts before {} is {}", deployment.id, name, one.condition));
            }
        }
        Ok(())
    }
}
