//! Named volumes.

use std::collections::BTreeMap;

use ring_types::{NodeId, Timestamp, VolumeDriver, VolumeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::errors::ErrorCode;
use crate::resource::Resource;

/// A named volume. Its data is on a node or on an NFS server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Volume {
    /// Id.
    pub id: VolumeId,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// `local` or `nfs`.
    pub driver: VolumeDriver,
    /// NFS export, `server:/path`. Only with driver `nfs`.
    #[serde(default)]
    pub source: Option<String>,
    /// Labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Name of the node with the data of a local volume. Null until an instance with the volume is placed. If the node has left
    /// the cluster, this is its id.
    #[serde(default)]
    pub node: Option<String>,
    /// Id of the node.
    #[serde(default)]
    pub node_id: Option<NodeId>,
    /// The node stores the data by volume id, so that a later volume of the same name cannot access it. Otherwise, the data is
    /// stored by namespace and name.
    #[serde(default)]
    pub stored_by_id: bool,
    /// Names of the deployments that mount the volume.
    #[serde(default)]
    pub used_by: Vec<String>,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Time of the last change.
    #[serde(default)]
    pub updated_at: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
}

/// Body of `POST /volumes`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateVolume {
    /// Namespace. It is created if it does not exist.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// `local` or `nfs`. The default is `local`. `backend_type` is an alias.
    #[serde(default, alias = "backend_type")]
    pub driver: VolumeDriver,
    /// NFS export, `server:/path`. Required by driver `nfs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Name or id of the node that already has the data of a local volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

impl Resource for Volume {
    type Id = VolumeId;
    type Create = CreateVolume;

    const PATH: &'static str = "/volumes";
    const NOUN: &'static str = "volume";
    const NOT_FOUND: ErrorCode = ErrorCode::VolumeNotFound;

    fn id(&self) -> VolumeId {
        self.id
    }

    fn names(&self) -> (&str, &str) {
        (&self.namespace, &self.name)
    }

    fn requested_names(request: &CreateVolume) -> (&str, &str) {
        (&request.namespace, &request.name)
    }
}

/// A deleted worker whose volumes still have its data. The next worker of its name continues with them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeletedWorker {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// The release to which it belonged.
    pub release: Option<String>,
    /// The image of its last version.
    pub image: String,
    /// The names of its variables.
    pub variables: Vec<String>,
    /// The destinations of its named and anonymous volumes with data.
    pub data: Vec<String>,
}
