//! Simulates the leader, which plans and checks leases.

use std::collections::BTreeMap;

use ring_planner::{LeaseOptions, LossSuppression, PlanTime, affected, check_leases, plan};
use ring_state::Command;
use ring_types::{RequestId, Span, Timestamp};

use super::{Ids, LeaderState, MEMBERS, Origin};
use crate::sim::run::{Event, Mutation, Sim};
use crate::sim::{clients, mutate};

const LEASES: LeaseOptions = LeaseOptions { unreachable_after: Span(4000), lost_after: Span(12_000), max_lost_percent: 50 };
const LEASE_CHECK_INTERVAL: u64 = 500;

impl Sim {
    pub(crate) fn elect(&mut self) {
        if self.control.leader.is_some() {
            return;
        }
        let leader = self.rng.range(0, MEMBERS as u64) as usize;
        let control = &mut self.control;
        control.leader = Some(leader);
        control.term += 1;
        control.skew = self.rng.range(0, 2000) as i64 - 1000 + self.jobs.clock_offset;
        control.leader_since = Timestamp(self.now + control.skew);
        control.suppression = LossSuppression::default();
        control.leading_since = control.leader_since.max(control.tip().clock());
        control.heartbeats.clear();
        let view = control.tip();
        let dirty = view.deployments().map(|deployment| deployment.id).collect();
        let (timers, seen) = (BTreeMap::new(), control.states.len() - 1);
        control.driver = Some(LeaderState { seen, dirty, timers, in_flight: false });
        let (term, tip) = (control.term, seen);
        self.summary.elections += 1;
        self.record_event(|| format!("member {leader} is the leader of term {term}"));
        self.after(0, Event::CatchUp { member: leader, revision: tip });
        self.after(1, Event::Lead { term });
        self.after(LEASE_CHECK_INTERVAL, Event::Leases { term });
        self.after(LEASE_CHECK_INTERVAL, Event::Scale { term });
    }

    /// Plans the changed deployments. The leader checks all deployments only at its start, so each change must find the affected
    /// ones.
    pub(crate) fn run_planner(&mut self, term: u64) {
        let (control, rng) = (&mut self.control, &mut self.rng);
        if control.term != term || control.leader.is_none() {
            return;
        }
        let Some(driver) = &mut control.driver else { return };
        let tip = control.states.len() - 1;
        for revision in driver.seen + 1..=tip {
            let (before, after) = (&control.states[revision - 1], &control.states[revision]);
            driver.dirty.extend(affected(before, &control.changes[revision], after));
        }
        driver.seen = tip;
        let view = mutate::faulty_state(self.options.mutation, &control.states[tip]);
        let now = Timestamp(self.now + control.skew).max(view.clock());
        let due: Vec<_> = driver.timers.iter().filter(|(_, at)| **at <= now).map(|(id, _)| *id).collect();
        driver.timers.retain(|id, _| !due.contains(id));
        driver.dirty.extend(due);
        if driver.in_flight || driver.dirty.is_empty() {
            return;
        }
        let dirty = std::mem::take(&mut driver.dirty);
        driver.timers.retain(|id, _| !dirty.contains(id));
        let when = PlanTime::new(now, control.leading_since);
        let mut plan = plan(&view, &dirty, when, &mut Ids(rng));
        mutate::corrupt_plan(self.options.mutation, &mut plan.actions);
        driver.dirty.extend(&plan.remaining);
        driver.timers.extend(plan.wakes);
        driver.in_flight = !plan.actions.is_empty();
        let wake = driver.timers.values().min().map(|at| at.since(now).0 + 1);
        if !plan.actions.is_empty() {
            // A repeated plan could create deleted objects again, so each plan has a request id.
            let request = RequestId(self.rng.uuid());
            self.propose(Origin::Planner { term }, request, Command::Plan { actions: plan.actions });
        }
        if let Some(delay) = wake {
            self.after(delay, Event::Lead { term });
        }
    }

    /// Queues the deployments of a plan that had skipped actions or got no answer. No change of the state announces them.
    pub(super) fn plan_again(&mut self, command: &Command) {
        if let (Command::Plan { actions }, Some(driver)) = (command, &mut self.control.driver) {
            let tip = &self.control.states[self.control.states.len() - 1];
            driver.dirty.extend(actions.iter().filter_map(|action| clients::deployment_of(tip, action)));
        }
    }

    pub(super) fn finish_plan(&mut self, term: u64) {
        if self.control.term != term {
            return;
        }
        if let Some(driver) = &mut self.control.driver {
            driver.in_flight = false;
        }
        self.after(1, Event::Lead { term });
    }

    pub(crate) fn check_leases(&mut self, term: u64) {
        let control = &mut self.control;
        if control.term != term || control.leader.is_none() {
            return;
        }
        let now = Timestamp(self.now + control.skew);
        let tip = &control.states[control.states.len() - 1];
        for (id, contact) in &mut control.heartbeats {
            *contact = tip.node(*id).map_or(*contact, |node| contact.with_registration(node, now));
        }
        let judgement = check_leases(tip, &control.heartbeats, &mut control.suppression, control.leader_since, now, &LEASES);
        for lost in judgement.lost_runtimes {
            if !self.mutated(Mutation::NeverLoseRuntime) {
                self.broken.history.lost_runtimes += 1;
                self.propose(Origin::Nobody, RequestId::NONE, Command::LoseRuntime(lost));
            }
        }
        if !judgement.changes.is_empty() {
            let command = Command::SetNodeStatus { changes: judgement.changes };
            self.propose(Origin::Nobody, RequestId::NONE, command);
        }
        self.after(LEASE_CHECK_INTERVAL, Event::Leases { term });
    }
}
