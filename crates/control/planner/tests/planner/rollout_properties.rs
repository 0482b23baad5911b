//! Tests rolling updates with random histories.
//!
//! Versions are applied, cancelled, restarted and fail, and plans are applied late. The number of ready instances must stay
//! sufficient, unless ready instances fail. There must never be more additional instances than the parallelism.

use std::collections::BTreeSet;

use proptest::prelude::*;
use ring_planner::Plan;
use ring_state::{Command, Deployment, Instance, may_start};
use ring_types::{
    DeploymentId, ExitOutcome, Goal, InstanceId, InstanceState, Name, Port, Protocol, Span, Specification, StartFailure,
    UpdateOrder, UpdateParallelism, UpdatePolicy,
};

use crate::world::{DEADLINE, World, gated, name};

#[derive(Clone, Debug)]
enum Step {
    Apply(u8),
    Rollback,
    Restart,
    DeleteUpdate,
    Run(u8),
    Ready(u8),
    /// An instance that is not ready exits.
    Crash(u8, bool),
    FailStart(u8),
    /// A stopping instance exits.
    End(u8),
    Removed(u8),
    Pass(u32),
    Plan,
    /// Stores a plan that is applied after later ones.
    Hold,
    Late,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        3 => (0u8..3).prop_map(Step::Apply),
        1 => Just(Step::Rollback),
        1 => Just(Step::Restart),
        1 => Just(Step::DeleteUpdate),
        8 => any::<u8>().prop_map(Step::Run),
        8 => any::<u8>().prop_map(Step::Ready),
        2 => (any::<u8>(), any::<bool>()).prop_map(|(n, hopeless)| Step::Crash(n, hopeless)),
        1 => any::<u8>().prop_map(Step::FailStart),
        8 => any::<u8>().prop_map(Step::End),
        3 => any::<u8>().prop_map(Step::Removed),
        3 => (0u32..60_000).prop_map(Step::Pass),
        1 => Just(Step::Pass(150_000)),
        10 => Just(Step::Plan),
        2 => Just(Step::Hold),
        2 => Just(Step::Late),
    ];
    prop::collection::vec(step, 1..150)
}

fn version(replicas: u32, image: &str, port: Option<u32>, update: Option<UpdatePolicy>) -> Specification {
    let published = Port { published: 80, target: 80, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::Tcp };
    Specification { ports: port.iter().map(|_| published.clone()).collect(), update, ..gated("w", replicas, image) }
}

fn policy(parallelism: u32, order: UpdateOrder) -> UpdatePolicy {
    UpdatePolicy { parallelism: UpdateParallelism::Count(parallelism), order, ..UpdatePolicy::default() }
}

struct Rolling {
    world: World,
    replicas: u32,
    /// With a published port: the number of nodes beyond the number of replicas.
    port: Option<u32>,
    update: Option<UpdatePolicy>,
    held: Option<Plan>,
    /// A cancelled update has exceeded its time.
    late: bool,
    namespace: Name,
    name: Name,
}

impl Rolling {
    fn begin(replicas: u32, port: Option<u32>, update: Option<UpdatePolicy>) -> Self {
        let nodes = port.map_or(3, |spare| replicas + spare);
        let mut world = World::with_nodes(nodes);
        let id = world.create(version(replicas, "v0", port, update));
        world.settle();
        world.run_all(id);
        world.live(id).iter().for_each(|i| world.health(i.id, true, &[]));
        world.settle();
        Self { world, replicas, port, update, held: None, late: false, namespace: name("ns"), name: name("w") }
    }

    fn stops_first(&self) -> bool {
        self.update.is_some_and(|update| update.order == UpdateOrder::StopFirst)
    }

    /// With `stop_first`, the state machine may skip actions, because two versions can claim a free slot in the same plan.
    fn plan(&mut self) -> Plan {
        if !self.stops_first() {
            return self.world.step();
        }
        let plan = self.world.plan_all();
        self.world.apply(Command::Plan { actions: plan.actions.clone() });
        plan
    }

    fn start(&mut self, id: InstanceId) {
        if self.world.state.instance(id).unwrap().hold { self.world.prepare(id) } else { self.world.run(id) }
    }

    fn all(&self) -> Vec<std::sync::Arc<Deployment>> {
        self.world.state.deployments_named(&self.namespace, &self.name).cloned().collect()
    }

    fn standing(&self) -> DeploymentId {
        self.world.state.deployment_named(&self.namespace, &self.name).unwrap().id
    }

    fn pick(&self, n: u8, wanted: impl Fn(&Instance) -> bool) -> Option<InstanceId> {
        let found: Vec<_> = self.world.state.instances().filter(|i| wanted(i)).map(|i| i.id).collect();
        (!found.is_empty()).then(|| found[usize::from(n) % found.len()])
    }

    fn unready(&self, n: u8) -> Option<InstanceId> {
        self.pick(n, |i| i.goal == Goal::Run && i.state == InstanceState::Running && i.ready_at.is_none())
    }

    /// Returns true if the instance belongs to the new version. Instances of the old version do not fail here.
    fn is_new(&self, instance: &Instance) -> bool {
        self.world.state.deployment(instance.deployment).is_some_and(|d| d.is_rolling_out())
    }

    fn apply_step(&mut self, step: &Step) {
        use InstanceState::{Assigned, Exited, Running};
        match *step {
            Step::Apply(version) => {
                self.world.change(self::version(self.replicas, &format!("v{version}"), self.port, self.update), false);
            }
            Step::Rollback => drop(self.world.restart_or_rollback(self.standing(), Command::RollbackDeployment)),
            Step::Restart => drop(self.world.restart_or_rollback(self.standing(), Command::RestartDeployment)),
            Step::DeleteUpdate => {
                let child = self.all().into_iter().find(|d| d.is_rolling_out() || d.has_failed_rollout());
                child.into_iter().for_each(|child| self.world.delete(child.id));
            }
            Step::Run(n) => self.pick(n, |i| i.state < Running && i.goal == Goal::Run).iter().for_each(|id| self.start(*id)),
            Step::Ready(n) => self.unready(n).iter().for_each(|id| self.world.health(*id, true, &[])),
            Step::Crash(n, hopeless) => {
                let outcome = ExitOutcome::Code(if hopeless { 127 } else { 1 });
                let unready = self.unready(n).filter(|id| self.is_new(self.world.state.instance(*id).unwrap()));
                unready.iter().for_each(|id| self.world.end(*id, outcome.clone()));
            }
            Step::FailStart(n) => {
                let fresh = self.pick(n, |i| i.state == Assigned && i.goal == Goal::Run && self.is_new(i));
                fresh.iter().for_each(|id| self.world.fail_start(*id, StartFailure::ImagePull));
            }
            Step::End(n) => self.pick(n, |i| i.state.is_live() && i.goal > Goal::Run).iter().for_each(|id| self.end(*id)),
            Step::Removed(n) => {
                let gone = self.pick(n, |i| i.state == Exited && i.goal == Goal::Remove);
                gone.iter().for_each(|id| self.world.removed(*id));
            }
            Step::Pass(ms) => self.world.advance(Span(u64::from(ms))),
            Step::Plan => drop(self.plan()),
            // Only the planner limits the number of slots that `stop_first` prepares, so a late plan could exceed it.
            Step::Hold if self.stops_first() => {}
            Step::Hold => self.held = Some(self.world.plan_all()),
            Step::Late => {
                if let Some(plan) = self.held.take() {
                    self.world.apply(Command::Plan { actions: plan.actions });
                }
            }
        }
    }

    fn end(&mut self, id: InstanceId) {
        let claimed = self.world.state.instance(id).unwrap().state > InstanceState::Assigned;
        let cancelled = ExitOutcome::NotStarted { cause: StartFailure::Cancelled, message: String::new() };
        self.world.end(id, if claimed { ExitOutcome::Signal { signal: 15, oom_killed: false } } else { cancelled });
    }

    fn check(&mut self) -> Result<(), TestCaseError> {
        let all = self.all();
        let serving: u32 = all.iter().map(|d| self.world.state.serving_count(d)).sum();
        // A cancelled update keeps its instances only for a limited time, even if the old version is not back.
        let over = |d: &Deployment| self.world.now.since(d.updated_at) >= Span(DEADLINE.0 + 20_000);
        self.late |= all.iter().any(|d| d.deleting && d.has_failed_rollout() && over(d));
        self.late &= serving < self.replicas || all.iter().any(|d| d.deleting);
        // Two versions never share a port. Without a free node, one instance stops before the next one starts.
        let parallelism = self.update.map_or(1, |update| update.parallelism.of(self.replicas));
        let least = self.replicas.saturating_sub(if self.stops_first() { parallelism } else { u32::from(self.port.is_some()) });
        prop_assert!(serving >= least || self.late, "{serving} of {} instances are ready: {all:#?}", self.replicas);
        let live = all.iter().flat_map(|d| self.world.state.instances_of(d.id)).filter(|i| may_start(i)).count() as u32;
        let most = self.replicas + if self.stops_first() { 0 } else { parallelism };
        prop_assert!(live <= most, "{live} instances may run, {} expected: {all:#?}", self.replicas);
        let standing: Vec<_> = all.iter().filter(|d| !d.deleting && !d.has_failed_rollout()).collect();
        let rolling = standing.iter().filter(|d| d.is_rolling_out()).count();
        prop_assert!(standing.len() == 1 + rolling && rolling <= 1, "{standing:#?}");
        Ok(())
    }

    /// Runs all instances and makes them ready, and ends all stopping ones.
    fn recover(&mut self) -> Result<(), TestCaseError> {
        for _ in 0..60 {
            let plan = self.plan();
            let all: Vec<_> = self.world.state.instances().cloned().collect();
            for instance in all {
                match (instance.goal, instance.state) {
                    (Goal::Run, state) if state < InstanceState::Running => self.start(instance.id),
                    (Goal::Run, InstanceState::Running) if instance.ready_at.is_none() => {
                        self.world.health(instance.id, true, &[]);
                    }
                    (Goal::Run, _) => {}
                    (_, state) if state.is_live() => self.end(instance.id),
                    (Goal::Remove, InstanceState::Exited) => self.world.removed(instance.id),
                    _ => {}
                }
                self.check()?;
            }
            if plan.actions.is_empty() {
                self.world.advance(Span::seconds(5));
            }
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 384, ..ProptestConfig::default() })]

    #[test]
    fn rollouts_retain_availability_and_converge(steps in steps(), replicas in 1u32..5) {
        check_history(&steps, replicas, None, None)?;
    }

    #[test]
    fn rollouts_with_a_published_port_lack_at_most_one_instance_and_converge(steps in steps(), replicas in 1u32..4, spare in 0u32..2) {
        check_history(&steps, replicas, Some(spare), None)?;
    }

    #[test]
    fn parallel_rollouts_retain_availability_and_converge(
        steps in steps(),
        replicas in 2u32..6,
        parallelism in 2u32..5,
        port in prop::option::of(0u32..3),
    ) {
        check_history(&steps, replicas, port, Some(policy(parallelism, UpdateOrder::StartFirst)))?;
    }

    #[test]
    fn rollouts_that_stop_first_add_no_instance_and_converge(steps in steps(), replicas in 3u32..6, parallelism in 1u32..3) {
        check_history(&steps, replicas, None, Some(policy(parallelism, UpdateOrder::StopFirst)))?;
    }
}

fn check_history(steps: &[Step], replicas: u32, port: Option<u32>, update: Option<UpdatePolicy>) -> Result<(), TestCaseError> {
    let mut rolling = Rolling::begin(replicas, port, update);
    for step in steps {
        rolling.apply_step(step);
        rolling.check()?;
    }
    rolling.recover()?;
    let left: Vec<_> = rolling.all();
    let standing: BTreeSet<_> = left.iter().filter(|d| !d.has_failed_rollout()).map(|d| d.id).collect();
    prop_assert!(standing.len() == 1 && left.len() <= 2, "the rollout has not ended: {left:#?}");
    let stands = rolling.world.deployment(rolling.standing());
    prop_assert_eq!(rolling.world.state.serving_count(&stands), replicas);
    prop_assert!(stands.conditions.is_empty(), "{:?}", stands.conditions);
    prop_assert!(rolling.world.plan_all().actions.is_empty());
    Ok(())
}
