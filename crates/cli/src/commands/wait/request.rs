//! The deployments, the goal and the time limit of a wait.

use std::time::Duration;

use ring_api::client::Client;
use ring_types::DeploymentId;

use super::goal::Until;

/// Id and full name of a deployment to wait for.
pub(crate) type WaitTarget = (DeploymentId, String);

/// A wait for one or more deployments.
pub(crate) struct Wait<'a> {
    pub(crate) client: &'a Client,
    pub(crate) until: Until,
    /// `None`: no limit while there is progress. `STALL_TIMEOUT` limits the time without progress.
    pub(crate) timeout: Option<Duration>,
}
