//! Workers with named volumes, and the steps of the leader for their transfers.

use std::sync::Arc;

use ring_state::{ApplyDeployment, Command, Reply, Transfer, TransferCommand, TransferWork, Volume};
use ring_types::{DeploymentId, MountSpec, NodeId, Span, Specification, TransferId, TransferPhase, VolumeId, VolumeKind};

use crate::data_world::mount;
use crate::world::{World, gated, name};

pub(crate) fn members(replicas: u32, image: &str) -> Specification {
    Specification {
        volumes: vec![MountSpec { per_replica: true, ..mount(VolumeKind::Volume, "data") }],
        ..gated("db", replicas, image)
    }
}

pub(crate) fn single(volumes: &[&str]) -> Specification {
    Specification { volumes: volumes.iter().map(|source| mount(VolumeKind::Volume, source)).collect(), ..gated("db", 1, "v1") }
}

#[track_caller]
pub(crate) fn assert_refused<T: std::fmt::Debug>(result: Result<T, String>, part: &str) {
    let message = result.unwrap_err();
    assert!(message.contains(part), "{message}");
}

impl World {
    pub(crate) fn running(spec: Specification, nodes: u32) -> Self {
        let mut world = Self::with_nodes(nodes);
        world.deploy(spec).unwrap();
        world.run_for(15);
        world
    }

    pub(crate) fn attempt(&mut self, command: impl Into<Command>) -> Result<(), String> {
        if let Reply::Refused(refusal) = self.apply(command.into()) { Err(refusal.to_string()) } else { Ok(()) }
    }

    /// Applies a deployment together with its volumes.
    pub(crate) fn deploy(&mut self, spec: Specification) -> Result<(), String> {
        let volumes = spec.named_volumes().map(|(_, name)| (name.to_string(), VolumeId(self.new_uuid()))).collect();
        let deployments =
            vec![ApplyDeployment { volumes, ..ApplyDeployment::new(DeploymentId(self.new_uuid()), Arc::new(spec)) }];
        let rollout_deadline = Some(Span::seconds(30));
        self.attempt(Command::Apply {
            namespaces: Vec::new(),
            configs: Vec::new(),
            deployments,
            force: false,
            rollout_deadline,
            secrets: Vec::new(),
        })
    }

    pub(crate) fn named_volume(&self, volume: &str) -> Arc<Volume> {
        self.state.volume_named(&name("ns"), &name(volume)).unwrap().clone()
    }

    pub(crate) fn holder(&self, volume: &str) -> NodeId {
        self.named_volume(volume).node.unwrap()
    }

    pub(crate) fn idle_node(&self) -> NodeId {
        self.state.nodes().find(|node| self.state.instances_on(node.id).next().is_none()).unwrap().id
    }

    pub(crate) fn start_transfer(&mut self, volume: &str, node: NodeId, work: TransferWork) -> Result<TransferId, String> {
        let id = TransferId(self.new_uuid());
        self.attempt(TransferCommand::Start { id, namespace: name("ns"), name: name(volume), node, work }).map(|()| id)
    }

    pub(crate) fn start_move(&mut self, volume: &str, node: NodeId) -> Result<TransferId, String> {
        self.start_transfer(volume, node, TransferWork::Move { source: self.holder(volume), max_downtime: Span::seconds(120) })
    }

    pub(crate) fn enter(&mut self, id: TransferId, phase: TransferPhase) -> Result<(), String> {
        self.attempt(TransferCommand::Advance { id, phase })
    }

    /// Enters the phases, and lets the agents act after each one.
    pub(crate) fn pass(&mut self, id: TransferId, phases: &[TransferPhase]) {
        for phase in phases {
            self.enter(id, *phase).unwrap();
            self.run_for(4);
        }
    }

    pub(crate) fn fail_transfer(&mut self, id: TransferId) -> Result<(), String> {
        self.attempt(TransferCommand::Fail { id, message: "the disk is full".into() })
    }

    pub(crate) fn transfer(&self, id: TransferId) -> Arc<Transfer> {
        self.state.transfer(id).unwrap().clone()
    }
}
