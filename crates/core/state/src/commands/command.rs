//! Commands: all changes that a log entry can contain. Each request of a client is one command and one log entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::network::AddressPlan;
use ring_types::{
    ClusterId, ConfigId, DeploymentId, Epoch, InstanceId, JoinTokenId, KeyId, MemberId, Name, NodeId, NodeInfo, RequestId,
    SecretId, SecurityLevel, Span, Specification, Timestamp, TokenId, UserId, VolumeId,
};

use crate::{
    Action, ApiToken, ApplySecret, AuditRecord, AuditedCommand, BackupCommand, CaConfirm, CaStep, CreateVolume, HookCommand,
    HostCommand, ImageCommand, IngressCommand, InstanceReport, JoinToken, LostRuntime, NewCa, NewDataKey, NewIncarnation,
    NewUser, NodeChange, NodeUpdate, PlainId, PlainObject, Rebalance, RegistryPassword, Rekey, ReleaseCommand, ReplaceDeployment,
    RunSchedule, TokenRotation, TokenUse, TransferCommand, TrustCommand, UserUpdate,
};

/// A log entry: a command with the time of the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Time of the leader when it accepted the command.
    pub at: Timestamp,
    pub request: RequestId,
    /// The change.
    pub command: Command,
}

/// A change of the state. It is applied completely or rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// The first entry of a cluster.
    Bootstrap(Bootstrap),
    /// Applies a complete manifest: namespaces, configs and deployments.
    Apply {
        /// Namespaces of the manifest. Existing ones stay unchanged. Namespaces that only objects refer to are created too.
        namespaces: Vec<Name>,
        /// Configs with their complete contents.
        configs: Vec<ApplyConfig>,
        secrets: Vec<ApplySecret>,
        /// Deployments in the order of the manifest.
        deployments: Vec<ApplyDeployment>,
        /// Replaces deployments even if they are unchanged.
        force: bool,
        /// Longest time of a rolling update between two ready instances. Default: [`crate::limits::ROLLOUT_DEADLINE`].
        rollout_deadline: Option<Span>,
    },
    /// Changes a release.
    Release(Box<ReleaseCommand>),
    /// Replaces all instances with the same specification: one at a time if possible, otherwise all together.
    RestartDeployment(ReplaceDeployment),
    /// Returns to the previous specification. Cancels a running update, or creates a new record from the previous one.
    RollbackDeployment(ReplaceDeployment),
    /// Runs the finished dependencies with the tag of a worker again, and restarts the worker with the build that they find.
    RestartAfterJobs(ReplaceDeployment),
    /// Replaces a failed parallel job by one that omits the completed indexes.
    RerunFailed(ReplaceDeployment),
    /// Starts a manual run of a scheduled job.
    RunSchedule(RunSchedule),
    /// Changes the replicas of a worker.
    ScaleDeployment {
        /// The current version of the worker.
        id: DeploymentId,
        /// The number of instances. The proposer checks it against the specification.
        replicas: u32,
    },
    /// Promotes a canary. The reply is `Scaled` for the canary, or `Unchanged` if it was promoted before.
    PromoteDeployment {
        /// The canary or its parent.
        id: DeploymentId,
    },
    /// Stops a worker until it is started again, or cancels a job.
    StopDeployment {
        /// The current version.
        id: DeploymentId,
    },
    /// Stops one slot of a worker until it is started again, or the worker gets a new version.
    StopSlot {
        /// The current version.
        id: DeploymentId,
        slot: u32,
    },
    /// Replaces the instance of one slot.
    RestartSlot {
        /// The current version.
        id: DeploymentId,
        slot: u32,
    },
    /// Starts a stopped worker, stopped slots, or slots that wait for their data.
    StartDeployment {
        /// The current version.
        id: DeploymentId,
        /// Slots that wait for their data start without it.
        empty: bool,
        /// Limits the start to one slot.
        slot: Option<u32>,
        /// With `empty`: the volumes that their nodes cannot find.
        missing: Vec<VolumeId>,
        /// The volumes that their nodes have found.
        intact: Vec<VolumeId>,
    },
    /// Suspends or resumes a scheduled job.
    SuspendSchedule {
        /// The scheduled job.
        id: DeploymentId,
        /// False resumes the schedule.
        suspended: bool,
    },
    /// Enables or disables the cluster network.
    ConfigureNetwork {
        /// New instances can receive addresses.
        enabled: bool,
        /// New addresses for the network. None keeps the current ones.
        plan: Option<AddressPlan>,
    },
    /// Decides whether new instances of a namespace join the cluster network.
    SetNamespaceNetwork {
        /// The namespace.
        name: Name,
        /// True also enables the network of the cluster.
        enabled: bool,
    },
    /// Changes the ingress.
    Ingress(IngressCommand),
    /// Marks deployments for deletion.
    DeleteDeployments {
        ids: Vec<DeploymentId>,
    },
    /// Deletes the anonymous volumes that a deleted worker has left.
    DeleteAnonymousVolumes {
        namespace: Name,
        /// Name of the worker.
        name: Name,
    },
    /// Marks the finished deployments of a namespace for deletion.
    Prune {
        namespace: Name,
        /// Marks all deployments, including those that still run.
        all: bool,
    },
    CreateNamespace {
        /// Name of the namespace.
        name: Name,
    },
    /// Deletes an empty namespace.
    DeleteNamespace {
        /// Name of the namespace.
        name: Name,
    },
    /// Sets the security level of a namespace.
    SetNamespaceSecurity {
        /// Name of the namespace.
        name: Name,
        /// The security level. None stands for the default of the configuration.
        security: Option<SecurityLevel>,
    },
    /// Sets the time after which the finished jobs of a namespace are deleted.
    SetJobRetention {
        /// Name of the namespace.
        name: Name,
        /// None keeps the jobs.
        retention: Option<Span>,
    },
    /// Creates a secret or changes its value.
    PutSecret {
        id: SecretId,
        /// Namespace. It is created if it does not exist.
        namespace: Name,
        name: Name,
        /// Nonce and ciphertext. The encryption authenticates `id`.
        sealed: Vec<u8>,
        /// The data key that encrypted the value.
        key: KeyId,
        /// Rejects the command if the secret exists.
        create: bool,
    },
    DeleteSecret {
        id: SecretId,
        /// Deletes the secret even if a deployment uses it.
        force: bool,
    },
    /// Creates or changes a config.
    PutConfig {
        id: ConfigId,
        /// Namespace. It is created if it does not exist.
        namespace: Name,
        name: Name,
        /// Contents by key.
        data: BTreeMap<String, String>,
        /// Contents that are not UTF-8, by key.
        binary: BTreeMap<String, Vec<u8>>,
        labels: BTreeMap<String, String>,
        /// Rejects the command if the config exists.
        create: bool,
    },
    DeleteConfig {
        id: ConfigId,
        /// Deletes the config even if a deployment mounts it.
        force: bool,
    },
    /// Creates a volume. Its data is created on a host when the first instance mounts it.
    CreateVolume(CreateVolume),
    /// Deletes the record of a volume. The data stays on its host.
    DeleteVolume {
        id: VolumeId,
        /// Deletes the record even if a deployment mounts the volume.
        force: bool,
    },
    /// Changes an object of a plain kind.
    Plain(PlainCommand),
    CreateUser(NewUser),
    /// Changes a user.
    UpdateUser(UserUpdate),
    /// Deletes a user with all tokens.
    DeleteUser {
        id: UserId,
    },
    /// Stores a login session or an API token. The state machine sets `version` and `created_at`.
    CreateToken(ApiToken),
    /// Deletes tokens. Unknown ids are skipped.
    RevokeTokens {
        ids: Vec<TokenId>,
    },
    /// Gives a token a new secret. The old secret becomes invalid.
    RotateToken(TokenRotation),
    /// Records the last use of tokens. Unknown tokens and outdated times are skipped.
    NoteTokenUse {
        /// At most [`crate::limits::USES_PER_ENTRY`].
        uses: Vec<TokenUse>,
    },
    /// Stores a join token. The state machine sets `version`, `created_at` and `revoked`.
    CreateJoinToken(JoinToken),
    RevokeJoinToken {
        id: JoinTokenId,
    },
    /// Admits a node. This uses the join token once.
    EnrolNode(EnrolNode),
    /// Admits a control node and assigns its id. This uses the join token once.
    EnrolMember(EnrolMember),
    /// Changes the addresses of a control node.
    UpdateMember {
        /// The control node.
        id: MemberId,
        /// Address of the cluster port.
        address: String,
        /// Address of the REST API.
        api_address: String,
    },
    /// Records that a control node became a voter.
    ActivateMember {
        /// The control node.
        id: MemberId,
    },
    /// Removes a control node permanently.
    RemoveMember {
        /// The control node.
        id: MemberId,
    },
    /// Registers an agent with its node information. The reply contains the epoch.
    RegisterNode {
        node: NodeId,
        /// Id of the agent run. The same run keeps its epoch, unless the node was lost.
        boot: RequestId,
        /// Resources, runtimes and labels of the node.
        info: NodeInfo,
    },
    /// Registers or replaces the host of a node.
    Host(HostCommand),
    Transfer(Box<TransferCommand>),
    Backup(Box<BackupCommand>),
    Image(ImageCommand),
    Trust(Box<TrustCommand>),
    /// Records which nodes are reachable, as the leader observed them.
    SetNodeStatus {
        /// The changed nodes.
        changes: Vec<NodeChange>,
    },
    /// Records that the grace period of a runtime outage is over.
    LoseRuntime(LostRuntime),
    /// Changes a node at the request of an operator.
    UpdateNode(NodeUpdate),
    /// Migrates worker instances to other nodes, for an even spread.
    Rebalance(Rebalance),
    /// Removes a node permanently. Its instances count as lost.
    RemoveNode {
        node: NodeId,
    },
    /// A node claims instances before it executes them.
    Claim {
        node: NodeId,
        /// Epoch of the node.
        epoch: Epoch,
        /// The claimed instances.
        instances: Vec<InstanceId>,
    },
    /// A node reports the observed state of its instances.
    Report {
        node: NodeId,
        /// Epoch of the node when it created the reports. Only the current epoch is accepted. None accepts any epoch.
        epoch: Option<Epoch>,
        /// Reports in the order of the observations.
        reports: Vec<InstanceReport>,
    },
    /// A command of a user, with the data for the audit log.
    Audited(Box<AuditedCommand>),
    /// Adds lines to the audit log for actions that change nothing else.
    RecordAudit {
        /// The lines.
        records: Vec<AuditRecord>,
    },
    /// Adds a data key, which becomes the current one. The leader then rekeys all values.
    RotateDataKey(NewDataKey),
    /// Stores values that were encrypted again with the current data key.
    Reseal(Rekey),
    /// Completes a rotation: deletes all other data keys. It is skipped if another key still encrypts a value.
    SettleDataKey {
        /// The current data key.
        key: KeyId,
    },
    /// Starts a rotation of the certificate authority. Hosts trust both until each has a certificate from the new one.
    RotateCa(NewCa),
    /// Records that hosts have completed a phase of the rotation.
    ConfirmCa(CaConfirm),
    /// Ends a phase of the rotation.
    StepCa(CaStep),
    /// Starts a new incarnation of the cluster with one control node.
    BeginGeneration(NewIncarnation),
    /// Changes webhooks and their deliveries.
    Hook(HookCommand),
    /// Changes problems or silences.
    Problems(crate::ProblemCommand),
    /// Applies the decisions of a controller.
    Plan {
        /// Actions in their order. Each one is checked separately.
        actions: Vec<Action>,
    },
}

impl Command {
    /// An apply of only these deployments, without options.
    pub const fn apply_deployments(deployments: Vec<ApplyDeployment>) -> Self {
        Self::Apply {
            namespaces: Vec::new(),
            configs: Vec::new(),
            secrets: Vec::new(),
            deployments,
            force: false,
            rollout_deadline: None,
        }
    }

    /// The inner command, without the data for the audit log.
    pub fn without_audit(&self) -> &Self {
        let mut command = self;
        while let Self::Audited(audited) = command {
            command = &audited.command;
        }
        command
    }
}

/// The log entries that all plain kinds share. `tables.rs` lists these kinds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlainCommand {
    /// Creates an object and its namespace, or replaces the contents of the object with this name, which keeps its id.
    Put {
        object: PlainObject,
        /// Rejects the command if the name is taken.
        create: bool,
    },
    Delete {
        id: PlainId,
        /// Deletes the object even if it is in use.
        force: bool,
    },
}

/// Data of the first log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bootstrap {
    pub cluster: ClusterId,
    /// Certificate of the certificate authority, PEM.
    pub ca_certificate: String,
    /// Encrypted key of the certificate authority.
    pub ca_key_sealed: Vec<u8>,
    /// The first data key, encrypted. It is empty in clusters whose first release had no data keys.
    pub data_key_sealed: Vec<u8>,
    /// Name of the first control node. Its id is 1.
    pub member_name: Name,
    /// Address of its cluster port.
    pub address: String,
    /// Address of its REST API.
    pub api_address: String,
    /// The first user.
    pub admin: UserId,
    /// Password hash, argon2id as PHC string.
    pub admin_password_hash: String,
}

/// One config of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyConfig {
    pub id: ConfigId,
    /// Namespace. It is created if it does not exist.
    pub namespace: Name,
    pub name: Name,
    /// Contents by key.
    pub data: BTreeMap<String, String>,
    /// Contents that are not UTF-8, by key.
    pub binary: BTreeMap<String, Vec<u8>>,
    pub labels: BTreeMap<String, String>,
    /// The sorted keys with private contents.
    pub private: Vec<String>,
}

/// One deployment of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyDeployment {
    pub id: DeploymentId,
    /// The validated specification.
    pub spec: Arc<Specification>,
    /// The encrypted registry password from the manifest.
    pub registry_password: Option<RegistryPassword>,
    /// Ids for the local volumes that the deployment mounts and that do not exist yet, by name.
    pub volumes: BTreeMap<String, VolumeId>,
    /// A finished job runs again, also if it is unchanged.
    pub rerun: bool,
    /// A new record replaces an unchanged one in any state, and resolves its tag again.
    pub repeat: bool,
    /// The version whose image, files and values of secrets a one-off job gets.
    pub source: Option<DeploymentId>,
    /// See [`crate::Membership::folder_nodes`]. Empty keeps those of a predecessor with the same folders.
    pub folder_nodes: Vec<NodeId>,
}

impl ApplyDeployment {
    /// A deployment without a registry password and without new volumes.
    pub fn new(id: DeploymentId, spec: Arc<Specification>) -> Self {
        Self {
            id,
            spec,
            registry_password: None,
            volumes: BTreeMap::new(),
            rerun: false,
            repeat: false,
            source: None,
            folder_nodes: Vec::new(),
        }
    }
}

/// Admission of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnrolNode {
    /// The join token. None for the agent in the process of a control node, which uses the certificate of that node.
    pub token: Option<JoinTokenId>,
    pub node: NodeId,
    /// Requested name. If another node has it, a number is added.
    pub name: Name,
    /// The control node on the same host.
    pub member: Option<MemberId>,
    pub labels: BTreeMap<String, String>,
}

/// Admission of a control node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnrolMember {
    pub token: JoinTokenId,
    /// Requested name. If another control node has it, a number is added.
    pub name: Name,
    /// Address of the cluster port.
    pub address: String,
    /// Address of the REST API.
    pub api_address: String,
}

impl From<TransferCommand> for Command {
    fn from(command: TransferCommand) -> Self {
        Self::Transfer(Box::new(command))
    }
}

impl From<BackupCommand> for Command {
    fn from(command: BackupCommand) -> Self {
        Self::Backup(Box::new(command))
    }
}
