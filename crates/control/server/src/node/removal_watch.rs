//! Detects that the cluster has removed this control node.
//!
//! The Raft group removes the member first. The log entry about the removal may therefore never reach it. The member also asks
//! the other control nodes, which reject calls of removed members with special metadata. Only this metadata proves a committed
//! removal. A missing or different answer proves nothing.

use std::time::Duration;

use ring_ca::pki::{ExpectedMember, MemberRecord};
use ring_ca::tls::Dialer;
use ring_proto::cluster::v1::ContactsRequest;
use ring_proto::cluster::v1::control_service_client::ControlServiceClient;
use ring_state::{MemberState, RowKey, State};
use ring_store::{PeerStatus, Store, Update};
use ring_types::MemberId;
use tokio::time::{sleep, timeout};

use ring_dispatcher::{HeartbeatForwarder, control_addresses, is_removal_of, new_incarnation};

/// Without leader contact for this time, the member asks the other control nodes.
const SILENCE_LIMIT: Duration = Duration::from_millis(1_500);
/// Delay between two rounds of requests.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Longest wait for one answer, including the connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Detects the removal of one control node.
pub(super) struct RemovalWatch {
    pub(super) member: MemberRecord,
    pub(super) store: Store,
    pub(super) heartbeats: HeartbeatForwarder,
    pub(super) dialer: Dialer,
    /// The addresses of control nodes in the host record. The state can contain more.
    pub(super) addresses: Vec<String>,
}

impl RemovalWatch {
    /// Waits until this member was removed. Returns the source of this information.
    pub(super) async fn wait_removed(self) -> String {
        tokio::select! {
            () = self.wait_removed_from_state() => "according to its own copy of the state".to_owned(),
            says = self.poll_members() => says,
        }
    }

    async fn wait_removed_from_state(&self) {
        let mut watch = self.store.watch();
        let mut state = watch.state;
        while !is_removed(&state, self.member.id) {
            state = match watch.changes.next().await {
                // The store was shut down, which other tasks handle.
                None => return std::future::pending().await,
                Some(Update::Lagged { state }) => state,
                Some(Update::Change(change)) if change.keys.contains(&RowKey::Member(self.member.id)) => change.state,
                Some(Update::Change(_)) => continue,
            };
        }
    }

    async fn poll_members(&self) -> String {
        loop {
            let contact_age = self.heartbeats.leader_contact_age();
            let to_query = if contact_age < SILENCE_LIMIT { self.silent_followers() } else { self.peer_addresses() };
            if to_query.is_empty() {
                sleep(SILENCE_LIMIT.saturating_sub(contact_age)).await;
                continue;
            }
            for address in to_query {
                match timeout(ANSWER_TIMEOUT, self.check_removed(&address)).await {
                    Ok(Ok(Some(source))) => return format!("according to the control node at {address}{source}"),
                    Ok(Ok(None)) => {}
                    Ok(Err(reason)) => tracing::debug!("{address} did not answer the membership check: {reason}"),
                    Err(_) => tracing::debug!("{address} did not answer the membership check: timeout"),
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the members that do not answer this member as their leader. One of them may have been recovered as a new
    /// cluster. This member then leads a quorum of an old cluster incarnation.
    fn silent_followers(&self) -> Vec<String> {
        let status = self.store.status();
        if status.leader != Some(self.member.id) {
            return Vec::new();
        }
        let is_unresponsive =
            |peer: &&PeerStatus| peer.id != self.member.id && peer.last_ack.is_none_or(|age| age > SILENCE_LIMIT);
        status.peers.iter().filter(is_unresponsive).map(|peer| peer.address.clone()).collect()
    }

    fn peer_addresses(&self) -> Vec<String> {
        let mut all = control_addresses(&self.store.local_state());
        all.extend(self.addresses.iter().cloned());
        all.sort();
        all.dedup();
        all.retain(|address| *address != self.member.address);
        all
    }

    /// Returns a text if the control node rejects this member as removed. The text has details after a restore or recovery.
    /// The request itself changes nothing.
    async fn check_removed(&self, address: &str) -> Result<Option<String>, String> {
        let channel = self.dialer.dial(address, ExpectedMember::AnyMember).await.map_err(|e| e.to_string())?;
        let request = ContactsRequest { member_id: self.member.id.0, contacts: Vec::new() };
        match ControlServiceClient::new(channel).contacts(request).await {
            Err(status) if is_removal_of(&status, self.member.id) => {
                Ok(Some(new_incarnation(&status).map_or_else(String::new, |g| {
                    format!("; the cluster was restored or recovered and continues without it as generation {g}")
                })))
            }
            Err(_) | Ok(_) => Ok(None),
        }
    }
}

fn is_removed(state: &State, id: MemberId) -> bool {
    state.member(id).is_some_and(|member| member.state == MemberState::Removed)
}
