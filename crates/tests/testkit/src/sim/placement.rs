//! Simulates updates of `replicas: all` and of a placement group, while nodes join, drain, fail and change their labels.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_state::{ApplyDeployment, Command, Instance, NodeUpdate, RowKey, State, may_run, may_start};
use ring_types::{Constraint, DeploymentId, ExitOutcome, Goal, Kind, OnNodeLoss, RestartOn, Span, Specification};

use super::check::{Checked, ensure};
use super::clients::{NEVER_READY_IMAGE, readiness_check};
use super::jobs::{job_spec, name};
use super::run::{Event, NODES, Options, Sim, Summary, Violation, simulate};

const ROLE: &str = "role";
/// The role of the nodes without an instance of `exporter`.
const EDGE: &str = "edge";
const WORKERS: [&str; 4] = ["exporter", "member-a", "member-b", "once"];

/// Simulates one history.
///
/// # Errors
/// [`Violation`] if an invariant is broken.
pub fn run_placement(options: Options) -> Result<Summary, Box<Violation>> {
    simulate(options, Sim::run_placement).map(|sim| sim.summary)
}

impl Sim {
    fn run_placement(&mut self) -> Checked {
        self.queue.retain(|_, event| !matches!(**event, Event::Client));
        // The last node registers for the first time during the updates.
        self.agents[NODES - 1].cut_off = true;
        let delay = self.rng.range(5000, self.options.chaos.0);
        self.after(delay, Event::Rejoin(NODES - 1));
        self.after(0, Event::Timers);
        self.wait_for_leader()?;
        let end = self.now + self.options.chaos.0 as i64;
        while self.now < end {
            self.change_worker_or_node()?;
            let pause = self.rng.range(200, 3000);
            self.advance(self.now + pause as i64)?;
        }
        self.end_chaos();
        // All late messages arrive during this time, including drains and labels.
        self.advance(self.now + 16_000)?;
        self.end_drains();
        self.set_role(0, "app")?;
        WORKERS.iter().try_for_each(|worker| self.apply_worker(worker, "image:last"))?;
        self.wait_recovered()?;
        check_exporters(self.control.tip())
    }

    fn change_worker_or_node(&mut self) -> Checked {
        let index = self.rng.range(0, NODES as u64) as usize;
        let update = NodeUpdate::new(self.agents[index].node);
        let image = ["image:1", "image:2", "image:3", NEVER_READY_IMAGE][self.rng.range(0, 4) as usize];
        let drain = Some(Span(self.rng.range(0, 20_000)));
        match self.rng.range(0, 14) as usize {
            0 => self.set_role(index, EDGE),
            1 | 2 => self.set_role(index, "app"),
            3 => self.submit(Command::UpdateNode(NodeUpdate { drain, ..update })),
            4..8 => self.submit(Command::UpdateNode(NodeUpdate { schedulable: Some(true), ..update })),
            other => self.apply_worker(WORKERS[other.saturating_sub(10)], image),
        }
    }

    fn set_role(&mut self, index: usize, role: &str) -> Checked {
        let labels = Some([(ROLE.to_owned(), role.to_owned())].into());
        self.submit(Command::UpdateNode(NodeUpdate { labels, ..NodeUpdate::new(self.agents[index].node) }))
    }

    fn apply_worker(&mut self, worker: &str, image: &str) -> Checked {
        let mut spec = Specification {
            kind: Kind::Worker,
            image: image.to_owned(),
            on_node_loss: OnNodeLoss::Reschedule,
            health_checks: vec![readiness_check()],
            update: self.some_update_policy(),
            ..job_spec(worker)?
        };
        match worker {
            "exporter" => {
                spec.every_node = true;
                spec.placement.constraints = vec![Constraint { label: ROLE.to_owned(), value: EDGE.to_owned(), equal: false }];
            }
            "once" => (spec.restart_on, spec.replicas) = (RestartOn::Failure, 2),
            _ => (spec.node_group, spec.replicas) = (Some(name("group")?), 2),
        }
        let deployments = vec![ApplyDeployment::new(DeploymentId(self.rng.uuid()), Arc::new(spec))];
        let rollout_deadline = Some(Span::seconds(15));
        self.submit(Command::Apply {
            namespaces: Vec::new(),
            configs: Vec::new(),
            deployments,
            force: false,
            rollout_deadline,
            secrets: Vec::new(),
        })
    }
}

/// Checks the instances that one log entry has changed.
pub(super) fn check_placements(before: &State, after: &State, keys: &[RowKey]) -> Checked {
    let changed = keys.iter().filter_map(|key| if let RowKey::Instance(id) = key { after.instance(*id) } else { None });
    for instance in changed {
        let Some(worker) = after.deployment(instance.deployment) else { continue };
        let (id, spec, is_new) = (instance.id, &worker.spec, before.instance(instance.id).is_none());
        let spec_of = |i: &Instance| after.deployment(i.deployment).map(|d| &d.spec);
        if spec.every_node {
            let own =
                after.instances_on(instance.node).filter(|i| may_start(i) && spec_of(i).is_some_and(|s| s.name == spec.name));
            ensure(own.count() <= 1, || format!("{id} shares its node with another instance of its worker"))?;
            let is_replaced = before.child_of(worker).is_some() && after.child_of(worker).is_some();
            let restarts = before.instances_on(instance.node).any(|i| i.deployment == worker.id);
            ensure(!is_new || !is_replaced || restarts, || format!("{id} brings the old version to another node"))?;
        }
        if spec.node_group.is_some() {
            let members = after.instances().filter(|i| may_run(i) && spec_of(i).is_some_and(|s| s.node_group == spec.node_group));
            ensure(members.map(|i| i.node).collect::<BTreeSet<_>>().len() <= 1, || format!("{id} splits its group"))?;
        }
        if is_new && spec.restart_on != RestartOn::Always {
            let mut earlier = before.instances_of_slot(worker.id, instance.slot);
            ensure(!earlier.any(|i| has_completed(i, spec)), || format!("{id} repeats a completed slot"))?;
        }
    }
    Ok(())
}

/// Returns true if an instance of a worker needs no successor, with other code than the state machine.
pub(super) fn has_completed(instance: &Instance, spec: &Specification) -> bool {
    let succeeded = instance.exit.as_deref().is_some_and(|exit| exit.outcome == ExitOutcome::Code(0));
    succeeded && instance.goal == Goal::Run && spec.restart_on != RestartOn::Always
}

/// Checks that exactly the matching nodes run the last version.
fn check_exporters(state: &State) -> Checked {
    state.nodes().try_for_each(|node| {
        let versions = state.instances_on(node.id).filter(|i| i.state.is_live()).filter_map(|i| state.deployment(i.deployment));
        let images: Vec<_> = versions.filter(|d| d.spec.every_node).map(|d| d.spec.image.as_str()).collect();
        let expected = usize::from(node.labels.get(ROLE).is_none_or(|role| role != EDGE));
        ensure(images == vec!["image:last"; expected], || format!("the exporters {images:?} run on {node:?}"))
    })
}
