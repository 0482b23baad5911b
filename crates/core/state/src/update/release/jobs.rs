//! Jobs that run to their end after their replacement, because an interrupted migration can damage data.

use std::sync::Arc;

use ring_types::{Goal, InstanceState, Timestamp};

use crate::{Deployment, Instance, State, may_run};

impl State {
    /// The instance is a started attempt that the deletion of its job does not stop. After the claim, it can start at any moment.
    pub fn runs_to_end(&self, instance: &Instance) -> bool {
        let has_started = instance.state > InstanceState::Assigned && instance.goal == Goal::Run && may_run(instance);
        has_started
            && self.deployment(instance.deployment).is_some_and(|job| job.membership.runs_to_end)
            && !self.is_lost(instance)
    }

    /// The replaced job with the name of this deployment that still runs to its end.
    pub fn finishing_job<'a>(&'a self, successor: &'a Deployment) -> Option<&'a Arc<Deployment>> {
        let mut jobs = self.versions(successor).filter(|job| job.membership.runs_to_end);
        jobs.find(|job| self.instances_of(job.id).any(|instance| self.runs_to_end(instance)))
    }

    /// Until when such a job has delayed this deployment. This is `now` while its record exists, because the deletion of the
    /// record stores the time.
    pub fn delayed_by_job(&self, successor: &Deployment, now: Timestamp) -> Option<Timestamp> {
        let waits = self.versions(successor).any(|job| job.membership.runs_to_end);
        if waits { Some(now) } else { successor.membership.waited_until }
    }
}
