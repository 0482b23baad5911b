//! Requests that find and delete the data of volumes.

use reqwest::Method;
use ring_types::{Name, VolumeId};

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{DeletedWorker, RevisionReply};

impl Client {
    /// Deletes a volume and its data on the node. If the node cannot delete the data, the volume stays.
    pub async fn delete_volume_and_data(&self, id: VolumeId) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::DELETE, &format!("/volumes/{id}?delete_data=true"))).await
    }

    /// Lists the deleted workers that have left data.
    pub async fn deleted_workers(&self) -> Result<Vec<DeletedWorker>, ClientError> {
        self.call(Request::new(Method::GET, "/deleted-workers")).await
    }

    /// Deletes the anonymous volumes that a deleted worker has left.
    pub async fn delete_anonymous_volumes(&self, namespace: &Name, worker: &Name) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::DELETE, &format!("/anonymous-volumes/{namespace}/{worker}"))).await
    }
}
