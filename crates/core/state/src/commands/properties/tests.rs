//! The expected properties of all commands. The lists of variants are exhaustive, so each new variant needs a line here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::{
    ClusterId, ClusterIncarnation, ConfigId, Epoch, InstanceId, JoinTokenId, KeyId, Kind, NodeInfo, RequestId, Revision,
    RuntimeKind, Span, Specification, Timestamp, VolumeDriver,
};
use uuid::Uuid;

use super::*;
use crate::{
    ApiToken, AuditContext, AuditObject, AuditedCommand, Bootstrap, CaConfirm, CaPhase, CaStep, Config, CreateVolume,
    EnrolMember, EnrolNode, Entry, JoinRole, JoinToken, NewCa, NewDataKey, NewIncarnation, NewUser, NewWebhook, NodeUpdate,
    Rebalance, Rekey, ReleaseCommand, ReleaseTarget, ReplaceDeployment, Role, State, TokenRotation, UserUpdate,
};

/// Most objects have this id.
const ID: Uuid = Uuid::from_u128(1);
const MEMBER: MemberId = MemberId(1);

/// A command with its properties and the objects in the audit log.
type Case = (Command, Access, Rejection, &'static str);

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

fn apply() -> Command {
    let (id, binary) = (ConfigId(ID), BTreeMap::new());
    let config = ApplyConfig {
        id,
        namespace: name("ns"),
        name: name("settings"),
        data: BTreeMap::new(),
        binary,
        labels: BTreeMap::new(),
        private: Vec::new(),
    };
    let spec = Specification::new(name("ns"), name("web"), Kind::Worker, RuntimeKind::Docker, "web:1");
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
    Config::draft(ConfigId(ID), name("ns"), name("settings"), BTreeMap::new(), binary, BTreeMap::new(), Vec::new())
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
        (bootstrap(), Unchanged, Anytime, ""),
        (apply(), Unchanged, Anytime, manifest),
        (Command::RestartAfterJobs(replace), Unchanged, Anytime, "ns: deployment web replaced"),
        (Command::RestartDeployment(replace), Unchanged, Anytime, "ns: deployment web replaced"),
        (Command::RollbackDeployment(replace), Unchanged, Anytime, "ns: deployment web"),
        (Command::RerunFailed(replace), Unchanged, Anytime, "ns: deployment web"),
        (
            Command::RunSchedule(RunSchedule { id: replace.id, run: replace.successor, environment: BTreeMap::new() }),
            Unchanged,
            Anytime,
            "ns: deployment web",
        ),
        (Command::ScaleDeployment { id: replace.id, replicas: 2 }, Unchanged, Anytime, "ns: deployment web scaled"),
        (Command::PromoteDeployment { id: replace.id }, Unchanged, Anytime, "ns: deployment web"),
        (Command::StopDeployment { id: replace.id }, Unchanged, Anytime, "ns: deployment web scaled"),
        (Command::StopSlot { id: replace.id, slot: 0 }, Unchanged, Anytime, "ns: deployment web"),
        (Command::RestartSlot { id: replace.id, slot: 0 }, Unchanged, Anytime, "ns: deployment web scaled"),
        (
            Command::StartDeployment { id: replace.id, empty: true, slot: None, missing: Vec::new(), intact: Vec::new() },
            Unchanged,
            Anytime,
            "ns: deployment web",
        ),
        (Command::LoseRuntime(lost_runtime), Unchanged, BeforeChange, ""),
        (Command::SuspendSchedule { id: replace.id, suspended: true }, Unchanged, Anytime, "ns: deployment web"),
        (Command::ConfigureNetwork { enabled: true, plan: None }, Unchanged, Anytime, ""),
        (Command::DeleteDeployments { ids: vec![DeploymentId(ID)] }, Unchanged, Anytime, "ns: deployment web deleting"),
        (Command::Prune { namespace: name("ns"), all: true }, Unchanged, Anytime, "ns: namespace ns, deployment web deleting"),
        (Command::DeleteAnonymousVolumes { namespace: name("ns"), name: name("web") }, Unchanged, Anytime, "ns: deployment web"),
        (Command::CreateNamespace { name: name("ns") }, Unchanged, Anytime, "ns: namespace ns"),
        (Command::DeleteNamespace { name: name("ns") }, Unchanged, Anytime, "ns: namespace ns"),
        (Command::SetNamespaceSecurity { name: name("ns"), security: None }, Unchanged, Anytime, "ns: namespace ns"),
        (Command::SetJobRetention { name: name("ns"), retention: None }, Unchanged, Anytime, "ns: namespace ns"),
        (Command::SetNamespaceNetwork { name: name("ns"), enabled: true }, Unchanged, Anytime, "ns: namespace ns"),
        (put_secret(), Unchanged, BeforeChange, "ns: secret key"),
        (Command::DeleteSecret { id: secret, force: false }, Unchanged, Anytime, "ns: secret key"),
        (put_config(BTreeMap::new()), Unchanged, BeforeChange, "ns: config settings"),
        (put_config([("logo".to_owned(), vec![0xff])].into()), Unchanged, BeforeChange, "ns: config settings"),
        (Command::DeleteConfig { id: config, force: false }, Unchanged, Anytime, "ns: config settings"),
        (ReleaseCommand::Promote(release).into(), Unchanged, Anytime, "ns: release shop"),
        (Command::Plain(put), Unchanged, BeforeChange, "ns: config settings"),
        (Command::Plain(delete), Unchanged, Anytime, "ns: config settings"),
        (create_volume(), Unchanged, Anytime, "ns: volume data"),
        (Command::DeleteVolume { id: volume, force: false }, Unchanged, Anytime, "ns: volume data"),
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
            namespaces: Vec::new(),
            all_namespaces: false,
            revoke_tokens,
            expected_version: None,
        })
    };
    let create_user = Command::CreateUser(NewUser {
        id: user,
        username: name("bob"),
        password_hash: String::new(),
        role: Role::Viewer,
        namespaces: Vec::new(),
    });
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
        (create_user, Unchanged, Anytime, "user bob"),
        (update(false), Revoked, Anytime, "user admin"),
        (update(true), Revoked, Anytime, "user admin"),
        (Command::DeleteUser { id: user }, Revoked, Anytime, "user admin"),
        (create_token(), Unchanged, Anytime, "token ci"),
        (Command::RevokeTokens { ids: vec![token] }, Revoked, Anytime, "token ci"),
        (Command::RotateToken(TokenRotation { id: token, hash: [1; 32] }), Revoked, Anytime, "token ci"),
        (Command::NoteTokenUse { uses: Vec::new() }, Unchanged, BeforeChange, ""),
        (create_join_token, Unchanged, Anytime, "join-token"),
        (Command::RevokeJoinToken { id: join_token }, Unchanged, Anytime, "join-token"),
        (audited(Command::DeleteUser { id: user }), Revoked, Anytime, "user admin"),
        (Command::RecordAudit { records: Vec::new() }, Unchanged, Anytime, ""),
    ]
}

fn hosts() -> Vec<Case> {
    let node = NodeId(ID);
    let (address, api_address) = (String::new(), String::new());
    let enrol_member =
        EnrolMember { token: JoinTokenId(ID), name: name("c2"), address: String::new(), api_address: String::new() };
    let info = NodeInfo::default();
    let moves = vec![MigrationRequest { instance: InstanceId(ID), to: node }];
    let drain = NodeUpdate { until_return: true, ..NodeUpdate::new(node) };
    let replace = crate::ReplaceNode { token: None, node, name: name("n1"), key: [0; 32], member: None, labels: BTreeMap::new() };
    vec![
        (Command::Host(crate::HostCommand::Replace(replace)), Revoked, Anytime, "node n1 admitted"),
        (crate::TransferCommand::Forget { id: ring_types::TransferId(ID) }.into(), Unchanged, BeforeChange, ""),
        (crate::BackupCommand::ResumeTarget { name: name("nas") }.into(), Unchanged, Anytime, "backup-target nas"),
        (crate::TrustCommand::Delete { name: name("ci") }.into(), Revoked, Anytime, "trust-rule ci"),
        (
            Command::Image(crate::ImageCommand::Delete { namespace: name("shop"), image: "web:1".into() }),
            Unchanged,
            Anytime,
            "shop: image web:1",
        ),
        (enrol_node(), Unchanged, Anytime, "node n1 admitted"),
        (Command::EnrolMember(enrol_member), Unchanged, Anytime, ""),
        (Command::UpdateMember { id: MEMBER, address, api_address }, Unchanged, Anytime, "member c1"),
        (Command::ActivateMember { id: MEMBER }, Unchanged, Anytime, "member c1"),
        (Command::RemoveMember { id: MEMBER }, Revoked, Anytime, "member c1"),
        (Command::RegisterNode { node, boot: RequestId::NONE, info }, Unchanged, Anytime, ""),
        (Command::SetNodeStatus { changes: Vec::new() }, Unchanged, Anytime, ""),
        (Command::UpdateNode(NodeUpdate::new(node)), Unchanged, Anytime, "node n1"),
        (Command::UpdateNode(drain), Unchanged, Anytime, "node n1"),
        (Command::Rebalance(Rebalance { moves, within: Span(1) }), Unchanged, Anytime, "instance to n1"),
        (Command::RemoveNode { node }, Revoked, Anytime, "node n1"),
        (Command::Claim { node, epoch: Epoch(1), instances: Vec::new() }, Unchanged, BeforeChange, ""),
        (Command::Report { node, epoch: None, reports: Vec::new() }, Unchanged, BeforeChange, ""),
        (Command::Plan { actions: Vec::new() }, Unchanged, Anytime, ""),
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
        keeps_members: false,
        revokes_access: false,
    };
    let hook = "webhook https://hooks.example";
    vec![
        (Command::RotateDataKey(NewDataKey { id: KeyId(1), sealed: Vec::new() }), Unchanged, Anytime, "data-key"),
        (Command::Reseal(Rekey { key: KeyId(1), values: Vec::new() }), Unchanged, Anytime, ""),
        (Command::SettleDataKey { key: KeyId(1) }, Unchanged, Anytime, ""),
        (Command::RotateCa(NewCa { certificate: String::new(), key_sealed: Vec::new() }), Unchanged, Anytime, "authority new"),
        (Command::ConfirmCa(confirm), Unchanged, Anytime, ""),
        (step(false), Unchanged, Anytime, ""),
        (step(true), Unchanged, Anytime, "authority forced"),
        (Command::BeginGeneration(incarnation), Revoked, Anytime, "generation"),
        (Command::Ingress(IngressCommand::SetRole { node: NodeId(ID), enabled: true }), Unchanged, Anytime, "node n1"),
        (Command::Ingress(IngressCommand::SetRole { node: NodeId(ID), enabled: false }), Revoked, Anytime, "node n1"),
        (Command::Ingress(IngressCommand::Configure(Default::default())), Unchanged, Anytime, ""),
        (Command::Ingress(IngressCommand::DeleteDnsZone { name: "a.test".into() }), Unchanged, Anytime, "dns-zone a.test"),
        (Command::Ingress(IngressCommand::RenewCertificate { host: "a.test".into() }), Unchanged, Anytime, "certificate a.test"),
        (Command::Hook(create_webhook()), Unchanged, Anytime, hook),
        (Command::Problems(crate::ProblemCommand::Change { changes: Vec::new() }), Unchanged, BeforeChange, ""),
        (Command::Hook(HookCommand::Delete { webhook }), Unchanged, Anytime, hook),
        (Command::Hook(HookCommand::Test { webhook }), Unchanged, Anytime, hook),
        (Command::Hook(HookCommand::Redeliver { webhook, number: None }), Unchanged, Anytime, hook),
        (Command::Hook(HookCommand::Settle { results: Vec::new() }), Unchanged, BeforeChange, ""),
        (Command::Hook(HookCommand::NoteLeader { member: MEMBER, term: 1 }), Unchanged, BeforeChange, ""),
    ]
}

fn audited(command: Command) -> Command {
    let note = AuditContext::for_system("test", "", "");
    Command::Audited(Box::new(AuditedCommand { author: None, accepted: None, note, command: Box::new(command) }))
}

fn run(state: &mut State, command: Command) {
    let index = state.revision().next();
    state.apply(index, &Entry { at: Timestamp(1), request: RequestId::NONE, command });
}

/// A cluster with one object of each kind.
fn state() -> State {
    let mut state = State::default();
    let hook = Command::Hook(create_webhook());
    for command in [bootstrap(), enrol_node(), apply(), put_secret(), create_volume(), create_token(), hook] {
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
        Bootstrap, Apply, RestartDeployment, RestartAfterJobs, RollbackDeployment, RerunFailed, RunSchedule, ScaleDeployment, PromoteDeployment,
        StopSlot, RestartSlot,
        StopDeployment, StartDeployment, LoseRuntime, Host, Transfer, Backup, Image, Trust, SuspendSchedule, ConfigureNetwork,
        SetNamespaceNetwork, Ingress, DeleteDeployments, Prune, CreateNamespace, DeleteNamespace, SetNamespaceSecurity,
        PutSecret, DeleteSecret, PutConfig, DeleteConfig, CreateVolume, DeleteVolume, Plain, CreateUser, UpdateUser, DeleteUser,
        CreateToken, RevokeTokens, RotateToken, NoteTokenUse, CreateJoinToken, RevokeJoinToken, EnrolNode, EnrolMember,
        UpdateMember, ActivateMember, RemoveMember, RegisterNode, SetNodeStatus, UpdateNode, Rebalance, RemoveNode,
        Claim, Report, Audited, RecordAudit, RotateDataKey, Reseal, SettleDataKey, RotateCa, ConfirmCa, StepCa, BeginGeneration,
        Hook, Release, Plan, SetJobRetention, Problems, DeleteAnonymousVolumes,
    }
}

variants!(hook_name, HOOKS, HookCommand { Create, Delete, Test, Redeliver, Settle, NoteLeader });

#[test]
fn each_command_has_the_expected_properties() {
    let state = state();
    let cases = [deployments_and_objects(), access(), hosts(), keys_and_webhooks()].concat();
    for (command, access, rejection, objects) in &cases {
        let found = command.properties();
        assert_eq!((found.access, found.rejection), (*access, *rejection), "{command:?}");
        assert_eq!(command.revokes_access(), *access == Revoked, "{command:?}");
        assert_eq!(audited_objects(state.clone(), command), *objects, "{command:?}");
    }
    let names: BTreeSet<_> = cases.iter().map(|(command, ..)| command_name(command)).collect();
    assert_eq!(names, COMMANDS.iter().copied().collect::<BTreeSet<_>>());
    let hooks = cases.iter().filter_map(|(command, ..)| if let Command::Hook(hook) = command { Some(hook) } else { None });
    assert_eq!(hooks.map(hook_name).collect::<BTreeSet<_>>(), HOOKS.iter().copied().collect::<BTreeSet<_>>());
}
