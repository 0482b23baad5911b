//! Test data: a state with one node and two claimed instances of one deployment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_state::{Action, ApplyDeployment, Bootstrap, Command, EnrolNode, Entry, InstanceReport, RowKey, State};
use ring_types::{
    ClusterId, DeploymentId, Epoch, InstanceId, InstanceState, Kind, Name, NodeCapacity, NodeId, NodeInfo, RequestId, Revision,
    RuntimeKind, RuntimeReport, Specification, Timestamp, UserId,
};
use uuid::Uuid;

pub(crate) const NODE: NodeId = NodeId(Uuid::from_u128(1));
pub(crate) const DEPLOYMENT: DeploymentId = DeploymentId(Uuid::from_u128(2));

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn instance(number: u32) -> InstanceId {
    InstanceId(Uuid::from_u128(10 + u128::from(number)))
}

pub(crate) fn run(state: &mut State, command: Command) -> BTreeSet<RowKey> {
    let entry = Entry { at: Timestamp(1), request: RequestId::NONE, command };
    let revision = Revision(state.revision().0 + 1);
    state.apply(revision, &entry).rows.into_iter().collect()
}

/// A state with two claimed instances on one node.
pub(crate) fn cluster() -> State {
    cluster_with(|_| {})
}

/// As [`cluster`], with a changed specification.
pub(crate) fn cluster_with(change: impl FnOnce(&mut Specification)) -> State {
    let mut state = State::default();
    let bootstrap = Bootstrap {
        cluster: ClusterId(Uuid::from_u128(3)),
        ca_certificate: String::new(),
        ca_key_sealed: Vec::new(),
        data_key_sealed: Vec::new(),
        member_name: name("c"),
        address: String::new(),
        api_address: String::new(),
        admin: UserId(Uuid::from_u128(4)),
        admin_password_hash: String::new(),
    };
    run(&mut state, Command::Bootstrap(bootstrap));
    let enrol = EnrolNode { token: None, node: NODE, name: name("n"), member: None, labels: BTreeMap::new() };
    run(&mut state, Command::EnrolNode(enrol));
    let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
    let capacity = NodeCapacity { cpu: ring_types::Cpu(4000), memory: ring_types::Memory(1 << 30) };
    let info = NodeInfo { capacity, runtimes, gpus: vec!["0".to_owned(), "1".to_owned()], ..NodeInfo::default() };
    run(&mut state, Command::RegisterNode { node: NODE, boot: RequestId(Uuid::from_u128(5)), info });
    let mut spec =
        Specification { replicas: 2, ..Specification::new(name("ns"), name("w"), Kind::Worker, RuntimeKind::Docker, "app:1") };
    change(&mut spec);
    let deployments = vec![ApplyDeployment::new(DEPLOYMENT, Arc::new(spec))];
    let (namespaces, configs) = (Vec::new(), Vec::new());
    run(
        &mut state,
        Command::Apply { namespaces, configs, deployments, force: false, rollout_deadline: None, secrets: Vec::new() },
    );
    let create = |slot| Action::CreateInstance {
        id: instance(slot),
        deployment: DEPLOYMENT,
        slot,
        attempt: 1,
        node: NODE,
        restart: false,
        hold: false,
    };
    run(&mut state, Command::Plan { actions: vec![create(0), create(1)] });
    run(&mut state, Command::Claim { node: NODE, epoch: Epoch(1), instances: vec![instance(0), instance(1)] });
    state
}

pub(crate) fn report(state: &mut State, number: u32, reached: InstanceState, digest: Option<&str>) -> BTreeSet<RowKey> {
    let report = InstanceReport::new(instance(number), reached);
    let report = InstanceReport { image_digest: digest.map(str::to_owned), ..report };
    run(state, Command::Report { node: NODE, epoch: Some(Epoch(1)), reports: vec![report] })
}
