//! One agent session, from registration to its end.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ring_ca::pki::{affects_trust, trusted_authorities};
use ring_proto::Wire;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{
    AgentMessage, Authorities, ControlMessage, ControlNodes, Heartbeat, HeartbeatReply, Hello, Welcome, agent_message,
};
use ring_state::{RowKey, State};
use ring_types::{ClusterIncarnation, DataFormat, Epoch, NodeId, NodeInfo, RequestId};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::Streaming;

use super::admission::{Applicant, Caller};
use super::assignments::AssignmentSet;
use super::change_notifier::{ChangeSet, Subscription, Topic};
use super::claim_window::{Ticket, TicketRequest};
use super::session_context::SessionContext;
use super::session_registry::{AgentSender, SessionGuard, SessionItem};
use super::{claims, control_addresses, drain_on_stop, halt, ingress, log_search, network, roster};
use crate::session_end::SessionEnd;

const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// An agent waits 15 seconds for its welcome message.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// An agent that accepts no message for this time counts as disconnected.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// Highest number of claims or reports of one agent that wait to be committed.
const MAX_PENDING: usize = 64;

/// One agent session.
pub(super) struct AgentSession {
    pub(super) context: Arc<SessionContext>,
    pub(super) node: NodeId,
    caller: Caller,
    out: AgentSender,
}

/// The state of a session after the registration.
struct Registration {
    epoch: Epoch,
    applicant: Applicant,
    guard: SessionGuard,
    claims: mpsc::Sender<(ring_proto::agent::v1::ClaimRequest, Option<Ticket>)>,
    reports: mpsc::Sender<ring_proto::agent::v1::ReportRequest>,
    infos: mpsc::Sender<NodeInfo>,
    leaves: mpsc::Sender<ring_proto::agent::v1::LeaveRequest>,
}

/// The data that the agent has received in this session.
struct SentState {
    assignments: AssignmentSet,
    authorities: Authorities,
}

impl AgentSession {
    pub(super) fn new(context: Arc<SessionContext>, caller: Caller, out: AgentSender) -> Self {
        Self { context, node: caller.node, caller, out }
    }

    pub(super) async fn run(self, incoming: Streaming<AgentMessage>) -> SessionEnd {
        self.run_session(incoming).await.unwrap_or_else(|end| end)
    }

    async fn run_session(&self, mut incoming: Streaming<AgentMessage>) -> Result<SessionEnd, SessionEnd> {
        let hello = self.hello(&mut incoming).await?;
        let rosters = roster::open(&self.context.store, &hello.rosters);
        let is_checked = halt::check_marks(&self.context.store, self.node, &hello.marks, &rosters).await?;
        roster::repeat_lost_changes(&self.context.store, &rosters).await?;
        // The agent would reject the welcome message. Its registration before that would show the node as ready.
        if let Some(offered) = self.context.store.local_state().meta().map(|meta| meta.generation) {
            ClusterIncarnation(hello.generation).check_control_node(offered).map_err(SessionEnd::goodbye)?;
        }
        if self.context.store.local_state().halt().is_some() {
            return self.run_halted(incoming).await;
        }
        let applicant = Applicant::read(self.caller, &hello)?;
        let info = parse_info(hello.info, self.caller.source)?;
        let format = info.format;
        let reads_views = info.network.is_some();
        let turn = tokio::time::timeout(TURN_TIMEOUT, self.context.registrations.acquire()).await;
        let turn = turn.map_err(|_| SessionEnd::goodbye("this control node is busy with other new sessions"))?;
        let (epoch, revision) =
            applicant.register(&self.context, info).await.map_err(|end| self.explain(end, hello.generation))?;
        let stopping = || SessionEnd::goodbye("this control node is stopping");
        crate::wait_applied(&self.context.store, revision).await.ok_or_else(stopping)?;
        self.context.heartbeats.record(self.node, epoch, Vec::new(), None);
        if format != DataFormat::CURRENT {
            drop(turn);
            return self.run_with_other_format(incoming, epoch, format).await;
        }
        let changes = self.context.notifier.subscribe([Topic::Cluster, Topic::Node(self.node)]);
        let sent = self.send_initial_state(epoch, is_checked).await?;
        drop(turn);
        tracing::info!(node = %self.node, epoch = epoch.0, "the agent's session is open");
        let mut workers = JoinSet::new();
        let registered = self.spawn_workers(epoch, applicant, &mut workers);
        if reads_views {
            workers.spawn(network::send_views(self.context.clone(), self.node, self.out.clone()));
        }
        workers.spawn(ingress::send_views(self.context.clone(), self.node, self.out.clone()));
        self.event_loop(incoming, changes, sent, registered).await
    }

    /// Tells a node that a restore has forgotten from one that a user has removed. `followed` is the incarnation of the agent.
    fn explain(&self, refusal: SessionEnd, followed: u64) -> SessionEnd {
        let state = self.context.store.local_state();
        let is_earlier = ClusterIncarnation(followed).number() < state.incarnation().number();
        let is_forgotten = is_earlier && state.drill().is_none() && state.last_node_name(self.node).is_none();
        if is_forgotten && matches!(refusal, SessionEnd::Goodbye { fatal: true, .. }) { SessionEnd::Forgotten } else { refusal }
    }

    /// Sends the first messages of every session. The state is dropped at the end, because a long session would keep all old
    /// rows in memory.
    async fn send_initial_state(&self, epoch: Epoch, is_checked: bool) -> Result<SentState, SessionEnd> {
        let state = self.context.store.local_state();
        let mut sent = SentState { assignments: AssignmentSet::new(self.node), authorities: Authorities::default() };
        self.check_node_active(&state, epoch)?;
        check_not_halted(&state)?;
        let mut welcome = self.welcome(&state, epoch);
        welcome.may_have_leftovers |= !is_checked;
        self.send(Message::Welcome(welcome)).await?;
        self.send(Message::Assignments(sent.assignments.complete(&state))).await?;
        self.send_authorities(&state, &mut sent.authorities).await?;
        self.send(Message::Namespaces(log_search::namespaces(&state))).await?;
        self.send(Message::Roster(self.context.store.roster())).await?;
        Ok(sent)
    }

    async fn hello(&self, incoming: &mut Streaming<AgentMessage>) -> Result<Hello, SessionEnd> {
        let first = tokio::time::timeout(HELLO_TIMEOUT, incoming.message()).await;
        let message =
            first.map_err(|_| SessionEnd::goodbye("no hello"))?.map_err(|_| SessionEnd::Closed)?.ok_or(SessionEnd::Closed)?;
        let Some(agent_message::Message::Hello(hello)) = message.message else {
            return Err(SessionEnd::goodbye("the first message has to be a hello"));
        };
        if hello.node_id == self.node.to_string() {
            Ok(hello)
        } else {
            Err(SessionEnd::goodbye(format!("the certificate belongs to node {}, the hello to {}", self.node, hello.node_id)))
        }
    }

    pub(super) fn welcome(&self, state: &State, epoch: Epoch) -> Welcome {
        Welcome {
            epoch: epoch.0,
            heartbeat_interval_ms: HEARTBEAT_INTERVAL.as_millis() as u64,
            control_addresses: control_addresses(state),
            generation: state.incarnation().0,
            format: DataFormat::CURRENT.0,
            node_name: state.node(self.node).map_or_default(|n| n.name.to_string()),
            may_have_leftovers: state.incarnation() != ClusterIncarnation::FIRST
                || state.node(self.node).is_some_and(|node| node.host.ledger_since > Epoch(0)),
            is_halted: state.halt().is_some(),
        }
    }

    /// Starts tasks that commit claims, reports and changes of the host, each in the order of arrival. All end with the
    /// session.
    fn spawn_workers(&self, epoch: Epoch, applicant: Applicant, workers: &mut JoinSet<()>) -> Registration {
        let claims = self.spawn_replier(workers, |context, node, (request, ticket)| async move {
            let reply = claims::claim(&context, node, &request).await;
            drop(ticket);
            Message::Claim(reply)
        });
        let reports = self.spawn_replier(workers, move |context, node, request| async move {
            Message::Report(claims::report(&context, (node, epoch), request).await)
        });
        let leaves = self.spawn_replier(workers, |context, node, request| async move {
            Message::Leave(drain_on_stop::handle(&context, node, &request).await)
        });
        let (infos, mut info_queue) = mpsc::channel(MAX_PENDING);
        let (store, node, registered) = (self.context.store.clone(), self.node, applicant.clone());
        workers.spawn(async move {
            while let Some(info) = info_queue.recv().await {
                let command = registered.update(info);
                if let Err(error) = store.propose(RequestId::NONE, command).await {
                    tracing::warn!(%node, "could not record a change of the host: {error}");
                }
            }
        });
        let guard = self.context.sessions.register(node, self.out.clone());
        Registration { epoch, applicant, guard, claims, reports, infos, leaves }
    }

    /// Starts a task that answers requests of one kind in the order of arrival.
    fn spawn_replier<T, A>(
        &self,
        workers: &mut JoinSet<()>,
        reply: impl Fn(Arc<SessionContext>, NodeId, T) -> A + Send + 'static,
    ) -> mpsc::Sender<T>
    where
        T: Send + 'static,
        A: Future<Output = Message> + Send,
    {
        let (requests, mut queue) = mpsc::channel(MAX_PENDING);
        let (context, node, out) = (self.context.clone(), self.node, self.out.clone());
        workers.spawn(async move {
            while let Some(request) = queue.recv().await {
                if out.send(Ok(message(reply(context.clone(), node, request).await))).await.is_err() {
                    return;
                }
            }
        });
        requests
    }

    async fn event_loop(
        &self,
        mut incoming: Streaming<AgentMessage>,
        mut changes: Subscription,
        mut sent: SentState,
        registered: Registration,
    ) -> Result<SessionEnd, SessionEnd> {
        let context = &self.context;
        let isolated = context.heartbeats.wait_cut_off();
        let stopping = context.stop.cancelled();
        tokio::pin!(isolated, stopping);
        let (mut ticket_request, mut ticket) = (TicketRequest::default(), None);
        tracing::debug!(node = %self.node, boot = %registered.applicant.run, "registered");
        loop {
            tokio::select! {
                message = incoming.message() => match message {
                    Ok(Some(message)) => self.receive(message, &registered, (&mut ticket_request, &mut ticket)).await?,
                    Ok(None) | Err(_) => return Ok(SessionEnd::Closed),
                },
                change = changes.next() => {
                    let Some(change) = change else { return Ok(SessionEnd::goodbye("this control node is stopping")) };
                    self.send_changes(change, &mut sent, &registered).await?;
                    if sent.assignments.has_unsent() {
                        ticket_request.enqueue(&context.claim_window);
                    }
                }
                granted = ticket_request.granted() => {
                    let unsent = sent.assignments.take_unsent(&context.store.local_state());
                    if let Some(assignments) = unsent {
                        ticket = granted;
                        self.send(Message::Assignments(assignments)).await?;
                    }
                }
                () = registered.guard.session.replaced() => return Ok(SessionEnd::goodbye("the agent opened another session")),
                () = &mut stopping => return Ok(SessionEnd::goodbye("this control node is stopping")),
                () = &mut isolated => return Ok(SessionEnd::goodbye("this control node has no contact with a leader")),
            }
        }
    }

    async fn send_changes(&self, change: ChangeSet, sent: &mut SentState, registered: &Registration) -> Result<(), SessionEnd> {
        let state = self.context.store.local_state();
        check_not_halted(&state)?;
        let rows = if let ChangeSet::Rows(rows) = change { Some(rows) } else { None };
        let concerns = |decides: &dyn Fn(&RowKey) -> bool| rows.as_ref().is_none_or(|rows| rows.iter().any(decides));
        if concerns(&|key| matches!(key, RowKey::Node(_))) {
            self.check_node_active(&state, registered.epoch)?;
        }
        if concerns(&|key| matches!(key, RowKey::Member(_)) || matches!(key, RowKey::Node(id) if *id != self.node)) {
            self.send(Message::Roster(self.context.store.roster())).await?;
        }
        if concerns(&|key| matches!(key, RowKey::Member(_))) {
            self.send_control_nodes(&state).await?;
        }
        if concerns(&affects_trust) {
            self.send_authorities(&state, &mut sent.authorities).await?;
        }
        if concerns(&|key| matches!(key, RowKey::Namespace(_))) {
            self.send(Message::Namespaces(log_search::namespaces(&state))).await?;
        }
        let assignments = match &rows {
            Some(rows) => sent.assignments.change(&state, rows),
            None => Some(sent.assignments.complete(&state)),
        };
        let Some(assignments) = assignments else { return Ok(()) };
        let confirmations = self.context.removals.confirmations(&state, &assignments, &self.out);
        self.send(Message::Assignments(assignments)).await?;
        for confirmation in confirmations {
            tokio::spawn(confirmation);
        }
        Ok(())
    }

    /// Sends the addresses of the control nodes. The agent needs them when this control node fails.
    async fn send_control_nodes(&self, state: &State) -> Result<(), SessionEnd> {
        self.send(Message::ControlNodes(ControlNodes { addresses: control_addresses(state) })).await
    }

    /// Sends the trusted certificate authorities if they have changed. They change in each phase of a rotation.
    async fn send_authorities(&self, state: &State, sent: &mut Authorities) -> Result<(), SessionEnd> {
        let trusted = trusted_authorities(state).map_err(|e| SessionEnd::goodbye(e.to_string()))?;
        let fingerprints = trusted.fingerprints().iter().map(ToString::to_string).collect();
        let now = Authorities { fingerprints, confirm: state.ca_rotation().is_some() };
        if now == *sent {
            return Ok(());
        }
        *sent = now.clone();
        self.send(Message::Authorities(now)).await
    }

    /// Ends the session if the node was removed, became lost or has a new registration. The cluster ignores messages of the
    /// old one.
    pub(super) fn check_node_active(&self, state: &State, epoch: Epoch) -> Result<(), SessionEnd> {
        match state.node(self.node) {
            None => Err(SessionEnd::removed()),
            Some(node) if node.epoch != epoch => Err(SessionEnd::goodbye("this node was declared lost, or registered elsewhere")),
            Some(_) => Ok(()),
        }
    }

    async fn receive(
        &self,
        message: AgentMessage,
        registered: &Registration,
        (ticket_request, ticket): (&mut TicketRequest, &mut Option<Ticket>),
    ) -> Result<(), SessionEnd> {
        use agent_message::Message as Incoming;
        match message.message {
            Some(Incoming::Heartbeat(Heartbeat { sequence, usage, traffic, round_trip_ms })) => {
                ticket_request.round_trip_ms = round_trip_ms;
                let pause = self.context.store.local_state().heartbeat_pause().duration();
                let may_skip = pause.div_duration_f32(HEARTBEAT_INTERVAL) as u32;
                self.context.heartbeats.record(self.node, registered.epoch, usage, traffic);
                let no_leader = self.context.heartbeats.lost_leader();
                self.send(Message::Heartbeat(HeartbeatReply { sequence, may_skip, no_leader, mark: self.context.store.mark() }))
                    .await
            }
            Some(Incoming::Claim(request)) => enqueue(&registered.claims, (request, ticket.take())),
            Some(Incoming::Report(request)) => enqueue(&registered.reports, request),
            Some(Incoming::Leave(request)) => enqueue(&registered.leaves, request),
            Some(Incoming::Info(update)) => enqueue(&registered.infos, parse_info(update.info, self.caller.source)?),
            Some(Incoming::LogOutput(output)) => {
                registered.guard.session.deliver(output.stream, SessionItem::Lines(output.lines));
                Ok(())
            }
            Some(Incoming::ExecOutput(output)) => {
                output
                    .event
                    .into_iter()
                    .for_each(|event| registered.guard.session.deliver(output.stream, SessionItem::Exec(event)));
                Ok(())
            }
            Some(Incoming::StreamEnd(end)) => {
                registered.guard.session.end_stream(end);
                Ok(())
            }
            Some(Incoming::Answer(answer)) => {
                registered.guard.session.requests.answer(answer);
                Ok(())
            }
            Some(Incoming::Hello(_)) => Err(SessionEnd::goodbye("a second hello on one session")),
            None => Ok(()),
        }
    }

    pub(super) async fn send(&self, mut content: Message) -> Result<(), SessionEnd> {
        if let Message::Assignments(assignments) = &mut content {
            assignments.mark = self.context.store.mark();
        }
        let sent = tokio::time::timeout(SEND_TIMEOUT, self.out.send(Ok(message(content)))).await;
        sent.map_err(|_| SessionEnd::Closed)?.map_err(|_| SessionEnd::Closed)
    }
}

/// The next session of the agent carries only heartbeats.
fn check_not_halted(state: &State) -> Result<(), SessionEnd> {
    state.halt().map_or(Ok(()), |_| Err(SessionEnd::goodbye("the cluster has halted")))
}

fn message(content: Message) -> ControlMessage {
    ControlMessage { message: Some(content) }
}

/// Queues a request. A correct agent keeps few requests open. The session of an agent that floods the queue ends.
fn enqueue<T>(queue: &mpsc::Sender<T>, request: T) -> Result<(), SessionEnd> {
    queue.try_send(request).map_err(|_| SessionEnd::goodbye("too many requests wait to be committed"))
}

fn parse_info(info: Option<ring_proto::state::v1::NodeInfo>, source: IpAddr) -> Result<NodeInfo, SessionEnd> {
    let info = info.ok_or_else(|| SessionEnd::goodbye("the hello does not describe the host"))?;
    let mut info = NodeInfo::from_wire(info).map_err(|e| SessionEnd::goodbye(e.to_string()))?;
    if let Some(reported) = &mut info.network {
        network::normalize(reported, source);
    }
    Ok(info)
}
