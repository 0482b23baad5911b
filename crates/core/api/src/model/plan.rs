//! The result of a dry run: `POST /deployments?dry_run=true`.

use ring_types::{DeploymentId, Kind};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{AppliedRelease, ApplyOutcome, ApplyReply, words};

pub use ring_types::NOT_SHOWN;

/// A field that would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FieldChange {
    /// Path of the field, such as `environment.LOG_LEVEL` or `ports[0].published`.
    pub path: String,
    /// Current value. Null if it is not set.
    pub from: serde_json::Value,
    /// New value. Null if it would be removed.
    pub to: serde_json::Value,
}

/// How a deployment would change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Manner {
    /// A new deployment is created.
    Create,
    /// The deployment changes in place, for example its number of instances.
    Scale,
    /// A rolling update replaces one instance at a time, unless `pace` says otherwise.
    Rolling,
    /// The old instances stop before the new ones start.
    Replace,
    /// The running rolling update is cancelled.
    Restore,
}

words!(Manner { Create = "create", Scale = "scale", Rolling = "rolling", Replace = "replace", Restore = "restore" });

/// An instance that would be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedInstance {
    /// Slot of the instance, from 0.
    pub slot: u32,
    /// Name of the selected node.
    #[serde(default)]
    pub node: Option<String>,
    /// Why no node can run the instance.
    #[serde(default)]
    pub reason: Option<String>,
}

/// The planned result for a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedNamespace {
    /// Name.
    pub name: String,
    /// `created` or `unchanged`.
    pub outcome: ApplyOutcome,
}

/// The planned result for a config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedConfig {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// `created`, `updated` or `unchanged`.
    pub outcome: ApplyOutcome,
    /// Changed keys and labels.
    #[serde(default)]
    pub changes: Vec<FieldChange>,
}

/// The planned result for a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedDeployment {
    /// Key of the deployment in the manifest.
    pub label: String,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// `worker` or `job`.
    pub kind: Kind,
    /// Planned result.
    pub outcome: ApplyOutcome,
    /// Method of the change. Null if nothing would change.
    #[serde(default)]
    pub how: Option<Manner>,
    /// How many instances a rolling update replaces at a time, for people. Absent for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pace: Option<String>,
    /// Id of the current deployment with this name.
    #[serde(default)]
    pub current_id: Option<DeploymentId>,
    /// Changed fields. For a new deployment: all fields without their default value.
    #[serde(default)]
    pub changes: Vec<FieldChange>,
    /// Nodes for the new instances, based on the current state.
    #[serde(default)]
    pub placement: Vec<PlannedInstance>,
    /// Dependency that would delay the start.
    #[serde(default)]
    pub waits_for: Option<String>,
    /// Warnings about the deployment.
    #[serde(flatten)]
    pub warnings: super::Warnings,
}

/// Reply to `POST /deployments?dry_run=true`. The order is that of the manifest. Nothing was changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlanReply {
    /// All namespaces that the manifest uses.
    #[serde(default)]
    pub namespaces: Vec<PlannedNamespace>,
    /// All configs of the manifest.
    #[serde(default)]
    pub configs: Vec<PlannedConfig>,
    /// All deployments of the manifest.
    pub deployments: Vec<PlannedDeployment>,
    /// Revision of the state on which the plan is based.
    pub revision: u64,
    /// Absent if the manifest has no `release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<AppliedRelease>,
    /// The request had `rerun`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reruns: bool,
    /// Always true: one request makes all changes, including `secret_values` and `repeat`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub complete_apply: bool,
    /// The effects on data, protection and availability. The apply has to accept the harmful ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<ring_types::Consequence>,
}

impl PlanReply {
    /// True if the manifest would change something.
    pub fn changes_anything(&self) -> bool {
        let namespaces = self.namespaces.iter().map(|namespace| namespace.outcome);
        let configs = self.configs.iter().map(|config| config.outcome);
        let deployments = self.deployments.iter().map(|deployment| deployment.outcome);
        namespaces.chain(configs).chain(deployments).any(|outcome| outcome != ApplyOutcome::Unchanged)
    }

    /// Removes unchanged objects.
    pub fn drop_unchanged(&mut self) {
        self.namespaces.retain(|namespace| namespace.outcome != ApplyOutcome::Unchanged);
        self.configs.retain(|config| config.outcome != ApplyOutcome::Unchanged);
        self.deployments.retain(|deployment| deployment.outcome != ApplyOutcome::Unchanged);
    }
}

/// Reply to `POST /deployments`: the result, or with `dry_run` the plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum ApplyAnswer {
    /// The manifest was applied.
    Applied(ApplyReply),
    /// The plan of a dry run.
    Planned(PlanReply),
}
