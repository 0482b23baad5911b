//! Protects the data of a Compose project whose folder or `name` selects its namespace.
//!
//! The deployments carry no mark of their folder, because each checkout would then restart them.

mod earlier;
mod folders;
mod services;

use ring_api::client::Client;
use ring_api::manifest::compose::NameOrigin;

pub(super) use self::folders::remember;
use self::folders::{identity, known_folders};
use self::services::is_other_project;
use super::loaded::ComposeProject;
use super::prepare::deployed::current;
use crate::context::Context;
use crate::error::{CliError, Exit};
use crate::text::first_names;

/// Rejects a namespace that seems to belong to another project, and a project that has its data in another namespace.
pub(crate) async fn check_namespace(context: &Context, client: &Client, project: &ComposeProject) -> Result<(), CliError> {
    let (namespace, (key, folder)) = (&project.loaded.namespace, identity(context, project)?);
    let known = known_folders(context).remove(&key).unwrap_or_default();
    if project.has_given_namespace || known.contains(&folder) {
        return Ok(());
    }
    let deployed = current(client, namespace).await?;
    let has_volumes = async || client.volumes(Some(namespace.as_str())).await.is_ok_and(|volumes| !volumes.is_empty());
    if deployed.is_empty() && !has_volumes().await {
        return earlier::check(context, client, project).await;
    }
    if project.loaded.name_origin != NameOrigin::Folder {
        return Ok(());
    }
    let programs = deployed.iter().filter(|one| one.run.is_none()).map(|one| (&one.name, &one.image));
    let reason = match known.iter().find(|other| other.exists()) {
        Some(other) => format!("it was applied from {}", other.display()),
        None if is_other_project(project, programs) => {
            format!("it runs other services or images: {}", first_names(deployed.iter().map(|one| one.name.as_str())))
        }
        None => return Ok(()),
    };
    Err(CliError::wait_ended(
        Exit::Conflict,
        format!("namespace '{namespace}' has the name of this folder, but may belong to another project, because {reason}"),
        format!("for a separate project, write another `name:` in the Compose file; for the same project, add: -n {namespace}"),
    ))
}
