//! `ring backup`: backups of volumes and of the cluster.

mod cluster;
mod problems;
mod target;

use std::time::Instant;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{Backup, CreateBackup, DeleteBackups};
use ring_types::{BackupMode, Name};

use super::nested_volumes;
use super::resource::Purpose;
use super::transfer_wait::WaitArgs;
use super::unread_targets::warn_of_unread;
use super::volume_name::VolumeArg;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::{ListFormatArgs, OutputArgs};
use crate::output::{ListView, ObjectView, Reply};
use crate::rows::short_backup_id;
use crate::time::format_time;
use crate::value_parsers::enum_parser;

pub(super) use problems::backup_problems;

/// `ring backup`
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up a volume now, and the volumes that are mounted inside it
    ///
    /// Such a backup deletes no other, and stays until `ring backup delete`. Restore it with `ring volume restore`.
    Create(Create),
    /// List the backups of a volume, also of a deleted one, oldest first
    #[command(visible_alias = "ls")]
    List(List),
    /// Delete backups of a volume
    ///
    /// No retention deletes the backups of the data that a volume had before an empty start, an import or a restore. `ring backup
    /// list` shows them as earlier.
    Delete(Delete),
    /// Print the repository and password with which restic reads the backups of a volume
    ///
    /// The command needs the scope cluster:write. A shell reads the output with `eval "$(ring backup key VOLUME)"`. For a bucket,
    /// restic also needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    Key(Key),
    /// Manage backup targets, the buckets and folders that store backups
    #[command(subcommand)]
    Target(target::TargetCommand),
    /// Store a snapshot of the cluster state in a target, now and on a schedule
    ///
    /// A snapshot contains deployments, configs, secrets and users, but neither the data of volumes nor the secret key. Keep a
    /// copy of this key outside the cluster, because `ring cluster snapshot restore` needs it.
    Cluster(cluster::Cluster),
}

#[derive(Debug, Args)]
struct Repository {
    #[command(flatten)]
    volume: VolumeArg,
    /// Backup target [default: the target of the volume, or the only target; for a list, all that answer]
    #[arg(long)]
    target: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    #[command(flatten)]
    repository: Repository,
    /// live copies files while they change, pause freezes the instances for the last changes, and dump stores the output of the
    /// command in the manifest [default: the mode of the mount, or pause]
    #[arg(long, value_parser = enum_parser(BackupMode::ALL, BackupMode::as_str))]
    mode: Option<BackupMode>,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    repository: Repository,
    /// Node that reads the target, for a folder that not all nodes share
    #[arg(long, add = names(NamesOf::Nodes))]
    node: Option<String>,
    #[command(flatten)]
    output: ListFormatArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    repository: Repository,
    /// Ids of the backups, or unique prefixes of them
    #[arg(required = true, value_name = "ID")]
    backups: Vec<String>,
    /// Node that changes the target, for a folder that not all nodes share
    #[arg(long, add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Also delete the last backup of some data
    #[arg(short, long)]
    force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Key {
    #[command(flatten)]
    repository: Repository,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, command: BackupCommand) -> Result<Reply, CliError> {
    match command {
        BackupCommand::Create(args) => create(client, args).await,
        BackupCommand::List(List { repository, node, output }) => {
            let (namespace, name) = repository.volume.names(client, Purpose::Use).await?;
            let (target, node) = (repository.target.as_deref(), node.as_deref());
            let list = client.backups(&namespace, &name, target, node);
            let backups = warn_of_unread(client, (&namespace, &name), (target, node), list).await?;
            let warning = backups.is_empty().then(|| format!("found no backup of volume {namespace}/{name}"));
            Ok(Reply::view(ListView(backups), output.format()).warn(warning))
        }
        BackupCommand::Delete(Delete { repository, backups, node, force }) => {
            let (namespace, name) = repository.volume.names(client, Purpose::Delete).await?;
            let mut request = DeleteBackups::default();
            (request.backups, request.target, request.node, request.force) = (backups, repository.target, node, force);
            let deleted = client.delete_backups(&namespace, &name, &request).await?;
            let line = |one: &Backup| format!("backup {} of {} deleted", short_backup_id(&one.id), format_time(one.created_at));
            Ok(Reply::lines(deleted.iter().map(line).collect()))
        }
        BackupCommand::Key(Key { repository, output }) => {
            let (namespace, name) = repository.volume.names(client, Purpose::Use).await?;
            let key = client.backup_key(&namespace, &name, repository.target.as_deref()).await?;
            if output.format.is_for_programs() {
                return Ok(Reply::view(ObjectView(key), output.format));
            }
            Ok(Reply::lines(vec![
                export_line("RESTIC_REPOSITORY", &key.repository),
                export_line("RESTIC_PASSWORD", &key.password),
            ]))
        }
        BackupCommand::Target(command) => target::run(client, command).await,
        BackupCommand::Cluster(args) => cluster::run(client, args).await,
    }
}

async fn create(client: &Client, Create { repository, mode, wait }: Create) -> Result<Reply, CliError> {
    let (namespace, name) = repository.volume.names(client, Purpose::Use).await?;
    let (mut request, begin) = (CreateBackup::default(), Instant::now());
    (request.target, request.mode) = (repository.target, mode);
    let back_up = async |name: &Name, request: &CreateBackup| {
        let start = async || client.create_backup(&namespace, name, request).await;
        wait.since(begin).start_after_backups(client, namespace.as_str(), start).await
    };
    let mut reply = back_up(&name, &request).await?;
    // The command of a dump belongs to one mount.
    request.mode = mode.filter(|mode| *mode != BackupMode::Dump);
    for inner in nested_volumes::inside(client, &namespace, &name).await {
        reply = back_up(&inner, &request).await?;
    }
    Ok(reply)
}

fn export_line(variable: &str, value: &str) -> String {
    format!("export {variable}={}", ring_types::shell_quote(value))
}
