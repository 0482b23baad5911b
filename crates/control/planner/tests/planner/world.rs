//! A cluster in memory with the real state machine, a clock and simulated agents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_planner::{IdSource, LossSuppression, Plan, PlanTime, plan};
use ring_state::{
    Action, ApplyDeployment, Command, Deployment, DeploymentOutcome, EnrolNode, Entry, Instance, InstanceReport, NodeChange,
    Refusal, ReplaceDeployment, Reply, State,
};
use ring_types::{
    CheckAction, CheckSpec, Cpu, DeploymentId, ExitOutcome, ExitStatus, FailingCheck, Goal, Health, InstanceId, InstanceState,
    Kind, Memory, Name, NodeCapacity, NodeId, NodeInfo, NodeStatus, Obstacle, Probe, RequestId, Revision, RuntimeKind,
    RuntimeReport, Span, Specification, StartFailure, StopCause, Timestamp,
};
use uuid::Uuid;

/// The deadline of all rolling updates in these tests, without the start period of health checks.
pub(crate) const DEADLINE: Span = Span::seconds(100);

pub(crate) struct World {
    pub(crate) state: State,
    pub(crate) now: Timestamp,
    pub(crate) leading_since: Timestamp,
    pub(crate) suppression: LossSuppression,
    ids: Ids,
    next_id: u128,
}

#[derive(Default)]
pub(crate) struct Ids(u128);

impl IdSource for Ids {
    fn instance(&mut self) -> InstanceId {
        self.0 += 1;
        InstanceId(Uuid::from_u128(self.0))
    }
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn worker(name: &str, replicas: u32) -> Specification {
    let mut spec = Specification::new(self::name("ns"), self::name(name), Kind::Worker, RuntimeKind::Docker, "img");
    spec.replicas = replicas;
    spec.restart.max = 5;
    spec
}

/// Returns a health check, with or without an effect on readiness.
pub(crate) fn check(readiness: bool, on_failure: CheckAction) -> CheckSpec {
    CheckSpec {
        kind: Probe::Tcp { port: 80 },
        interval: Span::seconds(1),
        timeout: Span::seconds(1),
        threshold: 3,
        on_failure,
        readiness,
        min_healthy_time: Span::seconds(5),
        start_period: Span::seconds(20),
        start_interval: None,
        implicit_readiness: false,
    }
}

/// Returns a worker with a readiness check.
pub(crate) fn gated(name: &str, replicas: u32, image: &str) -> Specification {
    let health_checks = vec![check(true, CheckAction::Restart)];
    Specification { health_checks, image: image.to_owned(), ..worker(name, replicas) }
}

/// Each version gets its own anonymous volumes.
pub(crate) fn replacing(spec: Specification) -> Specification {
    Specification { keep_anonymous: false, ..spec }
}

pub(crate) fn job(name: &str) -> Specification {
    Specification::new(self::name("ns"), self::name(name), Kind::Job, RuntimeKind::Docker, "img")
}

pub(crate) fn needs(mut spec: Specification, cpu: u64, memory: u64) -> Specification {
    spec.resources.requests.cpu = Some(Cpu(cpu));
    spec.resources.requests.memory = Some(Memory(memory));
    spec
}

impl World {
    pub(crate) fn new() -> Self {
        let (state, now, leading_since) = (State::default(), Timestamp(1_000_000), Timestamp(0));
        Self { state, now, leading_since, suppression: LossSuppression::default(), ids: Ids::default(), next_id: 1000 }
    }

    /// Creates a cluster with nodes `n0`, `n1` and so on. Each has 4 processors, 8000 bytes and Docker.
    pub(crate) fn with_nodes(count: u32) -> Self {
        let mut world = Self::new();
        for n in 0..count {
            world.node(&format!("n{n}"), 4000, 8000, &[]);
        }
        world
    }

    pub(crate) fn apply(&mut self, command: Command) -> Reply {
        let index = self.state.revision().next();
        let entry = Entry { at: self.now, request: RequestId::NONE, command };
        self.state.apply(Revision(index.0), &entry).reply
    }

    pub(crate) fn new_uuid(&mut self) -> Uuid {
        self.next_id += 1;
        Uuid::from_u128(self.next_id)
    }

    pub(crate) fn node(&mut self, name: &str, cpu: u64, memory: u64, labels: &[(&str, &str)]) -> NodeId {
        let node = NodeId(self.new_uuid());
        let labels: BTreeMap<_, _> = labels.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        self.apply(Command::EnrolNode(EnrolNode { token: None, node, name: self::name(name), member: None, labels }));
        self.register(node, cpu, memory);
        node
    }

    pub(crate) fn register(&mut self, node: NodeId, cpu: u64, memory: u64) {
        let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
        let capacity = NodeCapacity { cpu: Cpu(cpu), memory: Memory(memory) };
        let boot = RequestId(self.new_uuid());
        let info = NodeInfo { capacity, runtimes, ..NodeInfo::default() };
        self.apply(Command::RegisterNode { node, boot, info });
    }

    pub(crate) fn set_node(&mut self, node: NodeId, status: NodeStatus) {
        let epoch = self.state.node(node).unwrap().epoch;
        self.apply(Command::SetNodeStatus { changes: vec![NodeChange { node, epoch, status, held: false, silent_since: None }] });
    }

    pub(crate) fn create(&mut self, spec: Specification) -> DeploymentId {
        self.change(spec, false).id
    }

    /// Applies one deployment.
    pub(crate) fn change(&mut self, spec: Specification, force: bool) -> DeploymentOutcome {
        let id = DeploymentId(self.new_uuid());
        let deployments = vec![ApplyDeployment::new(id, Arc::new(spec))];
        let (namespaces, configs) = (Vec::new(), Vec::new());
        let apply =
            Command::Apply { namespaces, configs, deployments, force, rollout_deadline: Some(DEADLINE), secrets: Vec::new() };
        let Reply::Deployments(outcomes) = self.apply(apply) else { panic!("the apply was rejected") };
        outcomes[0].clone()
    }

    /// Restarts or rolls back a deployment.
    pub(crate) fn restart_or_rollback(
        &mut self,
        id: DeploymentId,
        command: fn(ReplaceDeployment) -> Command,
    ) -> Result<DeploymentOutcome, Refusal> {
        let successor = DeploymentId(self.new_uuid());
        match self.apply(command(ReplaceDeployment { id, successor, rollout_deadline: Some(DEADLINE) })) {
            Reply::Deployments(outcomes) => Ok(outcomes[0].clone()),
            Reply::Refused(refusal) => Err(refusal),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn delete(&mut self, id: DeploymentId) {
        self.apply(Command::DeleteDeployments { ids: vec![id] });
    }

    /// Reports that an instance on hold is prepared.
    pub(crate) fn prepare(&mut self, id: InstanceId) {
        self.claim(id);
        self.send_report(InstanceReport { prepared: true, ..InstanceReport::new(id, InstanceState::Preparing) });
    }

    /// Prepares all instances on hold. Returns their number.
    pub(crate) fn prepare_all(&mut self, id: DeploymentId) -> usize {
        let held: Vec<_> = self.live(id).into_iter().filter(|i| i.hold && !i.prepared && i.goal == Goal::Run).collect();
        held.iter().for_each(|i| self.prepare(i.id));
        self.settle();
        held.len()
    }

    /// Plans all deployments without a change of the state.
    pub(crate) fn plan_all(&mut self) -> Plan {
        let all: BTreeSet<_> = self.state.deployments().map(|d| d.id).collect();
        self.plan(&all)
    }

    /// Plans some deployments without a change of the state.
    pub(crate) fn plan(&mut self, dirty: &BTreeSet<DeploymentId>) -> Plan {
        plan(&self.state, dirty, PlanTime::new(self.now, self.leading_since), &mut self.ids)
    }

    /// Plans and applies once. The state machine may skip only actions that earlier actions of the same plan prevent.
    pub(crate) fn step(&mut self) -> Plan {
        let plan = self.plan_all();
        if !plan.actions.is_empty() {
            let Reply::Planned { skipped } = self.apply(Command::Plan { actions: plan.actions.clone() }) else { panic!() };
            if let Some(Action::SetGoal { instance, goal, cause: Some(StopCause::MakesRoom) }) = plan.actions.first() {
                assert_eq!(self.state.instance(*instance).unwrap().goal, *goal, "the first stop of a plan was skipped");
            }
            assert!(skipped as usize <= max_skipped(&plan), "{skipped} actions were skipped: {:#?}", plan.actions);
        }
        plan
    }

    /// Simulates all agents: they run instances, complete jobs, and stop and remove instances as assigned.
    pub(crate) fn run_agents(&mut self) {
        let there = |i: &&Arc<Instance>| self.state.node(i.node).is_some();
        let all: Vec<_> = self.state.instances().filter(there).cloned().collect();
        for instance in all {
            let is_job = self.state.deployment(instance.deployment).is_none_or(|d| d.spec.kind == Kind::Job);
            match (instance.goal, instance.state) {
                (Goal::Run, state) if state < InstanceState::Running && instance.hold => self.prepare(instance.id),
                (Goal::Run, state) if state < InstanceState::Running => self.run(instance.id),
                (Goal::Run, InstanceState::Running | InstanceState::Lost) if is_job => {
                    self.end(instance.id, ExitOutcome::Code(0));
                }
                (Goal::Run, _) | (_, InstanceState::Removed) | (Goal::Stop, InstanceState::Exited) => {}
                (_, InstanceState::Exited) => self.removed(instance.id),
                (_, InstanceState::Assigned) => {
                    let cause = StartFailure::Cancelled;
                    self.end(instance.id, ExitOutcome::NotStarted { cause, message: String::new() });
                }
                (_, _) => self.end(instance.id, ExitOutcome::Signal { signal: 15, oom_killed: false }),
            }
        }
    }

    /// Lets the agents complete all started jobs and remove all deleted ones.
    pub(crate) fn finish_jobs(&mut self) {
        for _ in 0..4 {
            self.run_agents();
            self.settle();
        }
    }

    /// Makes all running instances ready and all their health checks pass.
    pub(crate) fn pass_checks(&mut self) {
        let wanted = |i: &&Arc<Instance>| i.state == InstanceState::Running && i.goal == Goal::Run;
        let all: Vec<_> = self.state.instances().filter(wanted).map(|i| i.id).collect();
        all.into_iter().for_each(|id| self.health(id, true, &[]));
    }

    /// Plans and applies until no action is left. Returns the last plan, which contains the next wake times.
    pub(crate) fn settle(&mut self) -> Plan {
        for _ in 0..10 {
            let plan = self.step();
            if plan.actions.is_empty() && plan.remaining.is_empty() {
                return plan;
            }
        }
        panic!("the planner still returns actions: {:#?}", self.plan_all());
    }

    pub(crate) fn advance(&mut self, span: Span) {
        self.now = self.now + span;
    }

    pub(crate) fn deployment(&self, id: DeploymentId) -> Arc<Deployment> {
        self.state.deployment(id).unwrap().clone()
    }

    pub(crate) fn instances(&self, id: DeploymentId) -> Vec<Arc<Instance>> {
        self.state.instances_of(id).cloned().collect()
    }

    pub(crate) fn live(&self, id: DeploymentId) -> Vec<Arc<Instance>> {
        self.state.instances_of(id).filter(|i| i.state.is_live()).cloned().collect()
    }

    pub(crate) fn claim(&mut self, id: InstanceId) {
        let node = self.state.instance(id).unwrap().node;
        let epoch = self.state.node(node).unwrap().epoch;
        self.apply(Command::Claim { node, epoch, instances: vec![id] });
    }

    /// Claims an instance and reports it as running.
    pub(crate) fn run(&mut self, id: InstanceId) {
        self.claim(id);
        let started_at = Some(self.now);
        self.report(id, InstanceState::Running, started_at, None);
    }

    /// Runs all live instances of a deployment. Processes of workers stay alive for one second.
    pub(crate) fn run_all(&mut self, id: DeploymentId) {
        for instance in self.live(id) {
            self.run(instance.id);
        }
        if self.deployment(id).spec.kind == Kind::Worker {
            self.advance(Span::seconds(1));
        }
        self.settle();
    }

    /// Reports an instance as running, with a start time from the clock of the node.
    pub(crate) fn report_running(&mut self, id: InstanceId, started_at: Timestamp) {
        self.report(id, InstanceState::Running, Some(started_at), None);
    }

    pub(crate) fn end(&mut self, id: InstanceId, outcome: ExitOutcome) {
        self.end_at(id, outcome, self.now);
    }

    /// Reports the end of an instance now, with another time of the end.
    pub(crate) fn end_at(&mut self, id: InstanceId, outcome: ExitOutcome, finished_at: Timestamp) {
        let instance = self.state.instance(id).unwrap();
        let exit = ExitStatus { outcome, started_at: instance.started_at, finished_at, node: instance.node };
        self.report(id, InstanceState::Exited, exit.started_at, Some(exit));
    }

    /// Reports that the agent stopped the instance because of `stop_on_disconnect`.
    pub(crate) fn end_disconnected(&mut self, id: InstanceId, outcome: ExitOutcome) {
        let instance = self.state.instance(id).unwrap().clone();
        let exit = Some(ExitStatus { outcome, started_at: instance.started_at, finished_at: self.now, node: instance.node });
        let of = InstanceReport::new(id, InstanceState::Exited);
        self.send_report(InstanceReport { started_at: instance.started_at, exit, cut_off: true, ..of });
    }

    /// Runs all live instances.
    pub(crate) fn run_everything(&mut self) {
        let all: Vec<_> = self.state.deployments().map(|d| d.id).collect();
        all.into_iter().for_each(|id| self.run_all(id));
    }

    /// Reports an instance as ready.
    pub(crate) fn ready(&mut self, id: InstanceId) {
        self.health(id, true, &[]);
    }

    pub(crate) fn fail_start(&mut self, id: InstanceId, cause: StartFailure) {
        self.claim(id);
        self.end(id, ExitOutcome::NotStarted { cause, message: "simulated failure".to_owned() });
    }

    /// Reports a failed start with its obstacle.
    pub(crate) fn obstruct(&mut self, id: InstanceId, cause: StartFailure, obstacle: Obstacle) {
        self.claim(id);
        let outcome = ExitOutcome::NotStarted { cause, message: "simulated failure".to_owned() };
        let node = self.state.instance(id).unwrap().node;
        let exit = Some(ExitStatus { outcome, started_at: None, finished_at: self.now, node });
        self.send_report(InstanceReport { exit, obstacle: Some(obstacle), ..InstanceReport::new(id, InstanceState::Exited) });
    }

    pub(crate) fn removed(&mut self, id: InstanceId) {
        self.report(id, InstanceState::Removed, None, None);
    }

    /// Reports the results of health checks.
    pub(crate) fn health(&mut self, id: InstanceId, ready: bool, failing: &[u32]) {
        let failing = failing.iter().map(|check| FailingCheck { check: *check, message: "refused".to_owned() }).collect();
        let is_primary = self.state.instance(id).is_some_and(|instance| instance.primary_since.is_some());
        let health = Some(Health { ready, failing, unproven: None, is_primary });
        self.send_report(InstanceReport { health, ..InstanceReport::new(id, InstanceState::Running) });
    }

    fn report(&mut self, id: InstanceId, state: InstanceState, started_at: Option<Timestamp>, exit: Option<ExitStatus>) {
        self.send_report(InstanceReport { started_at, exit, ..InstanceReport::new(id, state) });
    }

    pub(crate) fn send_report(&mut self, report: InstanceReport) {
        let node = self.state.instance(report.instance).unwrap().node;
        self.apply(Command::Report { node, epoch: None, reports: vec![report] });
    }
}

/// Returns the number of actions that the state machine may skip.
///
/// The state machine keeps a ready instance if an earlier action of the same plan stopped its replacement. A failing health check
/// or a lost node can cause this. Of two versions that each give up a ready instance, it also lets only the first one do so.
fn max_skipped(plan: &Plan) -> usize {
    let moves = [StopCause::Superseded, StopCause::MakesRoom];
    let gives_way = |action: &Action| matches!(action, Action::SetGoal { cause: Some(cause), .. } if moves.contains(cause));
    // If a waiting instance finds a node, no other instance has to stop for it.
    let placed = |action: &Action| matches!(action, Action::NotePlacement(note) if note.failure.is_none());
    let changes = |action: &Action| matches!(action, Action::LoseInstance { .. } | Action::SetGoal { .. }) || placed(action);
    let takes = |action: &&Action| changes(action) && !gives_way(action);
    let makes_room = |action: &&Action| matches!(action, Action::SetGoal { cause: Some(StopCause::MakesRoom), .. });
    let later = plan.actions.iter().skip_while(|action| !takes(action) && !makes_room(action)).skip(1);
    // The end of an update deletes the old version, whose status can follow in the same plan.
    let ended = plan.actions.iter().find_map(|action| match action {
        Action::EndRollout { deployment, phase: ring_state::RolloutPhase::Completed, .. } => Some(deployment),
        _ => None,
    });
    let is_late =
        |action: &Action| matches!(action, Action::SetStatus { deployment, .. } if ended.is_some_and(|new| new < deployment));
    later.filter(|action| gives_way(action)).count() + usize::from(plan.actions.iter().any(is_late))
}

/// Returns true if a delay is at most 20 % shorter than the policy requires.
pub(crate) fn is_jittered(pause: Span, policy: Span) -> bool {
    pause <= policy && pause.0 >= policy.0 * 4 / 5
}

pub(crate) fn creates(plan: &Plan) -> usize {
    plan.actions.iter().filter(|action| matches!(action, Action::CreateInstance { .. })).count()
}
