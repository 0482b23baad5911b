//! Names of the examples. The matches are exhaustive: each new variant needs a name here, and each name needs an example.

use ring_state::{
    Action, BackupCommand, Command, HookCommand, HostCommand, ImageCommand, IngressCommand, PlainCommand, ReleaseCommand, Reply,
    Table, TransferCommand, TransferWork, TrustCommand,
};

macro_rules! names {
    ($($function:ident($type:ident) { $($variant:ident),* $(,)? })*) => {
        $(
            pub(crate) fn $function(value: &$type) -> String {
                match value { $($type::$variant { .. } => format!("{}_{}", stringify!($function), stringify!($variant))),* }
            }
        )*

        /// The required names, apart from those of rows.
        pub(crate) const ALL: &[&str] = &[$($(concat!(stringify!($function), "_", stringify!($variant))),*),*];
    };
}

names! {
    command(Command) {
        Bootstrap, Apply, DeleteDeployments, Prune, CreateNamespace, DeleteNamespace, SetNamespaceSecurity, PutSecret, DeleteSecret, PutConfig,
        DeleteConfig, CreateUser, UpdateUser, DeleteUser, CreateToken, RevokeTokens, RotateToken, NoteTokenUse, CreateJoinToken, RevokeJoinToken, EnrolNode,
        EnrolMember, CreateVolume, DeleteVolume, UpdateMember, ActivateMember, RemoveMember, RegisterNode, SetNodeStatus,
        UpdateNode, RemoveNode, Claim, Report, Plan, RestartDeployment, RestartAfterJobs, RollbackDeployment, Audited, RecordAudit,
        RotateDataKey, Reseal, SettleDataKey, RotateCa, ConfirmCa, StepCa, Hook, BeginGeneration, Rebalance,
        PromoteDeployment, RerunFailed, RunSchedule, SuspendSchedule, ConfigureNetwork, SetNamespaceNetwork, Ingress, ScaleDeployment,
        StopDeployment, StartDeployment, LoseRuntime, Host, Plain, Release, Transfer, Backup, Image, Trust, SetJobRetention,
        Problems, DeleteAnonymousVolumes, StopSlot, RestartSlot,
    }
    hook(HookCommand) { Create, Delete, Test, Redeliver, Settle, NoteLeader }
    host(HostCommand) { Register, Replace, NoteCopy, DeleteEmptyVolume, NoteMark, AcceptCopy, Halt, RepeatLostChanges }
    ingress(IngressCommand) {
        SetRole, Configure, CreateAccount, PutCertificate, DeleteCertificate, RenewCertificate, PutDnsZone, DeleteDnsZone, RunDnsHook
    }
    release(ReleaseCommand) { Apply, Rollback, Abort, Promote, Advance, End }
    transfer(TransferCommand) { Start, Advance, Report, NoteStored, Fail, NoteClean, Forget }
    work(TransferWork) { Move, Import, Backup, Restore, Adopt }
    backup(BackupCommand) { PutTarget, DeleteTarget, ResumeTarget, RequestSnapshot, StopSnapshots, RecordSnapshot, NoteLate, NoteDeleted, NoteMount }
    image(ImageCommand) { Push, Delete, StoreArtifacts }
    trust(TrustCommand) { Put, Delete, Issue }
    plain(PlainCommand) { Put, Delete }
    action(Action) {
        CreateInstance, SetGoal, LoseInstance, ForgetInstance, SetStatus, NotePlacement, ForgiveRestarts, ForgetDeployment,
        NoteRollout, EndRollout, StepCanary, Autoscale, DropMove, ReleaseInstance, ForgiveInstance, AdvanceSchedule, ExpireRun,
        ExpireJob,
    }
    reply(Reply) { Done, Refused, Deployments, Deleted, Member, Node, Epoch, Claims, Planned, Release }
}

pub(crate) fn row(table: Table) -> String {
    format!("row_{table:?}")
}

macro_rules! enums {
    ($($type:ident)*) => {
        /// All values of all enums with their numbers, one on each line.
        pub(crate) fn enums() -> String {
            let mut lines = String::new();
            $(for number in 0..=1000 {
                if let Ok(value) = ring_proto::state::v1::$type::try_from(number) {
                    lines.push_str(&format!("{number} {}\n", value.as_str_name()));
                }
            })*
            lines
        }
    };
}

enums! {
    CanaryStep CaPhase CheckAction Condition DependencyCondition DeploymentStatus EventKind EventLevel Goal HookKind InstanceState JoinRole Kind MemberState
    NetworkMode NodeStatus OnNodeLoss Permission Protocol PullPolicy RefusalCode Role RolloutPhase RuntimeKind SecurityLevel StartFailure StopCause UnknownExit
    VolumeDriver VolumeKind Overlap RouteProtocol ReleaseStatus OnReleaseFailure BackupMode TransferPhase UploadChanges Phase Cause Obstacle
    Interruption ProblemKind SubjectKind TimelineKind WebhookFormat
}
