//! Scheduled jobs and their runs. The state machine never evaluates cron expressions or time zones, because two releases can
//! have different time zone data.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ring_types::{DeploymentId, Name, Timestamp};

use crate::state::uuid_from;
use crate::{Deployment, State};

/// The progress of a scheduled job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduleProgress {
    /// All scheduled times up to this one are started or skipped. It never decreases.
    pub handled_until: Timestamp,
    /// Only manual runs start.
    pub suspended: bool,
}

/// The origin of a job that a schedule has created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// Name of the scheduled job. The runs of all its versions form one history.
    pub schedule: Name,
    /// The name of a later step of the chain in the manifest.
    pub step: Option<Name>,
    /// The scheduled time, or the time of the request for a manual run.
    pub scheduled_at: Timestamp,
    /// A user requested the run.
    pub manual: bool,
    /// The run starts only after all earlier runs have ended.
    pub exclusive: bool,
    /// The run has to stop for a later one.
    pub replaced: bool,
}

/// A request for a manual run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunSchedule {
    /// The scheduled job.
    pub id: DeploymentId,
    pub run: DeploymentId,
    /// Environment variables that override those of the scheduled job.
    pub environment: BTreeMap<String, String>,
}

impl Deployment {
    /// The name in the manifest. For a job of a run, this is the name of its template.
    pub fn manifest_name(&self) -> &Name {
        self.run.as_ref().map_or(&self.spec.name, |run| run.step.as_ref().unwrap_or(&run.schedule))
    }

    /// The job is a run that has to stop for a later one.
    pub fn is_replaced_run(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.replaced)
    }

    pub(crate) fn run_key(&self) -> Option<(Name, Name, u64, DeploymentId)> {
        self.run.as_ref().map(|run| (self.spec.namespace.clone(), run.schedule.clone(), self.order, self.id))
    }
}

impl State {
    /// The jobs of all runs of a scheduled job, oldest first, including those that are being deleted.
    pub fn runs_of<'s>(
        &'s self,
        namespace: &Name,
        name: &Name,
    ) -> impl DoubleEndedIterator<Item = &'s Arc<Deployment>> + use<'s> {
        self.runs_in(namespace, name, 0..=u64::MAX)
    }

    pub(crate) fn runs_in<'s>(
        &'s self,
        namespace: &Name,
        name: &Name,
        orders: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = &'s Arc<Deployment>> + use<'s> {
        let key = |order, id| (namespace.clone(), name.clone(), order, DeploymentId(uuid_from(id)));
        self.runs.range(key(*orders.start(), 0)..=key(*orders.end(), u128::MAX)).filter_map(|(.., id)| self.deployments.get(id))
    }

    /// The earlier run that has to end before this job starts.
    pub fn blocking_run(&self, job: &Deployment) -> Option<&Arc<Deployment>> {
        let run = job.run.as_ref().filter(|run| run.exclusive)?;
        self.runs_of(&job.spec.namespace, &run.schedule).rev().find(|other| other.order < job.order && self.is_unfinished(other))
    }
}
