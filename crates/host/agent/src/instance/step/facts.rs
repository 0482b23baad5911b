//! The known facts of one instance, and the steps that follow from them.

use ring_runtime::{AnonymousVolumes, Observed, Prepared};
use ring_state::{InstanceReport, routed_ports};
use ring_types::{
    ExitOutcome, ExitStatus, Goal, Health, InstanceId, InstanceState, Interruption, Kind, NodeId, Obstacle, RestartOn, Span,
    Specification, StartFailure, Timestamp, UnknownExit,
};

use super::{Durability, Step};
use crate::instance::desired::{Assignment, Desired};
use crate::instance::record::{Phase, Record};

/// State of this run of the agent that is not in the ledger. A crash clears it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunState {
    /// Claim of this run.
    pub claim: Claim,
    /// Result of the preparation.
    pub prepared: Option<Prepared>,
    /// The runtime reported that the instance cannot start.
    pub failure: Option<(StartFailure, String)>,
    /// The cause of `failure`.
    pub obstacle: Obstacle,
    /// The runtime reported that the command cannot be executed: exit code of a shell, and message.
    pub command_error: Option<(i32, String)>,
    /// Newest state with a queued report.
    pub queued_state: Option<InstanceState>,
    /// Newest state with a committed report.
    pub committed_state: Option<InstanceState>,
    /// When this run received the stop request, since the boot of the host.
    pub stop_requested_at: Option<Span>,
    /// All nodes have confirmed that the stopping instance has no clients.
    pub is_unused: bool,
    /// Latest result of the health checks.
    pub health: Option<Health>,
    /// Health in the last queued report.
    pub queued_health: Option<Health>,
    /// See [`InstanceReport::memory_kills`].
    pub memory_kills: u32,
    /// Their number in the last queued report.
    pub queued_memory_kills: u32,
    /// See [`InstanceReport::listener`].
    pub listener: Option<ring_types::Listener>,
    /// Its value in the last queued report.
    pub queued_listener: Option<ring_types::Listener>,
    /// Last queued report of a prepared instance: the digest of its image, and whether the preparation is complete.
    pub queued_preparation: Option<(Option<String>, bool)>,
    /// The instance was created again with the image of its deployment.
    pub recreated: bool,
    /// Until this time since the boot of the host, a started process is not yet reported as running.
    pub stable_at: Option<Span>,
    /// The writable anonymous volumes of a worker. None until the runtime has named them in this run.
    pub volumes: Option<AnonymousVolumes>,
    /// Where a worker with data looks for it. None until this run has read that.
    pub data_paths: Option<ring_types::DataPaths>,
    /// The process of a worker, if the runtime has named one in this run.
    pub process: Option<String>,
    /// The process of a worker has certainly ended, but the runtime or the ledger cannot provide its exit status now.
    pub process_ended: bool,
    /// The runtime has announced a change of a worker since the last inspection.
    pub has_changed: bool,
    /// The process of a worker has ended, and someone has started its container again before the agent saw the exit.
    pub revived: bool,
    /// An instance that the cluster has given up may still write to the data of this instance.
    pub other_writer: bool,
    /// The prepared instance has the files of its predecessor.
    pub has_files: bool,
    /// Why it cannot get them.
    pub lost_files: Option<String>,
    /// How the host has caused the observed exit.
    pub interruption: Option<Interruption>,
    /// See [`InstanceReport::lost_output`].
    pub lost_output: bool,
    /// The progress of a shutdown of the host.
    pub shutdown: Shutdown,
    /// A queued report contains the volumes.
    pub queued_volumes: bool,
    /// A queued report contains the data paths.
    pub queued_paths: bool,
    /// A queued report contains the end of the process.
    pub queued_end: bool,
    pub client: Client,
}

/// The client of an attached job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Client {
    /// This run has not seen one.
    #[default]
    None,
    /// The job is prepared, and waits until this time since the boot of the host.
    Awaited(Span),
    Present,
    Lost,
}

impl RunState {
    /// Lets each report go out again, because a new epoch can be that of a restored cluster.
    pub fn forget_reports(&mut self) {
        (self.queued_state, self.committed_state, self.queued_health) = (None, None, None);
        (self.queued_volumes, self.queued_paths, self.queued_end) = (false, false, false);
        (self.queued_listener, self.queued_preparation, self.queued_memory_kills) = (None, None, 0);
    }

    /// Records that a report was queued.
    pub fn record_queued(&mut self, report: &InstanceReport) {
        self.queued_state = self.queued_state.max(Some(report.state));
        self.queued_health = report.health.clone().or(self.queued_health.take());
        self.queued_volumes |= !report.volumes.is_empty();
        self.queued_paths |= !report.data_paths.is_empty();
        self.queued_end |= report.process_ended;
        self.queued_listener = report.listener.or(self.queued_listener);
        self.queued_memory_kills = self.queued_memory_kills.max(report.memory_kills);
        if report.state == InstanceState::Preparing {
            self.queued_preparation = Some((report.image_digest.clone(), report.prepared));
        }
    }
}

/// Whether the agent probes the instances of this specification: their checks, or the ports of their routes.
pub(crate) fn is_probed(spec: &Specification) -> bool {
    has_evidence_to_collect(spec) || spec.primary.is_some()
}

fn has_evidence_to_collect(spec: &Specification) -> bool {
    !spec.health_checks.is_empty() || !routed_ports(spec).is_empty()
}

/// What a shutdown of the host allows an instance to do. It only moves forward.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shutdown {
    /// The host keeps running.
    #[default]
    None,
    /// The instance does not start.
    Begun,
    /// The instance does not stop either, because its dependents come first.
    Waiting,
    /// The instance has to stop.
    Due,
}

/// State of the claim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Claim {
    /// Not requested.
    #[default]
    None,
    /// Requested. The request stays open across sessions.
    Requested,
    /// Committed.
    Granted,
    /// Rejected. Not requested again before this time since the boot of the host, or before the next session.
    Rejected(Span),
    /// Committed, but a required secret is not available.
    Unusable(String),
}

/// All facts about one instance.
#[derive(Clone, Copy, Debug)]
pub struct InstanceFacts<'a> {
    pub node: NodeId,
    pub instance: InstanceId,
    /// Boot id of the host.
    pub host_boot: &'a str,
    /// The assignment.
    pub desired: &'a Desired,
    /// The record in the ledger.
    pub record: Option<&'a Record>,
    /// State in the runtime. None when it was not inspected since the last change.
    pub observed: Option<&'a Observed>,
    /// Other state of this run.
    pub run_state: &'a RunState,
    /// System time, for reports. No timer uses it, because the system clock can be changed.
    pub now: Timestamp,
    /// Current time since the boot of the host.
    pub since_boot: Span,
    /// Time since a control node last answered a heartbeat.
    pub heartbeat_age: Span,
}

impl InstanceFacts<'_> {
    pub(super) fn goal(&self) -> Goal {
        match self.desired {
            Desired::Assigned(assignment) => assignment.goal,
            Desired::Unknown | Desired::Unassigned => Goal::Run,
        }
    }

    /// Remaining time until `then`, since the boot of the host. None when it has passed.
    pub(super) fn time_until(&self, then: Span) -> Option<Span> {
        then.0.checked_sub(self.since_boot.0).filter(|left| *left > 0).map(Span)
    }

    /// Remaining time for which the instance may run without contact. None when there is no limit.
    pub(super) fn time_until_disconnect_stop(&self, record: &Record) -> Option<Span> {
        record.stop_on_disconnect.map(|limit| Span(limit.0.saturating_sub(self.heartbeat_age.0)))
    }

    /// The step that a prepared instance needs before its start. None: it may start.
    pub(super) fn pending_requirement(&self, assignment: &Assignment, prepared: &Prepared) -> Option<Step> {
        let found = prepared.image_digest.as_ref().filter(|_| prepared.from_registry || assignment.exact_image);
        match (&assignment.image_digest, found) {
            // The tag referred to another image here. Prepare again by digest, but only once, to prevent an endless loop.
            (Some(required), Some(found)) if required != found && !self.run_state.recreated => return Some(Step::Remove),
            (None, Some(_)) if !assignment.spec.image.contains('@') => {
                return Some(self.report_prepared(found, false));
            }
            _ => {}
        }
        match self.run_state.client {
            Client::Awaited(until) => self.time_until(until).map(Step::WaitFor),
            Client::None if assignment.spec.is_attached() => Some(self.report_prepared(found, true)),
            _ => assignment.hold.then(|| self.report_prepared(found, true)),
        }
    }

    /// The step of an attached job without its client. The error of a command ends a job without another attempt.
    pub(super) fn without_client(&self, record: &Record) -> Option<Step> {
        if !record.attached || self.run_state.client == Client::Present {
            return None;
        }
        if record.phase < Phase::Started {
            let message = "no client has attached to the job: start another one with ring run".to_owned();
            return Some(self.record_exit(record.clone(), ExitOutcome::CommandError { code: 126, message }, self.now));
        }
        Some(match record.interruption {
            Some(_) => Step::Stop(record.stop_grace),
            None => Step::Write(
                Box::new(Record { interruption: Some(Interruption::ClientLost), ..record.clone() }),
                Durability::Fsync,
            ),
        })
    }

    /// Reports a prepared instance, and afterwards waits for a new assignment.
    fn report_prepared(&self, digest: Option<&String>, prepared: bool) -> Step {
        if self
            .run_state
            .queued_preparation
            .as_ref()
            .is_some_and(|(queued_digest, whole)| queued_digest.as_ref() == digest && *whole == prepared)
        {
            return Step::Wait;
        }
        let report = InstanceReport::new(self.instance, InstanceState::Preparing);
        // While the digest is open, the instance may be created again with other volumes.
        let volumes = self.run_state.volumes.clone().filter(|_| prepared).unwrap_or_default();
        let local_image = digest.is_some() && self.run_state.prepared.as_ref().is_some_and(|image| !image.from_registry);
        Step::Report(Box::new(InstanceReport { image_digest: digest.cloned(), local_image, prepared, volumes, ..report }))
    }

    /// Delays the first report of a started process, because a process that exits immediately never counts as running. None after
    /// the delay, or when the readiness checks pass.
    pub(super) fn wait_until_stable(&self, record: &Record) -> Option<Step> {
        let ready = record.health.as_ref().is_some_and(|health| health.ready);
        let waits = self.goal() == Goal::Run && !ready && self.report(record).is_some();
        self.run_state.stable_at.filter(|_| waits).and_then(|stable_at| self.time_until(stable_at)).map(Step::WaitFor)
    }

    /// The step for a running instance that has to run. The instance has to stop when the loss of contact exceeds the limit. A
    /// returning contact does not cancel this, because the stop may already have begun.
    pub(super) fn check_contact(&self, record: &Record) -> Step {
        match self.time_until_disconnect_stop(record) {
            _ if record.cut_off => Step::Stop(record.stop_grace),
            Some(Span::ZERO) => Step::Write(Box::new(Record { cut_off: true, ..record.clone() }), Durability::Lazy),
            Some(left) => Step::WaitFor(left),
            None => Step::Wait,
        }
    }

    /// The step of a running instance during a shutdown of the host. None: the usual rules apply.
    pub(super) fn shutdown_step(&self, record: &Record) -> Option<Step> {
        match self.run_state.shutdown {
            Shutdown::None | Shutdown::Begun => None,
            Shutdown::Waiting => Some(Step::Wait),
            // A power failure after the stop must not turn the exit code into a result. Other workers need no disk to stop.
            Shutdown::Due if record.interruption.is_none() && (record.may_end || self.is_job(record)) => {
                let record = Record { interruption: Some(Interruption::HostShutdown), ..record.clone() };
                Some(Step::Write(Box::new(record), Durability::Fsync))
            }
            Shutdown::Due => Some(self.stop_after_delay(record.stop_grace)),
        }
    }

    /// Stops the instance after the shutdown delay, so that clients can leave first.
    pub(super) fn stop_after_delay(&self, grace: Span) -> Step {
        let delay = match self.desired {
            Desired::Assigned(assignment) if !self.run_state.is_unused => assignment.shutdown_delay,
            _ => Span::ZERO,
        };
        let left = self
            .run_state
            .stop_requested_at
            .and_then(|requested_at| self.time_until(Span(requested_at.0.saturating_add(delay.0))));
        left.map_or(Step::Stop(grace), Step::WaitFor)
    }

    /// The first record of an instance.
    pub(super) fn initial_record(assignment: &Assignment) -> Record {
        Record {
            deployment: assignment.deployment,
            runtime: assignment.spec.runtime,
            generation: assignment.generation,
            revision: assignment.revision,
            stop_grace: assignment.spec.stop_grace,
            phase: Phase::Claiming,
            host_boot: String::new(),
            image_digest: None,
            address: None,
            started_at: None,
            exit: None,
            obstacle: None,
            reported: None,
            health: None,
            stop_on_disconnect: assignment.spec.stop_on_disconnect,
            cut_off: false,
            attached: assignment.spec.is_attached(),
            may_end: assignment.spec.restart_on != RestartOn::Always,
            job: assignment.spec.kind == Kind::Job,
            volumes: AnonymousVolumes::new(),
            process: None,
            lost_files: None,
            lost_output: false,
            interruption: None,
        }
    }

    /// The record with newer facts. None when nothing changed.
    pub(super) fn updated_record(&self, record: &Record) -> Option<Record> {
        let (generation, may_end) = match self.desired {
            Desired::Assigned(assignment) => {
                (assignment.generation.max(record.generation), assignment.spec.restart_on != RestartOn::Always)
            }
            Desired::Unknown | Desired::Unassigned => (record.generation, record.may_end),
        };
        // A restored cluster has forgotten reports that it had confirmed.
        let confirmed = match self.desired {
            Desired::Assigned(assignment) if generation > record.generation => record.reported.min(Some(assignment.state)),
            _ => record.reported,
        };
        let reported = self.run_state.committed_state.max(confirmed);
        let health = self.run_state.health.as_ref().or(record.health.as_ref());
        let volumes = self.run_state.volumes.as_ref().unwrap_or(&record.volumes);
        let process = self.run_state.process.as_ref().or(record.process.as_ref());
        let newer = may_end != record.may_end
            || (generation, reported, health, volumes, process)
                != (record.generation, record.reported, record.health.as_ref(), &record.volumes, record.process.as_ref());
        newer.then(|| Record {
            generation,
            reported,
            may_end,
            health: health.cloned(),
            volumes: volumes.clone(),
            process: process.cloned(),
            ..record.clone()
        })
    }

    /// Records that the runtime has reported a running or exited process.
    pub(super) fn record_observed(&self, record: &Record, observed: &Observed) -> Step {
        let mut record = record.clone();
        match observed {
            Observed::Running { started_at, address } => {
                record.phase = Phase::Started;
                record.started_at = Some(*started_at);
                record.address.clone_from(address);
                // A restart of the host can lie between the phase `Starting` and the start.
                self.host_boot.clone_into(&mut record.host_boot);
                Step::Write(Box::new(record), Durability::Lazy)
            }
            Observed::Exited { outcome, started_at, finished_at } => {
                record.started_at = started_at.or(record.started_at);
                // The end of the earlier run of the agent has closed the input.
                let is_cut = record.attached && self.run_state.client == Client::None;
                record.interruption =
                    record.interruption.or(self.run_state.interruption).or(is_cut.then_some(Interruption::ClientLost));
                record.lost_output = self.run_state.lost_output;
                self.record_exit(record, outcome.clone(), *finished_at)
            }
            Observed::Absent | Observed::Created => Step::Inspect,
        }
    }

    pub(super) fn record_exit(&self, mut record: Record, outcome: ExitOutcome, finished_at: Timestamp) -> Step {
        record.phase = Phase::Exited;
        record.exit = Some(ExitStatus { outcome, started_at: record.started_at, finished_at, node: self.node });
        Step::Write(Box::new(record), Durability::Fsync)
    }

    pub(super) fn record_not_started(&self, record: &Record, cause: StartFailure, message: &str) -> Step {
        let outcome = ExitOutcome::NotStarted { cause, message: message.to_owned() };
        let is_refused = self.run_state.failure.as_ref().is_some_and(|(failure, _)| *failure == cause);
        let obstacle = Some(if is_refused { self.run_state.obstacle } else { Obstacle::Other });
        self.record_exit(Record { obstacle, ..record.clone() }, outcome, self.now)
    }

    pub(super) fn record_unknown_exit(&self, record: &Record, reason: UnknownExit) -> Step {
        self.record_exit(record.clone(), ExitOutcome::Unknown(reason), self.now)
    }

    /// Records the exit of an instance that may have run and is missing in the runtime.
    pub(super) fn record_vanished(&self, record: &Record) -> Step {
        let same_boot = self.is_same_boot(record);
        self.record_unknown_exit(record, if same_boot { UnknownExit::InstanceVanished } else { UnknownExit::HostRestarted })
    }

    fn is_same_boot(&self, record: &Record) -> bool {
        record.host_boot.is_empty() || record.host_boot == self.host_boot
    }

    /// Removes an instance that is not assigned to this node: stop, remove, forget.
    pub(super) fn remove_foreign(&self, grace: Span) -> Step {
        match self.observed {
            None => Step::Inspect,
            Some(Observed::Absent) => Step::Forget,
            Some(Observed::Running { .. }) => Step::Stop(grace),
            Some(Observed::Created | Observed::Exited { .. }) => Step::Remove,
        }
    }

    /// The report of this record. None when it is already queued or committed.
    pub(super) fn report(&self, record: &Record) -> Option<Step> {
        let state = record.state()?;
        let known = match self.desired {
            Desired::Assigned(assignment) => Some(assignment.state),
            Desired::Unknown | Desired::Unassigned => None,
        };
        let reported = record.reported.max(self.run_state.queued_state).max(known);
        (reported < Some(state)).then(|| self.build_report(record, state))
    }

    /// The report of a running instance with news. None when this run has already queued them. The previous run may not have sent
    /// the health and the volumes in the ledger, so each run reports them once. A repeated report has no effect.
    pub(super) fn running_report(&self, record: &Record) -> Option<Step> {
        let health = self.health(record);
        let has_news = (health.is_some() && health != self.run_state.queued_health)
            || (self.has_ended(record) && !self.run_state.queued_end)
            || self.run_state.memory_kills > self.run_state.queued_memory_kills
            || self.run_state.listener != self.run_state.queued_listener
            || (!self.run_state.queued_paths && self.run_state.data_paths.as_ref().is_some_and(|paths| !paths.is_empty()))
            || (!self.run_state.queued_volumes && !self.is_job(record) && !record.volumes.is_empty());
        has_news.then(|| self.build_report(record, InstanceState::Running))
    }

    /// The report that must not wait for the runtime: the result of a probe, or the end of the process. An instance that the
    /// cluster does not know as running gets no traffic, so it can wait.
    pub(super) fn urgent_report(&self, record: &Record) -> Option<Step> {
        let is_urgent = self.run_state.health.is_some() || self.has_ended(record);
        if is_urgent && self.report(record).is_none() { self.running_report(record) } else { None }
    }

    /// Whether the process of a worker has ended, although the ledger has no exit status yet.
    fn has_ended(&self, record: &Record) -> bool {
        self.run_state.process_ended && !self.is_job(record)
    }

    /// A dead process is not ready, also if its command checks cannot run. Without readiness checks, the leader takes an instance
    /// without a health as ready. So its first report says that it is not ready.
    fn health(&self, record: &Record) -> Option<Health> {
        let awaits_probes =
            matches!(self.desired, Desired::Assigned(one) if has_evidence_to_collect(&one.spec) && !one.spec.is_gated());
        record
            .health
            .clone()
            .or_else(|| awaits_probes.then(Health::default))
            .map(|health| Health { ready: health.ready && !self.has_ended(record), ..health })
    }

    fn is_job(&self, record: &Record) -> bool {
        record.job || self.desired.kind() == Some(Kind::Job)
    }

    pub(super) fn build_report(&self, record: &Record, state: InstanceState) -> Step {
        let runs = state == InstanceState::Running;
        Step::Report(Box::new(InstanceReport {
            address: record.address.clone(),
            image_digest: record.image_digest.clone(),
            started_at: record.started_at,
            exit: record.exit.clone(),
            obstacle: record.obstacle,
            interruption: record.interruption.filter(|_| record.exit.is_some()),
            health: self.health(record).filter(|_| runs),
            cut_off: record.cut_off && state >= InstanceState::Exited,
            volumes: if self.is_job(record) { AnonymousVolumes::new() } else { record.volumes.clone() },
            data_paths: self.run_state.data_paths.clone().filter(|_| runs).unwrap_or_default(),
            process_ended: runs && self.has_ended(record),
            memory_kills: self.run_state.memory_kills,
            lost_files: record.lost_files.clone(),
            listener: self.run_state.listener,
            lost_output: record.lost_output,
            ..InstanceReport::new(self.instance, state)
        }))
    }
}
