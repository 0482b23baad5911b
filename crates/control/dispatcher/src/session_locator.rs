//! Finds the control node that has the session of an agent.

use std::time::Duration;

use ring_ca::tls::DialError;
use ring_proto::cluster::v1::LocateRequest;
use ring_proto::cluster::v1::control_service_client::ControlServiceClient;
use ring_types::{MemberId, NodeId};
use tonic::transport::Channel;

use super::Peers;

/// Longest wait for the answer of one control node.
const LOCATE_TIMEOUT: Duration = Duration::from_secs(2);

/// Finds agent sessions on other control nodes.
#[derive(Clone)]
pub(super) struct SessionLocator {
    peers: Peers,
}

impl SessionLocator {
    pub(super) fn new(peers: Peers) -> Self {
        Self { peers }
    }

    /// Returns the other control node that has the session of `node`. It asks all of them at the same time.
    pub(super) async fn find(&self, node: NodeId) -> Option<MemberId> {
        let lookups = self.peers.others().into_iter().map(|member| {
            let locator = self.clone();
            Box::pin(async move { locator.has_session(member, node).await.then_some(member).ok_or(()) })
        });
        let lookups: Vec<_> = lookups.collect();
        if lookups.is_empty() {
            return None;
        }
        futures::future::select_ok(lookups).await.ok().map(|(member, _)| member)
    }

    async fn has_session(&self, member: MemberId, node: NodeId) -> bool {
        let asking = async {
            let mut client = self.client(member).await.ok()?;
            let reply = client.locate(LocateRequest { node_id: node.to_string() }).await.ok()?;
            Some(reply.get_ref().connected)
        };
        tokio::time::timeout(LOCATE_TIMEOUT, asking).await.ok().flatten().unwrap_or(false)
    }

    /// Returns a client for a control node.
    pub(super) async fn client(&self, member: MemberId) -> Result<ControlServiceClient<Channel>, DialError> {
        Ok(ControlServiceClient::new(self.peers.channel(member).await?))
    }
}
