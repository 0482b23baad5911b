//! The deployments, the goal and the time limit of a wait.

use std::time::Duration;

use ring_api::client::Client;
use ring_api::model::Deployment;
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

/// The end of the wait for a job that runs as if in this terminal.
pub(crate) struct AttachedJob {
    /// `None` if the job was deleted.
    pub(crate) state: Option<Deployment>,
    pub(crate) failure: Option<CliError>,
    pub(crate) has_all_output: bool,
}
