//! Requests for the problems, data and disks of nodes.

use reqwest::Method;
use ring_types::NodeId;

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{NodeDetails, NodeDisk, NodePatch, ObjectReply, PruneImages, PrunedImages, RevisionReply};

impl Client {
    /// Lists the nodes with their problems.
    pub async fn nodes_with_details(&self) -> Result<Vec<NodeDetails>, ClientError> {
        self.call(Request::new(Method::GET, "/nodes")).await
    }

    /// Returns a node with its problems and data.
    pub async fn node_details(&self, id: NodeId) -> Result<NodeDetails, ClientError> {
        self.call(Request::new(Method::GET, &format!("/nodes/{id}"))).await
    }

    /// Returns the node on the host of the control node that answers, with its problems and data.
    pub async fn own_node_details(&self) -> Result<NodeDetails, ClientError> {
        self.call(Request::new(Method::GET, "/node/get")).await
    }

    /// Changes a node, and returns it with its problems and data.
    pub async fn patch_node_details(&self, id: NodeId, patch: &NodePatch) -> Result<ObjectReply<NodeDetails>, ClientError> {
        self.call(Request::new(Method::PATCH, &format!("/nodes/{id}")).json(patch)?).await
    }

    /// Removes a node although it has data. The data stays on the host, but the cluster cannot use it.
    pub async fn remove_node_and_abandon_data(&self, id: NodeId) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::DELETE, &format!("/nodes/{id}?abandon_data=true"))).await
    }

    /// Lists the disks of one node, or of all nodes. Nodes that do not answer are missing.
    pub async fn node_disks(&self, node: Option<NodeId>) -> Result<Vec<NodeDisk>, ClientError> {
        let query = node.map_or_default(|id| format!("?node={id}"));
        self.call(Request::new(Method::GET, &format!("/nodes/disks{query}"))).await
    }

    /// Starts or follows a clean-up of the unused images of a node.
    pub async fn prune_images(&self, id: NodeId, body: &PruneImages) -> Result<PrunedImages, ClientError> {
        self.call(Request::new(Method::POST, &format!("/nodes/{id}/prune")).json(body)?).await
    }
}
