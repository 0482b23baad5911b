//! `ring backup target`: the buckets and folders that store backups.

use clap::{ArgGroup, Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::CreateBackupTarget;
use ring_types::Name;

use crate::backup_location::LocationArgs;
use crate::commands::watch::show_list;
use crate::error::CliError;
use crate::format::ListArgs;
use crate::output::Reply;

#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Add an S3-compatible bucket or a folder as a target
    ///
    /// The first target gets hourly snapshots of the cluster, and hourly backups of each named volume without a policy.
    ///
    /// A folder must exist on each host that writes or reads backups. Use one below the mount of a file server, because one on the
    /// disk of a host is lost together with that host.
    Create(Create),
    /// List targets, with the last snapshot of the cluster
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Delete a target; its backups stay in the bucket or folder
    Delete {
        /// Name of the target
        name: Name,
        /// Delete the target even if it is in use
        #[arg(short, long)]
        force: bool,
    },
    /// Let a restored cluster write to a target again
    ///
    /// `ring cluster snapshot restore` suspends all targets unless it has --hosts-lost, so that two clusters never share their
    /// backups. Resume a target only if the original cluster no longer runs.
    Resume {
        /// Name of the target
        name: Name,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("place").required(true).args(["path", "endpoint"]))]
pub(crate) struct Create {
    /// Name of the target
    name: Name,
    #[command(flatten)]
    location: LocationArgs,
    /// Change the location and the keys of an existing target; ring copies no backups
    #[arg(long)]
    replace: bool,
}

pub(super) async fn run(client: &Client, command: TargetCommand) -> Result<Reply, CliError> {
    match command {
        TargetCommand::Create(args) => create(client, args).await,
        TargetCommand::List(args) => show_list(args, async || client.backup_targets().await).await,
        TargetCommand::Delete { name, force } => {
            client.delete_backup_target(&name, force).await?;
            Ok(Reply::line(format!("backup target {name} deleted")).note("its backups stay in the bucket or folder"))
        }
        TargetCommand::Resume { name } => {
            client.resume_backup_target(&name).await?;
            Ok(Reply::line(format!("backup target {name} resumed")))
        }
    }
}

async fn create(client: &Client, Create { name, location, replace }: Create) -> Result<Reply, CliError> {
    let mut request = CreateBackupTarget::default();
    if location.endpoint.is_some() {
        let (keys, options) = (location.keys()?, location.options()?);
        if keys.session_token.is_some() {
            let message = "AWS_SESSION_TOKEN shows that these keys expire, which would end all backups: use permanent keys";
            return Err(CliError::Usage(message.to_owned()));
        }
        (request.region, request.authority, request.virtual_hosts) = (keys.region, options.authority, options.virtual_hosts);
        (request.access_key, request.secret_key) = (Some(keys.access_key), Some(keys.secret_key));
    }
    (request.name, request.replace, request.path) = (name.to_string(), replace, location.path);
    (request.endpoint, request.bucket, request.prefix) = (location.endpoint, location.bucket, location.prefix);
    let target = client.create_backup_target(&request).await?;
    if replace {
        return Ok(Reply::line(format!("backup target {name} set to {}", target.location)));
    }
    let reply = Reply::line(format!("backup target {name} created at {}", target.location));
    let policy = format!("backup: {{target: {name}, mode: pause, schedule: '*/5 * * * *', keep: {{hourly: 24, daily: 7}}}}");
    if target.snapshots.is_none() {
        return Ok(reply.note(format!("to back up a volume there, add this field to its mount: {policy}")));
    }
    Ok(reply
        .note("ring now saves the cluster and each named volume there every hour; `backup: none` in a mount opts out")
        .note(format!("to lose at most minutes of a database, add this field to its mount: {policy}"))
        .note("keep a copy of the secret key outside the cluster, because no backup can be read without it"))
}
