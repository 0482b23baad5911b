//! The objects of the REST API. Times are RFC 3339 in UTC. `version` is the revision of the last change to an object. `revision`
//! in the reply to a change is its log index.

mod access;
mod apply;
mod artifacts;
mod audit;
mod backup;
mod certificate;
mod cluster;
mod deployment;
mod disk;
mod dns_zone;
mod exit;
mod health_check;
mod history;
mod image;
mod index;
mod ingress;
mod instance;
mod log_search;
mod metrics;
mod namespace;
mod network;
mod node_details;
mod objects;
mod one_off;
mod options;
mod overview;
mod plan;
mod problems;
mod rebalance;
mod release;
mod schedule;
mod schema_names;
mod session;
mod stream;
mod traffic;
mod transfer;
mod trust;
mod verdict;
mod volume;
mod warning;
mod webhook;

pub use access::{ChangePassword, ChangeUser, CreateToken, CreateUser, DeletedUser, LoginReply, LoginRequest, Role, Token, User};
pub use apply::{Applied, ApplyOutcome, ApplyReply, ApplyRequest, Outdated};
pub use artifacts::JobArtifacts;
pub use audit::{AuditEntry, AuditObject, AuditOutcome};
pub use backup::{
    AdoptCopy, Backup, BackupKey, BackupStatus, BackupTarget, ClusterBackup, CreateBackup, CreateBackupTarget, DeleteBackups,
    RestoreVolume,
};
pub use certificate::{Certificate, CertificateStatus};
pub use cluster::{
    AuthorityPhase, AuthorityRotation, ClusterStatus, CreateJoinToken, Drain, DrainRequest, JoinRole, JoinToken, Member,
    MemberRole, Node, NodeCounts, NodeGpus, NodePatch, TransferLeader,
};
pub use deployment::{Deployment, Network, PreviousVersion, RolloutPhase, ScaleDeployment, StartDeployment};
pub use disk::{NodeDisk, PruneImages, PrunedImage, PrunedImages};
pub use dns_zone::{CreateDnsZone, DnsZone};
pub use exit::ExitStatus;
pub use health_check::{HealthCheckResult, HealthCheckStatus};
pub use history::{FoundRequests, LoggedRequest, MissingNode, UsageHistory, UsagePoint, UsageSeries};
pub use image::{BlobUpload, CommitImage, FindMissingBlobs, Image, ImageCommit, NodePlatform};
pub use index::{IndexCounts, JobIndex};
pub use ingress::{ConfigureIngress, Ingress, IngressNode, IngressSettings, ListedRoute, SetIngressRole};
pub use instance::{FailingCheck, Instance, InstanceRole};
pub use log_search::{DeletedLogs, LogSearchEnd, LogSearchEvent, LogSearchGap};
pub use metrics::{DeploymentMetrics, InstanceMetrics, NodeUsage, NodeUsageSample, Usage};
pub use namespace::{CreateNamespace, JobRetention, Namespace, NamespaceSecurity, Prune, PruneReply, SetJobRetention};
pub use network::{
    ConfigureNetwork, MissingAddresses, NetworkNamespace, NetworkNode, NetworkStatus, PathCheck, SetNamespaceNetwork, TunnelPeer,
    Tunnels,
};
pub use node_details::{NodeData, NodeDetails, NodeProblem};
pub use objects::{Config, Contents, KeyRotation, PutConfig, PutSecret, Secret};
pub use one_off::{OneOffJob, RunFrom};
pub use options::DeploymentOptions;
pub use overview::{OverviewRow, OverviewUpdate};
pub use plan::{
    ApplyAnswer, FieldChange, Manner, NOT_SHOWN, PlanReply, PlannedConfig, PlannedDeployment, PlannedInstance, PlannedNamespace,
};
pub use problems::{OpenProblem, PriorRelease, PutSilence, Silence, Subject, TimelineEvent};
pub use rebalance::{Move, MoveState, Rebalance, RebalanceRequest};
pub use release::{
    AbortRelease, AppliedRelease, AppliedSecret, PromoteRelease, Release, ReleaseChange, ReleaseDetails, ReleaseDiff,
    ReleaseEffect, ReleaseMember, ReleaseObject, ReleaseReply, RollbackRelease,
};
pub use schedule::{RunOrigin, RunStep, Schedule, ScheduleRun, StartRun};
pub use session::{CreateSession, Session, SessionPeer};
pub use stream::{DeploymentEvent, EventLevel, LogGap, LogGaps, LogItem, LogLine, LogStream};
pub use traffic::{Canary, CanaryPhase, CanaryVersion, RouteTraffic, Traffic};
pub use transfer::{MoveVolume, Transfer, VolumeStatus};
pub use trust::{
    CreateTrustRule, LoginOption, OidcLogin, StartOidcLogin, StartedOidcLogin, TestTrustRule, TrustCheck, TrustProvider,
    TrustRule,
};
pub use verdict::{Cause, Phase, Verdict};
pub use volume::{CreateVolume, DeletedWorker, Volume};
pub use warning::{Warning, WarningKind, Warnings};
pub use webhook::{CreateWebhook, Delivery, DeliveryState, HookObject, HookPayload, Redelivered, Webhook};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The list of all types that implement [`crate::resource::Resource`], in the order of `ring --help`. The server and the command
/// line pass a macro that generates code for each of them, so a kind that one of them lacks does not compile.
#[macro_export]
macro_rules! with_resources {
    ($generate:ident) => {
        $generate!(Secret, Config, Volume);
    };
}

/// Reply to a change without a returned object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RevisionReply {
    /// Log index of the change.
    pub revision: u64,
}

/// Reply to a change with the changed object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectReply<T> {
    /// The object after the change.
    #[serde(flatten)]
    pub object: T,
    /// Log index of the change.
    pub revision: u64,
}

/// The health of a control node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Health {
    /// `ok`, or the problem.
    pub status: String,
    /// Name of the control node.
    #[serde(default)]
    pub node: String,
    /// Release of the control node.
    #[serde(default)]
    pub version: String,
}

/// The release of a control node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Version {
    /// Release of the control node.
    pub version: String,
}

/// Defines the text values of an enum without data.
macro_rules! words {
    ($name:ident { $($variant:ident = $word:literal),* $(,)? }) => {
        impl $name {
            /// Every value, in declaration order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// The name of the value in the API and in output.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $word),* }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl std::str::FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                Self::ALL.iter().copied().find(|v| v.as_str() == text).ok_or_else(|| {
                    let known: Vec<_> = Self::ALL.iter().map(|v| v.as_str()).collect();
                    format!("'{text}' is not one of {}", known.join(", "))
                })
            }
        }
    };
}
use words;
