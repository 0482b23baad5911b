//! Connects the Raft group over mutual TLS.

use async_trait::async_trait;
use ring_store::{ConnectError, PeerConnector};
use ring_types::MemberId;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;

use ring_ca::pki::ExpectedMember;
use ring_ca::tls::{Dialer, Purpose};

/// Connects to other members for the store.
pub(super) struct RaftConnector {
    pub(super) dialer: Dialer,
    /// The runtime of Raft. It serves each connection, whichever thread has needed it first.
    pub(super) runtime: Handle,
}

#[async_trait]
impl PeerConnector for RaftConnector {
    async fn connect(&self, peer: MemberId, address: &str) -> Result<Channel, ConnectError> {
        let failed = |cause: String| ConnectError { peer, address: address.to_owned(), cause };
        let (dialer, target) = (self.dialer.with_purpose(Purpose::Raft), address.to_owned());
        let dialing = self.runtime.spawn(async move { dialer.dial(&target, ExpectedMember::Member(peer)).await });
        AbortOnDropHandle::new(dialing).await.map_err(|e| failed(e.to_string()))?.map_err(|e| failed(e.to_string()))
    }
}
