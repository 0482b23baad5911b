//! Checks with other code than the planner that the verdict `done` has evidence.

use std::collections::BTreeSet;

use ring_state::{Deployment, Instance, Phase, RowKey, State};
use ring_types::{DeploymentStatus, InstanceId, Kind, Timestamp};

use super::check::{Checked, ensure};

/// The instances that have been ready. A plan can be older than a crash, so their present state does not count.
#[derive(Default)]
pub(crate) struct EverReady(BTreeSet<InstanceId>);

impl EverReady {
    pub(crate) fn check(&mut self, before: &State, after: &State, keys: &[RowKey]) -> Checked {
        for key in keys {
            match key {
                RowKey::Instance(id) if after.instance(*id).is_some_and(|i| i.ready_at.is_some()) => drop(self.0.insert(*id)),
                RowKey::Deployment(id) => {
                    let was_done = before.deployment(*id).is_some_and(|d| d.is_in_phase(Phase::Done));
                    if let Some(done) = after.deployment(*id).filter(|d| d.is_in_phase(Phase::Done) && !was_done) {
                        ensure(self.has_evidence(before, done, after.clock()), || {
                            format!("{id} is done without evidence: {done:#?}")
                        })?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn has_evidence(&self, before: &State, done: &Deployment, now: Timestamp) -> bool {
        let spec = &done.spec;
        if spec.kind == Kind::Job {
            return done.status == DeploymentStatus::Completed || done.schedule.is_some();
        }
        let window = spec.health_checks.iter().map(|check| check.min_healthy_time).max();
        let window = window.unwrap_or(ring_planner::Waits::default().ready_after);
        let has_lived = |i: &Instance| i.running_since.is_some_and(|since| since + window <= now);
        let is_proven =
            |i: &Instance| i.completes_slot(spec) || if spec.is_gated() { self.0.contains(&i.id) } else { has_lived(i) };
        let proven = before.instances_of(done.id).filter(|i| is_proven(i)).count() as u32;
        // Autoscaling and joining nodes raise the replicas without a request, so they begin no new round.
        let wanted = if spec.autoscale.is_some() || spec.every_node { done.verdict.proven } else { spec.replicas };
        !done.is_rolling_out() && proven >= wanted
    }
}
