//! Requests the promotion of a joined control node to a voter.

use std::time::Duration;

use ring_proto::cluster::v1::PromoteRequest;
use ring_proto::cluster::v1::cluster_service_client::ClusterServiceClient;
use ring_state::{Command, MemberState};
use ring_store::{ProposeError, Store};
use ring_types::RequestId;

use ring_ca::pki::{ExpectedMember, HostRecord, MemberRecord};
use ring_ca::tls::Dialer;

const RETRY: Duration = Duration::from_secs(1);

/// Requests the promotion and the update of the addresses until the state contains both. A voter with a new address proposes
/// the update itself where possible. It may be the leader, or the others may not find the leader without its new address.
pub(super) async fn request_promotion(store: Store, dialer: Dialer, record: HostRecord) {
    let Some(member) = record.member.clone() else { return };
    while !is_promoted(&store, &member) {
        if let Err(reason) = update_addresses(&store, &member).await {
            tracing::warn!("could not record the new address {} of this control node: {reason}", member.address);
        }
        if is_promoted(&store, &member) {
            return;
        }
        let others = record.control_addresses.iter().filter(|address| **address != member.address);
        for address in others {
            match request_from(&dialer, address, &member).await {
                Ok(()) => return,
                Err(reason) => tracing::warn!("could not request the promotion to a voter at {address}: {reason}"),
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn update_addresses(store: &Store, member: &MemberRecord) -> Result<(), ProposeError> {
    let voter = store.local_state().member(member.id).is_some_and(|known| known.state == MemberState::Active);
    if !voter || store.leadership().borrow().leader.is_none() {
        return Ok(());
    }
    let (address, api_address) = (member.address.clone(), member.api_address.clone());
    store.propose(RequestId::NONE, Command::UpdateMember { id: member.id, address, api_address }).await.map(drop)
}

/// Returns true if the state contains this member as a voter with its current addresses.
pub(super) fn is_promoted(store: &Store, member: &MemberRecord) -> bool {
    let state = store.local_state();
    state.member(member.id).is_some_and(|known| {
        known.state != MemberState::Joining && known.address == member.address && known.api_address == member.api_address
    })
}

async fn request_from(dialer: &Dialer, address: &str, member: &MemberRecord) -> Result<(), String> {
    let channel = dialer.dial(address, ExpectedMember::AnyMember).await.map_err(|e| e.to_string())?;
    let request =
        PromoteRequest { member_id: member.id.0, address: member.address.clone(), api_address: member.api_address.clone() };
    let reply = ClusterServiceClient::new(channel).promote(request).await.map_err(|s| s.message().to_owned())?;
    let mut progress = reply.into_inner();
    while let Some(step) = progress.message().await.map_err(|s| s.message().to_owned())? {
        tracing::info!("joining: {} ({} of {} entries)", step.stage, step.log_index, step.target_index);
        if step.stage == "voter" {
            return Ok(());
        }
    }
    Err("the connection closed before the promotion was complete".to_owned())
}
