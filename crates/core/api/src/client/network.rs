//! Requests for the cluster network.

use reqwest::Method;
use ring_types::{Name, NodeId};

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{ConfigureNetwork, NetworkNamespace, NetworkStatus, ObjectReply, PathCheck, SetNamespaceNetwork, Tunnels};

impl Client {
    /// Returns the cluster network with its nodes and namespaces.
    pub async fn network(&self) -> Result<NetworkStatus, ClientError> {
        self.call(Request::new(Method::GET, "/network")).await
    }

    /// Enables or disables the cluster network, and sets its range.
    pub async fn configure_network(&self, body: &ConfigureNetwork) -> Result<ObjectReply<NetworkStatus>, ClientError> {
        self.call(Request::new(Method::PUT, "/network").json(body)?).await
    }

    /// Enables or disables the cluster network for new instances of a namespace.
    pub async fn set_namespace_network(&self, name: &Name, enabled: bool) -> Result<ObjectReply<NetworkNamespace>, ClientError> {
        let path = format!("/namespaces/{name}/network");
        self.call(Request::new(Method::PUT, &path).json(&SetNamespaceNetwork { enabled })?).await
    }

    /// Returns the tunnels of a node. With `test`, the node probes its peers first.
    pub async fn tunnels(&self, node: NodeId, test: bool) -> Result<Tunnels, ClientError> {
        self.call(Request::new(Method::GET, &format!("/nodes/{node}/tunnels?test={test}"))).await
    }

    /// Tests DNS and TCP from the network of the instances of a node. `target` is `HOST:PORT` for the test of outgoing traffic.
    pub async fn check_paths(&self, node: NodeId, target: Option<&str>) -> Result<Vec<PathCheck>, ClientError> {
        let mut query =
            url::form_urlencoded::Serializer::new(String::new()).extend_pairs(target.map(|to| ("target", to))).finish();
        if !query.is_empty() {
            query.insert(0, '?');
        }
        self.call(Request::new(Method::GET, &format!("/nodes/{node}/paths{query}"))).await
    }
}
