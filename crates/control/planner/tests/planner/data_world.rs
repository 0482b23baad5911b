//! Agents that keep track of the data of each slot, and check after each step that it has at most one writer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_state::{Command, Instance, InstanceReport, NodeUpdate, Refusal, Reply};
use ring_types::{
    DeploymentId, ExitOutcome, Goal, InstanceState, MountSpec, NodeId, Permission, Span, Specification, StartFailure,
    VolumeDriver, VolumeKind,
};

use crate::world::{World, gated, name};

pub(crate) fn mount(kind: VolumeKind, source: &str) -> MountSpec {
    MountSpec {
        kind,
        source: source.to_owned(),
        destination: format!("/data/{}", source.replace('/', "")),
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadWrite,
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

/// The worker `db` with a writable host folder.
pub(crate) fn with_folder(replicas: u32, image: &str) -> Specification {
    Specification { volumes: vec![mount(VolumeKind::Bind, "/srv/db")], ..gated("db", replicas, image) }
}

impl World {
    /// Runs planner and agents for this number of seconds. Returns the lowest number of ready instances of `db`.
    ///
    /// Images that start with `volume` declare one. Those that end with `broken` never become ready.
    pub(crate) fn run_for(&mut self, seconds: u64) -> u32 {
        let mut lowest = u32::MAX;
        for _ in 0..seconds {
            self.settle();
            lowest = lowest.min(self.ready_count());
            self.advance(Span(1));
            let reachable: Vec<_> = self.state.instances().filter(|i| self.state.is_reachable(i)).cloned().collect();
            for instance in reachable {
                self.act(&instance);
                self.check_writers();
            }
            self.advance(Span(999));
        }
        self.settle();
        lowest
    }

    fn act(&mut self, instance: &Instance) {
        let deployment = self.deployment(instance.deployment);
        match (instance.goal, instance.state) {
            (Goal::Run, state) if state < InstanceState::Running && instance.hold => self.prepare(instance.id),
            (Goal::Run, state) if state < InstanceState::Running => {
                self.claim(instance.id);
                let kept = self.state.volume_home(&deployment, instance.slot).map(|home| home.volumes.clone());
                let new =
                    deployment.spec.image.starts_with("volume").then(|| ("/var/lib/db".to_owned(), instance.id.to_string()));
                let volumes = kept.filter(|kept| !kept.is_empty()).unwrap_or_else(|| new.into_iter().collect());
                let running = InstanceReport::new(instance.id, InstanceState::Running);
                self.send_report(InstanceReport { started_at: Some(self.now), volumes, ..running });
            }
            (Goal::Run, InstanceState::Running) if !deployment.spec.image.ends_with("broken") => self.ready(instance.id),
            (Goal::Run, _) | (_, InstanceState::Removed) | (Goal::Stop, InstanceState::Exited) => {}
            (_, InstanceState::Exited) if self.state.holds_files(instance) => {}
            (_, InstanceState::Exited) => self.removed(instance.id),
            (_, state) if state < InstanceState::Running => {
                self.end(instance.id, ExitOutcome::NotStarted { cause: StartFailure::Cancelled, message: String::new() });
            }
            (_, _) => self.end(instance.id, ExitOutcome::Code(0)),
        }
    }

    /// Lost instances count, because their processes may still run.
    fn check_writers(&self) {
        let mut written = BTreeSet::new();
        // An instance that is lost on hold has never been allowed to start.
        for instance in
            self.state.instances().filter(|i| !i.hold && matches!(i.state, InstanceState::Running | InstanceState::Lost))
        {
            let spec = &self.deployment(instance.deployment).spec;
            let folders = spec.data_folders().map(|mount| format!("{} of slot {}", mount.source, instance.slot));
            let named = spec
                .volumes
                .iter()
                .filter_map(|mount| mount.volume_of_slot(instance.slot))
                .map(|name| format!("{name} of {}", spec.name));
            for data in folders.chain(named).chain(instance.volumes.values().cloned()).filter(|_| !instance.process_ended) {
                assert!(written.insert((instance.node, data.clone())), "{data} has two writers");
            }
        }
    }

    fn ready_count(&self) -> u32 {
        self.state.deployments_named(&name("ns"), &name("db")).map(|d| self.state.serving_count(d)).sum()
    }

    /// The id of the current version of `db`.
    pub(crate) fn db(&self) -> DeploymentId {
        self.state.deployment_named(&name("ns"), &name("db")).unwrap().id
    }

    /// The running instances of the current version of `db`, by slot.
    pub(crate) fn slots(&self) -> BTreeMap<u32, Arc<Instance>> {
        let running = self.live(self.db()).into_iter().filter(|i| i.state == InstanceState::Running && i.goal == Goal::Run);
        running.map(|i| (i.slot, i)).collect()
    }

    /// The node and the anonymous volumes of each running slot of `db`.
    pub(crate) fn data(&self) -> BTreeMap<u32, (NodeId, Vec<String>)> {
        self.slots().into_iter().map(|(slot, i)| (slot, (i.node, i.volumes.values().cloned().collect()))).collect()
    }

    pub(crate) fn message(&self) -> String {
        self.deployment(self.db()).message.clone()
    }

    pub(crate) fn start_empty(&mut self, slot: Option<u32>) -> Result<(), Refusal> {
        match self.apply(Command::StartDeployment { id: self.db(), empty: true, slot, missing: Vec::new(), intact: Vec::new() }) {
            Reply::Refused(refusal) => Err(refusal),
            _ => Ok(()),
        }
    }

    pub(crate) fn drain_within(&mut self, node: NodeId, seconds: u64) {
        self.apply(Command::UpdateNode(NodeUpdate { drain: Some(Span::seconds(seconds)), ..NodeUpdate::new(node) }));
    }

    pub(crate) fn set_schedulable(&mut self, node: NodeId, schedulable: bool) {
        self.apply(Command::UpdateNode(NodeUpdate { schedulable: Some(schedulable), ..NodeUpdate::new(node) }));
    }
}
