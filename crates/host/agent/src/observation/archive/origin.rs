//! The deployment that an output belongs to.

use ring_proto::agent::v1::LogSelection;
use ring_types::{DeploymentId, Name, Revision, Timestamp};
use serde::{Deserialize, Serialize};

/// The owner of the output of an instance. The cluster forgets it with the instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) namespace: Name,
    /// Differs between a deleted namespace and a new one with its name.
    pub(crate) namespace_key: u64,
    /// Name of the deployment.
    pub(crate) name: Name,
    pub(crate) deployment: DeploymentId,
    /// The scheduled job, if the deployment is one of its runs.
    pub(crate) schedule: Option<Name>,
    pub(crate) slot: u32,
    /// A revision in which the namespace existed.
    pub(crate) revision: Revision,
    /// Time of the first assignment that had this data.
    pub(crate) assigned_at: Timestamp,
    /// The manifest has `logs.archive: false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_archive: bool,
    /// The manifest has `logs.export: false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_export: bool,
}

impl Origin {
    pub(crate) fn is_in(&self, selection: &LogSelection) -> bool {
        let is_named = |text: &String| {
            self.name.as_str() == text.as_str()
                || self.schedule.as_ref().is_some_and(|schedule| schedule.as_str() == text.as_str())
                || text.parse::<DeploymentId>().is_ok_and(|id| id == self.deployment)
        };
        self.is_in_namespace(selection) && (selection.deployments.is_empty() || selection.deployments.iter().any(is_named))
    }

    pub(super) fn is_in_namespace(&self, selection: &LogSelection) -> bool {
        self.namespace_key == selection.namespace_key && self.namespace.as_str() == selection.namespace.as_str()
    }
}
