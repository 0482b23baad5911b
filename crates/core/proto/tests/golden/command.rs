//! An example of each command and action, with all fields set.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{
    Action, ApplyConfig, ApplyDeployment, AuditedCommand, Bootstrap, CaConfirm, CaPhase, CaStep, Command, CreateVolume,
    EnrolMember, EnrolNode, Entry, InstanceReport, MigrationRequest, NewCa, NewDataKey, NewUser, NodeChange, NodeUpdate,
    PlacementNote, Rebalance, Rekey, RekeyedValue, ReplaceDeployment, Role, RolloutPhase, SealedValue, TokenRotation, TokenUse,
    UserUpdate,
};
use ring_types::{
    Condition, DataFormat, DeploymentStatus, Epoch, ExitOutcome, Goal, InstanceState, KeyId, MemberId, NodeInfo, NodeStatus,
    Reason, Revision, SecurityLevel, Span, Specification, StartFailure, StopCause, UnknownExit, VolumeDriver,
};

use crate::object::{self, exit, failure, health, info, join_token, password, token};
use crate::{
    AT, CLUSTER, CONFIG, DEPLOYMENT, INSTANCE, JOIN_TOKEN, LATER, NODE, OLDER, REQUEST, SECRET, TOKEN, USER, VOLUME, WEBHOOK,
    map, name, spec,
};

pub(crate) fn entry() -> Entry {
    Entry { at: AT, request: REQUEST, command: Command::Prune { namespace: name("shop"), all: true } }
}

pub(crate) fn examples() -> Vec<Command> {
    [
        deployments(),
        objects(),
        access(),
        audit(),
        keys(),
        members(),
        nodes(),
        hooks(),
        crate::jobs::commands(),
        vec![Command::ScaleDeployment { id: DEPLOYMENT, replicas: 3 }],
        crate::network::commands(),
        crate::data::commands(),
        vec![Command::Ingress(ring_state::IngressCommand::Configure(Default::default()))],
        vec![Command::Plain(crate::plain::delete()), crate::release::promote().into()],
        vec![Command::Plan { actions: actions() }],
    ]
    .concat()
}

fn deployments() -> Vec<Command> {
    let deployments =
        vec![ApplyDeployment::new(DEPLOYMENT, Arc::new(spec::full())), ApplyDeployment::new(OLDER, Arc::new(spec::plain()))];
    vec![
        Command::Bootstrap(Bootstrap {
            cluster: CLUSTER,
            ca_certificate: "-----BEGIN CERTIFICATE-----".to_owned(),
            ca_key_sealed: vec![0, 255, 1],
            data_key_sealed: Vec::new(),
            member_name: name("c1"),
            address: "10.0.0.1:3031".to_owned(),
            api_address: "10.0.0.1:3030".to_owned(),
            admin: USER,
            admin_password_hash: "$argon2id$x".to_owned(),
        }),
        Command::Apply {
            namespaces: vec![name("shop"), name("tools")],
            configs: vec![config()],
            deployments,
            force: true,
            rollout_deadline: None,
            secrets: Vec::new(),
        },
        Command::RestartDeployment(succession()),
        Command::RestartAfterJobs(succession()),
        Command::RollbackDeployment(succession()),
        Command::DeleteDeployments { ids: vec![DEPLOYMENT, OLDER] },
        Command::Prune { namespace: name("shop"), all: true },
        Command::DeleteAnonymousVolumes { namespace: name("shop"), name: name("db") },
        Command::CreateNamespace { name: name("shop") },
        Command::DeleteNamespace { name: name("shop") },
        Command::SetJobRetention { name: name("shop"), retention: Some(Span::seconds(3600)) },
        Command::SetNamespaceSecurity { name: name("shop"), security: Some(SecurityLevel::Restricted) },
    ]
}

/// Only the first one. The other webhook commands have their own files.
fn hooks() -> Vec<Command> {
    crate::webhook::commands().into_iter().take(1).map(Command::Hook).collect()
}

fn succession() -> ReplaceDeployment {
    ReplaceDeployment { id: OLDER, successor: DEPLOYMENT, rollout_deadline: Some(Span::seconds(600)) }
}

/// An apply with a deadline for rolling updates.
pub(crate) fn rolling() -> Command {
    let deployments = vec![ApplyDeployment::new(DEPLOYMENT, Arc::new(spec::plain()))];
    let (namespaces, configs, rollout_deadline) = (Vec::new(), Vec::new(), Some(Span::seconds(600)));
    Command::Apply { namespaces, configs, deployments, force: false, rollout_deadline, secrets: Vec::new() }
}

/// An apply with a registry password and volume ids.
pub(crate) fn carrying() -> Command {
    let one = ApplyDeployment {
        registry_password: Some(password()),
        volumes: [("data".to_owned(), VOLUME)].into(),
        ..ApplyDeployment::new(DEPLOYMENT, Arc::new(spec::plain()))
    };
    let (namespaces, configs) = (Vec::new(), Vec::new());
    Command::Apply { namespaces, configs, deployments: vec![one], force: false, rollout_deadline: None, secrets: Vec::new() }
}

pub(crate) fn config() -> ApplyConfig {
    ApplyConfig {
        private: Vec::new(),
        id: CONFIG,
        namespace: name("shop"),
        name: name("settings"),
        data: map(&[("app.toml", "a = 1\n")]),
        binary: BTreeMap::new(),
        labels: map(&[("tier", "front")]),
    }
}

fn objects() -> Vec<Command> {
    vec![
        Command::PutSecret {
            id: SECRET,
            namespace: name("shop"),
            name: name("web-key"),
            sealed: vec![9; 40],
            key: KeyId(0),
            create: true,
        },
        Command::DeleteSecret { id: SECRET, force: true },
        Command::PutConfig {
            id: CONFIG,
            namespace: name("shop"),
            name: name("settings"),
            data: map(&[("app.toml", "a = 1\n")]),
            binary: BTreeMap::new(),
            labels: map(&[("tier", "front")]),
            create: true,
        },
        Command::DeleteConfig { id: CONFIG, force: true },
        Command::CreateVolume(CreateVolume {
            id: VOLUME,
            namespace: name("shop"),
            name: name("data"),
            driver: VolumeDriver::Nfs,
            source: Some("10.0.0.7:/srv/data".to_owned()),
            labels: map(&[("tier", "front")]),
            node: Some(NODE),
        }),
        Command::DeleteVolume { id: VOLUME, force: true },
    ]
}

fn audit() -> Vec<Command> {
    let command = Box::new(Command::DeleteDeployments { ids: vec![DEPLOYMENT] });
    vec![
        Command::Audited(Box::new(AuditedCommand { author: None, accepted: None, note: object::audit_note(), command })),
        Command::RecordAudit { records: vec![object::audit_record()] },
    ]
}

fn keys() -> Vec<Command> {
    let secret = SealedValue::Secret { id: SECRET, version: Revision(300) };
    let password = SealedValue::Password { deployment: DEPLOYMENT, digest: [0xef; 32] };
    let values = [secret, password].map(|value| RekeyedValue { value, sealed: vec![7; 40] }).to_vec();
    vec![
        Command::RotateDataKey(NewDataKey { id: KeyId(2), sealed: vec![6; 60] }),
        Command::Reseal(Rekey { key: KeyId(2), values }),
        Command::SettleDataKey { key: KeyId(2) },
        Command::RotateCa(NewCa { certificate: "-----BEGIN CERTIFICATE-----".to_owned(), key_sealed: vec![0, 255, 2] }),
        Command::ConfirmCa(CaConfirm {
            rotation: Revision(300),
            phase: CaPhase::Trust,
            members: vec![MemberId(3)],
            nodes: vec![NODE],
        }),
        Command::BeginGeneration(ring_state::NewIncarnation {
            generation: ring_types::ClusterIncarnation(0x1_0000_0a1b),
            member: MemberId(1001),
            name: name("c9"),
            address: "10.0.0.9:3031".to_owned(),
            api_address: "10.0.0.9:3030".to_owned(),
            hosts_lost: false,
            drill: false,
            keeps_members: false,
            revokes_access: false,
        }),
        Command::StepCa(CaStep { rotation: Revision(300), phase: CaPhase::Renew, force: true }),
    ]
}

/// A secret that is encrypted with a data key.
pub(crate) fn sealed() -> Command {
    let (namespace, name) = (name("shop"), name("web-key"));
    Command::PutSecret { id: SECRET, namespace, name, sealed: vec![9; 40], key: KeyId(2), create: false }
}

/// The rekeyed secret of a webhook.
pub(crate) fn webhook_resealed() -> Command {
    let value = SealedValue::Webhook { id: WEBHOOK, key: KeyId(1) };
    Command::Reseal(Rekey { key: KeyId(2), values: vec![RekeyedValue { value, sealed: vec![7; 40] }] })
}

/// The creation of a cluster with a data key.
pub(crate) fn bootstrap_with_key() -> Command {
    bootstrap(|plain| Bootstrap { data_key_sealed: vec![6; 60], ..plain })
}

fn bootstrap(change: impl Fn(Bootstrap) -> Bootstrap) -> Command {
    let changed = |command| match command {
        Command::Bootstrap(bootstrap) => Some(Command::Bootstrap(change(bootstrap))),
        _ => None,
    };
    examples().into_iter().find_map(changed).unwrap()
}

/// Commands for `stop_on_disconnect`: an apply, missing heartbeats, the version of an agent, and reports with and without an
/// epoch.
pub(crate) fn cut_off() -> [(&'static str, Command); 5] {
    let spec = Arc::new(Specification { stop_on_disconnect: Some(Span(30_000)), ..crate::spec::plain() });
    let deployments = vec![ApplyDeployment::new(DEPLOYMENT, spec)];
    let apply = Command::apply_deployments(deployments);
    let (node, epoch, status) = (NODE, Epoch(5), NodeStatus::Lost);
    let change = NodeChange { node, epoch, status, held: false, silent_since: Some(AT) };
    let info = NodeInfo { format: DataFormat(2), ..crate::object::info() };
    let report = InstanceReport {
        started_at: Some(AT),
        exit: Some(crate::object::exit(ExitOutcome::Signal { signal: 15, oom_killed: false })),
        cut_off: true,
        ..InstanceReport::new(INSTANCE, InstanceState::Exited)
    };
    [
        ("apply_stop_on_disconnect", apply),
        ("node_silent", Command::SetNodeStatus { changes: vec![change] }),
        ("node_register_level", Command::RegisterNode { node, boot: REQUEST, info }),
        ("report_cut_off", Command::Report { node, epoch: None, reports: vec![report.clone()] }),
        ("report_epoch", Command::Report { node, epoch: Some(epoch), reports: vec![report] }),
    ]
}

/// Commands of format 4.
pub(crate) fn fourth_level() -> [(&'static str, Command); 4] {
    let hold = Action::CreateInstance {
        id: INSTANCE,
        deployment: DEPLOYMENT,
        slot: 1,
        attempt: 2,
        node: NODE,
        restart: false,
        hold: true,
    };
    let report = InstanceReport { prepared: true, ..InstanceReport::new(INSTANCE, InstanceState::Preparing) };
    let update = UserUpdate {
        id: USER,
        username: None,
        password_hash: None,
        role: None,
        namespaces: Vec::new(),
        all_namespaces: false,
        revoke_tokens: true,
        expected_version: None,
    };
    let config = ApplyConfig { binary: [("logo".to_owned(), vec![0xff, 0, 0xe4])].into(), ..config() };
    let (namespaces, configs) = (Vec::new(), vec![config]);
    [
        ("instance_create_on_hold", Command::Plan { actions: vec![hold] }),
        ("report_prepared", Command::Report { node: NODE, epoch: Some(Epoch(5)), reports: vec![report] }),
        ("user_revoke_tokens", Command::UpdateUser(update)),
        (
            "apply_binary_config",
            Command::Apply {
                namespaces,
                configs,
                deployments: Vec::new(),
                force: false,
                rollout_deadline: None,
                secrets: Vec::new(),
            },
        ),
    ]
}

pub(crate) fn drained_until_return() -> Command {
    Command::UpdateNode(NodeUpdate { drain: Some(Span(1500)), until_return: true, ..NodeUpdate::new(NODE) })
}

fn access() -> Vec<Command> {
    vec![
        Command::CreateUser(NewUser {
            id: USER,
            username: name("alice"),
            password_hash: "$argon2id$x".to_owned(),
            role: Role::Admin,
            namespaces: Vec::new(),
        }),
        Command::UpdateUser(UserUpdate {
            id: USER,
            username: Some(name("bob")),
            password_hash: Some("$argon2id$y".to_owned()),
            role: Some(Role::Viewer),
            namespaces: Vec::new(),
            all_namespaces: false,
            revoke_tokens: false,
            expected_version: None,
        }),
        Command::DeleteUser { id: USER },
        Command::CreateToken(token()),
        Command::RevokeTokens { ids: vec![TOKEN] },
        Command::RotateToken(TokenRotation { id: TOKEN, hash: [8; 32] }),
        Command::NoteTokenUse { uses: vec![TokenUse { token: TOKEN, at: LATER }] },
        Command::CreateJoinToken(join_token()),
        Command::RevokeJoinToken { id: JOIN_TOKEN },
    ]
}

fn members() -> Vec<Command> {
    let (address, api_address) = ("10.0.0.3:3031".to_owned(), "10.0.0.3:3030".to_owned());
    vec![
        Command::EnrolMember(EnrolMember {
            token: JOIN_TOKEN,
            name: name("c3"),
            address: address.clone(),
            api_address: api_address.clone(),
        }),
        Command::UpdateMember { id: MemberId(3), address, api_address },
        Command::ActivateMember { id: MemberId(3) },
        Command::RemoveMember { id: MemberId(3) },
    ]
}

fn nodes() -> Vec<Command> {
    let states = [NodeStatus::Joining, NodeStatus::Ready, NodeStatus::Unreachable, NodeStatus::Lost];
    let changes = states.into_iter().map(|status| NodeChange {
        node: NODE,
        epoch: Epoch(5),
        status,
        held: status == NodeStatus::Unreachable,
        silent_since: None,
    });
    vec![
        Command::EnrolNode(EnrolNode {
            token: Some(JOIN_TOKEN),
            node: NODE,
            name: name("n1"),
            member: Some(MemberId(3)),
            labels: map(&[("zone", "eu")]),
        }),
        Command::RegisterNode { node: NODE, boot: REQUEST, info: info() },
        Command::Host(crate::host::registration()),
        ring_state::TransferCommand::Forget { id: crate::transfer::ID }.into(),
        ring_state::BackupCommand::ResumeTarget { name: name("offsite") }.into(),
        Command::Image(crate::image::delete()),
        crate::trust::delete().into(),
        crate::problem::command(),
        Command::SetNodeStatus { changes: changes.collect() },
        Command::UpdateNode(NodeUpdate {
            node: NODE,
            labels: Some(map(&[])),
            schedulable: Some(false),
            drain: Some(Span(1500)),
            lost: true,
            until_return: false,
            shutdown: false,
            admit: false,
        }),
        Command::RemoveNode { node: NODE },
        Command::Rebalance(Rebalance { moves: vec![MigrationRequest { instance: INSTANCE, to: NODE }], within: Span(60_000) }),
        Command::Claim { node: NODE, epoch: Epoch(5), instances: vec![INSTANCE] },
        Command::Report { node: NODE, epoch: None, reports: reports() },
    ]
}

fn reports() -> Vec<InstanceReport> {
    let ends = [
        ExitOutcome::Code(0),
        ExitOutcome::Code(-1),
        ExitOutcome::Signal { signal: 9, oom_killed: true },
        ExitOutcome::NotStarted { cause: StartFailure::NodeGone, message: "the node was removed".to_owned() },
        ExitOutcome::Unknown(UnknownExit::HostRestarted),
    ];
    let running = InstanceReport {
        address: Some("172.18.0.2".to_owned()),
        image_digest: Some("sha256:00".to_owned()),
        started_at: Some(LATER),
        health: Some(health()),
        ..InstanceReport::new(INSTANCE, InstanceState::Running)
    };
    let ended = ends.map(|end| InstanceReport {
        started_at: Some(AT),
        exit: Some(exit(end)),
        ..InstanceReport::new(INSTANCE, InstanceState::Exited)
    });
    [running].into_iter().chain(ended).collect()
}

/// Not in [`actions`], because that list is one example as a whole.
pub(crate) fn newer_actions() -> [Action; 6] {
    [
        Action::StepCanary { deployment: DEPLOYMENT, step: ring_state::CanaryStep::Promote, message: "passed".into() },
        Action::ReleaseInstance { instance: INSTANCE },
        Action::ForgiveInstance { instance: INSTANCE },
        Action::AdvanceSchedule { deployment: OLDER, time: AT, run: Some(DEPLOYMENT), missed: "skipped".into() },
        Action::ExpireRun { deployment: DEPLOYMENT },
        Action::ExpireJob { deployment: DEPLOYMENT },
    ]
}

pub(crate) fn actions() -> Vec<Action> {
    vec![
        Action::CreateInstance {
            id: INSTANCE,
            deployment: DEPLOYMENT,
            slot: 1,
            attempt: 2,
            node: NODE,
            restart: true,
            hold: false,
        },
        Action::SetGoal { instance: INSTANCE, goal: Goal::Remove, cause: Some(StopCause::Unhealthy) },
        Action::LoseInstance { instance: INSTANCE },
        Action::DropMove { instance: INSTANCE },
        Action::ForgetInstance { instance: INSTANCE },
        Action::SetStatus {
            verdict: None,
            deployment: DEPLOYMENT,
            status: DeploymentStatus::Failed,
            reason: Some(Reason::ExitCode),
            message: "it ended with code 3".to_owned(),
            conditions: vec![Condition::NotPlaced],
            exit: Some(exit(ExitOutcome::Code(3))),
        },
        Action::NotePlacement(PlacementNote { deployment: DEPLOYMENT, failure: Some(failure()) }),
        Action::ForgiveRestarts { deployment: DEPLOYMENT },
        Action::NoteRollout { deployment: DEPLOYMENT, ready: 2 },
        Action::EndRollout {
            deployment: DEPLOYMENT,
            phase: RolloutPhase::Failed,
            reason: Some(Reason::RolloutDeadline),
            message: "1 of 3 were ready".to_owned(),
        },
        Action::ForgetDeployment { deployment: DEPLOYMENT },
        Action::Autoscale { deployment: DEPLOYMENT, from: 2, replicas: 4, message: "cpu at 95 %".to_owned() },
    ]
}
