//! `ring namespace delete --all`.

use std::collections::BTreeSet;

use ring_api::client::Client;
use ring_api::model::{Config, Deployment, Secret, Volume, VolumeStatus};
use ring_api::query::DeploymentQuery;
use ring_api::resource::Resource;
use ring_types::{DeploymentStatus, Kind, Name, Permission, VolumeDriver, VolumeKind};

use crate::amounts::{counted, format_size};
use crate::commands::apply::loaded::FullName;
use crate::commands::resource::StopTimeout;
use crate::commands::stop_order;
use crate::commands::token::confirm;
use crate::error::CliError;
use crate::output::{print_data, print_note};
use crate::text::first_names;
use crate::time::format_time;

/// Empties the namespace. Returns false if the user declines. After a failure, the same command continues.
pub(super) async fn delete(client: &Client, namespace: &str, yes: bool, stopping: &StopTimeout) -> Result<bool, CliError> {
    let query = DeploymentQuery {
        namespaces: vec![namespace.to_owned()],
        statuses: DeploymentStatus::ALL.to_vec(),
        ..Default::default()
    };
    // Each list is read before the first deletion, so that a missing permission changes nothing.
    let (deployments, volumes) = (client.deployments(&query).await?, client.list::<Volume>(Some(namespace)).await?);
    let (configs, secrets) = (client.list::<Config>(Some(namespace)).await?, client.list::<Secret>(Some(namespace)).await?);
    let statuses = client.volume_statuses_with_sizes(Some(namespace)).await?;
    if let Some(silent) = statuses.iter().find(|volume| volume.unconfirmed) {
        let message = format!("the node of volume {namespace}/{} does not answer, so its data would stay", silent.name);
        return Err(CliError::failed(
            message,
            "nothing was deleted; start the node, or declare it lost with: ring node lost NODE",
        ));
    }
    if deployments.is_empty() && volumes.is_empty() && configs.is_empty() && secrets.is_empty() {
        return Ok(true);
    }
    let names: BTreeSet<_> = deployments.iter().map(|one| one.name.as_str()).collect();
    let (total, others) =
        (counted(names.len(), "deployment"), [counted(configs.len(), "config"), counted(secrets.len(), "secret")]);
    let listed = if names.is_empty() { String::new() } else { format!(" ({})", first_names(names.iter().copied())) };
    print_note(&format!("namespace {namespace} has {total}{listed}, {} and {}", others[0], others[1]));
    for volume in &volumes {
        print_note(&describe(volume, &statuses));
    }
    let workers = deployments.iter().filter(|one| one.kind == Kind::Worker);
    workers.flat_map(describe_anonymous).collect::<BTreeSet<_>>().iter().for_each(|line| print_note(line));
    deployments.iter().flat_map(describe_folders).collect::<BTreeSet<_>>().iter().for_each(|line| print_note(line));
    if !yes && !confirm(&format!("delete namespace {namespace} with all its contents, including named and anonymous volumes?"))? {
        return Ok(false);
    }
    delete_deployments(client, &deployments).await?;
    stopping.wait(client, &format!("namespace {namespace}"), namespace, |_| true).await?;
    for volume in &volumes {
        client.delete_volume_and_data(volume.id).await?;
        print_data(&format!("volume {namespace}/{} deleted", volume.name))?;
    }
    delete_each(client, &configs).await?;
    delete_each(client, &secrets).await?;
    Ok(true)
}

fn describe(volume: &Volume, statuses: &[VolumeStatus]) -> String {
    if volume.driver != VolumeDriver::Local {
        return format!("  volume {}: its files stay on the file server", volume.name);
    }
    let status = statuses.iter().find(|status| status.name == volume.name);
    let size = status.and_then(|status| status.size_bytes).map_or_else(|| "data".to_owned(), format_size);
    let place = volume.node.as_ref().map_or_else(|| "no data".to_owned(), |node| format!("{size} on {node}"));
    let backup = status.and_then(|status| status.backup.as_ref()?.last_success_at);
    format!(
        "  volume {}: {place}, {}",
        volume.name,
        backup.map_or_else(|| "no backup".to_owned(), |at| format!("last backup {}", format_time(at)))
    )
}

fn describe_anonymous(worker: &Deployment) -> impl Iterator<Item = String> {
    worker.anonymous_volumes.iter().map(|path| format!("  anonymous volume at {path} of {}: no backup", worker.name))
}

fn describe_folders(one: &Deployment) -> impl Iterator<Item = String> {
    let nodes: BTreeSet<_> = one.instances.iter().filter_map(|instance| instance.node.as_deref()).collect();
    let place = if nodes.is_empty() { "its node".to_owned() } else { first_names(nodes.into_iter()) };
    let folders = one.volumes.iter().filter(|mount| mount.kind == VolumeKind::Bind && mount.permission == Permission::ReadWrite);
    folders.map(move |mount| {
        let (path, name) = (&mount.source, &one.name);
        format!("  host folder {path} of {name}: stays on {place}")
    })
}

/// Dependents stop first, because a host folder keeps their last writes.
async fn delete_deployments(client: &Client, all: &[Deployment]) -> Result<(), CliError> {
    let name = |one: &Deployment| Some(FullName { namespace: Name::new(&one.namespace).ok()?, name: Name::new(&one.name).ok()? });
    let groups = stop_order::groups(&Vec::from_iter(all.iter().filter_map(name).collect::<BTreeSet<_>>()), all);
    for (number, group) in (1..).zip(&groups) {
        for version in all.iter().filter(|one| group.iter().any(|name| name.is(&one.namespace, &one.name))) {
            match client.delete_deployment(version.id).await {
                // A schedule takes its runs with it.
                Err(error) if error.status() == Some(404) => {}
                deleted => drop(deleted?),
            }
        }
        group.iter().try_for_each(|name| print_data(&format!("deployment {name} deleted")))?;
        if number < groups.len() {
            stop_order::wait_ended(client, group, all).await?;
        }
    }
    Ok(())
}

async fn delete_each<T: Resource>(client: &Client, objects: &[T]) -> Result<(), CliError> {
    for object in objects {
        client.delete::<T>(object.id(), false).await?;
        let (namespace, name) = object.names();
        print_data(&format!("{} {namespace}/{name} deleted", T::NOUN))?;
    }
    Ok(())
}
