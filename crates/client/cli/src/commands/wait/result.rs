//! The results of the deployments of a wait, and its exit code.

use std::collections::{BTreeMap, BTreeSet};

use ring_api::model::Deployment;
use ring_types::DeploymentId;

use super::canaries::Canaries;
use super::old_instances::OldByWorker;
use super::request::WaitTarget;
use crate::error::Exit;

/// The place where a wait for several deployments prints the causes of their failures.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Causes {
    #[default]
    InResultLines,
    /// The message of a failed release contains the cause, so a result line would repeat it.
    InError,
}

#[derive(Default)]
pub(crate) struct WaitResult {
    pub(crate) causes: Causes,
    pub(crate) total: usize,
    pub(crate) reached: Vec<Deployment>,
    /// Deployments that need a new command.
    pub(crate) failed: Vec<Deployment>,
    /// Names of the deployments that were deleted during the wait.
    pub(crate) deleted: Vec<String>,
    /// The versions that have taken the place of deleted ones, by name.
    pub(crate) successors: BTreeMap<String, DeploymentId>,
    /// Deployments that ring still works on.
    pub(crate) open: Vec<WaitTarget>,
    /// The last known state of the open deployments.
    pub(crate) last: Vec<Deployment>,
    pub(crate) old: OldByWorker,
    pub(crate) canaries: Canaries,
    /// Jobs whose output is already printed.
    pub(crate) followed: BTreeSet<DeploymentId>,
    pub(crate) has_all_output: bool,
}

impl WaitResult {
    pub(crate) fn is_good(&self) -> bool {
        self.failed.is_empty() && self.deleted.is_empty() && self.open.is_empty()
    }

    /// The last known state of all deployments that still exist.
    pub(crate) fn into_states(self) -> Vec<Deployment> {
        [self.reached, self.failed, self.last].concat()
    }

    /// The exit code of a wait that was not good. A failure has priority over a waiting canary and a timeout.
    pub(crate) fn exit(&self) -> Exit {
        match (self.failed.is_empty() && self.deleted.is_empty(), self.is_paused()) {
            (false, _) => Exit::General,
            (true, true) => Exit::AwaitsPromotion,
            (true, false) => Exit::TimedOut,
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.canaries.all_await_promotion(&self.last)
    }
}
