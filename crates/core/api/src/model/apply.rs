//! The request that applies a manifest, and its reply.

use std::collections::BTreeMap;

use ring_types::DeploymentId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{AppliedRelease, AppliedSecret, words};

/// Body of `POST /deployments`: a manifest as JSON. The keys of the maps are labels.
// `Manifest::from_json` reads the body, and `manifest::request_schemas` replaces this schema in the OpenAPI document.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ApplyRequest {
    /// Namespaces, by label.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = Object)]
    pub namespaces: BTreeMap<String, serde_json::Value>,
    /// Configs, by label.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = Object)]
    pub configs: BTreeMap<String, serde_json::Value>,
    /// Deployments, by label.
    #[schema(value_type = Object)]
    pub deployments: BTreeMap<String, serde_json::Value>,
}

/// The effect of an apply on one deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ApplyOutcome {
    /// The deployment is new.
    Created,
    /// A rolling update has started, or the deployment has changed in place.
    Updated,
    /// A new deployment replaces the old one.
    Replaced,
    /// A running rolling update was cancelled. The previous version stays.
    Restored,
    /// The deployment already matched the manifest.
    Unchanged,
}

words!(ApplyOutcome {
    Created = "created",
    Updated = "updated",
    Replaced = "replaced",
    Restored = "restored",
    Unchanged = "unchanged",
});

/// The result for one deployment of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Applied {
    /// Key of the deployment in the manifest.
    pub label: String,
    /// Id of the deployment.
    pub id: DeploymentId,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Effect of the request.
    pub outcome: ApplyOutcome,
    /// Warnings about the deployment.
    #[serde(flatten)]
    pub warnings: super::Warnings,
}

/// A deployment whose instances use old contents of a config, because they were created before the config changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Outdated {
    /// Namespace of the deployment and the configs.
    pub namespace: String,
    /// Name of the deployment.
    pub deployment: String,
    /// Names of the changed configs.
    pub configs: Vec<String>,
}

/// Reply to `POST /deployments`. The order is that of the manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApplyReply {
    /// All deployments of the manifest.
    pub deployments: Vec<Applied>,
    /// Deployments that need a restart to use the new contents of a config.
    #[serde(default)]
    pub outdated: Vec<Outdated>,
    /// Log index of the change.
    pub revision: u64,
    /// Absent if the manifest has no `release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<AppliedRelease>,
    /// The new ids of the unchanged jobs that run again. Absent without `rerun`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reruns: Option<Vec<DeploymentId>>,
    /// The result for each entry of `secret_values`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<AppliedSecret>,
    /// The effects on data, protection and availability.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<ring_types::Consequence>,
}
