//! `ring volume`: volumes and their data.

mod adopt;
mod export;
mod import;
mod restore;
mod show;
mod transfers;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{CreateVolume, Deployment, Volume};
use ring_types::{Name, VolumeDriver};

use super::namespaced::List;
use super::resource::{Delete, Inspect, Managed, StopTimeout};
use super::volume_name::VolumeArg;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Reply, print_note, print_warning};
use crate::resolve::Named;
use crate::value_parsers::key_value;

#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    /// List volumes with their location, size and last backup
    #[command(visible_alias = "ls")]
    List(List),
    /// Show a volume
    Inspect(Inspect<Volume>),
    /// Create a volume; a deployment also creates the local volumes that it names
    Create(Create),
    /// Delete a volume; without --delete-data, its data remains on the node or file server
    Delete(DeleteVolume),
    /// Save the files of a volume as a tar archive on this computer
    ///
    /// The instances keep running. For a consistent copy of a database, stop it first with `ring stop`, or use a backup with the
    /// mode pause.
    Export(export::Export),
    /// Create a volume from a tar archive on this computer
    ///
    /// The volume must be new or never used, so an import overwrites no data. The volume gets the files only if the whole
    /// archive arrives.
    Import(import::Import),
    /// Move a volume and its instances to another node
    ///
    /// ring copies the data while the instances run, and stops them only for the last changes. Volumes that instances mount
    /// together move together. After a failure, the instances continue on the old node. After a success, that node keeps its copy
    /// for 24 hours.
    Move(transfers::Move),
    /// Restore a volume from a backup, and keep its current data
    ///
    /// ring stops the instances that mount the volume, and starts them on the restored data. The former data stays as another
    /// volume. With --to, the backup becomes a new volume, and no instance stops. --undo returns to the former data.
    Restore(restore::Restore),
    /// Give a volume the copy that it got after the snapshot from which the cluster was restored
    ///
    /// A volume that was moved, restored or started empty after the snapshot is outdated, and its instances wait. ring searches all
    /// nodes for the current copy. The outdated one stays as another volume.
    Adopt(adopt::Adopt),
    /// List running and recent moves, imports, backups and restores
    Transfers(List),
    /// Cancel the running move, import, backup or restore of a volume
    Cancel(VolumeArg),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name of the volume
    name: String,
    /// Namespace of the volume [default: the namespace of the context]
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    namespace: Option<String>,
    /// Location of the data: local on a node, or nfs on a file server
    #[arg(long, value_name = "local|nfs", default_value = "local")]
    driver: VolumeDriver,
    /// Exported path of the file server, for driver nfs
    #[arg(long, value_name = "SERVER:/PATH")]
    source: Option<String>,
    /// Node that already has the data of a local volume under NAMESPACE and NAME, or from a deleted volume of this name. If
    /// omitted, the volume is empty, and the first instance that mounts it determines its node
    #[arg(long, add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Label of the volume; can be repeated
    #[arg(short, long = "label", value_name = "KEY=VALUE", value_parser = key_value)]
    labels: Vec<(String, String)>,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteVolume {
    #[command(flatten)]
    common: Delete<Volume>,
    /// Also delete the data on the node; if the node is unreachable, nothing is deleted
    #[arg(long, conflicts_with = "force")]
    delete_data: bool,
    #[command(flatten)]
    stopping: StopTimeout,
}

impl Managed for Volume {
    type Command = VolumeCommand;

    const ABOUT: &'static str = "Manage volumes: list, move, restore, export, import";
    const USES: &'static str = "mounts";

    async fn run(context: &Context, command: VolumeCommand) -> Result<Reply, CliError> {
        let client = context.client()?;
        match command {
            VolumeCommand::List(args) => show::list(&client, args).await,
            VolumeCommand::Inspect(args) => show::inspect(&client, args).await,
            VolumeCommand::Export(args) => export::run(&client, args).await,
            VolumeCommand::Import(args) => import::run(&client, args).await,
            VolumeCommand::Move(args) => transfers::start_move(&client, args).await,
            VolumeCommand::Restore(args) => restore::run(&client, args).await,
            VolumeCommand::Adopt(args) => adopt::run(&client, args).await,
            VolumeCommand::Transfers(args) => args.show(&client, async |namespace| client.transfers(namespace).await).await,
            VolumeCommand::Cancel(args) => transfers::cancel(&client, args).await,
            VolumeCommand::Create(args) => create(context, &client, args).await,
            VolumeCommand::Delete(args) => {
                args.common.run_with(&client, async |volume| delete(&client, &args, volume).await).await
            }
        }
    }
}

async fn create(context: &Context, client: &Client, args: Create) -> Result<Reply, CliError> {
    let Create { name, namespace, driver, source, node, labels } = args;
    let namespace = namespace.unwrap_or_else(|| context.namespace(None).to_string());
    let request = CreateVolume { namespace, name, driver, source, labels: labels.into_iter().collect(), node };
    let created = client.create::<Volume>(&request).await?.object;
    if let Some(source) = existing_data(&created) {
        print_note(&source);
    } else if let Some(user) = created.used_by.first().filter(|_| created.driver == VolumeDriver::Local) {
        let name = created.full_name();
        print_warning(&format!(
            "deployment '{user}' starts with this empty volume; for earlier data, run `ring volume adopt {name}` or `ring volume \
             restore {name}`"
        ));
    }
    Ok(Reply::line(format!("volume {} created (id {})", created.full_name(), created.id)))
}

/// Returns the end of the line about the deletion.
async fn delete(client: &Client, args: &DeleteVolume, volume: &Volume) -> Result<String, CliError> {
    if !args.common.force && !volume.used_by.is_empty() {
        let object = format!("volume {}", volume.full_name());
        args.stopping.wait(client, &object, &volume.namespace, |deployment| is_in_use_by(volume, deployment)).await?;
    }
    if args.delete_data {
        client.delete_volume_and_data(volume.id).await?;
        return Ok(deleted_data(volume));
    }
    client.delete::<Volume>(volume.id, args.common.force).await?;
    if let Some(left) = remaining_data(volume) {
        print_note(&left);
    }
    Ok(String::new())
}

/// A deleted deployment keeps its record for a moment after its last instance, but no longer blocks the volume.
fn is_in_use_by(volume: &Volume, deployment: &Deployment) -> bool {
    // The mounts of a reply have no `per_replica`, so only `used_by` shows that `SOURCE-N` belongs to a slot.
    let source = volume.name.rsplit_once('-').filter(|_| volume.used_by.contains(&deployment.name)).map(|(source, _)| source);
    let is_source = |name: Name| name.as_str() == volume.name || Some(name.as_str()) == source;
    let mounts = deployment.volumes.iter().any(|mount| mount.object().is_some_and(is_source));
    mounts && deployment.instances.iter().any(|instance| instance.status.is_live())
}

/// Describes where a volume that was created for a node finds its data.
fn existing_data(volume: &Volume) -> Option<String> {
    let node = volume.node.as_deref()?;
    Some(if volume.stored_by_id {
        format!(
            "it continues with the data of the deleted volume of this name; for an empty volume on {node}, choose another name"
        )
    } else {
        format!(
            "it uses the data that {node} stores under its namespace and name, not under an id; without such data, it starts empty"
        )
    })
}

/// Describes the data that a deleted volume leaves behind.
fn remaining_data(volume: &Volume) -> Option<String> {
    let place = volume.source.as_deref().or(volume.node.as_deref())?;
    let stored = if volume.stored_by_id { format!(", stored under the id {}", volume.id) } else { String::new() };
    Some(format!("its data stays on {place}{stored}"))
}

/// Describes the data that `--delete-data` has deleted.
fn deleted_data(volume: &Volume) -> String {
    match &volume.node {
        // A removed node has only its id.
        Some(node) if volume.node_id.is_some_and(|id| id.to_string() == *node) => {
            "; its node was removed with the data".to_owned()
        }
        Some(node) => format!(", and its data on {node}"),
        None => "; it had no data yet".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn deletion_reports_its_effect_on_the_data() {
        let volume = |more: serde_json::Value| {
            let mut volume = json!({
                "id": "00000000-0000-0000-0000-000000000007", "namespace": "shop", "name": "data", "driver": "local"
            });
            volume.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            serde_json::from_value::<Volume>(volume).unwrap()
        };
        let (unused, old) = (volume(json!({})), volume(json!({ "node": "n1" })));
        assert_eq!((remaining_data(&unused), deleted_data(&unused).as_str()), (None, "; it had no data yet"));
        assert_eq!(remaining_data(&old).unwrap(), "its data stays on n1");
        assert_eq!(deleted_data(&old), ", and its data on n1");
        let by_id = remaining_data(&volume(json!({ "node": "n1", "stored_by_id": true }))).unwrap();
        assert_eq!(by_id, "its data stays on n1, stored under the id 00000000-0000-0000-0000-000000000007");
        let shared = volume(json!({ "driver": "nfs", "source": "files:/srv" }));
        assert_eq!(remaining_data(&shared).unwrap(), "its data stays on files:/srv");
    }
}
