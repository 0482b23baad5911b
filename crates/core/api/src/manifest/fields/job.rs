//! Schedules, indexes and concurrency groups of jobs.

use ring_types::spec_limits::MAX_GROUP_LIMIT;
use ring_types::{Concurrency, Name, Overlap, Parallel, Rule, Schedule};

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::Words;
use crate::manifest::table::shape::{DURATION, NAME, TEXT, integer};
use crate::manifest::table::{FieldPath, Fields, FromNode, REQUIRED, Reader, table};

table! {
    SCHEDULE: Schedule = Schedule { cron, timezone, overlap, catch_up, keep },
    "Schedule",
    "The short form is the value of `cron`. Write it in quotes. Each run gets its time in `RING_SCHEDULED_TIME`.";
    "cron": TEXT.such_as(&["30 2 * * *", "@daily"]), REQUIRED,
        "A [cron expression](#cron-expressions): minute, hour, day, month and weekday.", cron;
    "timezone": TEXT.such_as(&["Europe/Paris"]), "`UTC`", "IANA name of the time zone.", timezone;
    "overlap": Words(Overlap::WORDS), "`skip`",
        "Reaction to an earlier run that has not ended: skip the new run, run both, stop the earlier run, or wait.", overlap;
    "catch_up": DURATION, "`1h`", "After an outage, the latest missed run starts if it is not older than this.", catch_up;
    "keep": integer(1, Schedule::MAX_KEEP), "10", "Number of finished runs to keep.", keep;
}

impl FromNode for Schedule {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        if node.entries().is_some() {
            return SCHEDULE.parse(Self::new(""), reader, node, at);
        }
        reader.text(node, at).map(|cron| Self::new(&cron))
    }
}

table! {
    CONCURRENCY: Concurrency = Concurrency { group, limit }, "Concurrency", "The short form is the name of the group.";
    "group": NAME, REQUIRED, "Each namespace has its own groups.", group;
    "limit": integer(1, MAX_GROUP_LIMIT), "1", "Maximum number of jobs of the group that run together.", limit;
}

impl FromNode for Concurrency {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        if node.entries().is_some() {
            return CONCURRENCY.parse(Self { group: Name::least(), limit: 1 }, reader, node, at);
        }
        Name::from_node(reader, node, at).map(|group| Self { group, limit: 1 })
    }
}

/// The fields of a parallel job as they are written.
#[derive(Clone, Copy, Default)]
pub(super) struct ParallelFields {
    pub(super) completions: Option<u32>,
    pub(super) parallelism: Option<u32>,
    pub(super) max_failed: Option<u32>,
}

impl From<Parallel> for ParallelFields {
    fn from(Parallel { completions, parallelism, max_failed }: Parallel) -> Self {
        Self { completions: Some(completions), parallelism: Some(parallelism), max_failed }
    }
}

impl ParallelFields {
    /// Combines the fields. `None` for a deployment without indexes.
    pub(super) fn combine(self, reader: &mut Reader, deployment: &Fields<'_>) -> Option<Parallel> {
        let dependent = ["parallelism", "max_failed"].into_iter().find_map(|name| Some((name, deployment.get(name)?.0.line)));
        if let Some((name, line)) = dependent.filter(|_| deployment.get("completions").is_none()) {
            let message = format!("{name} requires completions: set completions to the number of indexes, or remove {name}");
            reader.fail(&deployment.at.field("completions"), line, Rule::Required, message);
        }
        Some(Parallel { completions: self.completions?, parallelism: self.parallelism.unwrap_or(1), max_failed: self.max_failed })
    }
}
