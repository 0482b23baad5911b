//! Connections to other members. Each purpose has its own channel, so that heartbeats never wait for snapshots.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ring_proto::raft::v1 as wire;
use ring_proto::raft::v1::raft_service_client::RaftServiceClient;
use ring_types::{ClusterId, ClusterIncarnation, DataFormat, MemberId};
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::lock::Mutex;
use crate::raft::types::Metrics;
use crate::state::view::View;
use crate::transport::append_stream::CommitUrgency;
use crate::{ConnectError, MemberVersion, MissingMember, PeerConnector};

/// Maximum size of a message: the largest log entry and some additional data.
pub(crate) const MESSAGE_LIMIT: usize = 16 << 20;
/// Time for a member to respond to a ping.
const PING: Duration = Duration::from_millis(700);

const CLUSTER: &str = "ring-cluster";
/// Header with the incarnation. It is absent in the first one.
const GENERATION: &str = "ring-generation";
const FROM: &str = "ring-from";
/// Header with the receiver and the data format, as `MEMBER/FORMAT`. Each program compares all of it, so one with another format
/// refuses the call. Only a ping omits the format, because it asks for it.
const TO: &str = "ring-to";

/// The purpose of a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ChannelKind {
    /// Log entries.
    Append,
    /// Heartbeats, votes and leadership transfers.
    Control,
    Snapshot,
    /// Requests that are forwarded to the leader.
    Forward,
}

pub(crate) type Client = RaftServiceClient<Channel>;

/// The connections of this member to all others.
pub(crate) struct Peers {
    me: MemberId,
    cluster: ClusterId,
    pub(crate) generation: ClusterIncarnation,
    connector: Arc<dyn PeerConnector>,
    channels: Mutex<HashMap<(u64, ChannelKind), (String, Channel)>>,
    /// The local state with the stored addresses.
    view: Arc<View>,
    /// Addresses of members that do not respond at their stored address.
    found_addresses: Mutex<HashMap<u64, String>>,
    pub(crate) commit_urgency: Arc<CommitUrgency>,
}

impl Peers {
    pub(crate) fn new(
        me: MemberId,
        (cluster, generation): (ClusterId, ClusterIncarnation),
        connector: Arc<dyn PeerConnector>,
        view: Arc<View>,
    ) -> Arc<Self> {
        let (channels, found) = (Mutex::default(), Mutex::default());
        Arc::new(Self {
            me,
            cluster,
            generation,
            connector,
            channels,
            view,
            found_addresses: found,
            commit_urgency: CommitUrgency::new(),
        })
    }

    /// The address of a member.
    ///
    /// It is the address where the member was found, or the one in the state, which follows address changes. `joined_at` is the
    /// fallback: the Raft membership keeps the first address.
    pub(crate) fn member_address(&self, member: u64, joined_at: &str) -> String {
        if let Some(found) = self.found_addresses.lock().get(&member) {
            return found.clone();
        }
        let state = self.view.state();
        state.member(MemberId(member)).map_or_else(|| joined_at.to_owned(), |known| known.address.clone())
    }

    /// Sets the address of a member, until the member no longer responds there.
    pub(crate) fn set_address(&self, member: u64, address: &str) {
        self.found_addresses.lock().insert(member, address.to_owned());
    }

    pub(crate) async fn client(&self, to: u64, joined_at: &str, channel_kind: ChannelKind) -> Result<Client, ConnectError> {
        let channel = self.channel(to, joined_at, channel_kind).await?;
        Ok(Client::new(channel).max_decoding_message_size(MESSAGE_LIMIT).max_encoding_message_size(MESSAGE_LIMIT))
    }

    pub(crate) async fn channel(&self, to: u64, joined_at: &str, channel_kind: ChannelKind) -> Result<Channel, ConnectError> {
        let address = self.member_address(to, joined_at);
        let known =
            self.channels.lock().get(&(to, channel_kind)).filter(|(at, _)| *at == address).map(|(_, channel)| channel.clone());
        if let Some(channel) = known {
            return Ok(channel);
        }
        let connected = self.connector.connect(MemberId(to), &address).await;
        let channel = connected.inspect_err(|_| self.forget_address(to, &address))?;
        self.channels.lock().insert((to, channel_kind), (address, channel.clone()));
        Ok(channel)
    }

    fn forget_address(&self, member: u64, address: &str) {
        let mut found = self.found_addresses.lock();
        if found.get(&member).is_some_and(|at| at == address) {
            found.remove(&member);
        }
    }

    /// Closes a channel. The next request connects again, because the address or the certificate may have changed.
    pub(crate) fn disconnect(&self, to: u64, channel_kind: ChannelKind) {
        self.channels.lock().remove(&(to, channel_kind));
    }

    pub(crate) fn disconnect_all(&self) {
        self.channels.lock().clear();
    }

    /// A request with the headers that identify cluster, sender, receiver and data format.
    pub(crate) fn addressed_request<T>(&self, to: u64, message: T) -> Request<T> {
        self.request(with_format(to), message)
    }

    fn request<T>(&self, to: String, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let mut put = |name: &'static str, value: String| {
            if let Ok(value) = value.parse() {
                request.metadata_mut().insert(name, value);
            }
        };
        put(CLUSTER, self.cluster.to_string());
        if self.generation != ClusterIncarnation::FIRST {
            put(GENERATION, self.generation.to_string());
        }
        put(FROM, self.me.to_string());
        put(TO, to);
        request
    }

    /// Checks the headers of a received request and returns the sender. Cluster, incarnation, receiver and data format must
    /// match.
    pub(crate) fn check_headers(&self, envelope: &MetadataMap) -> Result<MemberId, Status> {
        let from = self.check_ping_headers(envelope)?;
        if envelope.get(TO).is_none_or(|to| *to != with_format(self.me.0).as_str()) {
            let format = DataFormat::CURRENT;
            let message = format!(
                "this control node has data format {format}, and control node {from} has another: run `ring host upgrade`"
            );
            return Err(Status::failed_precondition(message));
        }
        Ok(from)
    }

    /// Like [`Self::check_headers`], for a sender with any data format.
    pub(crate) fn check_ping_headers(&self, envelope: &MetadataMap) -> Result<MemberId, Status> {
        let get = |name: &str| envelope.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let refuse = |message: String| Err(Status::failed_precondition(message));
        if get(CLUSTER) != self.cluster.to_string() {
            return refuse(format!("this control node belongs to cluster {}, not to {}", self.cluster, get(CLUSTER)));
        }
        let generation = match get(GENERATION) {
            "" => Ok(ClusterIncarnation::FIRST),
            text => text.parse(),
        };
        if generation != Ok(self.generation) {
            return refuse(format!(
                "the cluster was restored or recovered: this control node has generation {}, but control node {} has {}",
                self.generation,
                get(FROM),
                generation.map_or_else(|_| get(GENERATION).to_owned(), |other| other.to_string())
            ));
        }
        if get(TO).split('/').next() != Some(&self.me.to_string()) {
            return refuse(format!("this is control node {}, not {}", self.me, get(TO)));
        }
        let from = get(FROM).parse().map_err(|_| Status::invalid_argument("the request does not name its sender"))?;
        Ok(MemberId(from))
    }

    /// The incarnation of a request for this member, if it replaces its own. Only a recovery that keeps the members sends those.
    /// Among two recoveries at once, the one that has elected a leader wins.
    pub(crate) fn later_incarnation(&self, envelope: &MetadataMap, is_from_leader: bool) -> Option<ClusterIncarnation> {
        let get = |name: &str| envelope.get(name)?.to_str().ok();
        let generation: ClusterIncarnation = get(GENERATION)?.parse().ok()?;
        let is_rival = generation != self.generation && generation.number() == self.generation.number();
        let is_later = generation.number() > self.generation.number() || (is_rival && is_from_leader);
        (is_later && get(CLUSTER)? == self.cluster.to_string() && get(TO)? == with_format(self.me.0)).then_some(generation)
    }

    /// None if the member does not respond in time.
    pub(crate) async fn compare(&self, id: u64, address: &str) -> Option<wire::CompareReply> {
        let reply = async {
            let mut client = self.client(id, address, ChannelKind::Control).await.ok()?;
            client.compare(self.addressed_request(id, wire::CompareRequest {})).await.ok()
        };
        timeout(PING, reply).await.ok().flatten().map(tonic::Response::into_inner)
    }

    /// Voters that do not respond.
    pub(crate) async fn unresponsive_voters(&self, metrics: &Metrics) -> Vec<MissingMember> {
        let membership = &metrics.membership_config;
        let others = membership.voter_ids().filter(|id| *id != self.me.0);
        let probes = others.filter_map(|id| membership.get_node(&id).map(|peer| (id, peer.clone()))).map(async |(id, peer)| {
            let silent = self.ping(id, &peer.address, PING).await.is_none();
            let address = self.member_address(id, &peer.address);
            silent.then_some(MissingMember { id: MemberId(id), name: peer.name, address })
        });
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// The data format of each member, including learners. None for members that do not respond.
    pub(crate) async fn member_versions(&self, metrics: &Metrics) -> Vec<MemberVersion> {
        let members = metrics.membership_config.nodes().map(async |(id, peer)| {
            let speaks = if *id == self.me.0 {
                Some(DataFormat::CURRENT)
            } else {
                self.ping_any_format(*id, &peer.address, PING).await.map(|reply| DataFormat::of(reply.format))
            };
            MemberVersion { id: MemberId(*id), name: peer.name.clone(), supported: speaks }
        });
        join_all(members).await
    }

    /// Opens the connections that an election and a new leader need, and replaces closed ones.
    pub(crate) async fn connect_ahead(&self, id: u64, address: &str) {
        for kind in [ChannelKind::Control, ChannelKind::Append, ChannelKind::Forward] {
            let Ok(mut client) = self.client(id, address, kind).await else { return };
            let _ = timeout(PING, client.ping(self.addressed_request(id, wire::PingRequest {}))).await;
        }
    }

    /// None if the member does not respond in time, or cannot take part in Raft because it has another data format.
    pub(crate) async fn ping(&self, id: u64, address: &str, time: Duration) -> Option<wire::PingReply> {
        self.ping_any_format(id, address, time).await.filter(|reply| reply.format == DataFormat::CURRENT.0)
    }

    async fn ping_any_format(&self, id: u64, address: &str, time: Duration) -> Option<wire::PingReply> {
        let pending_reply = async {
            let mut client = self.client(id, address, ChannelKind::Control).await.ok()?;
            let answer = client.ping(self.request(id.to_string(), wire::PingRequest {})).await.ok()?;
            Some(answer.into_inner())
        };
        timeout(time, pending_reply).await.ok().flatten()
    }
}

fn with_format(member: u64) -> String {
    format!("{member}/{}", DataFormat::CURRENT)
}

/// Whether a failed request has certainly not reached the other member.
pub(crate) fn was_not_received(status: &Status) -> bool {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
    use ring_types::causes;
    let is_refusal = |error: &io::Error| matches!(error.kind(), ConnectionRefused | HostUnreachable | NetworkUnreachable);
    status.code() == Code::FailedPrecondition
        || causes(status).any(|error| error.is::<ConnectError>() || error.downcast_ref().is_some_and(is_refusal))
}
