//! Connections to the other control nodes. Each connection is opened once and reused.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use ring_ca::pki::ExpectedMember;
use ring_ca::tls::{DialError, Dialer};
use ring_store::Store;
use ring_support::lock;
use ring_types::MemberId;
use tonic::transport::Channel;

use super::current_members;

/// The connections to the other control nodes. Clones share them.
#[derive(Clone)]
pub struct Peers {
    store: Store,
    dialer: Dialer,
    channels: Arc<Mutex<HashMap<MemberId, (String, Channel)>>>,
}

impl Peers {
    /// Creates the collection without open connections. `store` provides the addresses of the members.
    pub fn new(store: Store, dialer: Dialer) -> Self {
        Self { store, dialer, channels: Arc::default() }
    }

    /// Returns a channel to a member.
    ///
    /// # Errors
    /// [`DialError`] when the member is unknown or unreachable.
    pub async fn channel(&self, member: MemberId) -> Result<Channel, DialError> {
        let address = self.address(member)?;
        if let Some(channel) = self.cached(member, &address) {
            return Ok(channel);
        }
        let channel = self.dialer.dial(&address, ExpectedMember::Member(member)).await?;
        lock(&self.channels).insert(member, (address, channel.clone()));
        Ok(channel)
    }

    /// Opens a connection that no other request shares.
    pub async fn dial(&self, member: MemberId) -> Result<Channel, DialError> {
        self.dialer.dial(&self.address(member)?, ExpectedMember::Member(member)).await
    }

    /// Returns all members except this one.
    pub fn others(&self) -> Vec<MemberId> {
        let me = self.store.status().id;
        current_members(&self.store.local_state()).map(|m| m.id).filter(|id| *id != me).collect()
    }

    fn address(&self, member: MemberId) -> Result<String, DialError> {
        let state = self.store.local_state();
        let known = state.member(member).map(|m| m.address.clone());
        // The Raft group knows a new member before the state contains it.
        let known = known.or_else(|| self.store.status().peers.into_iter().find(|p| p.id == member).map(|p| p.address));
        known.ok_or_else(|| DialError::Unreachable { address: format!("member {member}"), why: "unknown member".to_owned() })
    }

    fn cached(&self, member: MemberId, address: &str) -> Option<Channel> {
        lock(&self.channels).get(&member).filter(|(known, _)| known == address).map(|(_, channel)| channel.clone())
    }
}
