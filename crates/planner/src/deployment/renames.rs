//! Keeps a renamed worker from starting on the data that its former name still writes. A release prunes only after its success, so
//! both would run together.

use std::sync::Arc;

use ring_state::{Deployment, Release, State, may_run};
use ring_types::{DeploymentId, Kind, ReleaseStatus};

fn open_release<'a>(state: &'a State, deployment: &Deployment) -> Option<&'a Arc<Release>> {
    let newest = state.newest_release(&deployment.spec.namespace, deployment.membership.release.as_ref()?);
    newest.filter(|release| release.status != ReleaseStatus::Succeeded)
}

/// The message for a new member that has a writable mount of a worker that has left the release.
pub(super) fn waiting_message(state: &State, worker: &Deployment) -> Option<String> {
    let (namespace, name) = (&worker.spec.namespace, &worker.spec.name);
    let release =
        open_release(state, worker).filter(|release| release.member(name).is_some() && worker.spec.kind == Kind::Worker)?;
    // A rollback of a failed release brings back a name of the last success, so the previous release counts too.
    let previous = state.release(namespace, &release.name, release.number.saturating_sub(1));
    let had_name = |earlier: Option<&Arc<Release>>| earlier.is_some_and(|earlier| earlier.member(name).is_some());
    if worker.spec.volumes.is_empty() || (had_name(previous) && had_name(state.last_succeeded_release(namespace, &release.name)))
    {
        return None;
    }
    let same_release = state.deployments_in(namespace).filter(|other| other.membership.release == worker.membership.release);
    same_release.filter(|other| other.spec.kind == Kind::Worker).find_map(|other| {
        let mount = worker.spec.volumes.iter().find(|mount| other.spec.volumes.iter().any(|old| mount.takes_over(old)))?;
        let restarts = !(other.stopped || other.deleting || state.is_final(other));
        let writes = restarts || state.instances_of(other.id).any(|instance| may_run(instance));
        let (old, source) = (&other.spec.name, &mount.source);
        (writes && release.member(old).is_none()).then(|| {
            format!("waits for the end of '{old}', which has left the release and also writes to '{source}': run `ring stop {namespace}/{old}`")
        })
    })
}

/// The members that can wait for a changed deployment.
pub(crate) fn possible_successors(state: &State, changed: &Deployment) -> Vec<DeploymentId> {
    let release = open_release(state, changed).filter(|release| release.member(&changed.spec.name).is_none());
    release.iter().flat_map(|release| &release.members).filter_map(|member| member.deployment).collect()
}
