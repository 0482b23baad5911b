//! Table rows of schedules, runs and indexes.

use ring_api::model::{JobIndex, Schedule, ScheduleRun};
use ring_types::{DeploymentStatus, Reason};

use super::instance::exit_text;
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
            last.map_or_else(|| "".into(), result),
        ]
    }
}

named!(Schedule as "schedule" by namespace / name);

/// The status of a run, with the cause of a failure.
fn result(run: &ScheduleRun) -> Cell {
    match (run.status, run.reason, &run.exit_status) {
        (DeploymentStatus::Failed, None | Some(Reason::ExitCode | Reason::Signal), Some(exit)) => {
            Cell::status(&format!("failed ({})", exit_text(exit)))
        }
        (DeploymentStatus::Failed, Some(reason), _) => Cell::status(&format!("failed ({})", in_words(reason.as_str()))),
        (DeploymentStatus::Pending, Some(Reason::Queued), _) => Cell::status("queued"),
        (status, ..) => Cell::status(status.as_str()),
    }
}

impl Row for ScheduleRun {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Id", true), ("Name", false), ("Scheduled", false), ("Result", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![Cell::id(self.id), self.name.as_str().into(), Cell::time(self.scheduled_at), result(self)]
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
