//! Finds the volumes and nodes that a request names.

use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use ring_api::errors::ErrorCode;
use ring_state::{State, Volume};
use ring_types::{Name, NodeId, Rule, VolumeDriver};
use ring_volume_coordinator::Cluster;

use crate::App;
use crate::auth::Caller;
use crate::commit::parse_name;
use crate::error::{ApiError, Result};

/// The namespace and the name in a path. The caller may access the namespace, and the volume need not exist.
pub(super) struct VolumeName(pub(super) Name, pub(super) Name);

impl FromRequestParts<App> for VolumeName {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self> {
        let path = Path::<(String, String)>::from_request_parts(parts, app).await;
        let Path((namespace, name)) = path.map_err(|_| ApiError::not_found(ErrorCode::VolumeNotFound, parts.uri.path()))?;
        let names = Self(parse_name("namespace", &namespace)?, parse_name("name", &name)?);
        Caller::from_request_parts(parts, app).await?.require_namespace(&names.0)?;
        Ok(names)
    }
}

pub(super) fn subject(volume: &Volume) -> String {
    format!("volume '{}/{}'", volume.namespace, volume.name)
}

pub(super) fn node(state: &State, reference: &str) -> Result<NodeId> {
    let found = state.nodes().find(|node| node.name.as_str() == reference || node.id.to_string() == reference);
    let message = || format!("node '{reference}' does not exist; `ring node list` shows all nodes");
    found.map(|node| node.id).ok_or_else(|| ApiError::violation("node", "volume.node", Rule::Unknown, message()))
}

/// The node with the data.
pub(super) fn holder(volume: &Volume) -> Result<NodeId> {
    let cause = match volume.driver {
        VolumeDriver::Local => "has no data yet; start a deployment that mounts it",
        VolumeDriver::Nfs => "is on a file server; use the tools of that server",
    };
    volume.node.ok_or_else(|| unsuitable(format!("{} {cause}", subject(volume))))
}

pub(super) fn unsuitable(message: String) -> ApiError {
    ApiError::new(ErrorCode::ObjectState, message)
}

pub(super) fn cluster(app: &App) -> Cluster {
    Cluster {
        blobs: app.blobs.clone(),
        store: app.store.clone(),
        execs: app.execs.clone(),
        agents: app.agents.clone(),
        secret: app.secret.clone(),
    }
}
