//! Prevents that a control node starts from a copy of its data directory beside the original, or votes with an older one.
//!
//! Raft counts votes and acknowledgements by member id. Two hosts with one id could elect two leaders, and an older copy has
//! forgotten entries that it acknowledged. So the check runs before the store opens, and needs no quorum.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use futures::future::join_all;
use ring_ca::pki::{ExpectedMember, HostFiles, HostRecord, LastStart, MemberRecord};
use ring_ca::tls::Dialer;
use ring_proto::cluster::v1::cluster_service_client::ClusterServiceClient;
use ring_proto::cluster::v1::{StandingReply, StandingRequest};
use ring_state::{Command, HostCommand, ReplaceNode, State};
use ring_store::{OfflineStore, Store, StoreError};
use ring_types::{Name, RequestId};
use tokio::time::timeout;

use super::host::store_dir;
use super::{NodeError, StartOptions};

/// Longest wait for another host. After a power failure, all of them can be switched off.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_secs(1);

/// The place of a data directory that may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    SameMachine,
    /// The node of this host has to follow: see [`move_node`].
    OtherMachine,
}

/// The check of one start. `record` and `member` have the addresses of the previous start.
pub(super) struct CopyCheck<'a> {
    pub(super) files: &'a HostFiles,
    pub(super) record: &'a HostRecord,
    pub(super) member: &'a MemberRecord,
    pub(super) options: &'a StartOptions,
    pub(super) dialer: Dialer,
}

impl CopyCheck<'_> {
    pub(super) async fn run(&self) -> Result<Place, NodeError> {
        let now = LastStart::from(self.files.fingerprint()?);
        let last = self.files.last_start()?;
        // The store takes a directory without a database for that of a new member, which would vote without its former log.
        let path = store_dir(self.files.data_dir());
        if last.is_some() && matches!(path.join("db/CURRENT").try_exists(), Ok(false)) {
            let cause = "the database of the last start is missing; if it is on another disk, mount that first".to_owned();
            return Err(StoreError::Damaged { path, cause }.into());
        }
        let replies = self.ask_members(StandingRequest { is_copy: false }).await;
        // Within one boot, the directory has no other original. But a user can have put an older store into it.
        let is_restart = last == Some(now);
        let original = if is_restart { None } else { self.find_original(&replies).await };
        // A directory of an older release has no record, but can be a copy too.
        let last = last.unwrap_or(now);
        let is_same_machine = last.machine == now.machine;
        let copy = |why: String| NodeError::Copy { name: self.member.name.clone(), why };
        if let Some(why) = original {
            self.ask_members(StandingRequest { is_copy: true }).await;
            self.files.write_last_start(LastStart { is_copy: true, ..last })?;
            return Err(copy(why));
        }
        let acknowledged = replies.iter().map(|reply| reply.acknowledged).max().unwrap_or_default();
        if let Some(end) = self.log_end_before(acknowledged) {
            tracing::warn!(
                "this data directory is an old copy: its log ends at entry {end}, but the control node has acknowledged entry \
                 {acknowledged}; it takes the missing entries from the leader, and does not vote until then"
            );
            Store::abstain(&path)?;
        }
        if self.options.moved || (!last.is_copy && (is_same_machine || self.has_former_address())) {
            return Ok(if is_same_machine { Place::SameMachine } else { Place::OtherMachine });
        }
        Err(copy("it comes from another host; if that host will never start again, use `ring server start --moved`".to_owned()))
    }

    /// The original cannot work beside a host that has its address.
    fn has_former_address(&self) -> bool {
        let Ok(former) = self.member.address.parse::<SocketAddr>() else { return false };
        self.options.advertise.is_none_or(|now| now == former) && UdpSocket::bind((former.ip(), 0)).is_ok()
    }

    async fn find_original(&self, replies: &[StandingReply]) -> Option<String> {
        let mut addresses: Vec<_> = replies.iter().map(|reply| &reply.address).chain([&self.member.address]).collect();
        addresses.sort();
        addresses.dedup();
        // This process has no open port yet, so a host that proves this member id is another one.
        let answers = join_all(addresses.into_iter().map(async |address| {
            let dialled = timeout(ANSWER_TIMEOUT, self.dialer.dial(address, ExpectedMember::Member(self.member.id))).await;
            matches!(dialled, Ok(Ok(_))).then_some(address)
        }));
        answers.await.into_iter().flatten().next().map(|address| format!("the original runs at {address}"))
    }

    fn log_end_before(&self, acknowledged: u64) -> Option<u64> {
        if acknowledged == 0 {
            return None;
        }
        // The start of the store reports damaged files.
        let cipher = super::init::store_cipher(&super::host::secret_key(self.files, &self.options.settings).ok()?);
        let store = OfflineStore::open(&store_dir(self.files.data_dir()), &cipher, self.record.cluster, self.member.id).ok()?;
        let (_, last) = store.last();
        (last < acknowledged).then_some(last)
    }

    async fn ask_members(&self, request: StandingRequest) -> Vec<StandingReply> {
        let addresses = self.record.control_addresses.iter().chain(&self.options.control_nodes);
        let replies = addresses.map(async |address| {
            let asking = async {
                let channel = self.dialer.dial(address, ExpectedMember::AnyMember).await.ok()?;
                ClusterServiceClient::new(channel).standing(request).await.ok()
            };
            timeout(ANSWER_TIMEOUT, asking).await.ok().flatten().map(tonic::Response::into_inner)
        });
        join_all(replies).await.into_iter().flatten().collect()
    }
}

/// Stores the place of this start. A full disk does not prevent the start: the next one only repeats the check.
pub(super) fn record_start(files: &HostFiles) {
    let write = |now: LastStart| if files.last_start()? == Some(now) { Ok(()) } else { files.write_last_start(now) };
    if let Err(error) = files.fingerprint().map(LastStart::from).and_then(write) {
        tracing::warn!("could not store the place of this start: {error}");
    }
}

/// Returns the command that gives the node of a control node to the machine with this data directory.
pub(super) fn node_replacement(state: &State, files: &HostFiles, record: &HostRecord) -> Result<Option<Command>, NodeError> {
    let (key, member) = (files.key()?.digest(), record.member.as_ref().map(|member| member.id));
    let own = record.node.and_then(|id| state.node(id)).filter(|node| node.member == member && node.accepts_key(&key));
    let command = own.map(|node| {
        let name = Name::clone(&node.name);
        Command::Host(HostCommand::Replace(ReplaceNode {
            token: None,
            node: node.id,
            name,
            key,
            member,
            labels: BTreeMap::new(),
        }))
    });
    Ok(command)
}

/// Lets the agent of a moved control node register. The move is recorded afterwards, so that a crash repeats this step.
pub(super) async fn move_node(store: Store, files: HostFiles, record: HostRecord) {
    let request = RequestId(uuid::Uuid::new_v4());
    let attempt = async || -> Result<(), String> {
        let state = store.read().await.map_err(|error| error.to_string())?;
        if let Some(command) = node_replacement(&state, &files, &record).map_err(|error| error.to_string())? {
            store.propose(request, command).await.map_err(|error| error.to_string())?;
        }
        Ok(())
    };
    while let Err(reason) = attempt().await {
        tracing::warn!("could not record that the node of this host has moved; retrying: {reason}");
        tokio::time::sleep(RETRY).await;
    }
    record_start(&files);
}
