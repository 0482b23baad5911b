//! Builds the rows and the tail of an older format. The current rules compute the rows, and a test then edits them.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message as _;
use prost::bytes::Bytes;
use ring_state::{
    Action, ApplyDeployment, Bootstrap, Command, Deployment, EnrolNode, Entry, FormatRow, InstanceReport, Row, State, Table,
};
use ring_types::{
    ClusterId, Cpu, DataFormat, DeploymentId, DeploymentStatus, Epoch, InstanceId, InstanceState, Kind, Memory, MountSpec, Name,
    NodeCapacity, NodeId, NodeInfo, Permission, RequestId, Revision, RuntimeKind, RuntimeReport, Specification, Timestamp,
    UserId, VolumeDriver, VolumeId, VolumeKind,
};
use uuid::Uuid;

use crate::Wire;
use crate::migrate::old_entry::{RaisingCommand, RaisingEntry, kind_of};
use crate::migrate::{MigrateError, Migrated, migrate};
use crate::rows::encode_row;
use crate::state::v1 as wire;

pub(super) const ADMIN: UserId = UserId(Uuid::from_u128(1));
pub(super) const NODE: NodeId = NodeId(Uuid::from_u128(1));
pub(super) const DEPLOYMENT: DeploymentId = DeploymentId(Uuid::from_u128(1));
pub(super) const INSTANCE: InstanceId = InstanceId(Uuid::from_u128(1));
pub(super) const VOLUME: VolumeId = VolumeId(Uuid::from_u128(1));

pub(super) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(super) fn job() -> Specification {
    Specification::new(name("ns"), name("app"), Kind::Job, RuntimeKind::Docker, "app:1")
}

pub(super) fn worker(replicas: u32) -> Specification {
    Specification { replicas, ..Specification::new(name("ns"), name("app"), Kind::Worker, RuntimeKind::Docker, "app:1") }
}

/// A single replica with one writable mount.
pub(super) fn mounting(kind: VolumeKind, source: &str) -> Specification {
    let mount = MountSpec {
        kind,
        source: source.to_owned(),
        destination: "/data".to_owned(),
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
    };
    Specification { volumes: vec![mount], ..worker(1) }
}

pub(super) struct OldCluster {
    /// The state after the tail under the current rules, without paused nodes.
    pub(super) state: State,
    pub(super) rows: Vec<(u8, Vec<u8>)>,
    pub(super) tail: Vec<(Revision, Bytes)>,
    /// The format of the agents that register.
    pub(super) agents: DataFormat,
    format: DataFormat,
    revision_of_rows: Revision,
}

impl OldCluster {
    /// The rows have one registered node, and the tail is empty.
    pub(super) fn new(format: u32) -> Self {
        let mut old = Self::without_rows(format);
        old.write_rows();
        old
    }

    /// The same cluster, all of which is still in the tail.
    pub(super) fn without_rows(format: u32) -> Self {
        let format = DataFormat(format);
        let mut old = Self {
            state: State::default(),
            rows: Vec::new(),
            tail: Vec::new(),
            agents: format,
            format,
            revision_of_rows: Revision(0),
        };
        old.run(Command::Bootstrap(Bootstrap {
            cluster: ClusterId(Uuid::from_u128(9)),
            ca_certificate: String::new(),
            ca_key_sealed: Vec::new(),
            data_key_sealed: Vec::new(),
            member_name: name("c1"),
            address: String::new(),
            api_address: String::new(),
            admin: ADMIN,
            admin_password_hash: String::new(),
        }));
        old.enrol(1);
        old.register(NodeInfo::default());
        old
    }

    /// Replaces the tail by its rows.
    pub(super) fn write_rows(&mut self) {
        let old_form = |row| match row {
            Row::Level(_) => Row::Level(FormatRow { format: self.format }),
            Row::Node(mut node) => {
                Arc::make_mut(&mut node).info.format = self.agents;
                Row::Node(node)
            }
            other => other,
        };
        let exists = |row: &Row| self.format >= DataFormat(5) || row.key().table() != Table::SlotHome;
        self.rows =
            self.state.rows().filter(exists).map(old_form).map(|row| (row.key().table() as u8, encode_row(&row))).collect();
        self.revision_of_rows = self.state.revision();
        self.tail.clear();
    }

    /// Adds an entry to the tail. Each one is a second after the last.
    pub(super) fn run(&mut self, command: Command) -> Revision {
        let revision = self.state.revision().next();
        let entry = Entry { at: Timestamp(revision.0 as i64 * 1000), request: RequestId::NONE, command };
        self.state.apply(revision, &entry);
        let mut message = entry.to_wire();
        match message.command.as_mut().and_then(kind_of) {
            Some(wire::command::Kind::Bootstrap(bootstrap)) => bootstrap.format = self.format.0,
            Some(wire::command::Kind::RegisterNode(register)) => register.info.as_mut().unwrap().format = self.agents.0,
            _ => {}
        }
        self.tail.push((revision, message.encode_to_vec().into()));
        revision
    }

    /// Adds the entry by which a running cluster reached another format.
    pub(super) fn raise(&mut self, format: u32) {
        self.run(Command::Plan { actions: Vec::new() });
        let command = Some(RaisingCommand { raise_level: Some(wire::ClusterLevel { format }) });
        self.tail.last_mut().unwrap().1 = RaisingEntry { command }.encode_to_vec().into();
    }

    pub(super) fn enrol(&mut self, number: u128) {
        let node = NodeId(Uuid::from_u128(number));
        self.run(Command::EnrolNode(EnrolNode { token: None, node, name: name("n"), member: None, labels: BTreeMap::new() }));
    }

    /// Registers [`NODE`] with Docker and some capacity.
    pub(super) fn register(&mut self, info: NodeInfo) {
        let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
        let info = NodeInfo { capacity: NodeCapacity { cpu: Cpu(4000), memory: Memory(1 << 30) }, runtimes, ..info };
        self.run(Command::RegisterNode { node: NODE, boot: RequestId(Uuid::from_u128(1)), info });
    }

    /// A volume `data` of the specification gets the id [`VOLUME`].
    pub(super) fn apply(&mut self, id: DeploymentId, spec: Specification) {
        let volumes = [("data".to_owned(), VOLUME)].into();
        self.run(Command::apply_deployments(vec![ApplyDeployment { volumes, ..ApplyDeployment::new(id, Arc::new(spec)) }]));
    }

    /// Creates [`DEPLOYMENT`], and places [`INSTANCE`] on [`NODE`].
    pub(super) fn place(&mut self, spec: Specification) {
        self.apply(DEPLOYMENT, spec);
        let create = Action::CreateInstance {
            id: INSTANCE,
            deployment: DEPLOYMENT,
            slot: 0,
            attempt: 1,
            node: NODE,
            restart: false,
            hold: false,
        };
        self.run(Command::Plan { actions: vec![create] });
    }

    /// Like [`Self::place`], and the instance runs.
    pub(super) fn start(&mut self, spec: Specification) {
        self.place(spec);
        self.claim(INSTANCE);
        self.report(InstanceReport::new(INSTANCE, InstanceState::Running));
    }

    pub(super) fn claim(&mut self, instance: InstanceId) -> Revision {
        self.run(Command::Claim { node: NODE, epoch: Epoch(1), instances: vec![instance] })
    }

    pub(super) fn report(&mut self, report: InstanceReport) {
        self.run(Command::Report { node: NODE, epoch: Some(Epoch(1)), reports: vec![report] });
    }

    /// Sets the status of [`DEPLOYMENT`] without a verdict, as a leader below format 6 does.
    pub(super) fn set_status(&mut self, status: DeploymentStatus) {
        let action = Action::SetStatus {
            deployment: DEPLOYMENT,
            status,
            reason: None,
            message: String::new(),
            conditions: Vec::new(),
            exit: None,
            verdict: None,
        };
        self.run(Command::Plan { actions: vec![action] });
    }

    pub(super) fn try_migrate(&self) -> Result<Migrated, MigrateError> {
        migrate(self.revision_of_rows, self.rows.clone(), self.tail.clone())
    }

    /// Expects that no entry is refused.
    pub(super) fn migrate(&self) -> Migrated {
        let migrated = self.try_migrate().unwrap();
        assert_eq!(migrated.refused, []);
        migrated
    }

    pub(super) fn migrated_deployment(&self) -> Arc<Deployment> {
        self.migrate().state.deployment(DEPLOYMENT).unwrap().clone()
    }
}
