//! Finds the namespace in which a renamed project has left its data.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ring_api::client::Client;
use ring_api::manifest::Defaults;
use ring_api::manifest::compose::{NameOrigin, reduced_name};
use ring_api::model::{DeletedWorker, Deployment};
use ring_api::query::DeploymentQuery;
use ring_types::{Kind, Permission};
use serde_json::Value;

use super::folders::{identity, key, known_folders};
use super::services::is_other_project;
use crate::commands::apply::loaded::ComposeProject;
use crate::commands::apply::prepare::deployed::if_permitted;
use crate::context::Context;
use crate::error::{CliError, Exit};

/// A running or deleted worker of another namespace.
struct Worker {
    name: String,
    image: String,
    release: Option<String>,
    variables: BTreeSet<String>,
    /// The destinations at which it has written.
    data: Vec<String>,
    /// It can have data at a path that the project does not name.
    has_anonymous_data: bool,
}

impl From<Deployment> for Worker {
    fn from(one: Deployment) -> Self {
        let writable = one.volumes.into_iter().filter(|mount| mount.permission == Permission::ReadWrite);
        Self {
            name: one.name,
            image: one.image,
            release: one.release,
            variables: one.environment.into_keys().collect(),
            data: writable.map(|mount| mount.destination).collect(),
            has_anonymous_data: !one.anonymous_volumes.is_empty(),
        }
    }
}

impl From<DeletedWorker> for Worker {
    fn from(DeletedWorker { name, image, release, variables, data, .. }: DeletedWorker) -> Self {
        Self { name, image, release, variables: variables.into_iter().collect(), data, has_anonymous_data: true }
    }
}

impl Worker {
    /// The service of the same name mounts something where this worker has data.
    fn has_data_of(&self, manifest: &Value) -> bool {
        let mut mounts = manifest["deployments"][&self.name]["volumes"].as_array().into_iter().flatten();
        mounts.any(|mount| self.data.iter().any(|path| mount["destination"] == *path))
    }

    /// Many projects have the same services, so only their settings tell them apart.
    fn has_settings_of(&self, manifest: &Value) -> bool {
        let service = &manifest["deployments"][&self.name];
        let names = service["environment"].as_object().into_iter().flatten().map(|(name, _)| name.clone());
        !service.is_null() && names.collect::<BTreeSet<_>>() == self.variables
    }
}

/// Rejects a new, empty namespace if the data of the project is in another one.
pub(super) async fn check(context: &Context, client: &Client, project: &ComposeProject) -> Result<(), CliError> {
    let workers = workers_by_namespace(client).await?;
    let namespace = &project.loaded.namespace;
    // Anonymous volumes are data too.
    if workers.contains_key(namespace.as_str()) {
        return Ok(());
    }
    let manifest = project.loaded.manifest.to_json();
    let found = match in_default_namespace(context, project, &manifest, &workers) {
        Some(found) => Some(found),
        None => under_former_name(context, project, &manifest, &workers)?,
    };
    let Some(Found { worker, way }) = found else { return Ok(()) };
    Err(CliError::wait_ended(
        Exit::Conflict,
        format!("this project selects the empty namespace '{namespace}', but '{worker}' may have its data"),
        format!("to use that data, {way}; for a separate project, add once: -n {namespace}"),
    ))
}

type Workers = BTreeMap<String, Vec<Worker>>;

struct Found {
    /// The full name of a worker with data.
    worker: String,
    /// How the project gets that data.
    way: String,
}

async fn workers_by_namespace(client: &Client) -> Result<Workers, CliError> {
    let query = DeploymentQuery { kind: Some(Kind::Worker), ..DeploymentQuery::default() };
    let (running, deleted) = tokio::join!(client.deployments(&query), client.deleted_workers());
    let mut workers = Workers::new();
    for one in if_permitted(running)?.into_iter().flatten().filter(Deployment::stands) {
        workers.entry(one.namespace.clone()).or_default().push(one.into());
    }
    for one in if_permitted(deleted)?.into_iter().flatten() {
        workers.entry(one.namespace.clone()).or_default().push(one.into());
    }
    Ok(workers)
}

/// `ring convert` once put projects without a name into the default namespace.
fn in_default_namespace(context: &Context, project: &ComposeProject, manifest: &Value, workers: &Workers) -> Option<Found> {
    if project.loaded.name_origin != NameOrigin::Folder {
        return None;
    }
    [Defaults::default().namespace, context.namespace(None)].iter().find_map(|default| {
        let worker = workers.get(default.as_str())?.iter().find(|worker| worker.has_data_of(manifest))?;
        Some(Found { worker: format!("{default}/{}", worker.name), way: format!("always add: -n {default}") })
    })
}

fn under_former_name(
    context: &Context,
    project: &ComposeProject,
    manifest: &Value,
    workers: &Workers,
) -> Result<Option<Found>, CliError> {
    let mut known = known_folders(context);
    let (_, folder) = identity(context, project)?;
    let origin = project.loaded.name_origin;
    for (earlier, deployed) in workers {
        // A copy with `-n` has the release of its original.
        let is_original = deployed.iter().any(|one| one.release.as_ref() == Some(earlier));
        let is_former = match (known.remove(&key(context, earlier)?).filter(|folders| !folders.is_empty()), origin) {
            (Some(folders), _) => has_left(&folders, &folder),
            (None, NameOrigin::Folder) => deployed.iter().all(|worker| worker.has_settings_of(manifest)),
            (None, NameOrigin::File) => is_named_after(&folder, earlier),
            // A pipeline names each of its review copies in this way.
            (None, NameOrigin::Variable) => false,
        };
        let programs = deployed.iter().map(|one| (&one.name, &one.image));
        if !is_original || !is_former || is_other_project(project, programs) {
            continue;
        }
        if let Some(worker) = deployed.iter().find(|one| one.has_data_of(manifest) || one.has_anonymous_data) {
            let way = match origin {
                NameOrigin::Variable => format!("give the project its former name '{earlier}'"),
                NameOrigin::Folder | NameOrigin::File => format!("write `name: {earlier}` in the Compose file"),
            };
            return Ok(Some(Found { worker: format!("{earlier}/{}", worker.name), way }));
        }
    }
    Ok(None)
}

/// The project of these folders has another name or another folder now. A copy leaves its original in place.
fn has_left(folders: &BTreeSet<PathBuf>, own: &Path) -> bool {
    folders.contains(own) || !folders.iter().any(|other| other.exists())
}

fn is_named_after(folder: &Path, namespace: &str) -> bool {
    folder.file_name().is_some_and(|name| reduced_name(&name.to_string_lossy()) == namespace)
}
