//! Simulates clients that apply, scale, update, restart, roll back and delete. Without a reply, they repeat the request with the
//! same id.

use std::sync::Arc;

use ring_state::{Action, ApplyDeployment, Command, MigrationRequest, NodeUpdate, Rebalance, ReplaceDeployment, State};
use ring_types::{
    Autoscale, CheckAction, CheckSpec, DependencySpec, DeploymentId, Kind, MountSpec, Name, OnNodeLoss, Permission, Prerequisite,
    Probe, RequestId, RestartPolicy, RuntimeKind, Span, Specification, UpdateOrder, UpdateParallelism, UpdatePolicy,
    VolumeDriver, VolumeId, VolumeKind,
};

use super::control::Origin;
use super::run::{Event, Sim};
use super::secrets;

/// The highest number of deployments at the same time.
const MAX_DEPLOYMENTS: usize = 14;

/// The deadline of all rolling updates. It is short, so that updates can fail during the simulation.
const DEADLINE: Span = Span(15_000);

/// The image that never becomes ready.
pub(crate) const NEVER_READY_IMAGE: &str = "image:bad";

/// The state of the clients.
#[derive(Default)]
pub(crate) struct Clients {
    made: u32,
}

impl Sim {
    pub(crate) fn client_acts(&mut self) {
        if !self.chaos {
            return;
        }
        let pause = self.rng.range(100, 1500) * self.options.pace;
        self.after(pause, Event::Client);
        let all: Vec<_> = self.control.tip().deployments().map(|deployment| deployment.id).collect();
        let deletes = all.len() >= MAX_DEPLOYMENTS || self.rng.chance(25);
        let request = RequestId(self.rng.uuid());
        if self.rng.chance(8) {
            self.operator_acts(request);
            return;
        }
        if self.rng.chance(6) {
            self.secret_changes();
            return;
        }
        if self.broken.is_enabled && self.rng.chance(6) {
            self.start_some_slot_empty();
            return;
        }
        if deletes {
            let Some(id) = self.rng.pick(&all).copied() else { return };
            self.propose(Origin::Client, request, Command::DeleteDeployments { ids: vec![id] });
            return;
        }
        if self.rng.chance(if self.broken.is_enabled { 25 } else { 12 }) {
            let Some(id) = self.rng.pick(&all).copied() else { return };
            let successor = DeploymentId(self.rng.uuid());
            let succession = ReplaceDeployment { id, successor, rollout_deadline: Some(DEADLINE) };
            let back = self.rng.chance(50);
            let command = if back { Command::RollbackDeployment } else { Command::RestartDeployment };
            self.propose(Origin::Client, request, command(succession));
            return;
        }
        let is_database = self.broken.is_enabled && self.rng.chance(50);
        let Some(spec) = (if is_database { self.some_database() } else { self.some_spec() }) else { return };
        let volumes = spec.named_volumes().map(|(_, name)| (name.to_string(), VolumeId(self.rng.uuid()))).collect();
        let one = ApplyDeployment::new(DeploymentId(self.rng.uuid()), Arc::new(spec));
        let deployments = vec![ApplyDeployment { volumes, ..one }];
        let force = self.rng.chance(10);
        self.propose(
            Origin::Client,
            request,
            Command::Apply {
                namespaces: Vec::new(),
                configs: Vec::new(),
                deployments,
                force,
                rollout_deadline: Some(DEADLINE),
                secrets: Vec::new(),
            },
        );
    }

    /// Drains a node, ends a drain, or starts a rebalance.
    fn operator_acts(&mut self, request: RequestId) {
        if self.rng.chance(40) {
            self.rebalance(request);
            return;
        }
        let nodes: Vec<_> = self.control.tip().nodes().map(|node| node.id).collect();
        let Some(node) = self.rng.pick(&nodes).copied() else { return };
        let drain = self.rng.chance(50).then(|| Span(self.rng.range(0, 20_000)));
        let schedulable = drain.is_none().then_some(true);
        self.record_event(|| format!("node {node}: drain {drain:?}"));
        self.propose(
            Origin::Client,
            request,
            Command::UpdateNode(NodeUpdate {
                node,
                labels: None,
                schedulable,
                drain,
                lost: false,
                until_return: false,
                shutdown: false,
                admit: false,
            }),
        );
    }

    fn rebalance(&mut self, request: RequestId) {
        let planned = ring_planner::rebalance(self.control.tip());
        let moves: Vec<_> = planned.iter().map(|one| MigrationRequest { instance: one.instance, to: one.to }).collect();
        self.record_event(|| format!("rebalance: {moves:?}"));
        let within = Span(self.rng.range(1000, 60_000));
        self.propose(Origin::Client, request, Command::Rebalance(Rebalance { moves, within }));
    }

    /// Starts another rebalance.
    pub(crate) fn request_rebalance(&mut self) {
        let request = RequestId(self.rng.uuid());
        self.rebalance(request);
    }

    /// Ends all drains and creates the secret that some jobs need.
    pub(crate) fn end_drains(&mut self) {
        self.secret_exists();
        let nodes: Vec<_> = self.control.tip().nodes().map(|node| node.id).collect();
        for node in nodes {
            let request = RequestId(self.rng.uuid());
            let update = NodeUpdate {
                node,
                labels: None,
                schedulable: Some(true),
                drain: None,
                lost: false,
                until_return: false,
                shutdown: false,
                admit: false,
            };
            self.propose(Origin::Client, request, Command::UpdateNode(update));
        }
    }

    fn some_spec(&mut self) -> Option<Specification> {
        let kind = if self.rng.chance(60) { Kind::Job } else { Kind::Worker };
        // Workers share a few names, so that they are scaled and replaced. Most jobs have their own name.
        let name = match kind {
            Kind::Worker => format!("worker-{}", self.rng.range(0, 5).min(3)),
            Kind::Job if self.rng.chance(20) => "job-again".to_owned(),
            Kind::Job => {
                self.clients.made += 1;
                format!("job-{}", self.clients.made)
            }
        };
        let mut spec = Specification::new(Name::new("ns").ok()?, Name::new(&name).ok()?, kind, RuntimeKind::Docker, "image");
        spec.replicas = if kind == Kind::Worker { self.rng.range(0, 5) as u32 } else { 1 };
        // With `keep`, a worker that has never started is replaced at once. So only one has it, and the others get updates.
        spec.keep_anonymous = name == "worker-2";
        // This worker has a local volume, so it has to wait for its node.
        if name == "worker-2" {
            spec.volumes = vec![read_only_volume()];
        }
        // This worker has `stop_on_disconnect`, so it never runs twice. Its replacement takes long, so it is rarely replaced.
        if name == "worker-3" {
            "image:1".clone_into(&mut spec.image);
            (spec.stop_on_disconnect, spec.stop_grace) = (Some(Span(5000)), Span(1000));
            spec.restart = RestartPolicy { backoff: Span(200), max_backoff: Span(5000), ..RestartPolicy::default() };
            return Some(spec);
        }
        let image = ["image:1", "image:1", "image:1", "image:2", "image:2", NEVER_READY_IMAGE][self.rng.range(0, 6) as usize];
        image.clone_into(&mut spec.image);
        if kind == Kind::Worker && self.rng.chance(80) {
            spec.health_checks = self.some_checks();
        }
        if kind == Kind::Worker {
            spec.update = self.some_update_policy();
        }
        spec.depends_on = self.some_dependencies(&name);
        if name == "worker-1" && self.rng.chance(80) {
            spec.autoscale = Some(Autoscale { min: 1, max: 4, target_cpu: 50 });
        }
        let max = if self.rng.chance(30) { 5 } else { RestartPolicy::UNLIMITED };
        spec.restart = RestartPolicy { max, backoff: Span(200), max_backoff: Span(5000) };
        spec.on_node_loss = match self.rng.range(0, 6) {
            0 => OnNodeLoss::Wait,
            1 => OnNodeLoss::Fail,
            2 => OnNodeLoss::Reschedule,
            _ => spec.on_node_loss,
        };
        if kind == Kind::Job {
            spec.environment.extend(self.rng.chance(20).then(secrets::variable));
            spec.retries = if self.rng.chance(50) { self.rng.range(1, 4) as u32 } else { 0 };
            // Some jobs exceed this timeout.
            spec.timeout = self.rng.chance(40).then(|| Span(self.rng.range(500, 12_000)));
        }
        Some(spec)
    }
}

fn read_only_volume() -> MountSpec {
    let (kind, driver, permission) = (VolumeKind::Volume, VolumeDriver::Local, Permission::ReadOnly);
    let (source, destination) = ("data".to_owned(), "/data".to_owned());
    MountSpec {
        kind,
        source,
        destination,
        key: None,
        driver,
        permission,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }
}

impl Sim {
    /// Returns a policy for some workers. The others keep the default pace.
    pub(crate) fn some_update_policy(&mut self) -> Option<UpdatePolicy> {
        if !self.rng.chance(35) {
            return None;
        }
        let parallelism = if self.rng.chance(70) {
            UpdateParallelism::Count(self.rng.range(1, 4) as u32)
        } else {
            UpdateParallelism::Percent(self.rng.range(1, 101) as u32)
        };
        let order = if self.rng.chance(35) { UpdateOrder::StopFirst } else { UpdateOrder::StartFirst };
        let deadline = self.rng.chance(30).then(|| Span(self.rng.range(12_000, 18_000)));
        Some(UpdatePolicy { parallelism, order, deadline, ..UpdatePolicy::default() })
    }

    /// Returns dependencies for a few deployments. Cycles are possible, and the state machine rejects them.
    fn some_dependencies(&mut self, name: &str) -> Vec<DependencySpec> {
        if !self.rng.chance(15) {
            return Vec::new();
        }
        let last = self.clients.made.saturating_sub(1);
        let on = ["worker-0".to_owned(), "worker-1".to_owned(), "job-again".to_owned(), format!("job-{last}")];
        let on = on[self.rng.range(0, 4) as usize].clone();
        let condition =
            if on.starts_with("job") && self.rng.chance(70) { Prerequisite::Completed } else { Prerequisite::Running };
        if on == name { Vec::new() } else { vec![DependencySpec { deployment: on, condition, restart: false }] }
    }

    /// Returns a readiness check, another check, or both.
    fn some_checks(&mut self) -> Vec<CheckSpec> {
        let action = |rng: &mut super::rng::Rng| match rng.range(0, 6) {
            0 => CheckAction::Stop,
            1 | 2 => CheckAction::Alert,
            _ => CheckAction::Restart,
        };
        let check = |readiness, on_failure| CheckSpec { readiness, on_failure, ..readiness_check() };
        match self.rng.range(0, 4) {
            0 => vec![check(false, action(&mut self.rng))],
            1 => vec![check(true, action(&mut self.rng)), check(false, action(&mut self.rng))],
            _ => vec![check(true, action(&mut self.rng))],
        }
    }
}

/// Returns a readiness check whose failures only cause events.
pub(crate) fn readiness_check() -> CheckSpec {
    CheckSpec {
        kind: Probe::Tcp { port: 80 },
        interval: Span(500),
        timeout: Span(500),
        threshold: 1,
        on_failure: CheckAction::Alert,
        readiness: true,
        min_healthy_time: Span(1000),
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    }
}

/// Returns the deployment of an action.
pub(crate) fn deployment_of(state: &State, action: &Action) -> Option<DeploymentId> {
    let of = |instance| state.instance(instance).map(|instance| instance.deployment);
    match action {
        Action::CreateInstance { deployment, .. }
        | Action::SetStatus { deployment, .. }
        | Action::ForgiveRestarts { deployment }
        | Action::NoteRollout { deployment, .. }
        | Action::StepCanary { deployment, .. }
        | Action::EndRollout { deployment, .. }
        | Action::ForgetDeployment { deployment }
        | Action::ExpireJob { deployment }
        | Action::AdvanceSchedule { deployment, .. }
        | Action::Autoscale { deployment, .. } => Some(*deployment),
        Action::ExpireRun { deployment } => {
            let run = state.deployment(*deployment)?;
            state.deployment_named(&run.spec.namespace, run.manifest_name()).map(|job| job.id)
        }
        Action::NotePlacement(note) => Some(note.deployment),
        Action::SetGoal { instance, .. }
        | Action::LoseInstance { instance }
        | Action::ForgetInstance { instance }
        | Action::DropMove { instance }
        | Action::ReleaseInstance { instance }
        | Action::ForgiveInstance { instance } => of(*instance),
    }
}
