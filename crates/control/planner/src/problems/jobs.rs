//! The symptoms of jobs and schedules.

use ring_state::{Cause, Deployment, Phase, State, Subject, Symptom};
use ring_types::{DeploymentStatus, ExitStatus, Overlap, ProblemKind, Reason, Span, Timestamp};

use super::FAILURE_AGE;

/// A frequent schedule can skip times on purpose, so a run has to exceed both limits.
const LONG_RUN: Span = Span::seconds(3600);
const MISSED_TIMES: usize = 2;

pub(super) fn symptom(state: &State, job: &Deployment, now: Timestamp) -> Option<Symptom> {
    if job.spec.is_template() {
        return of_schedule(state, job).or_else(|| endless_run(state, job, now));
    }
    // The user of a console has seen its result.
    if job.run.is_some() || job.spec.is_attached() || !is_faulty(job) {
        return None;
    }
    let is_current = !job.is_finished_job() || now < job.updated_at + FAILURE_AGE;
    is_current.then(|| describe(ProblemKind::JobFailed, job, ""))
}

/// A failed run counts until a later one has ended. A run that a user or its successor has stopped says nothing.
fn of_schedule(state: &State, schedule: &Deployment) -> Option<Symptom> {
    if schedule.verdict().cause == Some(Cause::InvalidSchedule) {
        return Some(describe(ProblemKind::RunFailed, schedule, ""));
    }
    let runs = state.whole_runs(&schedule.spec.namespace, &schedule.spec.name);
    let mut telling = runs.iter().rev().filter(|run| !run.is_cancelled());
    let last = telling.find(|run| run.finished_at().is_some() || run.jobs().iter().any(|job| is_faulty(job)))?;
    let job = last.jobs().iter().find(|job| is_faulty(job))?;
    let prefix =
        if last.is_chain() { format!("has a run whose step '{}' ", job.manifest_name()) } else { "has a run that ".to_owned() };
    Some(Symptom { subject: Subject::of(schedule), ..describe(ProblemKind::RunFailed, job, &prefix) })
}

/// A run that hangs holds back all later ones, so no run ever fails.
fn endless_run(state: &State, schedule: &Deployment, now: Timestamp) -> Option<Symptom> {
    let times = schedule.spec.schedule.as_ref().filter(|times| matches!(times.overlap, Overlap::Skip | Overlap::Queue))?;
    let mut runs = state.runs_of(&schedule.spec.namespace, &schedule.spec.name);
    let run = runs
        .find(|run| !run.is_finished_job() && !run.stopped && !run.deleting)
        .filter(|run| run.created_at + LONG_RUN <= now)?;
    let calendar = times.calendar().ok()?;
    let missed = (0..MISSED_TIMES).try_fold(run.created_at, |time, _| calendar.next_after(time)).filter(|time| *time <= now)?;
    let cause = format!("it has started at {}; set `timeout` to end such a run", run.created_at.whole_seconds());
    let next = format!("ring schedule runs {}", Subject::of(schedule));
    let found =
        Symptom::new(ProblemKind::RunFailed, Subject::of(schedule), "has a run that holds back the later ones", cause, next);
    Some(Symptom { since: Some(missed.max(run.created_at + LONG_RUN)), ..found })
}

fn is_faulty(job: &Deployment) -> bool {
    (job.is_finished_job() && job.status != DeploymentStatus::Completed)
        || job.is_in_phase(Phase::NeedsUser)
        || job.verdict().cause == Some(Cause::StartFailed)
}

fn describe(kind: ProblemKind, job: &Deployment, prefix: &str) -> Symptom {
    let name = format!("{}/{}", job.spec.namespace, job.spec.name);
    let (summary, cause) = match job.exit.as_ref().and_then(ExitStatus::code) {
        _ if !job.is_finished_job() => ("cannot start".to_owned(), job.message.as_str()),
        Some(code) if code != 0 && job.reason == Some(Reason::ExitCode) && job.spec.parallel.is_none() => {
            (format!("failed with exit code {code}"), "")
        }
        _ => ("failed".to_owned(), job.message.as_str()),
    };
    let has_output = job.exit.as_ref().is_some_and(|exit| exit.started_at.is_some());
    // `keep` can delete a run before the user reads the alert.
    let all = if job.run.is_some() { " --all" } else { "" };
    let next = if has_output { format!("ring logs {name}{all} --tail 50") } else { format!("ring status {name}") };
    Symptom { since: Some(job.updated_at), ..Symptom::new(kind, Subject::of(job), format!("{prefix}{summary}"), cause, next) }
}
