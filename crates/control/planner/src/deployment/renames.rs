//! Keeps a renamed worker from starting on the data that its former name still writes. A release prunes only after its success, so
//! both would run together.

use std::sync::Arc;

use ring_state::{Deployment, Release, State, may_run};
use ring_types::{DeploymentId, Kind, ReleaseStatus};

fn newest_release<'a>(state: &'a State, deployment: &Deployment) -> Option<&'a Arc<Release>> {
    state.newest_release(&deployment.spec.namespace, deployment.membership.release.as_ref()?)
}

pub(super) fn waiting_message(state: &State, worker: &Deployment) -> Option<String> {
    let release =
        newest_release(state, worker).filter(|_| worker.spec.kind == Kind::Worker && !worker.spec.volumes.is_empty())?;
    if release.member(&worker.spec.name).is_some() {
        for_new_name(state, release, worker)
    } else {
        for_former_name(state, release, worker)
    }
}

/// A user can start the former name again. Workers that were members together share their data on purpose.
fn for_former_name(state: &State, release: &Release, worker: &Deployment) -> Option<String> {
    let (namespace, name) = (&worker.spec.namespace, &worker.spec.name);
    release.members.iter().map(|member| &member.spec).filter(|spec| spec.kind == Kind::Worker).find_map(|spec| {
        let mount = spec.volumes.iter().find(|mount| worker.spec.volumes.iter().any(|old| mount.takes_over(old)))?;
        let (new, source) = (&spec.name, &mount.source);
        let were_together =
            state.releases_named(namespace, &release.name).any(|one| one.member(name).and(one.member(new)).is_some());
        let may_write = |one: &Arc<Deployment>| {
            (release.status == ReleaseStatus::Succeeded && !one.stopped)
                || state.instances_of(one.id).any(|instance| may_run(instance))
        };
        (!were_together && state.deployments_named(namespace, new).any(may_write)).then(|| {
            format!("waits for the end of '{new}', which has taken over '{source}'; to run both, apply them in one manifest")
        })
    })
}

/// The message for a new member that has a writable mount of a worker that has left the release.
fn for_new_name(state: &State, release: &Release, worker: &Deployment) -> Option<String> {
    let (namespace, name) = (&worker.spec.namespace, &worker.spec.name);
    // A rollback of a failed release brings back a name of the last success, so the previous release counts too.
    let previous = state.release(namespace, &release.name, release.number.saturating_sub(1));
    let had_name = |earlier: Option<&Arc<Release>>| earlier.is_some_and(|earlier| earlier.member(name).is_some());
    if release.status == ReleaseStatus::Succeeded
        || (had_name(previous) && had_name(state.last_succeeded_release(namespace, &release.name)))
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

/// The deployments that can wait for a changed one, because they have its volumes.
pub(crate) fn possible_successors(state: &State, changed: &Deployment) -> Vec<DeploymentId> {
    if changed.membership.release.is_none() || changed.spec.volumes.is_empty() {
        return Vec::new();
    }
    let shares = |other: &&Arc<Deployment>| {
        other.spec.volumes.iter().any(|mount| changed.spec.volumes.iter().any(|old| mount.takes_over(old)))
    };
    state.deployments_in(&changed.spec.namespace).filter(shares).map(|other| other.id).collect()
}
