//! The replicated state machine: the objects of a cluster, and how a log entry changes them.
//!
//! The state machine is pure and deterministic. The same log entries produce the same state on every control node of one
//! [`ring_types::DataFormat`]. So there is no clock, randomness, I/O or iteration in hash order. The texts of events are part of
//! the state, so changing one needs a new format. A rejection is stored as a [`RefusalReason`], whose text can change. The crate
//! `planner` makes the decisions. This crate checks them against the current state and records them.

mod apply;
mod cluster;
mod commands;
mod consequences;
mod data;
mod ingress;
mod network;
mod object;
mod observation;
mod scheduling;
mod security;
mod state;
mod tables;
mod update;
mod workloads;

pub use cluster::format::FormatRow;
pub use cluster::host::{AgentRun, HostCommand, HostFingerprint, KeyDigest, NodeHost, Registration, RejectedCopy, ReplaceNode};
pub use cluster::incarnation::{Drill, Halt, MEMBER_ID_STEP, NewIncarnation};
pub use cluster::node_change::{NodeChange, NodeUpdate};
pub use cluster::outage::{LostRuntime, RuntimeOutage};
pub use cluster::remains::{DeletedVolume, Remains, RemovedNode};
pub use cluster::roster::{ListedNode, LostChange, Roster, Standing};

pub use commands::action::Action;
pub use commands::command::{ApplyConfig, ApplyDeployment, Bootstrap, Command, EnrolMember, EnrolNode, Entry, PlainCommand};
pub use commands::refusal::{Explanation, Refusal, RefusalCode, RefusalReason};
pub use commands::reply::{AppliedEntry, ClaimOutcome, DeploymentChange, DeploymentOutcome, Reply};
pub use commands::report::InstanceReport;
pub use consequences::consequences;
pub use data::backup::{BackupCommand, BackupRecord, BackupTarget, SnapshotPlan};
pub use data::backup_retention::AcceptedRetention;
pub use data::lineage::Lineage;
pub use data::node_data::NodeData;
pub use data::precedent::Precedent;
pub use data::slot_home::{SlotHome, SlotKey};
pub use data::transfer::{Transfer, TransferCommand, TransferProgress, TransferWork, VolumeCopy};
pub use data::volume::{CreateVolume, RegistryPassword, Volume};
pub use data::volume_users::VolumeUser;
pub use ingress::{
    AcmeAccount, Certificate, CertificateFailure, CertificateOrder, DnsChallenge, IngressCommand, IngressSnapshot,
    IssuedCertificate, ListedRoute, TlsHost, ZoneProblem, routed_ports, routes_of,
};
pub use network::NetworkSnapshot;
pub use object::{
    Clock, ClusterMeta, Deployment, Drain, Instance, JoinRole, JoinToken, Member, MemberState, Namespace, Node, PastRequest,
};
pub use observation::event::{Event, EventKind, EventLevel};
pub use observation::problem::{Problem, ProblemChange, ProblemCommand, Silence, Subject, Symptom, rounded};
pub use observation::timeline::TimelineEntry;
pub use observation::webhook::{
    Backlog, Channel, Delivery, DeliveryResult, HookCommand, HookEvent, HookObject, Leader, NewWebhook, Webhook,
};
pub use scheduling::failed_starts::{FailedStart, FailedStarts};
pub use scheduling::migration::{Migration, MigrationRequest, Rebalance};
pub use scheduling::placement::{PlacementFailure, PlacementNote, RejectedNodes, RejectionReason};
pub use security::access::{ApiToken, NewUser, TokenRotation, TokenUse, UserUpdate};
pub use security::account::{Account, Role, Scope};
pub use security::audit::{AuditContext, AuditEntry, AuditObject, AuditRecord, AuditRefusal, AuditedCommand};
pub use security::authority::{CaConfirm, CaPhase, CaRotation, CaStep, NewCa};
pub use security::keys::{DataKey, NewDataKey, Rekey, RekeyedValue, SealedValue};
pub use security::secret::{ApplySecret, PinnedSecrets, Secret, SecretHistory, SecretValue};
pub use security::trust::{BrowserLogin, IssuerKind, RequiredClaim, TrustCommand, TrustRule, TrustedIdentity, TrustedIssuer};
pub use state::{LoadError, State, Usage};
pub use tables::row::{RowReader, RowWriter};
pub use tables::*;
pub use update::canary::{Canary, CanaryStep, TrafficRole};
pub use update::release::{
    AbortRelease, ApplyRelease, ConfigVersion, EndRelease, HistoryKey, Membership, PinnedConfigs, Release, ReleaseCommand,
    ReleaseMember, ReleaseOutcome, ReleasePreview, ReleaseTarget, RollbackRelease,
};
pub use update::rollout::{PreviousVersion, ReplaceDeployment, Rollout, RolloutPhase, SkippedVersion, may_run, parent_replicas};
pub use update::strategy::Strategy;
pub use update::switchover::may_start;
pub use workloads::attempt_outcome::AttemptOutcome;
pub use workloads::chain::WholeRun;
pub use workloads::dependencies::dependency_cycle;
pub use workloads::image::{ImageCommand, ImageKey, ImageUse, PushImage, StoredImage};
pub use workloads::job_data::DataIdentities;
pub use workloads::parallel::IndexProgress;
pub use workloads::retention::KeptFor;
pub use workloads::scale::Scale;
pub use workloads::schedule::{Run, RunSchedule, ScheduleProgress};
pub use workloads::verdict::{Cause, Phase, Verdict};

/// Limits of the stored objects.
pub mod limits {
    /// Events of each deployment. The oldest is deleted first.
    pub const EVENTS_PER_DEPLOYMENT: usize = 100;
    /// Stored replies to requests, for deduplication. The oldest is deleted first.
    pub const PAST_REQUESTS: usize = 10_000;
    /// Deployments in one apply request.
    pub const DEPLOYMENTS_PER_APPLY: usize = 1_000;
    /// Releases of one name. The oldest is deleted first, but never the newest one or the last one that has succeeded.
    pub const RELEASES_PER_NAME: usize = 10;
    /// Bytes of the specifications and configs in the releases of one name, with the same rule. Equal configs count once.
    pub const RELEASE_BYTES_PER_NAME: usize = 32 << 20;
    /// Slots of a deployment that keep their host name while they have no instance. Others return to their first name.
    pub const SLOTS_WITH_KEPT_NAMES: u32 = 256;
    /// Names of files that a release stores.
    pub const FILES_PER_RELEASE: usize = 64;

    /// Values that a secret remembers as replaced by a rotation. The oldest is forgotten first.
    pub const REVOKED_VALUES_PER_SECRET: usize = 32;

    /// Actions in one plan.
    pub const ACTIONS_PER_PLAN: usize = 2_000;
    /// Instances in one rebalance request.
    pub const MIGRATIONS_PER_REBALANCE: usize = 1_000;
    /// Default of the longest time of a rolling update between two ready instances. The start period of the health checks is
    /// added.
    pub const ROLLOUT_DEADLINE: ring_types::Span = ring_types::Span::seconds(600);
    /// Lines in the audit log. The oldest is deleted first.
    pub const AUDIT_LINES: usize = 10_000;
    /// Maximum age of a line in the audit log: 90 days.
    pub const AUDIT_AGE: ring_types::Span = ring_types::Span::seconds(90 * 24 * 3600);
    /// Objects listed in one line of the audit log. The line counts the others.
    pub const OBJECTS_PER_AUDIT_LINE: usize = 20;
    /// Uses of tokens in one log entry.
    pub const USES_PER_ENTRY: usize = 1_000;
    /// Trust rules of a cluster.
    pub const TRUST_RULES: usize = 1_000;
    /// Tokens of one trust rule that have not expired.
    pub const TOKENS_PER_TRUST_RULE: usize = 5_000;
    /// Data keys in use. At this number, another rotation is rejected.
    pub const DATA_KEYS: usize = 16;
    /// Rekeyed values in one log entry.
    pub const REKEYED_VALUES_PER_ENTRY: usize = 100;
    /// Bytes of rekeyed values in one log entry, unless a single value is larger.
    pub const REKEYED_BYTES_PER_ENTRY: usize = 1 << 20;
    /// Running and recent transfers of a namespace.
    pub const TRANSFERS_PER_NAMESPACE: usize = 10_000;
    /// Characters in the error of a transfer or a snapshot. The rest is cut off.
    pub const TRANSFER_MESSAGE: usize = 1_000;
    /// Stored images of a namespace.
    pub const IMAGES_PER_NAMESPACE: usize = 2_000;
    /// The newest images of a name, which stay without a user. A push into the namespace deletes older unused ones.
    pub const IMAGES_PER_NAME: usize = 5;
    /// The newest tags of an image, with the same rule.
    pub const TAGS_PER_IMAGE: usize = 100;
    /// Layers of a stored image.
    pub const LAYERS_PER_IMAGE: usize = 256;
    /// Routes in the manifests of a cluster.
    pub const ROUTES: usize = 10_000;
    /// TCP routes of a cluster.
    pub const TCP_ROUTES: usize = 256;
    /// DNS zones of a cluster.
    pub const DNS_ZONES: usize = 100;
    /// The `timeout` for the runs of a DNS hook that has none.
    pub const DNS_HOOK_TIMEOUT: ring_types::Span = ring_types::Span::seconds(300);
    /// Removed nodes, and deleted volumes with data, that the state remembers. The oldest is deleted first.
    pub const REMAINS: usize = 256;
    /// Earlier runs that an agent stores and reports. The oldest is deleted first.
    pub const EARLIER_RUNS: usize = 32;
    /// Listed problems. One further problem counts the others.
    pub const PROBLEMS: usize = 1_000;
    /// Silences that have not expired.
    pub const SILENCES: usize = 1_000;
    /// Entries of the timeline.
    pub const TIMELINE_ENTRIES: usize = 20_000;
    /// Entries of one subject. The oldest is deleted first.
    pub const TIMELINE_ENTRIES_PER_SUBJECT: usize = 200;
    /// Maximum age of an entry: 14 days.
    pub const TIMELINE_AGE: ring_types::Span = ring_types::Span::seconds(14 * 24 * 3600);
    /// Bytes in the message of an entry, and in the cause of a problem. The rest is cut off.
    pub const TIMELINE_MESSAGE_BYTES: usize = 1_000;
    /// Webhooks of a cluster.
    pub const WEBHOOKS: usize = 50;
    /// Pending deliveries of one webhook. Above this number, the oldest are dropped and counted.
    pub const PENDING_PER_WEBHOOK: usize = 5_000;
    /// Dead letters of each webhook. The oldest is deleted first.
    pub const DEAD_LETTERS_PER_WEBHOOK: usize = 1_000;
    /// Maximum age of a dead letter: 7 days.
    pub const DEAD_LETTER_AGE: ring_types::Span = ring_types::Span::seconds(7 * 24 * 3600);
    /// Results of delivery attempts in one log entry.
    pub const RESULTS_PER_ENTRY: usize = 500;
    /// Runs of one schedule that have not ended. Further runs are skipped.
    pub const UNFINISHED_RUNS: usize = 100;
    /// Shortest retention of finished jobs, so that a waiting client can read the result.
    pub const MIN_JOB_RETENTION: ring_types::Span = ring_types::Span::seconds(60);
    /// Slots of deleted workers whose node is remembered, in case they are applied again. The oldest is deleted first. Those with
    /// anonymous volumes do not count, because their hosts would delete the data.
    pub const HOMES_OF_DELETED_WORKERS: usize = 10_000;
    /// Deleted workers whose data paths and rules of access are remembered. The oldest is deleted first.
    pub const PRECEDENTS_OF_DELETED_WORKERS: usize = 10_000;
    /// Ended routes of one worker whose rules of access are remembered, and also its ended local ports.
    pub const GUARDED_ROUTES: usize = 100;
    /// Nodes with failed starts that a deployment remembers. The oldest is deleted first.
    pub const FAILED_NODES_PER_DEPLOYMENT: usize = 16;
}
