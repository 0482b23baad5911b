//! The state of the namespaces of a manifest before the apply.

use std::collections::{BTreeMap, BTreeSet};

use ring_api::client::{Client, ClientError};
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{MountSpec, Name, Upload, VolumeKind};

use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::error::CliError;

#[derive(Default)]
pub(crate) struct Deployed {
    /// The platforms of the nodes, the most frequent first.
    pub(super) platforms: Vec<String>,
    /// The current version of each name.
    pub(crate) deployments: Vec<Deployment>,
    /// Whether each volume has data, by namespace and name.
    volumes: BTreeMap<(String, String), bool>,
}

/// `None` if the token lacks the permission.
pub(crate) fn if_permitted<T>(result: Result<T, ClientError>) -> Result<Option<T>, CliError> {
    match result {
        Err(error) if error.status() == Some(403) => Ok(None),
        other => Ok(Some(other?)),
    }
}

/// The current versions of a namespace. A token without access to it sees none.
pub(crate) async fn current(client: &Client, namespace: &Name) -> Result<Vec<Deployment>, CliError> {
    let query = DeploymentQuery { namespaces: vec![namespace.to_string()], ..DeploymentQuery::default() };
    Ok(if_permitted(client.deployments(&query).await)?.into_iter().flatten().filter(Deployment::stands).collect())
}

impl Deployed {
    pub(super) async fn read(client: &Client, loaded: &LoadedManifest) -> Result<Self, CliError> {
        let platforms = client.node_platforms().await?;
        let mut found = Self { platforms: platforms.into_iter().map(|one| one.platform).collect(), ..Self::default() };
        for namespace in loaded.specs().map(|spec| spec.namespace.as_str()).collect::<BTreeSet<_>>() {
            let query = DeploymentQuery { namespaces: vec![namespace.to_owned()], ..DeploymentQuery::default() };
            let deployments = client.deployments(&query).await?;
            if loaded.project.is_some() || !loaded.local.uploads.is_empty() {
                found.read_volumes(client, namespace, &deployments).await?;
            }
            found.deployments.extend(deployments.into_iter().filter(Deployment::stands));
        }
        Ok(found)
    }

    async fn read_volumes(&mut self, client: &Client, namespace: &str, deployments: &[Deployment]) -> Result<(), CliError> {
        // The statuses lack NFS volumes, and not every token may read them. So the mounts give the first answer.
        for deployment in deployments {
            let has_run = deployment.instances.iter().any(|instance| instance.started_at.is_some());
            for mount in deployment.volumes.iter().filter(|mount| mount.kind == VolumeKind::Volume && !mount.source.is_empty()) {
                *self.volumes.entry((namespace.to_owned(), mount.source.clone())).or_default() |= has_run;
            }
        }
        let statuses = if_permitted(client.volume_statuses(Some(namespace)).await)?.unwrap_or_default();
        self.volumes.extend(statuses.into_iter().map(|volume| ((volume.namespace, volume.name), volume.used)));
        Ok(())
    }

    pub(crate) fn deployment(&self, name: &FullName) -> Option<&Deployment> {
        self.deployments.iter().find(|one| name.is(&one.namespace, &one.name))
    }

    /// The deployed field `upload` of the same volume, or of the same destination for a mount without one.
    pub(super) fn upload(&self, deployment: &FullName, mount: &MountSpec) -> Option<&Upload> {
        let is_same =
            |old: &&MountSpec| old.source == mount.source && (!mount.source.is_empty() || old.destination == mount.destination);
        self.deployment(deployment)?.volumes.iter().filter(is_same).find_map(|old| old.upload.as_deref())
    }

    pub(super) fn has_volume(&self, namespace: &Name, name: &str) -> bool {
        self.volumes.contains_key(&(namespace.to_string(), name.to_owned()))
    }

    pub(super) fn used_volumes(&self, namespace: &Name) -> impl Iterator<Item = &str> {
        let used = self.volumes.iter().filter(|((of, _), is_used)| **is_used && of == namespace.as_str());
        used.map(|((_, name), _)| name.as_str())
    }
}
