//! An example row of each table with all fields set, and an example of each exit status.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{
    Account, ApiToken, AuditContext, AuditEntry, AuditObject, AuditRecord, AuditRefusal, CaPhase, CaRotation, Clock, ClusterMeta,
    Config, DataKey, Deployment, Drain, Event, EventKind, EventLevel, Explanation, FormatRow, Instance, JoinRole, JoinToken,
    Member, MemberState, Migration, Namespace, Node, PastRequest, PlacementFailure, PreviousVersion, RegistryPassword,
    RejectedNodes, RejectionReason, Reply, Role, Rollout, RolloutPhase, Row, Scale, Secret, Verdict, Volume,
};
use ring_types::{
    Condition, Cpu, DataFormat, DeploymentStatus, Epoch, ExitOutcome, ExitStatus, FailingCheck, Generation, Goal, Health,
    InstanceState, KeyId, MemberId, Memory, NodeCapacity, NodeInfo, NodeStatus, Reason, Revision, RuntimeKind, RuntimeReport,
    SecurityLevel, Span, StartFailure, StopCause, UnknownExit,
};

use crate::{
    AT, CLUSTER, CONFIG, DEPLOYMENT, INSTANCE, JOIN_TOKEN, LATER, NODE, OLDER, REQUEST, SECRET, TOKEN, USER, map, name, spec,
};

const VERSION: Revision = Revision(300);

pub(crate) fn examples() -> Vec<Row> {
    [
        objects(),
        crate::webhook::rows(),
        vec![crate::data::home()],
        crate::release::rows(),
        crate::transfer::rows(),
        vec![crate::image::row(), crate::trust::row()],
        crate::problem::rows(),
        vec![crate::losses::precedent()],
    ]
    .concat()
}

pub(crate) fn meta() -> ClusterMeta {
    ClusterMeta {
        cluster: CLUSTER,
        created_at: AT,
        next_member: MemberId(4),
        ca_certificate: "-----BEGIN CERTIFICATE-----".to_owned(),
        ca_key_sealed: vec![0, 255, 1],
        generation: ring_types::ClusterIncarnation(0x1_0000_0a1b),
        first_member: MemberId(1001),
        network_enabled: false,
        address_plan: None,
        ingress: Default::default(),
        acme_account: None,
        remains: ring_state::Remains::default(),
        dns_zones: Vec::new(),
        drill: None,
        halt: None,
    }
}

fn objects() -> Vec<Row> {
    let (created_at, updated_at, version) = (AT, LATER, VERSION);
    vec![
        Row::Meta(Arc::new(meta())),
        Row::Clock(Clock { now: LATER, next_event: 77 }),
        Row::Namespace(Arc::new(Namespace { created_at, version, ..crate::network::namespace("shop") })),
        Row::Deployment(Arc::new(deployment())),
        Row::Instance(Arc::new(instance())),
        Row::Node(Arc::new(node())),
        Row::Certificate(Arc::new(crate::ingress::certificate())),
        Row::Secret(Arc::new(secret())),
        Row::Config(Arc::new(Config {
            private: Vec::new(),
            id: CONFIG,
            namespace: name("shop"),
            name: name("settings"),
            data: map(&[("app.toml", "a = 1\n"), ("empty", "")]),
            binary: BTreeMap::new(),
            labels: map(&[("tier", "front")]),
            created_at,
            updated_at,
            version,
        })),
        Row::User(Arc::new(Account {
            namespaces: Vec::new(),
            id: USER,
            username: name("alice"),
            password_hash: "$argon2id$x".to_owned(),
            role: Role::Operator,
            created_at,
            updated_at,
            version,
        })),
        Row::Token(Arc::new(token())),
        Row::JoinToken(Arc::new(join_token())),
        Row::Member(Arc::new(Member {
            id: MemberId(3),
            name: name("c3"),
            address: "10.0.0.3:3031".to_owned(),
            api_address: "10.0.0.3:3030".to_owned(),
            state: MemberState::Active,
            joined_at: AT,
            version,
        })),
        Row::Event(Arc::new(Event {
            id: 76,
            deployment: DEPLOYMENT,
            at: AT,
            level: EventLevel::Warning,
            kind: EventKind::InstanceExited,
            message: "instance 0 ended with code 3".to_owned(),
            instance: Some(INSTANCE),
            node: Some(NODE),
        })),
        Row::Volume(Arc::new(crate::data::volumes()[0].clone())),
        Row::Audit(Arc::new(AuditEntry { revision: VERSION, part: 2, at: AT, record: audit_record() })),
        Row::Request(Arc::new(PastRequest { id: REQUEST, revision: VERSION, reply: Reply::Deleted(vec![DEPLOYMENT]) })),
    ]
}

pub(crate) fn audit_note() -> AuditContext {
    AuditContext {
        user: "alice".to_owned(),
        user_id: Some(USER),
        token: Some(TOKEN),
        token_name: "ci".to_owned(),
        address: "10.0.0.9".to_owned(),
        served_by: "c1".to_owned(),
        action: "deployment.delete".to_owned(),
    }
}

pub(crate) fn audit_record() -> AuditRecord {
    let text = str::to_owned;
    let object =
        AuditObject { kind: text("deployment"), name: text("web"), id: DEPLOYMENT.to_string(), outcome: text("deleting") };
    let refused = Some(AuditRefusal { code: text("auth.forbidden"), explanation: Explanation::Text(text("no")) });
    AuditRecord { note: audit_note(), namespace: Some(name("shop")), objects: vec![object], more: 3, refused, count: 4 }
}

/// A deployment with a registry password and missing volumes.
pub(crate) fn carrying() -> Row {
    let reasons = [Some("n2".to_owned()), None]
        .map(|node| RejectedNodes { reason: RejectionReason::Volume { volume: "data".to_owned(), node }, nodes: 3 });
    Row::Deployment(Arc::new(Deployment {
        registry_password: Some(password()),
        placement_failure: Some(PlacementFailure { missing: 1, reasons: reasons.into() }),
        ..deployment()
    }))
}

/// Fields that were added later: a released deployment with a scale, a migration and a running instance.
pub(crate) fn begun() -> [(&'static str, Row); 3] {
    let scale = Some(Scale { replicas: 3, at: Some(LATER) });
    [
        ("deployment_begun", Row::Deployment(Arc::new(Deployment { released: true, scale, ..deployment() }))),
        ("instance_moving", Row::Instance(Arc::new(Instance { moving: Some(Box::new(moving())), ..instance() }))),
        ("instance_begun", Row::Instance(Arc::new(Instance { running_since: Some(LATER), ..instance() }))),
    ]
}

/// The new version of a rolling update.
pub(crate) fn rolling() -> Row {
    let previous = PreviousVersion {
        completed: false,
        untested: false,
        spec: Arc::new(spec::plain()),
        registry_password: Some(password()),
        volume_origin: None,
        image_digest: None,
        configs: Default::default(),
        secrets: Default::default(),
    };
    Row::Deployment(Arc::new(Deployment {
        rollout: Some(Rollout {
            phase: RolloutPhase::Progressing,
            deadline: Span::seconds(600),
            progress_at: LATER,
            ready: 1,
            strategy: ring_state::Strategy::StartFirst,
            canary: None,
        }),
        previous: Some(Arc::new(previous)),
        ..deployment()
    }))
}

/// Rows of rotations and of the data format.
pub(crate) fn rotations() -> Vec<Row> {
    let (created_at, version) = (AT, VERSION);
    vec![
        Row::CaRotation(Arc::new(CaRotation {
            id: VERSION,
            certificate: "-----BEGIN CERTIFICATE-----".to_owned(),
            key_sealed: vec![0, 255, 2],
            phase: CaPhase::Renew,
            started_at: created_at,
            members: vec![MemberId(1), MemberId(3)],
            nodes: vec![NODE],
            version,
        })),
        Row::Level(FormatRow { format: DataFormat(2) }),
        Row::DataKey(Arc::new(DataKey { id: KeyId(2), sealed: vec![6; 60], created_at, settled: true, version })),
    ]
}

fn secret() -> Secret {
    let (namespace, sealed, key, history) = (name("shop"), vec![9; 40], KeyId(0), Default::default());
    Secret {
        id: SECRET,
        namespace,
        name: name("web-key"),
        sealed,
        key,
        history,
        created_at: AT,
        updated_at: LATER,
        version: VERSION,
    }
}

/// A secret and a registry password with the id of their data key.
pub(crate) fn sealed() -> [(&'static str, Row); 2] {
    let secret = Secret { key: KeyId(2), ..secret() };
    let registry_password = Some(RegistryPassword { key: KeyId(2), ..password() });
    let deployment = Deployment { registry_password, ..deployment() };
    [("secret_sealed", Row::Secret(Arc::new(secret))), ("deployment_sealed", Row::Deployment(Arc::new(deployment)))]
}

pub(crate) fn password() -> RegistryPassword {
    RegistryPassword { sealed: vec![8; 40], key: KeyId(0), digest: [0xef; 32] }
}

pub(crate) fn deployment() -> Deployment {
    Deployment {
        id: DEPLOYMENT,
        spec: Arc::new(spec::full()),
        created_at: AT,
        updated_at: LATER,
        status: DeploymentStatus::ImagePullBackOff,
        reason: Some(Reason::ImagePull),
        message: "the registry does not answer".to_owned(),
        conditions: vec![Condition::NodeUnreachable, Condition::NotPlaced, Condition::BackingOff],
        restart_count: 2,
        start_failures: 1,
        parent: Some(OLDER),
        replaces: Some(OLDER),
        deleting: true,
        exit: Some(exit(ExitOutcome::Code(3))),
        image_digest: Some("sha256:00".to_owned()),
        placement_failure: Some(failure()),
        rollout: None,
        previous: None,
        released: false,
        scale: None,
        registry_password: None,
        schedule: None,
        run: None,
        order: 0,
        completed_before: Vec::new(),
        version: VERSION,
        virtual_ip: None,
        routed_since: Default::default(),
        stopped: false,
        failed_starts: Vec::new(),
        anonymous_volumes: Vec::new(),
        volume_origin: None,
        files_origin: None,
        follows_dependency: false,
        stopped_slots: Vec::new(),
        restarted_digest: None,
        exact_image: false,
        membership: Default::default(),
        verdict: Verdict::default(),
        untested: false,
        skipped: None,
        host_suffixes: Default::default(),
        data_paths: BTreeMap::new(),
    }
}

pub(crate) fn failure() -> PlacementFailure {
    let reasons = [
        RejectionReason::NoNodes,
        RejectionReason::NotReady,
        RejectionReason::Cordoned,
        RejectionReason::RuntimeMissing("docker".to_owned()),
        RejectionReason::Constraint("zone!=eu".to_owned()),
        RejectionReason::Cpu(500),
        RejectionReason::Memory(1 << 30),
        RejectionReason::Full,
        RejectionReason::Port(8080),
    ];
    PlacementFailure { missing: 2, reasons: reasons.into_iter().map(|reason| RejectedNodes { reason, nodes: 1 }).collect() }
}

pub(crate) fn instance() -> Instance {
    Instance {
        id: INSTANCE,
        deployment: DEPLOYMENT,
        slot: 1,
        attempt: 2,
        node: NODE,
        claim: Some(Epoch(5)),
        generation: Generation(3),
        goal: Goal::Stop,
        state: InstanceState::Exited,
        address: Some("172.18.0.2".into()),
        image_digest: Some("sha256:00".into()),
        created_at: AT,
        started_at: Some(LATER),
        exit: Some(Box::new(exit(ExitOutcome::Code(-1)))),
        stop_cause: Some(StopCause::TimedOut),
        health: Some(Box::new(health())),
        ready_at: Some(LATER),
        running_since: None,
        moving: None,
        restarts: 0,
        start_failures: 0,
        hold: false,
        prepared: false,
        gpus: Vec::new(),
        version: VERSION,
        network_address: None,
        volumes: map(&[]),
        process_ended: false,
        stop_requested_at: None,
        obstacle: None,
        pull: None,
        interruption: None,
        memory_kills: 0,
        local_image: false,
        listener: None,
        lost_output: false,
        lost_artifacts: None,
        primary_since: None,
        host_suffix: None,
    }
}

fn moving() -> Migration {
    Migration { to: NODE, order: 3, until: LATER, begun: true }
}

pub(crate) fn health() -> Health {
    let failing = vec![FailingCheck { check: 1, message: "connection refused".to_owned() }];
    Health { ready: true, failing, unproven: None, is_primary: false }
}

pub(crate) fn node() -> Node {
    Node {
        id: NODE,
        name: name("n1"),
        info: info(),
        labels: map(&[("zone", "eu")]),
        status: NodeStatus::Unreachable,
        held: true,
        schedulable: true,
        drain: Some(Drain { since: AT, deadline: LATER, until_return: false, shutdown: false, keeps_cordon: false }),
        epoch: Epoch(5),
        boot: REQUEST,
        member: Some(MemberId(3)),
        joined_at: AT,
        status_since: LATER,
        silent_since: None,
        version: VERSION,
        block: None,
        ingress: false,
        outages: Vec::new(),
        failed_starts: None,
        host: ring_state::NodeHost::default(),
    }
}

/// A node without heartbeats whose agent reported its version, and a deployment that no agent supports.
pub(crate) fn cut_off() -> [(&'static str, Row); 2] {
    let info = NodeInfo { format: DataFormat(2), ..info() };
    let node = Node { info, silent_since: Some(AT), ..node() };
    let reasons = vec![RejectedNodes { reason: RejectionReason::OtherFormat, nodes: 3 }];
    let waits = Deployment { placement_failure: Some(PlacementFailure { missing: 1, reasons }), ..deployment() };
    [("node_silent_since", Row::Node(Arc::new(node))), ("deployment_agent_too_old", Row::Deployment(Arc::new(waits)))]
}

/// Rows of format 4.
pub(crate) fn fourth_level() -> [(&'static str, Row); 5] {
    let namespace = Namespace {
        name: name("shop"),
        security: Some(SecurityLevel::Baseline),
        keeps_host_access: false,
        job_retention: None,
        created_at: AT,
        version: VERSION,
        network: false,
    };
    let config = Config {
        private: Vec::new(),
        id: CONFIG,
        namespace: name("shop"),
        name: name("settings"),
        data: map(&[("app.toml", "a = 1\n")]),
        binary: [("logo".to_owned(), vec![0xff, 0, 0xe4])].into(),
        labels: map(&[]),
        created_at: AT,
        updated_at: LATER,
        version: VERSION,
    };
    let held = Instance { restarts: 7, start_failures: 2, hold: true, prepared: true, ..instance() };
    let rollout = Rollout {
        phase: RolloutPhase::Progressing,
        deadline: Span::seconds(600),
        progress_at: LATER,
        ready: 1,
        strategy: ring_state::Strategy::AtOnce,
        canary: None,
    };
    [
        ("namespace_security", Row::Namespace(Arc::new(namespace))),
        ("config_binary", Row::Config(Arc::new(config))),
        ("instance_on_hold", Row::Instance(Arc::new(held))),
        ("deployment_at_once", Row::Deployment(Arc::new(Deployment { rollout: Some(rollout), ..deployment() }))),
        ("volume_stored_by_id", Row::Volume(Arc::new(Volume { stored_by_id: true, ..crate::data::volumes()[0].clone() }))),
    ]
}

/// A node that is drained because its agent stops.
pub(crate) fn drained_until_return() -> Row {
    Row::Node(Arc::new(Node { drain: node().drain.map(|drain| Drain { until_return: true, ..drain }), ..node() }))
}

pub(crate) fn info() -> NodeInfo {
    NodeInfo {
        capacity: NodeCapacity { cpu: Cpu(8000), memory: Memory(16 << 30) },
        runtimes: vec![
            RuntimeReport { kind: RuntimeKind::Docker, version: "27.0".to_owned(), problem: None },
            RuntimeReport { kind: RuntimeKind::Process, version: String::new(), problem: Some("no cgroup".to_owned()) },
        ],
        labels: map(&[("zone", "us")]),
        agent_version: "0.1.0".to_owned(),
        platform: "linux/x86_64".to_owned(),
        hostname: "n1.example".to_owned(),
        address: "10.0.0.9".to_owned(),
        format: DataFormat(1),
        gpus: Vec::new(),
        network: None,
        disk_pressure: false,
        max_instances: None,
    }
}

pub(crate) fn token() -> ApiToken {
    ApiToken {
        id: TOKEN,
        user: USER,
        name: "ci".to_owned(),
        hash: [0xab; 32],
        scopes: vec!["deployments:write".to_owned()],
        namespaces: vec![name("shop")],
        created_at: AT,
        expires_at: Some(LATER),
        last_used_at: None,
        identity: None,
        version: VERSION,
    }
}

/// A token with the time of its last use.
pub(crate) fn used_token() -> Row {
    Row::Token(Arc::new(ApiToken { last_used_at: Some(LATER), ..token() }))
}

pub(crate) fn join_token() -> JoinToken {
    JoinToken {
        id: JOIN_TOKEN,
        hash: [0xcd; 32],
        role: JoinRole::Control,
        replaces: None,
        uses_left: 2,
        expires_at: LATER,
        revoked: true,
        created_at: AT,
        version: VERSION,
    }
}

pub(crate) fn exit(outcome: ExitOutcome) -> ExitStatus {
    ExitStatus { outcome, started_at: Some(AT), finished_at: LATER, node: NODE }
}

pub(crate) fn exits() -> [(&'static str, ExitStatus); 5] {
    let never = ExitStatus {
        started_at: None,
        ..exit(ExitOutcome::NotStarted { cause: StartFailure::ImageNotFound, message: "no such image".to_owned() })
    };
    let command = ExitOutcome::CommandError { code: 127, message: "exec: \"nosuch\": not found".to_owned() };
    [
        ("exit_command_error", ExitStatus { started_at: None, ..exit(command) }),
        ("exit_code_0", exit(ExitOutcome::Code(0))),
        ("exit_signal", exit(ExitOutcome::Signal { signal: 9, oom_killed: true })),
        ("exit_not_started", never),
        ("exit_unknown", exit(ExitOutcome::Unknown(UnknownExit::NodeLost))),
    ]
}
