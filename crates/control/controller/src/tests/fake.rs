//! A cluster with one control node in memory. It applies each proposal immediately.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ring_state::{ApplyDeployment, Bootstrap, Command, EnrolNode, Entry, InstanceReport, Reply, RowKey, State};
use ring_store::{Change, Committed, Leadership, MemberError, ProposeError, StoreStatus, Update};
use ring_support::lock;
use ring_types::{
    ClusterId, Cpu, DeploymentId, ExitOutcome, ExitStatus, InstanceId, InstanceState, Kind, MemberId, Memory, Name, NodeCapacity,
    NodeId, NodeInfo, RequestId, RuntimeKind, RuntimeReport, Span, Specification, Timestamp, UserId,
};
use tokio::sync::{broadcast, watch};
use uuid::Uuid;

use crate::cluster::{Cluster, UpdateStream};

/// Longest wait of a test for an expected state.
const DEADLINE: Duration = Duration::from_secs(20);

#[derive(Clone)]
pub(crate) struct FakeCluster(Arc<Inner>);

struct Inner {
    state: Mutex<State>,
    changes: broadcast::Sender<Update>,
    leadership: watch::Sender<Leadership>,
    proposals: watch::Sender<u32>,
    /// The difference between the time of the cluster and the system clock.
    ahead: Mutex<Span>,
    failures: Mutex<u32>,
    panics: Mutex<bool>,
    members: Mutex<StoreStatus>,
}

pub(crate) struct FakeUpdates(broadcast::Receiver<Update>);

#[async_trait]
impl UpdateStream for FakeUpdates {
    async fn next(&mut self) -> Option<Update> {
        self.0.recv().await.ok()
    }
}

#[async_trait]
impl Cluster for FakeCluster {
    type Changes = FakeUpdates;

    fn has_followed(&self) -> bool {
        true
    }

    async fn propose(&self, command: Command) -> Result<Committed, ProposeError> {
        assert!(!std::mem::take(&mut *lock(&self.0.panics)), "simulated panic");
        self.0.proposals.send_modify(|count| *count += 1);
        if *lock(&self.0.failures) > 0 {
            *lock(&self.0.failures) -= 1;
            return Err(ProposeError::NoQuorum { missing: Vec::new() });
        }
        let reply = self.apply(command);
        Ok(Committed { revision: self.state().revision(), reply })
    }

    fn now(&self) -> Timestamp {
        self.time().max(self.state().clock())
    }

    fn local(&self) -> State {
        self.state()
    }

    fn watch(&self) -> (State, FakeUpdates) {
        let state = lock(&self.0.state);
        (state.clone(), FakeUpdates(self.0.changes.subscribe()))
    }

    fn members(&self) -> StoreStatus {
        lock(&self.0.members).clone()
    }

    async fn remove_member(&self, id: MemberId) -> Result<(), MemberError> {
        let mut members = lock(&self.0.members);
        if members.peers.len() < 3 {
            return Err(MemberError::LosesQuorum("simulated loss of the quorum".to_owned()));
        }
        members.peers.retain(|peer| peer.id != id);
        Ok(())
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.leadership.subscribe()
    }
}

/// The status of a cluster with a single member.
fn single_member() -> StoreStatus {
    let id = MemberId(1);
    StoreStatus {
        id,
        term: 1,
        leader: Some(id),
        voters: vec![id],
        learners: Vec::new(),
        last_log: 0,
        committed: 0,
        applied: 0,
        snapshot: 0,
        peers: Vec::new(),
        quorum_ack_age: None,
    }
}

impl FakeCluster {
    pub(crate) fn with_nodes(count: u32) -> Self {
        let fake = Self(Arc::new(Inner {
            state: Mutex::default(),
            changes: broadcast::Sender::new(1024),
            leadership: watch::Sender::default(),
            proposals: watch::Sender::default(),
            ahead: Mutex::new(Span::ZERO),
            failures: Mutex::default(),
            panics: Mutex::default(),
            members: Mutex::new(single_member()),
        }));
        for n in 0..count {
            let node = NodeId(Uuid::now_v7());
            let name = Name::new(&format!("n{n}")).unwrap();
            let enrol = EnrolNode { token: None, node, name, member: None, labels: std::collections::BTreeMap::new() };
            fake.apply(Command::EnrolNode(enrol));
            let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
            let capacity = NodeCapacity { cpu: Cpu(4000), memory: Memory(1 << 30) };
            let info = NodeInfo { capacity, runtimes, ..NodeInfo::default() };
            fake.apply(Command::RegisterNode { node, boot: RequestId(Uuid::now_v7()), info });
        }
        fake
    }

    /// An initialised cluster.
    pub(crate) fn bootstrapped(nodes: u32) -> Self {
        let fake = Self::with_nodes(nodes);
        fake.apply(Command::Bootstrap(Bootstrap {
            cluster: ClusterId(Uuid::from_u128(9)),
            ca_certificate: String::new(),
            ca_key_sealed: Vec::new(),
            data_key_sealed: Vec::new(),
            member_name: Name::new("c1").unwrap(),
            address: String::new(),
            api_address: String::new(),
            admin: UserId(Uuid::from_u128(1)),
            admin_password_hash: String::new(),
        }));
        fake
    }

    pub(crate) fn state(&self) -> State {
        lock(&self.0.state).clone()
    }

    /// Applies a command. The lock keeps the notifications in the order of the changes.
    pub(crate) fn apply(&self, command: Command) -> Reply {
        let mut now = lock(&self.0.state);
        let (reply, keys, state) = self.write(&mut now, command);
        let change = Change { revision: state.revision(), keys: keys.into(), state };
        let _nobody_listens = self.0.changes.send(Update::Change(change));
        drop(now);
        reply
    }

    fn write(&self, state: &mut State, command: Command) -> (Reply, Vec<RowKey>, State) {
        let index = state.revision().next();
        let applied = state.apply(index, &Entry { at: self.time(), request: RequestId::NONE, command });
        (applied.reply, applied.rows, state.clone())
    }

    fn time(&self) -> Timestamp {
        ring_store::wall_clock() + *lock(&self.0.ahead)
    }

    pub(crate) fn set_ahead(&self, ahead: Span) {
        *lock(&self.0.ahead) = ahead;
    }

    pub(crate) fn set_leader(&self, is_me: bool) {
        self.0.leadership.send_modify(|leadership| {
            let term = leadership.term + 1;
            *leadership = Leadership { leader: is_me.then_some(MemberId(1)), term, is_me };
        });
    }

    pub(crate) fn set_members(&self, status: StoreStatus) {
        *lock(&self.0.members) = status;
    }

    pub(crate) fn fail_next(&self, count: u32) {
        *lock(&self.0.failures) = count;
    }

    pub(crate) fn panic_next(&self) {
        *lock(&self.0.panics) = true;
    }

    pub(crate) fn proposals(&self) -> u32 {
        *self.0.proposals.borrow()
    }

    pub(crate) fn create(&self, spec: Specification) -> DeploymentId {
        let id = DeploymentId(Uuid::now_v7());
        self.apply(Command::apply_deployments(vec![ApplyDeployment::new(id, Arc::new(spec))]));
        id
    }

    /// Creates a deployment without a notification.
    pub(crate) fn create_unnotified(&self, spec: Specification) -> DeploymentId {
        let id = DeploymentId(Uuid::now_v7());
        self.write(&mut lock(&self.0.state), Command::apply_deployments(vec![ApplyDeployment::new(id, Arc::new(spec))]));
        id
    }

    /// Notifies watchers that they have missed changes.
    pub(crate) fn send_lagged(&self) {
        let _nobody_listens = self.0.changes.send(Update::Lagged { state: self.state() });
    }

    /// Claims and starts the live instance of a deployment.
    pub(crate) fn start_instance(&self, id: DeploymentId) -> InstanceId {
        let state = self.state();
        let instance = state.instances_of(id).find(|i| i.state.is_live()).unwrap();
        let epoch = state.node(instance.node).unwrap().epoch;
        self.apply(Command::Claim { node: instance.node, epoch, instances: vec![instance.id] });
        self.report(instance.id, InstanceState::Running, None);
        instance.id
    }

    pub(crate) fn exit_instance(&self, instance: InstanceId, outcome: ExitOutcome) {
        let node = self.state().instance(instance).unwrap().node;
        let now = ring_store::wall_clock();
        let exit = ExitStatus { outcome, started_at: Some(now), finished_at: now, node };
        self.report(instance, InstanceState::Exited, Some(exit));
    }

    fn report(&self, instance: InstanceId, state: InstanceState, exit: Option<ExitStatus>) {
        let node = self.state().instance(instance).unwrap().node;
        let started_at = Some(ring_store::wall_clock());
        let report = InstanceReport { started_at, exit, ..InstanceReport::new(instance, state) };
        self.apply(Command::Report { node, epoch: None, reports: vec![report] });
    }

    /// Waits until the state satisfies the condition.
    pub(crate) async fn wait_until(&self, wanted: impl Fn(&State) -> bool) {
        let mut changes = self.0.changes.subscribe();
        let reached = async {
            while !wanted(&self.state()) {
                let _missed_some = changes.recv().await.is_err();
            }
        };
        assert!(tokio::time::timeout(DEADLINE, reached).await.is_ok(), "the state did not satisfy the condition in time");
    }

    /// Waits until no proposal has arrived for 100 ms.
    pub(crate) async fn wait_idle(&self) {
        let mut proposals = self.0.proposals.subscribe();
        while tokio::time::timeout(Duration::from_millis(100), proposals.changed()).await.is_ok() {}
    }
}

fn spec(name: &str, kind: Kind) -> Specification {
    Specification::new(Name::new("ns").unwrap(), Name::new(name).unwrap(), kind, RuntimeKind::Docker, "img")
}

pub(crate) fn job(name: &str) -> Specification {
    spec(name, Kind::Job)
}

pub(crate) fn worker(name: &str, replicas: u32) -> Specification {
    Specification { replicas, ..spec(name, Kind::Worker) }
}
