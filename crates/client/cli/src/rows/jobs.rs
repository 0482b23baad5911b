//! Table rows of schedules, runs and indexes.

use ring_api::model::{ExitStatus, JobIndex, RunStep, Schedule, ScheduleRun};
use ring_types::{DeploymentStatus, Reason, Timestamp};
use serde::Serialize;

use super::instance::exit_text;
use crate::format::Format;
use crate::output::{Cell, Row};
use crate::resolve::{Named, named, short_id};
use crate::text::in_words;
use crate::time::{format_age, format_duration, format_time, now};

impl Row for Schedule {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Name", false),
        ("Schedule", false),
        ("Time zone", true),
        ("Overlap", true),
        ("Next run", false),
        ("Next time", true),
        ("Last run", false),
        ("Result", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["Schedule"];

    fn cells(&self) -> Vec<Cell> {
        let (now, last) = (now(), self.runs.first());
        let next = self.next_run_at.map_or_default(|time| format!("in {}", format_age(time, now)));
        vec![
            self.full_name().into(),
            Cell::keep_start(self.cron.as_str()),
            self.timezone.as_str().into(),
            self.overlap.as_str().into(),
            if self.suspended { Cell::status("suspended") } else { next.into() },
            self.next_run_at.map_or_default(format_time).into(),
            last.map_or_default(|run| format!("{} ago", format_age(now, run.scheduled_at))).into(),
            last.map_or_else(|| "".into(), result_of_run),
        ]
    }
}

named!(Schedule as "schedule" by namespace / name);

/// The status of a run or a step, with the cause of a failure.
fn result(status: DeploymentStatus, reason: Option<Reason>, exit: Option<&ExitStatus>) -> Cell {
    match (status, reason, exit) {
        (DeploymentStatus::Failed, None | Some(Reason::ExitCode | Reason::Signal), Some(exit)) => {
            Cell::status(&format!("failed ({})", exit_text(exit)))
        }
        (DeploymentStatus::Failed, Some(Reason::DependencyFailed), _) => Cell::status("skipped"),
        (DeploymentStatus::Failed, Some(reason), _) => Cell::status(&format!("failed ({})", in_words(reason.as_str()))),
        (DeploymentStatus::Pending, Some(Reason::Queued), _) => Cell::status("queued"),
        (status, ..) => Cell::status(status.as_str()),
    }
}

fn result_of_run(run: &ScheduleRun) -> Cell {
    result(run.status, run.reason, run.exit_status.as_ref())
}

/// A run, or one of its steps below it. Formats for programs have only runs, which contain their steps.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum RunRow {
    Run(ScheduleRun),
    Step(RunStep),
}

impl RunRow {
    pub(crate) fn all(runs: Vec<ScheduleRun>, format: Format) -> Vec<Self> {
        let with_steps = |run: ScheduleRun| {
            let steps = if matches!(format, Format::Table | Format::Wide) { run.steps.clone() } else { Vec::new() };
            [Self::Run(run)].into_iter().chain(steps.into_iter().map(Self::Step))
        };
        runs.into_iter().flat_map(with_steps).collect()
    }
}

impl Row for RunRow {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Id", true), ("Name", false), ("Scheduled", false), ("Result", false), ("Duration", false)];

    fn cells(&self) -> Vec<Cell> {
        let duration = |start: Option<Timestamp>, end: Option<Timestamp>| {
            Cell::from(start.zip(end).map_or_default(|(start, end)| format_duration(end.since(start))))
        };
        match self {
            Self::Run(run) => {
                let exit = run.exit_status.as_ref();
                let start = run.steps.iter().filter_map(|step| step.started_at).min().or_else(|| exit?.started_at);
                let end = exit.and_then(|exit| run.steps.iter().filter_map(|step| step.finished_at).max().or(exit.finished_at));
                vec![
                    Cell::id(run.id),
                    run.name.as_str().into(),
                    Cell::time(run.scheduled_at),
                    result_of_run(run),
                    duration(start, end),
                ]
            }
            Self::Step(step) => vec![
                Cell::id(step.id),
                format!("- {}", step.name).into(),
                "".into(),
                result(step.status, step.reason, step.exit_status.as_ref()),
                duration(step.started_at, step.finished_at),
            ],
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Run(run) => run.name.clone(),
            Self::Step(step) => step.name.clone(),
        }
    }
}

impl Row for JobIndex {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Index", false),
        ("Status", false),
        ("Attempts", false),
        ("Exit", false),
        ("Duration", false),
        ("Node", false),
        ("Instance", false),
    ];

    fn cells(&self) -> Vec<Cell> {
        let exit = self.exit_status.as_ref();
        let duration = exit.and_then(|exit| Some(exit.finished_at?.since(exit.started_at?)));
        vec![
            self.index.to_string().into(),
            Cell::status(self.status.as_str()),
            self.attempts.to_string().into(),
            exit.map_or_default(|exit| exit.reason.as_deref().map_or_else(|| exit_text(exit), in_words)).into(),
            duration.map_or_default(format_duration).into(),
            self.node.as_deref().unwrap_or_default().into(),
            self.instance_id.map_or_default(short_id).into(),
        ]
    }

    fn name(&self) -> String {
        self.index.to_string()
    }
}
