//! Options of jobs: schedules, indexes and concurrency groups.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::outcome::status::words;
use crate::{Name, Span};

/// The times at which a job starts. Each start creates a run, which is a separate job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ScheduleSpec)]
pub struct Schedule {
    /// Cron expression with five fields, or with six if the first one is the second.
    pub cron: String,
    /// IANA name of the time zone.
    pub timezone: String,
    /// The reaction to an earlier run that has not ended.
    pub overlap: Overlap,
    /// Maximum age of a missed run that still starts.
    pub catch_up: Span,
    /// Number of finished runs to keep.
    #[schema(minimum = 1, maximum = 1000)]
    pub keep: u32,
}

impl Schedule {
    /// The environment variable with the scheduled time of a run.
    pub const TIME_VARIABLE: &str = "RING_SCHEDULED_TIME";
    /// Maximum length of the name of a scheduled job. The names of its runs are longer.
    pub const MAX_NAME_LENGTH: usize = 60;
    /// Highest value of `keep`.
    pub const MAX_KEEP: u32 = 1_000;

    /// A schedule with defaults for all other fields.
    pub fn new(cron: &str) -> Self {
        Self {
            cron: cron.to_owned(),
            timezone: "UTC".to_owned(),
            overlap: Overlap::Skip,
            catch_up: Span::seconds(3600),
            keep: 10,
        }
    }
}

/// The reaction when a run is due and an earlier one has not ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Overlap {
    /// The new run is skipped.
    #[default]
    Skip,
    /// Both run at the same time.
    Allow,
    /// The earlier run is stopped, and then the new one starts.
    Replace,
    /// The new run waits for the earlier one.
    Queue,
}

words!(Overlap { Skip = "skip", Allow = "allow", Replace = "replace", Queue = "queue" });

/// The indexes of a parallel job. Each index is a slot with its own attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parallel {
    /// Number of indexes.
    pub completions: u32,
    /// Maximum number of active indexes.
    pub parallelism: u32,
    /// No further index starts when more than this number have failed.
    pub max_failed: Option<u32>,
}

impl Parallel {
    /// The environment variable with the index of an instance.
    pub const INDEX_VARIABLE: &str = "RING_INDEX";
    /// The environment variable with the number of indexes.
    pub const COUNT_VARIABLE: &str = "RING_COMPLETIONS";
    /// Highest number of indexes.
    pub const MAX_COMPLETIONS: u32 = 10_000;
}

/// The progress of one index of a parallel job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IndexStatus {
    /// The index has no instance.
    Pending,
    /// An attempt starts or runs, or the index waits for its next attempt.
    Active,
    /// An attempt returned 0.
    Completed,
    /// The last allowed attempt did not return 0.
    Failed,
}

words!(IndexStatus { Pending = "pending", Active = "active", Completed = "completed", Failed = "failed" });

/// A limit for the jobs of one group in a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Concurrency {
    /// Name of the group.
    pub group: Name,
    /// Maximum number of jobs of the group that run together with this one, including itself.
    #[schema(minimum = 1, maximum = 10000)]
    pub limit: u32,
}
