//! The event loop of one session: heartbeats, assignments, claims, reports and streams.

use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use futures::stream::{PollNext, select_with_strategy};
use ring_proto::Wire;
use ring_proto::agent::v1::{
    AgentMessage, ClaimReply, ClaimRequest, ControlMessage, ExecStart, Heartbeat, NodeInfoUpdate, ReportReply, ReportRequest,
    agent_message::Message as Ours, control_message::Message as Theirs,
};
use ring_runtime::Runtime;
use ring_types::{InstanceId, NodeInfo};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::StreamExt as _;

use super::addresses::Addresses;
use super::exec::ExecSessions;
use super::heartbeats::{Heartbeats, MAX_MISSED_HEARTBEATS};
use super::leftovers::Leftovers;
use super::marks::Marks;
use super::requests::AgentRequests;
use super::streams::Streams;
use super::views::Views;
use super::{OpenSession, SessionEnd, logs, wire};
use crate::config::ControlConnector;
use crate::context::Context;
use crate::host::drain_on_stop;
use crate::instance::instances::Instances;
use crate::instance::outbox::ReportBatch;
use crate::session::last_heartbeat::since_boot;

/// Delay before a failed claim or report is sent again.
const RESEND_DELAY: Duration = Duration::from_millis(500);

/// One session after the welcome message.
pub(super) struct SessionLoop {
    context: Arc<Context>,
    instances: Arc<Instances>,
    info: watch::Receiver<NodeInfo>,
    connector: Arc<dyn ControlConnector>,
    outgoing: mpsc::Sender<AgentMessage>,
    logs: Streams,
    execs: ExecSessions,
    leftovers: Leftovers,
    marks: Arc<Marks>,
    requests: AgentRequests,
    epoch: u64,
    pub(super) heartbeats: Heartbeats,
    sequence: u64,
    claim: InFlight<Vec<InstanceId>>,
    report: InFlight<ReportBatch>,
    views: Views,
}

/// A request type with one message in flight at a time, so that reports stay in order.
struct InFlight<T> {
    request: Option<(u64, T, Instant)>,
    not_before: Option<Instant>,
}

impl<T> InFlight<T> {
    const fn new() -> Self {
        Self { request: None, not_before: None }
    }

    fn is_free(&self) -> bool {
        self.request.is_none() && self.not_before.is_none_or(|at| at <= Instant::now())
    }

    fn begin(&mut self, sequence: u64, what: T, timeout: Duration) {
        (self.request, self.not_before) = (Some((sequence, what, Instant::now() + timeout)), None);
    }

    /// Completes the request with this sequence number. None when no such request is in flight.
    fn answered(&mut self, sequence: u64) -> Option<T> {
        let (_, what, _) = self.request.take_if(|(number, ..)| *number == sequence)?;
        Some(what)
    }

    fn retry_later(&mut self) {
        self.not_before = Some(Instant::now() + RESEND_DELAY);
    }

    fn is_overdue(&self) -> bool {
        self.request.as_ref().is_some_and(|(_, _, deadline)| *deadline <= Instant::now())
    }
}

/// Merges two streams. Items of `first` have priority.
pub(super) fn prioritize<T>(first: impl Stream<Item = T>, second: impl Stream<Item = T>) -> impl Stream<Item = T> {
    select_with_strategy(first, second, |(): &mut ()| PollNext::Left)
}

impl SessionLoop {
    pub(super) fn new(
        context: Arc<Context>,
        instances: Arc<Instances>,
        open: &OpenSession,
        info: watch::Receiver<NodeInfo>,
    ) -> Self {
        let requests = AgentRequests::new(Arc::clone(&context), Arc::clone(&instances), open.logs.clone());
        Self {
            context,
            instances,
            info,
            connector: Arc::clone(&open.connector),
            outgoing: open.outgoing.clone(),
            logs: logs::streams(open.logs.clone()),
            execs: ExecSessions::new(open.logs.clone()),
            leftovers: Leftovers::new(&open.welcome),
            marks: Arc::clone(&open.marks),
            requests,
            epoch: open.welcome.epoch,
            heartbeats: Heartbeats::default(),
            sequence: 0,
            claim: InFlight::new(),
            report: InFlight::new(),
            views: Views::default(),
        }
    }

    /// Runs until the session ends.
    pub(super) async fn run(&mut self, mut open: OpenSession, addresses: &mut Addresses) -> SessionEnd {
        let mut ticks = open.heartbeat_ticks();
        let context = Arc::clone(&self.context);
        let mut info = self.info.clone();
        let (mut leaving, mut leave) = (None, context.drain_on_stop.requests());
        loop {
            let result = tokio::select! {
                message = open.inbound.next() => self.handle_message(message, addresses),
                _ = ticks.tick() => self.tick(),
                () = self.leftovers.cleared() => Ok(()),
                () = context.outbox.changed() => {
                    // Other instances that are ready to run add their claims and reports to the same message.
                    tokio::task::yield_now().await;
                    Ok(())
                }
                Ok(()) = leave.changed() => {
                    leaving = leave.borrow_and_update().map(|_| Instant::now());
                    Ok(())
                }
                () = drain_on_stop::sleep_until_poll(leaving) => {
                    leaving = Some(Instant::now() + drain_on_stop::POLL_INTERVAL);
                    leave.borrow().map_or(Ok(()), |request| self.send(Ours::Leave(request)))
                }
                Ok(()) = info.changed() => {
                    let info = Some(info.borrow_and_update().to_wire());
                    self.send(Ours::Info(NodeInfoUpdate { info }))
                }
            };
            if let Err(end) = result.and_then(|()| self.send_waiting()) {
                return end;
            }
        }
    }

    fn send(&self, message: Ours) -> Result<(), SessionEnd> {
        let sent = self.outgoing.try_send(AgentMessage { message: Some(message) });
        sent.map_err(|_| SessionEnd::Disconnected("the control node does not read its messages".into()))
    }

    /// Sends the answer to a request that could not start, if there is one.
    fn answer(&self, answer: Option<AgentMessage>) -> Result<(), SessionEnd> {
        answer.and_then(|answer| answer.message).map_or(Ok(()), |message| self.send(message))
    }

    fn runtime_of(&self, instance: &str) -> Option<Arc<dyn Runtime>> {
        wire::instance(instance).ok().and_then(|id| self.instances.runtime_of(id))
    }

    fn tick(&mut self) -> Result<(), SessionEnd> {
        if self.heartbeats.unanswered() >= MAX_MISSED_HEARTBEATS {
            return Err(SessionEnd::Disconnected(format!("{MAX_MISSED_HEARTBEATS} heartbeats were not answered")));
        }
        if self.claim.is_overdue() || self.report.is_overdue() {
            return Err(SessionEnd::Disconnected("a claim or report was not answered in time".into()));
        }
        let needs_contact = self.instances.needs_contact();
        if needs_contact && let Err(error) = self.context.last_heartbeat.save() {
            tracing::warn!(%error, "cannot save the time of the last heartbeat");
        }
        let (usage, traffic) = (self.context.usage.take(), self.context.ingress.take_traffic());
        if !needs_contact && usage.is_empty() && traffic.is_none() && self.heartbeats.skip() {
            return Ok(());
        }
        let heartbeat = Heartbeat { usage, traffic, ..self.heartbeats.send(since_boot()) };
        self.send(Ours::Heartbeat(heartbeat))
    }

    /// Sends waiting claims and reports, unless a message of the same type is in flight.
    fn send_waiting(&mut self) -> Result<(), SessionEnd> {
        let timeout = self.context.timing.reply_timeout;
        if self.claim.is_free() {
            let mut claims = self.context.outbox.claims();
            claims.retain(|instance| self.leftovers.allows(|| self.instances.runtime_of(*instance)));
            if !claims.is_empty() {
                self.sequence += 1;
                let instance_ids = claims.iter().map(ToString::to_string).collect();
                self.send(Ours::Claim(ClaimRequest { sequence: self.sequence, epoch: self.epoch, instance_ids }))?;
                self.claim.begin(self.sequence, claims, timeout);
            }
        }
        if self.report.is_free() {
            let batch = self.context.outbox.reports();
            if !batch.reports.is_empty() {
                self.sequence += 1;
                let reports = batch.reports.iter().map(Wire::to_wire).collect();
                self.send(Ours::Report(ReportRequest { sequence: self.sequence, reports }))?;
                self.report.begin(self.sequence, batch, timeout);
            }
        }
        Ok(())
    }

    fn handle_message(
        &mut self,
        message: Option<Result<ControlMessage, tonic::Status>>,
        addresses: &mut Addresses,
    ) -> Result<(), SessionEnd> {
        let message = match message {
            Some(Ok(message)) => message.message,
            Some(Err(status)) => return Err(SessionEnd::Disconnected(format!("{}: {}", status.code(), status.message()))),
            None => return Err(SessionEnd::Disconnected("the control node closed the session".into())),
        };
        match message {
            Some(Theirs::Heartbeat(reply)) => {
                self.marks.entry.remember(&reply.mark);
                self.heartbeats.record_reply(&reply, &self.context.last_heartbeat);
            }
            Some(Theirs::Assignments(message)) => {
                self.marks.entry.save(&message.mark);
                let assigned = wire::read_assignments(message)
                    .map_err(|reason| SessionEnd::Disconnected(format!("unreadable assignments: {reason}")))?;
                tracing::debug!(revision = %assigned.revision, complete = assigned.complete, named = assigned.listed.len(), "assignments");
                self.leftovers.assigned(&assigned);
                self.instances.assign(assigned);
            }
            Some(Theirs::Network(update)) => Views::update_network(&self.context, update)?,
            Some(Theirs::Ingress(part)) => self.views.update_ingress(&self.context, part)?,
            Some(Theirs::Unused(unused)) => {
                self.instances.end_delays(unused.instance_ids.iter().flat_map(|id| wire::instance(id)));
            }
            Some(Theirs::Claim(reply)) => self.claim_answered(reply),
            Some(Theirs::Report(reply)) => self.report_answered(&reply),
            Some(Theirs::Leave(reply)) => self.context.drain_on_stop.handle_reply(reply),
            Some(Theirs::LogStart(start)) => {
                let runtime = self.runtime_of(&start.instance_id);
                let answer = logs::start(&mut self.logs, &self.context.disks.archive, runtime, &start);
                self.answer(answer)?;
            }
            Some(Theirs::ExecStart(start)) => self.start_exec(start)?,
            Some(Theirs::ExecInput(input)) => {
                let answer = self.execs.input(input);
                self.answer(answer)?;
            }
            Some(Theirs::Question(request)) => {
                if let Some(answer) = self.requests.start(request) {
                    self.send(answer)?;
                }
            }
            Some(Theirs::Authorities(now)) => self.connector.update_authorities(&now.fingerprints, now.confirm),
            Some(Theirs::ControlNodes(nodes)) => addresses.learn(&nodes.addresses),
            Some(Theirs::Roster(roster)) => self.marks.roster.save(&roster),
            Some(Theirs::Namespaces(all)) => self.context.disks.archive.set_namespaces(all),
            Some(Theirs::LogCredit(credit)) => {
                self.logs.credit(credit.stream, credit.messages);
                self.execs.credit(credit.stream, credit.messages);
            }
            Some(Theirs::StreamCancel(cancel)) => {
                self.logs.cancel(cancel.stream);
                self.execs.cancel(cancel.stream);
                self.requests.cancel(cancel.stream);
            }
            Some(Theirs::Goodbye(goodbye)) => return Err(goodbye.into()),
            Some(Theirs::Welcome(_)) | None => {}
        }
        Ok(())
    }

    fn start_exec(&mut self, mut start: ExecStart) -> Result<(), SessionEnd> {
        let answer = if let Some(request) = start.volume.take() {
            let (context, instances) = (Arc::clone(&self.context), Arc::clone(&self.instances));
            self.execs.begin(&start, async move { Ok(crate::data::volumes::stream::open(context, instances, request)?) })
        } else if start.attach {
            self.execs.attach(&self.instances, &start)
        } else if let (Some(offset), Ok(instance)) = (start.output, start.instance_id.parse()) {
            let context = Arc::clone(&self.context);
            self.execs.begin(&start, async move { Ok(context.live_outputs.read(instance, offset)?) })
        } else if let Some(port) = start.port {
            self.execs.begin(&start, super::forward::open(Arc::clone(&self.instances), start.instance_id.clone(), port))
        } else {
            self.execs.start(self.runtime_of(&start.instance_id), start)
        };
        self.answer(answer)
    }

    fn claim_answered(&mut self, reply: ClaimReply) {
        let Some(mut claimed) = self.claim.answered(reply.sequence) else { return };
        if !reply.error.is_empty() {
            tracing::warn!(error = reply.error, "claim not decided, retrying");
            self.claim.retry_later();
            return;
        }
        for result in reply.results {
            let Ok(instance) = wire::instance(&result.instance_id) else { continue };
            claimed.retain(|waiting| *waiting != instance);
            self.context.outbox.drop_claim(instance);
            self.instances.claim_answered(instance, wire::claim_answer(result));
        }
        if !claimed.is_empty() {
            self.claim.retry_later();
        }
    }

    fn report_answered(&mut self, reply: &ReportReply) {
        let Some(batch) = self.report.answered(reply.sequence) else { return };
        if !reply.error.is_empty() {
            tracing::warn!(error = reply.error, "report not committed, retrying");
            self.report.retry_later();
            return;
        }
        if !reply.refused.is_empty() {
            tracing::error!(code = reply.refused, "a control node ignored reports of instances that are not on this node");
        }
        for (instance, state) in self.context.outbox.committed(batch) {
            self.instances.report_committed(instance, state);
        }
    }
}
