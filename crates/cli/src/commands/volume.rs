//! `ring volume`: volumes and their data.

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{CreateVolume, Deployment, Volume};
use ring_types::VolumeDriver;

use super::namespaced::List;
use super::resource::{Delete, Inspect, Managed, StopTimeout, list};
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Cell, Reply, Row, print_note};
use crate::resolve::Named;
use crate::value_parsers::key_value;

#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    /// List volumes and the location of their data
    #[command(visible_alias = "ls")]
    List(List),
    /// Show a volume
    Inspect(Inspect<Volume>),
    /// Create a volume; a deployment also creates the local volumes that it names
    Create(Create),
    /// Delete a volume; without --delete-data, its data remains on the node or file server
    Delete(DeleteVolume),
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

    const ABOUT: &'static str = "Manage volumes";
    const USES: &'static str = "mounts";

    async fn run(context: &Context, command: VolumeCommand) -> Result<Reply, CliError> {
        let client = context.client()?;
        match command {
            VolumeCommand::List(args) => list::<Self>(&client, args).await,
            VolumeCommand::Inspect(args) => args.run(&client).await,
            VolumeCommand::Create(args) => create(context, &client, args).await,
            VolumeCommand::Delete(args) => {
                args.common.run_with(&client, async |volume| delete(&client, &args, volume).await).await
            }
        }
    }
}

impl Row for Volume {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Created", false),
        ("Namespace", false),
        ("Name", false),
        ("Driver", false),
        ("Data on", false),
        ("Used by", false),
        ("Updated", true),
        ("Labels", true),
    ];

    fn cells(&self) -> Vec<Cell> {
        let labels: Vec<_> = self.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        vec![
            Cell::id(self.id),
            Cell::time(self.created_at),
            self.namespace.as_str().into(),
            self.name.as_str().into(),
            self.driver.as_str().into(),
            self.source.as_deref().or(self.node.as_deref()).unwrap_or_default().into(),
            self.used_by.join(",").into(),
            Cell::time(self.updated_at),
            labels.join(",").into(),
        ]
    }
}

async fn create(context: &Context, client: &Client, args: Create) -> Result<Reply, CliError> {
    let Create { name, namespace, driver, source, node, labels } = args;
    let namespace = namespace.unwrap_or_else(|| context.namespace(None).to_string());
    let request = CreateVolume { namespace, name, driver, source, labels: labels.into_iter().collect(), node };
    let created = client.create::<Volume>(&request).await?.object;
    if let Some(source) = existing_data(&created) {
        print_note(&source);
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
    let mounts = deployment.volumes.iter().any(|mount| mount.object().is_some_and(|name| name.as_str() == volume.name));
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
