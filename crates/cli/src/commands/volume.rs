//! `ring volume`: volumes and their data.

use clap::{Args, Subcommand};
use ring_api::model::{CreateVolume, Volume};
use ring_types::VolumeDriver;

use super::namespaced::{List, NamespaceArg, for_each_id};
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::{ObjectView, Reply, print_note};
use crate::resolve::{Named, resolve};
use crate::value_parsers::key_value;

/// `ring volume`
#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    /// List volumes and the location of their data
    #[command(visible_alias = "ls")]
    List(List),
    /// Show a volume
    Inspect(Inspect),
    /// Create a volume; a deployment also creates the local volumes that it names
    Create(Create),
    /// Delete a volume; without --delete-data, its data remains on the node or file server
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    /// Name of the volume, NAMESPACE/NAME, its id, or a unique prefix of the id
    #[arg(value_name = "NAME", add = names(NamesOf::Volumes))]
    id: String,
    #[command(flatten)]
    scope: NamespaceArg,
    #[command(flatten)]
    output: OutputArgs,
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
pub(crate) struct Delete {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids
    #[arg(required = true, value_name = "NAME", add = names(NamesOf::Volumes))]
    ids: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Delete the volume even if a deployment mounts it
    #[arg(short, long)]
    force: bool,
    /// Also delete the data on the node; if the node is unreachable, nothing is deleted
    #[arg(long, conflicts_with = "force")]
    delete_data: bool,
}

pub(crate) async fn run(context: &Context, command: VolumeCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        VolumeCommand::List(args) => args.show(&client, async |namespace| client.volumes(namespace).await).await,
        VolumeCommand::Inspect(args) => {
            let volumes = client.volumes(args.scope.as_deref()).await?;
            let volume = client.volume(resolve(&volumes, &args.id)?.id).await?;
            Ok(Reply::view(ObjectView(volume), args.output.format))
        }
        VolumeCommand::Create(args) => {
            let Create { name, namespace, driver, source, node, labels } = args;
            let namespace = context.required_namespace(namespace)?;
            let labels = labels.into_iter().collect();
            let request = CreateVolume { namespace, name, driver, source, labels, node };
            let created = client.create_volume(&request).await?.object;
            if let Some(source) = existing_data(&created) {
                print_note(&source);
            }
            Ok(Reply::line(format!("volume {} created (id {})", created.full_name(), created.id)))
        }
        VolumeCommand::Delete(args) => {
            let volumes = client.volumes(args.scope.as_deref()).await?;
            for_each_id(&args.ids, async |id| {
                let volume = resolve(&volumes, id)?;
                if args.delete_data {
                    client.delete_volume_and_data(volume.id).await?;
                    return Ok(format!("volume {} deleted{}", volume.full_name(), deleted_data(volume)));
                }
                client.delete_volume(volume.id, args.force).await?;
                if let Some(left) = remaining_data(volume) {
                    print_note(&left);
                }
                Ok(format!("volume {} deleted", volume.full_name()))
            })
            .await
        }
    }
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
