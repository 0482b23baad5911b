//! Decides the next step of one instance, from facts alone. After a crash, the same function continues.
//!
//! These rules ensure that an instance starts at most once:
//! - A process starts only in [`Phase::Starting`], and that phase is on disk before the start.
//! - A phase never moves back. From [`Phase::Starting`] on, the instance is not prepared again.
//! - Each run of the agent needs a new claim before it starts anything.
//! - An instance that may have started and has vanished gets an unknown exit status, never 0 or "not started".
//!
//! All instances of a deployment run the same image. The first instance that resolves a tag reports the digest and waits until
//! the cluster has recorded one. See [`InstanceFacts::pending_requirement`].
//!
//! Data has one writer on a host: an instance does not start while [`RunState::other_writer`] is set.

mod facts;
mod kinds;

use ring_runtime::Observed;
use ring_state::InstanceReport;
use ring_types::{ExitOutcome, Goal, InstanceState, Span, StartFailure, UnknownExit};

use crate::instance::desired::{Assignment, Desired};
use crate::instance::record::{Phase, Record};

pub use self::kinds::{Durability, Step};
pub(crate) use facts::is_probed;
pub use facts::{Claim, Client, InstanceFacts, RunState, Shutdown};

/// Stop grace period for foreign instances without a record.
const ORPHAN_GRACE: Span = Span::seconds(10);

/// Time between two checks whether another writer has stopped.
const WRITER_POLL: Span = Span(250);
/// Time between two checks whether the contact with the cluster has returned. An answered heartbeat wakes no task.
const CONTACT_POLL: Span = Span(250);

pub fn next_step(facts: &InstanceFacts<'_>) -> Step {
    let Some(record) = facts.record else { return without_record(facts) };
    if let Some(newer) = facts.updated_record(record) {
        return Step::Write(Box::new(newer), Durability::Lazy);
    }
    match record.phase {
        Phase::Claiming | Phase::Claimed => before_start(facts, record),
        Phase::Starting => starting(facts, record),
        Phase::Started => started(facts, record),
        Phase::Exited => exited(facts, record),
        Phase::Removed => removed(facts, record),
    }
}

/// The report to send while the current step waits for the runtime or the ledger. A stopped engine or a full disk must not keep a
/// failing instance ready.
pub fn report_while_blocked(facts: &InstanceFacts<'_>) -> Option<InstanceReport> {
    let record = facts.record.filter(|record| record.phase == Phase::Started && *facts.desired != Desired::Unassigned)?;
    match facts.urgent_report(facts.updated_record(record).as_ref().unwrap_or(record))? {
        Step::Report(report) => Some(*report),
        _ => None,
    }
}

/// The ledger has no record: the instance is new or foreign, or the ledger was lost.
fn without_record(facts: &InstanceFacts<'_>) -> Step {
    match facts.desired {
        Desired::Unknown => Step::Wait,
        Desired::Unassigned => facts.remove_foreign(ORPHAN_GRACE),
        Desired::Assigned(assignment) if assignment.state == InstanceState::Assigned => unclaimed(facts, assignment),
        Desired::Assigned(assignment) => ledger_lost(facts, assignment, &InstanceFacts::initial_record(assignment)),
    }
}

/// The instance has no claim yet, so it was never started.
fn unclaimed(facts: &InstanceFacts<'_>, assignment: &Assignment) -> Step {
    let record = InstanceFacts::initial_record(assignment);
    match assignment.goal {
        Goal::Run => Step::Write(Box::new(record), Durability::Fsync),
        Goal::Stop | Goal::Remove => facts.record_not_started(&record, StartFailure::Cancelled, "stopped before it was started"),
    }
}

/// The cluster knows a later state than the ledger, so the state in the runtime decides.
fn ledger_lost(facts: &InstanceFacts<'_>, assignment: &Assignment, record: &Record) -> Step {
    let Some(observed) = facts.observed else { return Step::Inspect };
    match observed {
        Observed::Running { .. } | Observed::Exited { .. } => facts.record_observed(record, observed),
        Observed::Created if assignment.state < InstanceState::Starting => unclaimed(facts, assignment),
        Observed::Absent | Observed::Created if assignment.state < InstanceState::Exited => {
            facts.record_unknown_exit(record, UnknownExit::LedgerLost)
        }
        Observed::Created if assignment.goal == Goal::Remove => Step::Remove,
        Observed::Absent if assignment.goal == Goal::Remove && assignment.state < InstanceState::Removed => {
            Step::Write(Box::new(Record { phase: Phase::Removed, ..record.clone() }), Durability::Fsync)
        }
        Observed::Absent | Observed::Created => Step::Wait,
    }
}

/// The instance was certainly not started.
fn before_start(facts: &InstanceFacts<'_>, record: &Record) -> Step {
    let assignment = match facts.desired {
        Desired::Unknown => return Step::Wait,
        Desired::Unassigned => return facts.remove_foreign(record.stop_grace),
        Desired::Assigned(assignment) => assignment,
    };
    if matches!(assignment.state, InstanceState::Starting | InstanceState::Running) {
        return ledger_lost(facts, assignment, record);
    }
    if let Some(step) = check_start(facts, record, assignment) {
        return step;
    }
    match (record.phase, &facts.run_state.prepared) {
        (Phase::Claiming, _) => Step::Write(Box::new(Record { phase: Phase::Claimed, ..record.clone() }), Durability::Lazy),
        (_, None) => Step::Prepare,
        (_, Some(prepared)) => facts.pending_requirement(assignment, prepared).unwrap_or_else(|| {
            if let Some(step) = facts.without_client(record) {
                return step;
            }
            if facts.run_state.other_writer {
                return Step::WaitFor(WRITER_POLL);
            }
            let record = Record {
                phase: Phase::Starting,
                image_digest: prepared.image_digest.clone(),
                host_boot: facts.host_boot.to_owned(),
                lost_files: facts.run_state.lost_files.clone(),
                ..record.clone()
            };
            Step::Write(Box::new(record), Durability::Fsync)
        }),
    }
}

/// Checks whether an instance may start now. None allows the start.
fn check_start(facts: &InstanceFacts<'_>, record: &Record, assignment: &Assignment) -> Option<Step> {
    if assignment.goal != Goal::Run {
        return Some(facts.record_not_started(record, StartFailure::Cancelled, "stopped before it was started"));
    }
    if assignment.state >= InstanceState::Lost {
        return Some(facts.record_not_started(record, StartFailure::NodeGone, "the node lost contact before the start"));
    }
    if let Some((failure, message)) = &facts.run_state.failure {
        return Some(facts.record_not_started(record, *failure, message));
    }
    match &facts.run_state.claim {
        _ if facts.run_state.shutdown > Shutdown::None => Some(Step::Wait),
        // During a loss of contact, an instance that may not run without contact does not start.
        Claim::Granted if facts.time_until_disconnect_stop(record) == Some(Span::ZERO) => Some(Step::WaitFor(CONTACT_POLL)),
        Claim::Granted => None,
        Claim::None => Some(Step::AskClaim),
        Claim::Requested => Some(Step::Wait),
        Claim::Rejected(until) => Some(facts.time_until(*until).map_or(Step::AskClaim, Step::WaitFor)),
        Claim::Unusable(message) => Some(facts.record_not_started(record, StartFailure::Config, message)),
    }
}

/// The instance may have been started. The runtime knows.
fn starting(facts: &InstanceFacts<'_>, record: &Record) -> Step {
    if *facts.desired == Desired::Unassigned {
        return facts.remove_foreign(record.stop_grace);
    }
    let Some(observed) = facts.observed else { return Step::Inspect };
    let seen = matches!(observed, Observed::Running { .. } | Observed::Exited { .. });
    if let Some((code, message)) = facts.run_state.command_error.as_ref().filter(|_| !seen) {
        let outcome = ExitOutcome::CommandError { code: *code, message: message.clone() };
        return facts.record_exit(record.clone(), outcome, facts.now);
    }
    match (observed, facts.desired, &facts.run_state.failure) {
        // Only the error of the start has the obstacle.
        (Observed::Exited { outcome: ExitOutcome::NotStarted { .. }, .. }, _, Some((failure, message))) => {
            facts.record_not_started(record, *failure, message)
        }
        (Observed::Running { .. } | Observed::Exited { .. }, ..) => facts.record_observed(record, observed),
        (_, _, Some((failure, message))) => facts.record_not_started(record, *failure, message),
        (Observed::Absent, ..) => facts.record_vanished(record),
        (Observed::Created, Desired::Assigned(assignment), None) if assignment.hold => Step::Wait,
        (Observed::Created, Desired::Assigned(assignment), None) => {
            let start = if facts.run_state.other_writer { Step::WaitFor(WRITER_POLL) } else { Step::Start };
            check_start(facts, record, assignment).or_else(|| facts.without_client(record)).unwrap_or(start)
        }
        (Observed::Created, ..) => Step::Wait,
    }
}

/// The runtime has reported the process.
fn started(facts: &InstanceFacts<'_>, record: &Record) -> Step {
    if *facts.desired == Desired::Unassigned {
        return facts.remove_foreign(record.stop_grace);
    }
    let Some(observed) = facts.observed else { return facts.urgent_report(record).unwrap_or(Step::Inspect) };
    match observed {
        Observed::Exited { .. } => facts.record_observed(record, observed),
        Observed::Absent | Observed::Created => facts.record_vanished(record),
        // The cluster knows that the process has ended, so the instance would never become ready again.
        Observed::Running { .. } if facts.run_state.revived => Step::Stop(record.stop_grace),
        Observed::Running { .. } => {
            let report_step =
                facts.wait_until_stable(record).or_else(|| facts.report(record)).or_else(|| facts.running_report(record));
            let report_step = report_step.or_else(|| facts.without_client(record));
            report_step.or_else(|| facts.shutdown_step(record)).unwrap_or(match facts.goal() {
                Goal::Run => facts.check_contact(record),
                Goal::Stop | Goal::Remove => facts.stop_after_delay(record.stop_grace),
            })
        }
    }
}

/// The exit status is on disk. The agent reports it until it is committed, and keeps the instance until the goal is removal.
fn exited(facts: &InstanceFacts<'_>, record: &Record) -> Step {
    if *facts.desired == Desired::Unassigned {
        return facts.remove_foreign(record.stop_grace);
    }
    if let Some(step) = facts.report(record) {
        return step;
    }
    match (facts.observed, facts.goal()) {
        // A user has started the container again. Its successor may have the data, so it gets no time to write.
        (Some(Observed::Running { started_at, .. }), _)
            if record.exit.as_ref().is_some_and(|exit| exit.finished_at < *started_at) =>
        {
            Step::Stop(Span::ZERO)
        }
        // The exit was already reported, so the instance must not continue.
        (Some(Observed::Running { .. }), _) => Step::Stop(record.stop_grace),
        (None, _) if facts.run_state.has_changed => Step::Inspect,
        (_, Goal::Run | Goal::Stop) => Step::Wait,
        _ if matches!(facts.desired, Desired::Assigned(assignment) if assignment.holds_files) => Step::Wait,
        (None, Goal::Remove) => Step::Inspect,
        (Some(Observed::Absent), Goal::Remove) => {
            Step::Write(Box::new(Record { phase: Phase::Removed, ..record.clone() }), Durability::Fsync)
        }
        (Some(_), Goal::Remove) => Step::Remove,
    }
}

/// The instance is removed from this host. The record is deleted after the cluster has removed the instance too.
fn removed(facts: &InstanceFacts<'_>, record: &Record) -> Step {
    if *facts.desired == Desired::Unassigned {
        return Step::Forget;
    }
    facts.report(record).unwrap_or(Step::Wait)
}

#[cfg(test)]
pub(crate) mod cases;
#[cfg(test)]
mod crash_tests;
