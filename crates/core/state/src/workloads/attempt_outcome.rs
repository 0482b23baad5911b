//! The outcome of one attempt of a job. It depends only on stored facts, so all leaders decide the same way.

use ring_types::{ExitOutcome, ExitStatus, Goal, InstanceState, Span, Specification, StartFailure, StopCause};

use crate::Instance;

/// The outcome of an attempt that may have run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptOutcome {
    /// The process exited with code 0, and nothing interrupted it.
    Completed,
    /// The process ended in another way.
    Failed,
    /// The process ran longer than the time limit of the job.
    TimedOut,
    /// The exit status is unknown.
    Unknown,
}

impl AttemptOutcome {
    /// Whether the job may start another attempt. An unknown exit can have been a success, so the job decides:
    /// `on_node_loss: reschedule` accepts a second execution.
    pub fn allows_another(self, instance: &Instance, spec: &Specification) -> bool {
        let outcome = instance.exit.as_deref().map(|exit| &exit.outcome);
        match self {
            Self::Completed => false,
            // The command does not exist or cannot be executed. Another attempt would fail in the same way.
            Self::Failed => !matches!(outcome, Some(ExitOutcome::Code(126 | 127) | ExitOutcome::CommandError { .. })),
            Self::TimedOut => true,
            Self::Unknown => spec.on_node_loss == ring_types::OnNodeLoss::Reschedule,
        }
    }
}

impl Instance {
    /// The instance has certainly never started and never will.
    pub(crate) fn never_ran(&self) -> bool {
        let Some(ExitOutcome::NotStarted { cause, .. }) = self.exit.as_deref().map(|exit| &exit.outcome) else { return false };
        self.state >= InstanceState::Exited && (*cause != StartFailure::Cancelled || self.goal > Goal::Run)
    }

    /// The outcome of this attempt. None if the instance has not ended or has never started.
    pub fn attempt_outcome(&self, spec: &Specification) -> Option<AttemptOutcome> {
        if self.state < InstanceState::Lost {
            return None;
        }
        let Some(exit) = self.exit.as_deref() else { return self.claim.map(|_| AttemptOutcome::Unknown) };
        match &exit.outcome {
            ExitOutcome::NotStarted { .. } => None,
            ExitOutcome::Unknown(_) => Some(AttemptOutcome::Unknown),
            _ if self.has_timed_out(exit, spec.timeout) => Some(AttemptOutcome::TimedOut),
            ExitOutcome::Code(0) if !self.was_interrupted() && self.lost_artifacts.is_none() => Some(AttemptOutcome::Completed),
            ExitOutcome::Code(_) | ExitOutcome::Signal { .. } | ExitOutcome::CommandError { .. } => Some(AttemptOutcome::Failed),
        }
    }

    /// The host has asked the process to stop.
    pub fn was_stopped_by_host(&self) -> bool {
        self.interruption.is_some_and(ring_types::Interruption::is_stop)
    }

    /// ring or the host has requested a stop, and the process may still have run at that time. Many programs exit with 0 on
    /// SIGTERM, so the exit code then says nothing about their work.
    pub fn was_interrupted(&self) -> bool {
        if self.was_stopped_by_host() {
            return true;
        }
        let Some(requested_at) = self.stop_requested_at.filter(|_| self.stop_cause != Some(StopCause::TimedOut)) else {
            return false;
        };
        // The clock of the node can be wrong, but the duration is right. The first report follows the start, so this is the latest
        // possible end by the clock of the leader.
        let ran = self.exit.as_deref().and_then(|exit| Some(exit.finished_at.since(exit.started_at?)));
        self.running_since.zip(ran).is_none_or(|(since, ran)| since + ran > requested_at)
    }

    /// The instance was stopped for its time limit and really ran that long. By the clock of its host it can have ended in time,
    /// with a late report.
    fn has_timed_out(&self, exit: &ExitStatus, timeout: Option<Span>) -> bool {
        let (Some(StopCause::TimedOut), Some(timeout)) = (self.stop_cause, timeout) else { return false };
        let ran = exit.started_at.map(|start| exit.finished_at.since(start));
        ran.is_none_or(|ran| ran >= timeout)
    }
}

#[cfg(test)]
mod tests {
    use ring_types::{
        DeploymentId, Epoch, Generation, InstanceId, Kind, Name, NodeId, OnNodeLoss, Revision, RuntimeKind, Timestamp,
        UnknownExit,
    };
    use uuid::Uuid;

    use super::*;

    fn spec() -> Specification {
        let (namespace, name) = (Name::new("ns").unwrap(), Name::new("j").unwrap());
        let mut spec = Specification::new(namespace, name, Kind::Job, RuntimeKind::Process, "");
        spec.timeout = Some(Span(2000));
        spec
    }

    /// An instance that ran for `ran` milliseconds. `timed_out` sets the stop cause.
    fn ended(outcome: ExitOutcome, ran: i64, timed_out: bool) -> Instance {
        let node = NodeId(Uuid::nil());
        let exit = ExitStatus { outcome, started_at: Some(Timestamp(0)), finished_at: Timestamp(ran), node };
        Instance {
            id: InstanceId(Uuid::nil()),
            deployment: DeploymentId(Uuid::nil()),
            slot: 0,
            attempt: 1,
            node,
            claim: Some(Epoch(1)),
            generation: Generation(1),
            goal: Goal::Run,
            state: InstanceState::Exited,
            address: None,
            image_digest: None,
            created_at: Timestamp(0),
            started_at: Some(Timestamp(0)),
            exit: Some(Box::new(exit)),
            stop_cause: timed_out.then_some(StopCause::TimedOut),
            health: None,
            ready_at: None,
            running_since: None,
            moving: None,
            restarts: 0,
            start_failures: 0,
            hold: false,
            prepared: false,
            gpus: Vec::new(),
            version: Revision(1),
            network_address: None,
            volumes: std::collections::BTreeMap::new(),
            process_ended: false,
            stop_requested_at: None,
            obstacle: None,
            pull: None,
            interruption: None,
            memory_kills: 0,
            local_image: false,
            listener: None,
            lost_output: false,
            lost_artifacts: None,
            primary_since: None,
            host_suffix: None,
        }
    }

    #[test]
    fn an_exit_before_the_deadline_is_not_a_timeout() {
        let killed = |signal| ExitOutcome::Signal { signal, oom_killed: false };
        let cases = [
            (ExitOutcome::Code(0), 1000, false, AttemptOutcome::Completed),
            (ExitOutcome::Code(1), 1000, false, AttemptOutcome::Failed),
            (ExitOutcome::Code(0), 2001, true, AttemptOutcome::TimedOut),
            (killed(15), 2001, true, AttemptOutcome::TimedOut),
            (killed(9), 12_000, true, AttemptOutcome::TimedOut),
            // The process ended in time, but the report came too late.
            (ExitOutcome::Code(0), 1000, true, AttemptOutcome::Completed),
            (ExitOutcome::Code(3), 1000, true, AttemptOutcome::Failed),
            (killed(9), 1000, true, AttemptOutcome::Failed),
            (ExitOutcome::Signal { signal: 9, oom_killed: true }, 1000, true, AttemptOutcome::Failed),
            (ExitOutcome::Unknown(UnknownExit::NodeLost), 5000, true, AttemptOutcome::Unknown),
        ];
        for (outcome, ran, timed_out, verdict) in cases {
            let instance = ended(outcome.clone(), ran, timed_out);
            assert_eq!(instance.attempt_outcome(&spec()), Some(verdict), "{outcome:?} after {ran}, time limit {timed_out}");
        }
    }

    #[test]
    fn unstarted_and_running_instances_have_no_outcome() {
        let never = ExitOutcome::NotStarted { cause: StartFailure::ImagePull, message: String::new() };
        assert_eq!(ended(never, 0, false).attempt_outcome(&spec()), None);
        let running = Instance { state: InstanceState::Running, exit: None, ..ended(ExitOutcome::Code(0), 1, false) };
        assert_eq!(running.attempt_outcome(&spec()), None);
        let removed = Instance { state: InstanceState::Removed, ..running };
        assert_eq!(removed.attempt_outcome(&spec()), Some(AttemptOutcome::Unknown));
        assert_eq!(Instance { claim: None, ..removed }.attempt_outcome(&spec()), None);
    }

    #[test]
    fn an_unknown_exit_is_retried_only_when_configured() {
        let cases = [
            (ExitOutcome::Code(0), false, false),
            (ExitOutcome::Code(1), true, true),
            (ExitOutcome::Code(126), false, false),
            (ExitOutcome::Code(127), false, false),
            (ExitOutcome::Signal { signal: 9, oom_killed: true }, true, true),
            (ExitOutcome::Unknown(UnknownExit::NodeLost), false, true),
            (ExitOutcome::Unknown(UnknownExit::LedgerLost), false, true),
        ];
        for (outcome, by_default, rescheduled) in cases {
            let instance = ended(outcome.clone(), 1, false);
            for (policy, wanted) in
                [(OnNodeLoss::Fail, by_default), (OnNodeLoss::Wait, by_default), (OnNodeLoss::Reschedule, rescheduled)]
            {
                let spec = Specification { on_node_loss: policy, ..spec() };
                let verdict = instance.attempt_outcome(&spec).unwrap();
                assert_eq!(verdict.allows_another(&instance, &spec), wanted, "{outcome:?} {policy}");
            }
        }
    }
}
