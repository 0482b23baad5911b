//! The consequences of a request before its commit: those in the state, and those that only hosts and backup targets can tell.

use std::collections::BTreeMap;

use futures::future::join_all;
use ring_api::model::Warnings;
use ring_state::{Command, DeploymentChange, DeploymentOutcome, Entry, Reply, State, consequences};
use ring_types::{Consequence, Name, RequestId};

use super::volumes::new_volumes;
use crate::App;
use crate::auth::Caller;

/// The result of a question to hosts or targets about one deployment.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) consequences: Vec<Consequence>,
    pub(super) warnings: Warnings,
}

/// What a command would do to the deployments of one namespace.
#[derive(Default)]
pub(super) struct Outlook {
    pub(super) consequences: Vec<Consequence>,
    warnings: BTreeMap<Name, Warnings>,
}

impl Outlook {
    /// A command that the state refuses has an empty outlook, and gets its error from the commit.
    pub(super) async fn of_command(app: &App, caller: &Caller, before: &State, command: Command) -> Self {
        let mut after = before.clone();
        match after.apply(before.revision().next(), &Entry { at: app.store.now(), request: RequestId::NONE, command }).reply {
            Reply::Deployments(outcomes) => Self::of_change(app, caller, (before, &after), &outcomes).await,
            _ => Self::default(),
        }
    }

    pub(super) async fn of_change(
        app: &App,
        caller: &Caller,
        (before, after): (&State, &State),
        outcomes: &[DeploymentOutcome],
    ) -> Self {
        let changed = outcomes.iter().filter(|one| one.outcome != DeploymentChange::Unchanged);
        let started = changed.filter_map(|one| after.deployment(one.id)).filter(|one| !one.stopped);
        let checks: Vec<_> =
            started.map(async |one| (one.spec.name.clone(), new_volumes::check(app, caller, before, &one.spec).await)).collect();
        let mut outlook = Self { consequences: consequences(before, after), warnings: BTreeMap::new() };
        for (name, found) in join_all(checks).await {
            outlook.consequences.extend(found.consequences);
            outlook.warnings.insert(name, found.warnings);
        }
        outlook.consequences = in_order(outlook.consequences);
        outlook
    }

    pub(super) fn take_warnings(&mut self, deployment: &str) -> Warnings {
        Name::new(deployment).ok().and_then(|name| self.warnings.remove(&name)).unwrap_or_default()
    }
}

/// The worst first. Several deployments can find the same consequence for a volume.
pub(super) fn in_order(mut all: Vec<Consequence>) -> Vec<Consequence> {
    all.sort();
    all.dedup();
    all
}
