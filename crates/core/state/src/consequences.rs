//! Compares the state before and after a change, and finds its effects on data, protection and availability.
//!
//! Plans show the result, and the commit refuses each harmful consequence that the request does not accept. So the kinds and the
//! objects are rules of the data format. The texts never enter the state, and can change.

mod access;
mod availability;
mod data;
mod hosts;
mod jobs;
mod members;
mod protection;
mod succession;
mod writers;

use ring_types::{Accepted, Consequence, RequestId, Timestamp};

pub(crate) use self::succession::has_run;
use self::succession::{Succession, changed_versions, deleted_predecessor, successions};
use crate::commands::refusal::reason;
use crate::{Command, Deployment, Entry, RefusalReason, State};

/// All consequences of the step from `before` to `after`, the worst first.
pub fn consequences(before: &State, after: &State) -> Vec<Consequence> {
    let mut found = of_deployments(before, after);
    found.extend(data::of_homes(before, after));
    found.extend(data::of_volumes(before, after));
    found.extend(data::of_transfers(before, after));
    found.extend(jobs::of_kept_results(before, after));
    found.extend(protection::of_releases(before, after));
    found.extend(protection::of_targets(before, after));
    found.extend(hosts::of_nodes(before, after));
    found.sort();
    found.dedup();
    found
}

/// The consequences of new and changed versions. The object of each is a deployment.
pub(crate) fn of_deployments(before: &State, after: &State) -> Vec<Consequence> {
    let versions = changed_versions(before, after);
    let mut found = Vec::new();
    for step in successions(before, after, &versions) {
        found.extend(of_specifications(&step, &versions));
        found.extend(data::of_anonymous_volumes(&step));
        found.extend(data::of_runs(&step));
        found.extend(members::of_fewer_members(&step));
        found.extend(availability::of_update(&step, &versions));
    }
    for new in versions.iter().copied() {
        let deleted = deleted_predecessor(before, new);
        if let Some(old) = &deleted {
            found.extend(of_specifications(&Succession { before, after, old, new }, &versions));
        }
        found.extend(data::of_left_volumes(before, new));
        found.extend(data::of_paths(after, new));
        found.extend(access::of_added_routes(before, deleted.as_ref(), new));
        found.extend(writers::second_writers(before, after, new));
    }
    found
}

/// The rules that need only the old specification, so that they also hold after its deletion.
fn of_specifications(step: &Succession<'_>, versions: &[&Deployment]) -> Vec<Consequence> {
    [
        step.lasting(|old| data::of_mounts(step, old)),
        step.lasting(|old| access::of_routes(step, old, versions)),
        step.lasting(|old| access::of_ports(step, old)),
        step.lasting(|old| access::of_password(step, old)),
        step.lasting(|old| access::of_isolation(step, old)),
        step.lasting(|old| protection::of_settings(step, old)),
    ]
    .concat()
}

pub(crate) fn check_consequences(before: &State, after: &State, accepted: &Accepted) -> Result<(), RefusalReason> {
    let refused = accepted.refused(&consequences(before, after));
    if refused.is_empty() {
        return Ok(());
    }
    Err(reason!(Harmful, losses = refused.iter().map(Consequence::name).collect::<Accepted>()))
}

impl State {
    /// The consequences that a command would have. A refused one has none.
    pub fn consequences_of(&self, command: Command, at: Timestamp) -> Vec<Consequence> {
        let mut after = self.clone();
        after.apply(self.revision().next(), &Entry { at, request: RequestId::NONE, command });
        consequences(self, &after)
    }
}
