//! A small cluster state, to which the fuzz targets apply their input.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_planner::{IdSource, PlanTime, plan};
use ring_state::{Action, ApplyDeployment, Command, EnrolNode, Entry, InstanceReport, State};
use ring_types::{
    Cpu, DeploymentId, Epoch, InstanceId, Kind, Memory, Name, NodeCapacity, NodeId, NodeInfo, RequestId, Revision, RuntimeKind,
    RuntimeReport, Specification, Timestamp,
};
use uuid::Uuid;

/// The only instance.
pub const INSTANCE: InstanceId = InstanceId(Uuid::from_u128(3));
const NODE: NodeId = NodeId(Uuid::from_u128(1));
const DEPLOYMENT: DeploymentId = DeploymentId(Uuid::from_u128(2));

/// A state with one node and one instance of a worker.
pub struct World {
    /// The current state.
    pub state: State,
}

impl World {
    /// Creates the state, with an instance that its node has claimed.
    pub fn new() -> Self {
        let mut world = Self { state: State::default() };
        let (Ok(node), Ok(namespace), Ok(web)) = (Name::new("n"), Name::new("ns"), Name::new("web")) else { return world };
        world.apply(Command::EnrolNode(EnrolNode { token: None, node: NODE, name: node, member: None, labels: BTreeMap::new() }));
        let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
        let capacity = NodeCapacity { cpu: Cpu(4000), memory: Memory(1 << 30) };
        world.register(Some(NodeInfo { capacity, runtimes, ..NodeInfo::default() }));
        let spec = Specification::new(namespace, web, Kind::Worker, RuntimeKind::Docker, "img");
        let deployments = vec![ApplyDeployment::new(DEPLOYMENT, Arc::new(spec))];
        let (namespaces, configs, rollout_deadline) = (Vec::new(), Vec::new(), None);
        world.apply(Command::Apply { namespaces, configs, deployments, force: false, rollout_deadline, secrets: Vec::new() });
        let (id, deployment, node) = (INSTANCE, DEPLOYMENT, NODE);
        let create = Action::CreateInstance { id, deployment, slot: 0, attempt: 1, node, restart: false, hold: false };
        world.apply(Command::Plan { actions: vec![create] });
        world.claim(1, vec![INSTANCE]);
        world
    }

    /// Applies one more log entry.
    pub fn apply(&mut self, command: Command) {
        let index = Revision(self.state.revision().0 + 1);
        let at = Timestamp(1_000_000 + index.0 as i64);
        self.state.apply(index, &Entry { at, request: RequestId::NONE, command });
    }

    /// Registers the agent of the node.
    pub fn register(&mut self, info: Option<NodeInfo>) {
        if let Some(info) = info {
            self.apply(Command::RegisterNode { node: NODE, boot: RequestId(Uuid::from_u128(9)), info });
        }
    }

    /// Claims instances for the node.
    pub fn claim(&mut self, epoch: u64, instances: Vec<InstanceId>) {
        self.apply(Command::Claim { node: NODE, epoch: Epoch(epoch), instances });
    }

    /// Reports observed states of instances.
    pub fn report(&mut self, reports: Vec<InstanceReport>) {
        self.apply(Command::Report { node: NODE, epoch: None, reports });
    }

    /// Checks that the planner accepts the state, and that its plan can be applied.
    pub fn check(&mut self) {
        struct Ids(u128);
        impl IdSource for Ids {
            fn instance(&mut self) -> InstanceId {
                self.0 += 1;
                InstanceId(Uuid::from_u128(self.0))
            }
        }
        let all = self.state.deployments().map(|deployment| deployment.id).collect();
        let when = PlanTime::new(Timestamp(2_000_000), Timestamp(0));
        let planned = plan(&self.state, &all, when, &mut Ids(1 << 64));
        self.apply(Command::Plan { actions: planned.actions });
    }
}
