//! Forwards heartbeats to the leader, and watches the contact with the leader.
//!
//! Heartbeats, resource usage and counts of requests never enter the Raft log. Each control node collects them from its agent
//! sessions and sends them to the leader twice a second. The reply proves that this control node has leader contact and may
//! serve agents.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_proto::Wire;
use ring_proto::agent::v1::InstanceUsage;
use ring_proto::cluster::v1::control_service_client::ControlServiceClient;
use ring_proto::cluster::v1::{Contact, ContactsRequest};
use ring_proto::state::v1 as wire;
use ring_state::State;
use ring_store::Store;
use ring_support::lock;
use ring_types::ingress::{ClusterTraffic, TrafficReport};
use ring_types::{Cpu, Epoch, InstanceId, MemberId, NodeId, Span};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Peers;
use super::traffic::{self, TrafficError, UnsentReports};

/// Interval between two messages to the leader.
const SEND_INTERVAL: Duration = Duration::from_millis(500);
const CONNECT_INTERVAL: Duration = Duration::from_secs(5);
/// Longest wait for the reply of the leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Without leader contact for this time, a control node accepts no sessions, and confirms no contact in the open ones.
const LEADER_LOST_AFTER: Duration = Duration::from_secs(3);
/// Open sessions stay for this time after the other voters have shown that they would serve the agents no better.
const SHARED_FAULT_VALID: Duration = Duration::from_millis(2500);
/// An election takes seconds. After this time, the cause may be a fault that the questions to the voters do not find.
const LONGEST_SHARED_FAULT: Duration = Duration::from_secs(30);

/// A longer list of unsent measurements is dropped at the next heartbeat of its node.
const MAX_UNSENT_USAGE: usize = 20_000;

/// Receives heartbeats, processor loads and counts of requests for the controllers of the leader.
pub trait HeartbeatSink: Send + Sync {
    /// Records a heartbeat of `node` with its epoch. A control node received it `age` ago.
    fn record(&self, node: NodeId, epoch: Epoch, age: Span);

    /// Records the processor use of an instance.
    fn record_cpu(&self, node: NodeId, instance: InstanceId, cpu: Cpu, age: Span);

    /// Records the counts of an ingress node, which has just read them.
    fn record_traffic(&self, node: NodeId, report: TrafficReport);

    /// The sums of the recorded counts.
    fn cluster_traffic(&self, state: &State) -> ClusterTraffic;
}

/// The last heartbeat of a node that was not sent to the leader yet.
struct UnsentHeartbeat {
    epoch: Epoch,
    at: Instant,
    usage: Vec<InstanceUsage>,
}

/// Collects the heartbeats of this control node. Clones share their content.
#[derive(Clone)]
pub struct HeartbeatForwarder {
    store: Store,
    peers: Peers,
    sink: Arc<dyn HeartbeatSink>,
    unsent: Arc<Mutex<BTreeMap<NodeId, UnsentHeartbeat>>>,
    reports: Arc<UnsentReports>,
    leader_contact: Arc<watch::Sender<Instant>>,
    /// The last time at which this control node was not cut off from the others.
    not_cut_off: Arc<watch::Sender<Instant>>,
}

impl HeartbeatForwarder {
    /// Creates the forwarder. While this control node leads, heartbeats go to `sink`.
    pub fn new(store: Store, peers: Peers, sink: Arc<dyn HeartbeatSink>) -> Self {
        let [leader_contact, not_cut_off] = [(); 2].map(|()| Arc::new(watch::Sender::new(Instant::now())));
        Self { store, peers, sink, unsent: Arc::default(), reports: Arc::default(), leader_contact, not_cut_off }
    }

    /// Records a heartbeat from an agent session, with the resource usage of its instances and the counts of its ingress.
    pub(super) fn record(&self, node: NodeId, epoch: Epoch, usage: Vec<InstanceUsage>, report: Option<wire::TrafficReport>) {
        let report = report.and_then(|report| traffic::accept(&self.store.local_state(), node, report));
        if self.store.leadership().borrow().is_me {
            self.record_in_sink(node, epoch, Span::ZERO, &usage);
            if let Some(report) = report {
                self.sink.record_traffic(node, report);
            }
            return;
        }
        // The lock keeps a report and its heartbeat in the same message.
        let mut unsent = lock(&self.unsent);
        if let Some(report) = report {
            self.reports.put(node, report, Instant::now());
        }
        let before = unsent.insert(node, UnsentHeartbeat { epoch, at: Instant::now(), usage });
        // Most heartbeats have no measurements. They must not replace measurements that were not sent yet.
        if let (Some(now), Some(before)) = (unsent.get_mut(&node), before)
            && now.usage.is_empty()
            && before.usage.len() < MAX_UNSENT_USAGE
        {
            now.usage = before.usage;
        }
    }

    fn record_in_sink(&self, node: NodeId, epoch: Epoch, age: Span, usage: &[InstanceUsage]) {
        self.sink.record(node, epoch, age);
        for one in usage {
            if let Ok(instance) = one.instance_id.parse() {
                self.sink.record_cpu(node, instance, Cpu(one.cpu_millis), age);
            }
        }
    }

    /// Records heartbeats that another control node received.
    pub(super) fn record_forwarded(&self, contacts: &[Contact]) {
        for contact in contacts {
            let Ok(node) = contact.node_id.parse() else { continue };
            // The message has an age instead of a time, because the clocks of control nodes can differ.
            self.record_in_sink(node, Epoch(contact.epoch), Span(contact.silent_ms), &contact.usage);
            if let Some(Ok(report)) = contact.traffic.clone().map(TrafficReport::from_wire) {
                self.sink.record_traffic(node, report);
            }
        }
    }

    /// Returns the observations of all canaries and the rates of all routes from the memory of the leader.
    ///
    /// # Errors
    /// [`TrafficError`] when no leader answers.
    pub async fn cluster_traffic(&self) -> Result<ClusterTraffic, TrafficError> {
        if let Some(own) = self.own_traffic() {
            return Ok(own);
        }
        let leadership = *self.store.leadership().borrow();
        let leader = leadership.leader.filter(|_| !leadership.is_me).ok_or(TrafficError::NoLeader)?;
        traffic::ask_leader(&self.peers, leader).await
    }

    /// None unless this control node leads a quorum, because it would otherwise miss reports.
    pub(super) fn own_traffic(&self) -> Option<ClusterTraffic> {
        let leads = self.store.leadership().borrow().is_me && !self.lost_leader();
        leads.then(|| self.sink.cluster_traffic(&self.store.local_state()))
    }

    /// Returns the time since the last leader contact.
    pub fn leader_contact_age(&self) -> Duration {
        self.leader_contact.borrow().elapsed()
    }

    /// Returns true if this control node has lost the leader for too long to serve agents.
    pub fn lost_leader(&self) -> bool {
        self.leader_contact_age() > LEADER_LOST_AFTER
    }

    /// Waits until the leader is lost. Each session waits here, so this wakes only when the time limit can be reached.
    pub async fn wait_leader_lost(&self) {
        while !self.lost_leader() {
            let end = *self.leader_contact.borrow() + LEADER_LOST_AFTER;
            tokio::time::sleep_until(end + Duration::from_millis(1)).await;
        }
    }

    /// Waits until the leader is lost, and agents may find one elsewhere. During an election they would only cause handshakes.
    pub(super) async fn wait_cut_off(&self) {
        loop {
            let contact = *self.leader_contact.borrow();
            let shared = (*self.not_cut_off.borrow() + SHARED_FAULT_VALID).min(contact + LONGEST_SHARED_FAULT);
            let end = shared.max(contact + LEADER_LOST_AFTER);
            if end < Instant::now() {
                return;
            }
            tokio::time::sleep_until(end + Duration::from_millis(1)).await;
        }
    }

    /// The questions begin before the leader counts as lost, so that they do not delay the agents of an isolated control node.
    /// Run this on the thread of Raft: a queue of sessions would delay the answers, and the sessions would then end.
    pub async fn ask_voters(self) {
        loop {
            tokio::time::sleep(SEND_INTERVAL / 2).await;
            let begun = Instant::now();
            if self.leader_contact_age() > LEADER_LOST_AFTER / 2 && !self.store.is_cut_off().await {
                self.not_cut_off.send_replace(begun);
            }
        }
    }

    /// Sends heartbeats to the leader until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let mut ticks = tokio::time::interval(SEND_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let send_batches = async {
            loop {
                ticks.tick().await;
                self.send_batch().await;
            }
        };
        tokio::select! {
            () = stop.cancelled() => {}
            () = send_batches => {}
            () = self.connect_ahead() => {}
        }
    }

    /// In a large cluster, a connection to a new leader can wait behind those of agents in the queue of its kernel.
    async fn connect_ahead(&self) {
        loop {
            tokio::time::sleep(CONNECT_INTERVAL).await;
            if self.store.local_state().heartbeat_pause() > Span::ZERO {
                for other in self.peers.others() {
                    let empty = ContactsRequest { member_id: self.store.status().id.0, contacts: Vec::new() };
                    let _ = tokio::time::timeout(CONNECT_INTERVAL, self.send(other, empty)).await;
                }
            }
        }
    }

    async fn send_batch(&self) {
        let leadership = *self.store.leadership().borrow();
        let begun = Instant::now();
        match leadership.leader {
            Some(_) if leadership.is_me => self.check_quorum(),
            Some(leader) if leader != self.store.status().id => match self.report_to_leader(leader).await {
                // The contact counts from the request, because the reply can be delayed on its way.
                Ok(()) => self.record_leader_contact(begun),
                Err(why) => tracing::debug!("cannot reach the leader, control node {leader}: {why}"),
            },
            _ => {}
        }
    }

    /// Sends the collected heartbeats to the local sink. The leader has leader contact as long as a quorum follows it.
    fn check_quorum(&self) {
        let batch = std::mem::take(&mut *lock(&self.unsent));
        let me = self.store.status();
        for (node, unsent) in batch {
            self.record_in_sink(node, unsent.epoch, Span::from(unsent.at.elapsed()), &unsent.usage);
        }
        if let Some(at) = me.quorum_ack_age.and_then(|age| Instant::now().checked_sub(age)) {
            self.record_leader_contact(at);
        }
    }

    fn record_leader_contact(&self, at: Instant) {
        self.leader_contact.send_if_modified(|seen| {
            let later = at > *seen;
            *seen = at.max(*seen);
            later
        });
    }

    async fn report_to_leader(&self, leader: MemberId) -> Result<(), String> {
        let (batch, mut reports) = {
            let mut unsent = lock(&self.unsent);
            (std::mem::take(&mut *unsent), self.reports.take(Instant::now()))
        };
        let contacts = batch.iter().map(|(node, unsent)| heartbeat_message(*node, unsent, reports.remove(node))).collect();
        let request = ContactsRequest { member_id: self.store.status().id.0, contacts };
        let sent = tokio::time::timeout(ANSWER_TIMEOUT, self.send(leader, request)).await;
        let result = sent.map_err(|_| "no answer in time".to_owned()).and_then(|r| r);
        if result.is_err() {
            self.requeue(batch);
        }
        result
    }

    async fn send(&self, leader: MemberId, request: ContactsRequest) -> Result<(), String> {
        let channel = self.peers.channel(leader).await.map_err(|e| e.to_string())?;
        ControlServiceClient::new(channel).contacts(request).await.map(drop).map_err(|e| e.message().to_owned())
    }

    /// Keeps unsent heartbeats for the next message, unless a newer one has arrived.
    fn requeue(&self, batch: BTreeMap<NodeId, UnsentHeartbeat>) {
        let mut unsent = lock(&self.unsent);
        for (node, contact) in batch {
            unsent.entry(node).or_insert(contact);
        }
    }
}

fn heartbeat_message(node: NodeId, unsent: &UnsentHeartbeat, traffic: Option<wire::TrafficReport>) -> Contact {
    let silent_ms = u64::try_from(unsent.at.elapsed().as_millis()).unwrap_or(u64::MAX);
    Contact { node_id: node.to_string(), epoch: unsent.epoch.0, silent_ms, usage: unsent.usage.clone(), traffic }
}
