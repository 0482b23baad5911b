//! The expected properties of all commands. The lists of variants are exhaustive, so each new variant needs a line here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::{
    ClusterId, ClusterIncarnation, ConfigId, DataFormat, DeploymentStatus, Epoch, Goal, InstanceId, InstanceState, JoinTokenId,
    KeyId, Kind, NodeInfo, RequestId, Revision, RuntimeKind, Span, Specification, Timestamp, VolumeDriver,
};
use uuid::Uuid;

use super::*;
use crate::{
    Action, ApiToken, AuditContext, AuditObject, AuditedCommand, Bootstrap, CaConfirm, CaPhase, CaStep, Config, CreateVolume,
    EnrolMember, EnrolNode, Entry, InstanceReport, JoinRole, JoinToken, NewCa, NewDataKey, NewIncarnation, NewWebhook,
    NodeUpdate, PlacementNote, Rebalance, Rekey, ReleaseCommand, ReleaseTarget, ReplaceDeployment, Role, RolloutPhase, State,
    TokenRotation, UserUpdate,
};

/// Most objects have this id.
const ID: Uuid = Uuid::from_u128(1);
const MEMBER: MemberId = MemberId(1);

/// A command with its cluster version, its other properties, and the objects in the audit log.
type Case = (Command, u32, Access, Rejection, &'static str);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn bootstrap() -> Command {
    Command::Bootstrap(Bootstrap {
        cluster: ClusterId(ID),
        ca_certificate: String::new(),
        ca_key_sealed: Vec::new(),
        data_key_sealed: Vec::new(),
        member_name: name("c1"),
        address: String::new(),
        api_address: String::new(),
        admin: UserId(ID),
        admin_password_hash: String::new(),
    })
}

fn apply(change: impl Fn(&mut ApplyConfig, &mut Specification)) -> Command {
    let (id, binary) = (ConfigId(ID), BTreeMap::new());
    let mut config =
        ApplyConfig { id, namespace: name("ns"), name: name("settings"), data: BTreeMap::new(), binary, labels: BTreeMap::new() };
    let mut spec = Specification::new(name("ns"), name("web"), Kind::Worker, RuntimeKind::Docker, "web:1");
    change(&mut config, &mut spec);
    let deployments = vec![ApplyDeployment::new(DeploymentId(ID), Arc::new(spec))];
    Command::Apply {
        namespaces: vec![name("ns")],
        configs: vec![config],
        deployments,
        force: false,
        rollout_deadline: None,
        secrets: Vec::new(),
    }
}

fn put_secret() -> Command {
    let (namespace, name) = (name("ns"), name("key"));
    Command::PutSecret { id: SecretId(ID), namespace, name, sealed: Vec::new(), key: KeyId(0), create: false }
}

fn put_config(binary: BTreeMap<String, Vec<u8>>) -> Command {
    let (id, namespace, name) = (ConfigId(ID), name("ns"), name("settings"));
    Command::PutConfig { id, namespace, name, data: BTreeMap::new(), binary, labels: BTreeMap::new(), create: false }
}

fn draft(binary: BTreeMap<String, Vec<u8>>) -> PlainObject {
    Config::draft(ConfigId(ID), name("ns"), name("settings"), BTreeMap::new(), binary, BTreeMap::new())
}

fn create_volume() -> Command {
    let (namespace, name, driver) = (name("ns"), name("data"), VolumeDriver::Local);
    Command::CreateVolume(CreateVolume {
        id: VolumeId(ID),
        namespace,
        name,
        driver,
        source: None,
        labels: BTreeMap::new(),
        node: None,
    })
}

fn create_token() -> Command {
    Command::CreateToken(ApiToken {
        id: TokenId(ID),
        user: UserId(ID),
        name: "ci".to_owned(),
        hash: [0; 32],
        scopes: Vec::new(),
        namespaces: Vec::new(),
        created_at: Timestamp(0),
        expires_at: None,
        last_used_at: None,
        identity: None,
        version: Revision(0),
    })
}

fn enrol_node() -> Command {
    Command::EnrolNode(EnrolNode { token: None, node: NodeId(ID), name: name("n1"), member: None, labels: BTreeMap::new() })
}

fn create_webhook() -> HookCommand {
    let events = Vec::new();
    let url = "https://hooks.example/secret".to_owned();
    HookCommand::Create(NewWebhook {
        id: WebhookId(ID),
        url,
        events,
        sealed: vec![],
        key: KeyId(0),
        created_by: String::new(),
        channel: crate::Channel::default(),
    })
}

fn deployments_and_objects() -> Vec<Case> {
    let replace = ReplaceDeployment { id: DeploymentId(ID), successor: DeploymentId(Uuid::from_u128(2)), rollout_deadline: None };
    let manifest = "ns: namespace ns, config settings, deployment web";
    let (secret, config, volume) = (SecretId(ID), ConfigId(ID), VolumeId(ID));
    let put = PlainCommand::Put { object: draft(BTreeMap::new()), create: false };
    let delete = PlainCommand::Delete { id: PlainId::Config(config), force: false };
    let lost_runtime = crate::LostRuntime { node: NodeId(ID), runtime: RuntimeKind::Docker, since: Timestamp(0) };
    let release = ReleaseTarget { namespace: name("ns"), name: name("shop"), if_release: None };
    vec![
        (bootstrap(), 1, Unchanged, Anytime, ""),
        (apply(|_, _| ()), 1, Unchanged, Anytime, manifest),
        (Command::RestartDeployment(replace), 1, Unchanged, Anytime, "ns: deployment web replaced"),
        (Command::RollbackDeployment(replace), 1, Unchanged, Anytime, "ns: deployment web"),
        (Command::RerunFailed(replace), 4, Unchanged, Anytime, "ns: deployment web"),
        (
            Command::RunSchedule(RunSchedule { id: replace.id, run: replace.successor, environment: BTreeMap::new() }),
            4,
            Unchanged,
            Anytime,
            "ns: deployment web",
        ),
        (Command::ScaleDeployment { id: replace.id, replicas: 2 }, 4, Unchanged, Anytime, "ns: deployment web scaled"),
        (Command::PromoteDeployment { id: replace.id }, 5, Unchanged, Anytime, "ns: deployment web"),
        (Command::StopDeployment { id: replace.id }, 5, Unchanged, Anytime, "ns: deployment web scaled"),
        (
            Command::StartDeployment { id: replace.id, empty: true, slot: None, missing: Vec::new(), intact: Vec::new() },
            5,
            Unchanged,
            Anytime,
            "ns: deployment web",
        ),
        (Command::LoseRuntime(lost_runtime), 5, Unchanged, BeforeChange, ""),
        (Command::SuspendSchedule { id: replace.id, suspended: true }, 4, Unchanged, Anytime, "ns: deployment web"),
        (Command::ConfigureNetwork { enabled: true, plan: None }, 4, Unchanged, Anytime, ""),
        (Command::DeleteDeployments { ids: vec![DeploymentId(ID)] }, 1, Unchanged, Anytime, "ns: deployment web deleting"),
        (Command::Prune { namespace: name("ns"), all: true }, 1, Unchanged, Anytime, "ns: namespace ns, deployment web deleting"),
        (Command::CreateNamespace { name: name("ns") }, 1, Unchanged, Anytime, "ns: namespace ns"),
        (Command::DeleteNamespace { name: name("ns") }, 1, Unchanged, Anytime, "ns: namespace ns"),
        (Command::SetNamespaceSecurity { name: name("ns"), security: None }, 4, Unchanged, Anytime, "ns: namespace ns"),
        (Command::SetJobRetention { name: name("ns"), retention: None }, 5, Unchanged, Anytime, "ns: namespace ns"),
        (Command::SetNamespaceNetwork { name: name("ns"), enabled: true }, 4, Unchanged, Anytime, "ns: namespace ns"),
        (put_secret(), 1, Unchanged, BeforeChange, "ns: secret key"),
        (Command::DeleteSecret { id: secret, force: false }, 1, Unchanged, Anytime, "ns: secret key"),
        (put_config(BTreeMap::new()), 1, Unchanged, BeforeChange, "ns: config settings"),
        (put_config([("logo".to_owned(), vec![0xff])].into()), 4, Unchanged, BeforeChange, "ns: config settings"),
        (Command::DeleteConfig { id: config, force: false }, 1, Unchanged, Anytime, "ns: config settings"),
        (ReleaseCommand::Promote(release).into(), 5, Unchanged, Anytime, "ns: release shop"),
        (Command::Plain(put), 5, Unchanged, BeforeChange, "ns: config settings"),
        (Command::Plain(delete), 5, Unchanged, Anytime, "ns: config settings"),
        (create_volume(), 1, Unchanged, Anytime, "ns: volume data"),
        (Command::DeleteVolume { id: volume, force: false }, 1, Unchanged, Anytime, "ns: volume data"),
    ]
}

fn access() -> Vec<Case> {
    let (user, token, join_token) = (UserId(ID), TokenId(ID), JoinTokenId(ID));
    let update = |revoke_tokens| {
        Command::UpdateUser(UserUpdate {
            id: user,
            username: None,
            password_hash: None,
            role: None,
            revoke_tokens,
            expected_version: None,
        })
    };
    let create_user = Command::CreateUser { id: user, username: name("bob"), password_hash: String::new(), role: Role::Viewer };
    let create_join_token = Command::CreateJoinToken(JoinToken {
        id: join_token,
        hash: [0; 32],
        role: JoinRole::Agent,
        replaces: None,
        uses_left: 1,
        expires_at: Timestamp(9),
        revoked: false,
        created_at: Timestamp(0),
        version: Revision(0),
    });
    vec![
        (create_user, 1, Unchanged, Anytime, "user bob"),
        (update(false), 1, Revoked, Anytime, "user admin"),
        (update(true), 4, Revoked, Anytime, "user admin"),
        (Command::DeleteUser { id: user }, 1, Revoked, Anytime, "user admin"),
        (create_token(), 1, Unchanged, Anytime, "token ci"),
        (Command::RevokeTokens { ids: vec![token] }, 1, Revoked, Anytime, "token ci"),
        (Command::RotateToken(TokenRotation { id: token, hash: [1; 32] }), 1, Revoked, Anytime, "token ci"),
        (Command::NoteTokenUse { uses: Vec::new() }, 1, Unchanged, BeforeChange, ""),
        (create_join_token, 1, Unchanged, Anytime, "join-token"),
        (Command::RevokeJoinToken { id: join_token }, 1, Unchanged, Anytime, "join-token"),
        (audited(Command::DeleteUser { id: user }), 1, Revoked, Anytime, "user admin"),
        (Command::RecordAudit { records: Vec::new() }, 1, Unchanged, Anytime, ""),
    ]
}

fn hosts() -> Vec<Case> {
    let node = NodeId(ID);
    let (address, api_address) = (String::new(), String::new());
    let enrol_member =
        EnrolMember { token: JoinTokenId(ID), name: name("c2"), address: String::new(), api_address: String::new() };
    let info = NodeInfo { level: DataFormat(3), ..NodeInfo::default() };
    let moves = vec![MigrationRequest { instance: InstanceId(ID), to: node }];
    let drain = NodeUpdate { until_return: true, ..NodeUpdate::new(node) };
    let replace = crate::ReplaceNode { token: None, node, name: name("n1"), key: [0; 32], member: None, labels: BTreeMap::new() };
    vec![
        (Command::Host(crate::HostCommand::Replace(replace)), 5, Revoked, Anytime, "node n1 admitted"),
        (crate::TransferCommand::Forget { id: ring_types::TransferId(ID) }.into(), 5, Unchanged, BeforeChange, ""),
        (crate::BackupCommand::ResumeTarget { name: name("nas") }.into(), 5, Unchanged, Anytime, "backup-target nas"),
        (crate::TrustCommand::Delete { name: name("ci") }.into(), 5, Revoked, Anytime, "trust-rule ci"),
        (
            Command::Image(crate::ImageCommand::Delete { namespace: name("shop"), image: "web:1".into() }),
            5,
            Unchanged,
            Anytime,
            "shop: image web:1",
        ),
        (enrol_node(), 1, Unchanged, Anytime, "node n1 admitted"),
        (Command::EnrolMember(enrol_member), 1, Unchanged, Anytime, ""),
        (Command::UpdateMember { id: MEMBER, address, api_address }, 1, Unchanged, Anytime, "member c1"),
        (Command::ActivateMember { id: MEMBER }, 1, Unchanged, Anytime, "member c1"),
        (Command::RemoveMember { id: MEMBER }, 1, Revoked, Anytime, "member c1"),
        (Command::RegisterNode { node, boot: RequestId::NONE, info }, 2, Unchanged, Anytime, ""),
        (Command::SetNodeStatus { changes: Vec::new() }, 1, Unchanged, Anytime, ""),
        (Command::UpdateNode(NodeUpdate::new(node)), 1, Unchanged, Anytime, "node n1"),
        (Command::UpdateNode(drain), 2, Unchanged, Anytime, "node n1"),
        (Command::Rebalance(Rebalance { moves, within: Span(1) }), 1, Unchanged, Anytime, "instance to n1"),
        (Command::RaiseLevel { level: DataFormat(2) }, 1, Unchanged, Anytime, ""),
        (Command::RemoveNode { node }, 1, Revoked, Anytime, "node n1"),
        (Command::Claim { node, epoch: Epoch(1), instances: Vec::new() }, 1, Unchanged, BeforeChange, ""),
        (Command::Report { node, epoch: None, reports: Vec::new() }, 1, Unchanged, BeforeChange, ""),
        (Command::Plan { actions: Vec::new() }, 1, Unchanged, Anytime, ""),
    ]
}

fn keys_and_webhooks() -> Vec<Case> {
    let (rotation, phase, webhook) = (Revision(1), CaPhase::Trust, WebhookId(ID));
    let confirm = CaConfirm { rotation, phase, members: Vec::new(), nodes: Vec::new() };
    let step = |force| Command::StepCa(CaStep { rotation, phase, force });
    let incarnation = NewIncarnation {
        generation: ClusterIncarnation(2),
        member: MEMBER,
        name: name("c1"),
        address: String::new(),
        api_address: String::new(),
        hosts_lost: false,
        drill: false,
    };
    let hook = "webhook https://hooks.example";
    vec![
        (Command::RotateDataKey(NewDataKey { id: KeyId(1), sealed: Vec::new() }), 1, Unchanged, Anytime, "data-key"),
        (Command::Reseal(Rekey { key: KeyId(1), values: Vec::new() }), 1, Unchanged, Anytime, ""),
        (Command::SettleDataKey { key: KeyId(1) }, 1, Unchanged, Anytime, ""),
        (Command::RotateCa(NewCa { certificate: String::new(), key_sealed: Vec::new() }), 1, Unchanged, Anytime, "authority new"),
        (Command::ConfirmCa(confirm), 1, Unchanged, Anytime, ""),
        (step(false), 1, Unchanged, Anytime, ""),
        (step(true), 1, Unchanged, Anytime, "authority forced"),
        (Command::BeginGeneration(incarnation), 1, Unchanged, Anytime, "generation"),
        (Command::Ingress(IngressCommand::SetRole { node: NodeId(ID), enabled: true }), 4, Unchanged, Anytime, "node n1"),
        (Command::Ingress(IngressCommand::SetRole { node: NodeId(ID), enabled: false }), 4, Revoked, Anytime, "node n1"),
        (Command::Ingress(IngressCommand::Configure(Default::default())), 4, Unchanged, Anytime, ""),
        (Command::Ingress(IngressCommand::DeleteDnsZone { name: "a.test".into() }), 5, Unchanged, Anytime, "dns-zone a.test"),
        (
            Command::Ingress(IngressCommand::RenewCertificate { host: "a.test".into() }),
            4,
            Unchanged,
            Anytime,
            "certificate a.test",
        ),
        (Command::Hook(create_webhook()), 1, Unchanged, Anytime, hook),
        (Command::Problems(crate::ProblemCommand::Change { changes: Vec::new() }), 6, Unchanged, BeforeChange, ""),
        (Command::Hook(HookCommand::Delete { webhook }), 1, Unchanged, Anytime, hook),
        (Command::Hook(HookCommand::Test { webhook }), 1, Unchanged, Anytime, hook),
        (Command::Hook(HookCommand::Redeliver { webhook, number: None }), 1, Unchanged, Anytime, hook),
        (Command::Hook(HookCommand::Settle { results: Vec::new() }), 1, Unchanged, BeforeChange, ""),
        (Command::Hook(HookCommand::NoteLeader { member: MEMBER, term: 1 }), 1, Unchanged, BeforeChange, ""),
    ]
}

fn audited(command: Command) -> Command {
    let note = AuditContext::for_system("test", "", "");
    Command::Audited(Box::new(AuditedCommand { note, command: Box::new(command) }))
}

fn run(state: &mut State, command: Command) {
    let index = state.revision().next();
    state.apply(index, &Entry { at: Timestamp(1), request: RequestId::NONE, command });
}

/// A cluster with one object of each kind.
fn state() -> State {
    let mut state = State::default();
    let hook = Command::Hook(create_webhook());
    for command in [bootstrap(), enrol_node(), apply(|_, _| ()), put_secret(), create_volume(), create_token(), hook] {
        run(&mut state, command);
    }
    state
}

/// The objects in the audit log after a command, without their ids.
fn audited_objects(mut state: State, command: &Command) -> String {
    run(&mut state, audited(command.clone()));
    let words = |one: &AuditObject| {
        let words = [&one.kind, &one.name, &one.outcome].map(String::as_str);
        words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
    };
    let lines = state.audit().map(|line| {
        let objects = line.record.objects.iter().map(words).collect::<Vec<_>>().join(", ");
        line.record.namespace.as_ref().map_or(objects.clone(), |namespace| format!("{namespace}: {objects}"))
    });
    lines.collect::<Vec<_>>().join("; ")
}

macro_rules! variants {
    ($function:ident, $all:ident, $type:ident { $($variant:ident),* $(,)? }) => {
        fn $function(value: &$type) -> &'static str {
            match value { $($type::$variant { .. } => stringify!($variant)),* }
        }
        const $all: &[&str] = &[$(stringify!($variant)),*];
    };
}

variants! {
    command_name, COMMANDS, Command {
        Bootstrap, Apply, RestartDeployment, RollbackDeployment, RerunFailed, RunSchedule, ScaleDeployment, PromoteDeployment,
        StopDeployment, StartDeployment, LoseRuntime, Host, Transfer, Backup, Image, Trust, SuspendSchedule, ConfigureNetwork,
        SetNamespaceNetwork, Ingress, DeleteDeployments, Prune, CreateNamespace, DeleteNamespace, SetNamespaceSecurity,
        PutSecret, DeleteSecret, PutConfig, DeleteConfig, CreateVolume, DeleteVolume, Plain, CreateUser, UpdateUser, DeleteUser,
        CreateToken, RevokeTokens, RotateToken, NoteTokenUse, CreateJoinToken, RevokeJoinToken, EnrolNode, EnrolMember,
        UpdateMember, ActivateMember, RemoveMember, RegisterNode, SetNodeStatus, UpdateNode, Rebalance, RaiseLevel, RemoveNode,
        Claim, Report, Audited, RecordAudit, RotateDataKey, Reseal, SettleDataKey, RotateCa, ConfirmCa, StepCa, BeginGeneration,
        Hook, Release, Plan, SetJobRetention, Problems,
    }
}

variants!(hook_name, HOOKS, HookCommand { Create, Delete, Test, Redeliver, Settle, NoteLeader });

#[test]
fn each_command_has_the_expected_properties() {
    let state = state();
    let cases = [deployments_and_objects(), access(), hosts(), keys_and_webhooks()].concat();
    for (command, version, access, rejection, objects) in &cases {
        let found = command.properties();
        assert_eq!(
            (DataFormat::required_for(found.feature).0, found.access, found.rejection),
            (*version, *access, *rejection),
            "{command:?}"
        );
        assert_eq!((command.required_version().0, command.revokes_access()), (*version, *access == Revoked), "{command:?}");
        assert_eq!(audited_objects(state.clone(), command), *objects, "{command:?}");
    }
    let names: BTreeSet<_> = cases.iter().map(|(command, ..)| command_name(command)).collect();
    assert_eq!(names, COMMANDS.iter().copied().collect::<BTreeSet<_>>());
    let hooks = cases.iter().filter_map(|(command, ..)| if let Command::Hook(hook) = command { Some(hook) } else { None });
    assert_eq!(hooks.map(hook_name).collect::<BTreeSet<_>>(), HOOKS.iter().copied().collect::<BTreeSet<_>>());
}

variants!(
    action_name,
    ACTIONS,
    Action {
        CreateInstance,
        ReleaseInstance,
        ForgiveInstance,
        SetGoal,
        LoseInstance,
        DropMove,
        ForgetInstance,
        SetStatus,
        NotePlacement,
        ForgiveRestarts,
        NoteRollout,
        EndRollout,
        StepCanary,
        ForgetDeployment,
        Autoscale,
        AdvanceSchedule,
        ExpireRun,
        ExpireJob,
    }
);

fn actions() -> Vec<(Action, u32)> {
    let (id, deployment, node) = (InstanceId(ID), DeploymentId(ID), NodeId(ID));
    let create = |hold| Action::CreateInstance { id, deployment, slot: 0, attempt: 1, node, restart: false, hold };
    let (reason, message) = (String::new(), String::new());
    let status = Action::SetStatus {
        verdict: None,
        deployment,
        status: DeploymentStatus::Running,
        reason: reason.clone(),
        message: message.clone(),
        conditions: Vec::new(),
        exit: None,
    };
    vec![
        (create(false), 1),
        (create(true), 4),
        (Action::ReleaseInstance { instance: id }, 4),
        (Action::ForgiveInstance { instance: id }, 4),
        (Action::SetGoal { instance: id, goal: Goal::Stop, cause: None }, 1),
        (Action::LoseInstance { instance: id }, 1),
        (Action::DropMove { instance: id }, 1),
        (Action::ForgetInstance { instance: id }, 1),
        (status, 1),
        (Action::AdvanceSchedule { deployment, time: Timestamp(0), run: None, missed: String::new() }, 4),
        (Action::ExpireJob { deployment }, 5),
        (Action::ExpireRun { deployment }, 4),
        (Action::NotePlacement(PlacementNote { deployment, failure: None }), 1),
        (Action::ForgiveRestarts { deployment }, 1),
        (Action::NoteRollout { deployment, ready: 1 }, 1),
        (Action::EndRollout { deployment, phase: RolloutPhase::Failed, reason, message: message.clone() }, 1),
        (Action::StepCanary { deployment, step: crate::CanaryStep::Observe, message: String::new() }, 5),
        (Action::ForgetDeployment { deployment }, 1),
        (Action::Autoscale { deployment, from: 1, replicas: 2, message }, 1),
    ]
}

#[test]
fn each_action_has_the_expected_version() {
    let cases = actions();
    for (action, version) in &cases {
        let plan = Command::Plan { actions: vec![Action::LoseInstance { instance: InstanceId(ID) }, action.clone()] };
        assert_eq!(plan.required_version().0, *version, "{action:?}");
    }
    let names: BTreeSet<_> = cases.iter().map(|(action, _)| action_name(action)).collect();
    assert_eq!(names, ACTIONS.iter().copied().collect::<BTreeSet<_>>());
}

/// The error message names the feature with the highest version.
#[test]
fn the_newest_feature_decides_the_version() {
    let required = |command: &Command| (command.required_version(), command.required_feature().unwrap().name());
    let disconnect = |spec: &mut Specification| spec.stop_on_disconnect = Some(Span::seconds(30));
    let binary = |config: &mut ApplyConfig| drop(config.binary.insert("logo".to_owned(), vec![0xff]));
    assert_eq!(required(&apply(|_, spec| disconnect(spec))), (DataFormat(2), "stop_on_disconnect"));
    let both = apply(|config, spec| {
        binary(config);
        disconnect(spec);
    });
    assert_eq!(required(&both), (DataFormat(4), "a config with binary contents"));
    let report = |epoch, prepared| {
        let report = InstanceReport { prepared, cut_off: true, ..InstanceReport::new(InstanceId(ID), InstanceState::Preparing) };
        required(&Command::Report { node: NodeId(ID), epoch, reports: vec![report] })
    };
    assert_eq!(report(None, false), (DataFormat(2), "a stop after a lost connection"));
    assert_eq!(report(Some(Epoch(1)), false), (DataFormat(3), "a report with an epoch"));
    assert_eq!(report(Some(Epoch(1)), true), (DataFormat(4), "a report about a prepared instance"));
}

#[test]
fn a_later_field_of_a_plain_kind_needs_its_feature_only_with_a_value() {
    assert_eq!(draft(BTreeMap::new()).feature_of_fields(), None);
    assert_eq!(draft([("logo".to_owned(), vec![0xff])].into()).feature_of_fields(), Some(Feature::BinaryConfigs));
}
