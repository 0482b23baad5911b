//! Requests that copy the data of volumes, and follow these transfers.

use std::time::Duration;

use reqwest::Method;
use ring_types::{Name, RuntimeKind, TransferId, VolumeId};
use url::form_urlencoded::Serializer;

use super::endpoints::with_query;
use super::send::Request;
use super::{Client, ClientError, ClientTimeouts, ExecSession};
use crate::model::{MoveVolume, Transfer, VolumeStatus};

/// A control node waits up to 25 seconds for a node or a bucket, and its error is more useful than a timeout.
const SLOW_ATTEMPT: Duration = Duration::from_secs(40);

impl Client {
    /// Lists the backups and running transfers of local volumes.
    pub async fn volume_statuses(&self, namespace: Option<&str>) -> Result<Vec<VolumeStatus>, ClientError> {
        self.call(Request::new(Method::GET, &with_options("/volumes/status", &[("namespace", namespace)]))).await
    }

    /// As [`Self::volume_statuses`], and also asks the nodes for the sizes.
    pub async fn volume_statuses_with_sizes(&self, namespace: Option<&str>) -> Result<Vec<VolumeStatus>, ClientError> {
        let path = with_options("/volumes/status", &[("namespace", namespace), ("sizes", Some("true"))]);
        self.call(Request::new(Method::GET, &path)).await
    }

    /// Lists the running and recent transfers, newest first.
    pub async fn transfers(&self, namespace: Option<&str>) -> Result<Vec<Transfer>, ClientError> {
        self.call(Request::new(Method::GET, &with_options("/volumes/transfers", &[("namespace", namespace)]))).await
    }

    /// Returns a transfer with its progress.
    pub async fn transfer(&self, id: TransferId) -> Result<Transfer, ClientError> {
        self.call(Request::new(Method::GET, &format!("/volumes/transfers/{id}"))).await
    }

    /// Ends a running transfer, and leaves its volumes unchanged.
    pub async fn cancel_transfer(&self, id: TransferId) -> Result<Transfer, ClientError> {
        self.call(Request::new(Method::POST, &format!("/volumes/transfers/{id}/cancel"))).await
    }

    /// Starts the move of a volume, and of those that instances mount with it. The moved volumes get new ids.
    pub async fn move_volume(&self, id: VolumeId, body: &MoveVolume) -> Result<Transfer, ClientError> {
        self.call(Request::new(Method::POST, &format!("/volumes/{id}/move")).json(body)?).await
    }

    /// Receives a tar archive as standard output, which is complete only after exit code 0. Each message on standard error is a
    /// [`VolumeNote`](ring_types::VolumeNote). The caller confirms both kinds within a [`WINDOW`](crate::exec::WINDOW).
    pub async fn export_volume(&self, id: VolumeId) -> Result<ExecSession, ClientError> {
        self.for_slow_route().open_session(&format!("/volumes/{id}/export")).await
    }

    /// Fills a new volume with the uncompressed tar archive from standard input. The volume has the data after exit code 0.
    pub async fn import_volume(
        &self,
        namespace: &Name,
        name: &Name,
        node: Option<&str>,
        runtime: Option<RuntimeKind>,
    ) -> Result<ExecSession, ClientError> {
        let options = [("node", node), ("runtime", runtime.map(RuntimeKind::as_str))];
        self.for_slow_route().open_session(&with_options(&format!("/imports/{namespace}/{name}"), &options)).await
    }

    pub(super) fn for_slow_route(&self) -> Self {
        self.clone().with_patience(ClientTimeouts { attempt: self.timeouts.attempt.max(SLOW_ATTEMPT), ..self.timeouts })
    }
}

/// Adds the options that have a value as an encoded query.
pub(super) fn with_options(path: &str, options: &[(&str, Option<&str>)]) -> String {
    let given = options.iter().filter_map(|(key, value)| Some((key, (*value)?)));
    with_query(path, &Serializer::new(String::new()).extend_pairs(given).finish())
}
