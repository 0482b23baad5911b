//! The deployments, the goal and the time limit of a wait.

use std::time::Duration;

use ring_api::client::Client;
use ring_api::model::{Deployment, Release};
use ring_types::DeploymentId;

use super::goal::Until;
use crate::error::CliError;

/// Id and full name of a deployment to wait for.
pub(crate) type WaitTarget = (DeploymentId, String);

/// A wait for one or more deployments.
pub(crate) struct Wait<'a> {
    pub(crate) client: &'a Client,
    pub(crate) until: Until,
    /// `None`: no limit while there is progress. `STALL_TIMEOUT` limits the time without progress.
    pub(crate) timeout: Option<Duration>,
}

/// The release whose status also decides the result of a wait.
#[derive(Clone)]
pub(crate) struct ReleaseId {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) number: u64,
}

impl ReleaseId {
    pub(crate) fn new(namespace: &str, name: &str, number: u64) -> Self {
        Self { namespace: namespace.to_owned(), name: name.to_owned(), number }
    }
}

#[derive(Default)]
pub(crate) struct WaitEnd {
    /// The last known state of the deployments that still exist.
    pub(crate) deployments: Vec<Deployment>,
    /// `None` without a release, and if the history no longer has it.
    pub(crate) release: Option<Release>,
    /// The release that `on_failure: rollback` has started.
    pub(crate) rollback: Option<Release>,
    pub(crate) failure: Option<CliError>,
    /// For an attached job.
    pub(crate) has_all_output: bool,
}

impl WaitEnd {
    pub(crate) fn into_result(self) -> Result<Vec<Deployment>, CliError> {
        self.failure.map_or(Ok(self.deployments), Err)
    }
}
