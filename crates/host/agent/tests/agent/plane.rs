//! An in-memory control plane with one control node. It follows the rules for claims and reports, and injects faults on request.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use ring_proto::Wire as _;
use ring_proto::agent::v1::agent_message::Message as Theirs;
use ring_proto::agent::v1::agent_service_server::{AgentService, AgentServiceServer};
use ring_proto::agent::v1::control_message::Message as Ours;
use ring_proto::agent::v1::question::About;
use ring_proto::agent::v1::{
    AgentMessage, Answer, Assignment, Assignments, ClaimReply, ClaimRequest, ClaimResult, ControlMessage, HeartbeatReply,
    KeptVolumes, LeaveReply, LogLine, Question, ReportReply, ReportRequest, StreamEnd, Welcome, exec_output,
};
use ring_state::InstanceReport;
use ring_types::{ExitOutcome, Goal, Health, InstanceId, InstanceState, NodeInfo, Specification};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

/// The key of the namespace of all instances.
pub(crate) const NAMESPACE_KEY: u64 = 7;

/// State of one instance in the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) goal: Goal,
    pub(crate) generation: u64,
    pub(crate) state: InstanceState,
    pub(crate) claimed_in: Option<u64>,
    pub(crate) outcome: Option<ExitOutcome>,
    pub(crate) since: u64,
    pub(crate) hold: bool,
    pub(crate) holds_files: bool,
    /// The instances that held files at the assignment.
    pub(crate) file_sources: Vec<String>,
    pub(crate) slot: u32,
    pub(crate) gpus: Vec<String>,
    pub(crate) image_digest: Option<String>,
    pub(crate) spec: Option<Specification>,
}

/// Faults to inject.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// Commits claims, drops the answer and closes the session.
    pub(crate) lose_claim_replies: u32,
    /// The same for reports.
    pub(crate) lose_report_replies: u32,
    /// Answers claims with an error and decides nothing.
    pub(crate) undecided_claims: u32,
    /// Rejects sessions.
    pub(crate) closed: bool,
    /// Does not answer heartbeats.
    pub(crate) silent: bool,
    /// Answers heartbeats as during an election.
    pub(crate) no_leader: bool,
    /// Sends an outdated complete set in the next session.
    pub(crate) stale_complete_set: bool,
    /// Grants claims with this error about a secret.
    pub(crate) config_error: String,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) instances: BTreeMap<InstanceId, Known>,
    pub(crate) reports: Vec<InstanceReport>,
    pub(crate) infos: Vec<NodeInfo>,
    pub(crate) faults: Faults,
    pub(crate) sessions: u32,
    pub(crate) heartbeats: u64,
    /// Timeout in milliseconds of each drain request.
    pub(crate) leaves: Vec<u64>,
    pub(crate) epoch: u64,
    pub(crate) boot: String,
    pub(crate) format: ring_types::DataFormat,
    /// The kept volumes of a complete set.
    pub(crate) incarnation: u64,
    pub(crate) kept: Vec<String>,
    /// Further fields of each claim.
    pub(crate) claim: ClaimResult,
    pub(crate) revision: u64,
    /// Replaces the specification for the next instance.
    pub(crate) next_spec: Option<Specification>,
    pub(crate) claims_asked: u32,
    pub(crate) log_lines: BTreeMap<u64, Vec<LogLine>>,
    pub(crate) log_messages: BTreeMap<u64, u32>,
    pub(crate) log_ends: Vec<StreamEnd>,
    pub(crate) exec_events: BTreeMap<u64, Vec<exec_output::Event>>,
    pub(crate) answers: BTreeMap<u64, Answer>,
    push: Option<mpsc::Sender<Result<ControlMessage, Status>>>,
}

/// The control plane of a test.
#[derive(Clone)]
pub(crate) struct Plane {
    state: Arc<Mutex<State>>,
    changed: Arc<watch::Sender<u64>>,
    pub(crate) spec: Arc<Specification>,
    pub(crate) address: SocketAddr,
}

impl Plane {
    pub(crate) async fn start(spec: Specification) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let plane = Self { state: Arc::default(), changed: Arc::default(), spec: Arc::new(spec), address };
        plane.state().epoch = 1;
        let incoming = TcpListenerStream::new(listener).inspect(|stream| stream.as_ref().unwrap().set_nodelay(true).unwrap());
        let service = AgentServiceServer::new(plane.clone());
        let served = tonic::transport::Server::builder().add_service(service).serve_with_incoming(incoming);
        tokio::spawn(served);
        plane
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn known(&self, instance: InstanceId) -> Known {
        self.state().instances[&instance].clone()
    }

    fn touch(&self) {
        self.changed.send_modify(|version| *version += 1);
    }

    /// Waits until `ready` holds. Fails the test after a generous timeout.
    #[track_caller]
    pub(crate) fn wait(&self, what: &'static str, ready: impl Fn(&State) -> bool) -> impl Future<Output = ()> {
        let mut changes = self.changed.subscribe();
        async move {
            let waited = tokio::time::timeout(Duration::from_secs(30), async {
                while !ready(&self.state()) {
                    changes.changed().await.unwrap();
                }
            });
            assert!(waited.await.is_ok(), "timed out while waiting for {what}");
        }
    }

    pub(crate) async fn reaches(&self, instance: InstanceId, state: InstanceState) {
        self.wait("a state of an instance", |s| s.instances.get(&instance).is_some_and(|known| known.state >= state)).await;
    }

    /// Assigns a new instance to the node.
    pub(crate) fn assign(&self, number: u128) -> InstanceId {
        self.assign_on_hold(number, false)
    }

    /// Assigns a new instance. An instance on hold does not start before [`Plane::release`].
    pub(crate) fn assign_on_hold(&self, number: u128, hold: bool) -> InstanceId {
        let instance = InstanceId(Uuid::from_u128(number));
        let mut state = self.state();
        state.revision += 1;
        let (goal, since) = (Goal::Run, state.revision);
        let image_digest = state.instances.values().find_map(|known| known.image_digest.clone());
        let state_now = InstanceState::Assigned;
        let known = Known {
            goal,
            generation: 1,
            state: state_now,
            claimed_in: None,
            outcome: None,
            since,
            hold,
            holds_files: false,
            file_sources: state.instances.iter().filter(|(_, one)| one.holds_files).map(|(id, _)| id.to_string()).collect(),
            image_digest,
            slot: 0,
            spec: state.next_spec.take(),
            gpus: Vec::new(),
        };
        state.instances.insert(instance, known);
        drop(state);
        self.tell(instance);
        instance
    }

    pub(crate) fn set_goal(&self, instance: InstanceId, goal: Goal) {
        let mut state = self.state();
        state.revision += 1;
        let known = state.instances.get_mut(&instance).unwrap();
        (known.goal, known.generation) = (goal, known.generation + 1);
        drop(state);
        self.tell(instance);
    }

    /// Releases an instance on hold.
    pub(crate) fn release(&self, instance: InstanceId) {
        let mut state = self.state();
        state.revision += 1;
        let known = state.instances.get_mut(&instance).unwrap();
        (known.hold, known.generation) = (false, known.generation + 1);
        drop(state);
        self.tell(instance);
    }

    /// Removes an instance from the cluster.
    pub(crate) fn forget(&self, instance: InstanceId) {
        let mut state = self.state();
        state.revision += 1;
        state.instances.remove(&instance);
        let removed = vec![instance.to_string()];
        let message = Assignments { revision: state.revision, removed, ..Assignments::default() };
        drop(state);
        self.push(Ours::Assignments(message));
    }

    /// Sends the current assignment of an instance to the agent.
    pub(crate) fn tell(&self, instance: InstanceId) {
        let assignment = self.assignment(instance, &self.known(instance));
        self.push_assignment(assignment);
    }

    pub(crate) fn push_assignment(&self, assignment: Assignment) {
        let revision = self.state().revision;
        let message = Assignments { revision, assignments: vec![assignment], ..Assignments::default() };
        self.push(Ours::Assignments(message));
    }

    pub(crate) fn assignment(&self, instance: InstanceId, known: &Known) -> Assignment {
        Assignment {
            instance_id: instance.to_string(),
            generation: known.generation,
            deployment_id: Uuid::from_u128(77).to_string(),
            spec: Some(known.spec.as_ref().unwrap_or(&self.spec).to_wire()),
            goal: ring_proto::state::v1::Goal::from(known.goal) as i32,
            state: u32::from(known.state.number()),
            slot: known.slot,
            attempt: 1,
            linger_ms: 0,
            image_digest: known.image_digest.clone(),
            exact_image: false,
            hold: known.hold,
            gpus: known.gpus.clone(),
            network_address: None,
            host_suffix: None,
            holds_files: known.holds_files,
            file_sources: known.file_sources.clone(),
            namespace_key: Some(NAMESPACE_KEY),
            schedule: String::new(),
        }
    }

    /// Records the image digest, unless one is recorded.
    fn pin(&self, digest: Option<&String>) {
        let mut state = self.state();
        let mut told = Vec::new();
        for (instance, known) in state.instances.iter_mut().filter(|(_, known)| known.image_digest.is_none() && digest.is_some())
        {
            known.image_digest = digest.cloned();
            told.push(*instance);
        }
        drop(state);
        for instance in told {
            self.tell(instance);
        }
    }

    /// Sends an agent request and returns the answer. Each request needs its own `stream`.
    pub(crate) async fn ask(&self, stream: u64, instance: InstanceId, about: About) -> Answer {
        self.push(Ours::Question(Question { stream, instance_id: instance.to_string(), about: Some(about) }));
        self.wait("an answer", |state| state.answers.contains_key(&stream)).await;
        self.state().answers[&stream].clone()
    }

    /// The reported health of an instance, in order.
    pub(crate) fn health(&self, instance: InstanceId) -> Vec<Health> {
        let state = self.state();
        state.reports.iter().filter(|report| report.instance == instance).filter_map(|report| report.health.clone()).collect()
    }

    /// Waits until the last reported health of an instance satisfies `wanted`.
    pub(crate) async fn healthy(&self, instance: InstanceId, wanted: impl Fn(&Health) -> bool) {
        let of = move |report: &&InstanceReport| report.instance == instance && report.health.is_some();
        self.wait("its health", |state| {
            state.reports.iter().rev().find(of).and_then(|report| report.health.as_ref()).is_some_and(&wanted)
        })
        .await;
    }

    /// Sends a message if there is a session.
    pub(crate) fn push(&self, message: Ours) {
        let mut state = self.state();
        if let Some(push) = &state.push
            && push.try_send(Ok(ControlMessage { message: Some(message) })).is_err()
        {
            state.push = None;
        }
        drop(state);
        self.touch();
    }

    /// Closes the session. The agent may reconnect immediately.
    pub(crate) fn cut(&self) {
        break_session(&mut self.state());
    }

    /// Closes the session and rejects new ones until [`Plane::open`].
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.faults.closed = true;
        break_session(&mut state);
        drop(state);
        self.touch();
    }

    pub(crate) fn open(&self) {
        self.state().faults.closed = false;
    }

    /// Declares the node lost, which ends its epoch.
    pub(crate) fn lose_node(&self) {
        let mut state = self.state();
        state.epoch += 1;
        break_session(&mut state);
    }

    fn claim(&self, request: ClaimRequest) -> Option<ClaimReply> {
        let mut guard = self.state();
        let state = &mut *guard;
        state.claims_asked += 1;
        let sequence = request.sequence;
        if state.faults.undecided_claims > 0 {
            state.faults.undecided_claims -= 1;
            return Some(ClaimReply { sequence, results: Vec::new(), error: "no quorum".into() });
        }
        let results = request.instance_ids.iter().map(|id| {
            let known = state.instances.get_mut(&id.parse().unwrap());
            let granted = known.is_some_and(|known| {
                let may = known.goal == Goal::Run && known.state < InstanceState::Running && request.epoch == state.epoch;
                if may {
                    known.state = known.state.max(InstanceState::Claimed);
                    known.claimed_in = Some(request.epoch);
                }
                may
            });
            let secret_environment = [("PASSWORD".to_owned(), "open sesame".to_owned())].into();
            let config_error = state.faults.config_error.clone();
            ClaimResult { instance_id: id.clone(), granted, secret_environment, config_error, ..state.claim.clone() }
        });
        let results = results.collect();
        if state.faults.lose_claim_replies > 0 {
            state.faults.lose_claim_replies -= 1;
            break_session(state);
            return None;
        }
        Some(ClaimReply { sequence, results, error: String::new() })
    }

    fn report(&self, request: ReportRequest) -> Option<ReportReply> {
        let preparing = |report: &&ring_proto::state::v1::InstanceReport| report.started_at.is_none() && report.exit.is_none();
        self.pin(request.reports.iter().filter(preparing).find_map(|report| report.image_digest.as_ref()));
        let mut guard = self.state();
        let state = &mut *guard;
        for report in request.reports {
            let report = InstanceReport::from_wire(report).unwrap();
            state.reports.push(report.clone());
            if let Some(known) = state.instances.get_mut(&report.instance)
                && report.state > known.state
            {
                known.state = report.state;
                known.outcome = report.exit.map(|exit| exit.outcome).or(known.outcome.take());
            }
        }
        if state.faults.lose_report_replies > 0 {
            state.faults.lose_report_replies -= 1;
            break_session(state);
            return None;
        }
        Some(ReportReply { sequence: request.sequence, ..ReportReply::default() })
    }

    fn welcome(&self, boot: String, push: mpsc::Sender<Result<ControlMessage, Status>>) {
        let mut state = self.state();
        if state.boot != boot {
            state.epoch += u64::from(!state.boot.is_empty());
            state.boot = boot;
        }
        state.sessions += 1;
        let stale = std::mem::take(&mut state.faults.stale_complete_set);
        let (epoch, revision) = (state.epoch, if stale { 0 } else { state.revision });
        let listed = state.instances.iter().filter(|(_, known)| !stale || known.since == 0);
        let assignments = listed.map(|(instance, known)| self.assignment(*instance, known)).collect();
        let control_addresses = vec![self.address.to_string()];
        let node_name = "node-1".into();
        let format = state.format.0;
        let generation = state.incarnation;
        let welcome =
            Welcome { epoch, generation, heartbeat_interval_ms: 50, control_addresses, node_name, format, ..Welcome::default() };
        let kept_volumes = Some(KeptVolumes { names: state.kept.clone() });
        let complete = Assignments { kept_volumes, revision, complete: true, assignments, ..Assignments::default() };
        for message in [Ours::Welcome(welcome), Ours::Assignments(complete)] {
            push.try_send(Ok(ControlMessage { message: Some(message) })).unwrap();
        }
        state.push = Some(push);
        drop(state);
        self.touch();
    }

    fn hear(&self, message: Theirs) {
        let answer = match message {
            Theirs::Heartbeat(beat) => {
                let mut state = self.state();
                state.heartbeats += 1;
                (!state.faults.silent).then_some(Ours::Heartbeat(HeartbeatReply {
                    mark: Vec::new(),
                    sequence: beat.sequence,
                    may_skip: 0,
                    no_leader: state.faults.no_leader,
                }))
            }
            Theirs::Claim(request) => self.claim(request).map(Ours::Claim),
            Theirs::Report(request) => self.report(request).map(Ours::Report),
            Theirs::Info(update) => {
                self.state().infos.push(NodeInfo::from_wire(update.info.unwrap()).unwrap());
                None
            }
            Theirs::Leave(request) => {
                let mut state = self.state();
                state.leaves.push(request.within_ms);
                let left = state.instances.values().filter(|known| known.state.is_live()).count();
                Some(Ours::Leave(LeaveReply { left: u32::try_from(left).unwrap(), ..LeaveReply::default() }))
            }
            Theirs::Answer(answer) => {
                self.state().answers.insert(answer.stream, answer);
                None
            }
            Theirs::ExecOutput(output) => {
                self.state().exec_events.entry(output.stream).or_default().extend(output.event);
                None
            }
            Theirs::LogOutput(output) => {
                let mut state = self.state();
                *state.log_messages.entry(output.stream).or_default() += 1;
                state.log_lines.entry(output.stream).or_default().extend(output.lines);
                None
            }
            Theirs::StreamEnd(end) => {
                self.state().log_ends.push(end);
                None
            }
            Theirs::Hello(_) => panic!("a second hello"),
        };
        match answer {
            Some(answer) => self.push(answer),
            None => self.touch(),
        }
    }
}

fn break_session(state: &mut State) {
    if let Some(push) = state.push.take() {
        let _ = push.try_send(Err(Status::unavailable("broken by the test")));
    }
}

#[tonic::async_trait]
impl AgentService for Plane {
    type SessionStream = Pin<Box<dyn Stream<Item = Result<ControlMessage, Status>> + Send>>;

    async fn session(&self, request: Request<Streaming<AgentMessage>>) -> Result<Response<Self::SessionStream>, Status> {
        if self.state().faults.closed {
            return Err(Status::unavailable("closed by the test"));
        }
        let mut inbound = request.into_inner();
        let Some(Ok(AgentMessage { message: Some(Theirs::Hello(hello)) })) = inbound.next().await else {
            return Err(Status::invalid_argument("no hello"));
        };
        let (push, messages) = mpsc::channel(1024);
        self.state().infos.push(NodeInfo::from_wire(hello.info.unwrap()).unwrap());
        self.welcome(hello.boot_id, push);
        let plane = self.clone();
        tokio::spawn(async move {
            while let Some(Ok(message)) = inbound.next().await {
                plane.hear(message.message.unwrap());
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(messages))))
    }
}
