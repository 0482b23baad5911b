//! Namespaces.

use std::collections::BTreeMap;

use ring_types::{DeploymentId, SecurityLevel, Span, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Namespace {
    /// Name.
    pub name: String,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Number of deployments.
    #[serde(default)]
    pub deployments: u32,
    /// Number of secrets.
    #[serde(default)]
    pub secrets: u32,
    /// Number of configs.
    #[serde(default)]
    pub configs: u32,
    /// Number of volumes.
    #[serde(default)]
    pub volumes: u32,
    /// Security level of the namespace. Null: the default of the control nodes.
    #[serde(default)]
    pub security: Option<SecurityLevel>,
    /// The level for callers who are no administrators.
    #[serde(default)]
    pub effective_security: Option<SecurityLevel>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
}

/// Body of `POST /namespaces`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateNamespace {
    /// Name.
    pub name: String,
}

/// Body of `PUT /namespaces/{name}/security`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NamespaceSecurity {
    /// `privileged`, `baseline` or `restricted`. Null: the default of the control nodes.
    pub level: Option<SecurityLevel>,
}

/// Body of `PUT /namespaces/{name}/retention`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SetJobRetention {
    /// Time from the end of a job to its deletion, at least `1m`. Null: finished jobs stay.
    pub finished_jobs: Option<Span>,
}

/// The retention of the finished jobs of a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct JobRetention {
    /// Time from the end of a job to its deletion. Null: finished jobs stay.
    pub finished_jobs: Option<Span>,
    /// Number of finished jobs to which a retention applies.
    pub expiring: u32,
    /// Numbers of the other finished jobs, by reason: `schedule`, `release`, `dependent`, `data` or `instance`.
    pub kept: BTreeMap<String, u32>,
}

/// Body of `POST /namespaces/{name}/prune`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Prune {
    /// Delete all deployments, including running ones. Otherwise, only finished jobs and deployments without running instances
    /// are deleted.
    #[serde(default)]
    pub all: bool,
}

/// Reply to `POST /namespaces/{name}/prune`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PruneReply {
    /// Ids of the deleted deployments. With `dry_run=true`, of those that would be deleted.
    pub deleted: Vec<DeploymentId>,
    /// Names of these deployments, in the same order.
    #[serde(default)]
    pub names: Vec<String>,
    /// Log index of the change.
    pub revision: u64,
}
