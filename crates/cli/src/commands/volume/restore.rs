//! `ring volume restore`: restores one volume, or all volumes of lost nodes.

use std::time::Instant;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use ring_api::client::Client;
use ring_api::model::{Backup, RestoreVolume, Volume};
use ring_types::{Name, RuntimeKind};

use crate::amounts::counted;
use crate::commands::namespaced::{NamespaceArg, namespace_warnings};
use crate::commands::resource::Purpose;
use crate::commands::token::confirm;
use crate::commands::transfer_wait::{WaitArgs, interruptible};
use crate::commands::volume_name::{VolumeArg, parse_names};
use crate::completion::{NamesOf, names};
use crate::error::{CliError, Exit};
use crate::output::{Reply, print_note};
use crate::rows::short_backup_id;
use crate::time::{format_age, format_time, now};
use crate::value_parsers::enum_parser;

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// Name of the volume, or NAMESPACE/NAME; the volume need not exist
    #[arg(required_unless_present = "lost", add = names(NamesOf::resource::<Volume>()))]
    volume: Option<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Id of the backup, or a unique prefix of the id [default: the newest backup]
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    backup: Option<String>,
    /// Backup target [default: the target of the volume, or the only target]
    #[arg(long)]
    target: Option<String>,
    /// Restore to a new volume in the same namespace; required for a dump, which becomes the file `dump`
    #[arg(long, value_name = "NAME")]
    to: Option<Name>,
    /// Node for the data [default: the node of the volume, or a suitable one if that is lost]
    #[arg(long, add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Runtime that will mount the volume [default: that of its deployment, or of the backup]
    #[arg(long, value_parser = enum_parser(RuntimeKind::ALL, RuntimeKind::as_str))]
    runtime: Option<RuntimeKind>,
    /// Restore the newest backup of each volume whose node is lost or lacks its data, in all namespaces unless -n names one
    #[arg(long, conflicts_with_all = ["volume", "backup", "to", "runtime"])]
    lost: bool,
    /// Do not ask for confirmation of --lost
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(super) async fn run(client: &Client, args: Restore) -> Result<Reply, CliError> {
    let Some(volume) = args.volume else { return restore_lost(client, &args).await };
    // The name of a deleted volume must not select its namesake outside the namespace of the context.
    let (namespace, name) = VolumeArg { volume, scope: args.scope }.names(client, Purpose::Delete).await?;
    let mut request = RestoreVolume::default();
    (request.target, request.backup, request.to) = (args.target, args.backup, args.to.map(Into::into));
    (request.node, request.runtime) = (args.node, args.runtime);
    let transfer = client.restore_volume(&namespace, &name, &request).await?;
    crate::commands::nested_volumes::warn_in_command(client, &namespace, &name).await;
    args.wait.follow(client, transfer).await
}

async fn restore_lost(client: &Client, args: &Restore) -> Result<Reply, CliError> {
    let mut lost = client.volume_statuses_with_sizes(args.scope.as_deref()).await?;
    lost.retain(|status| status.lost || status.unconfirmed);
    if lost.is_empty() {
        return Ok(Reply::line("no volume is lost").warn(namespace_warnings(client, args.scope.as_deref()).await));
    }
    let (mut planned, mut failures) = (Vec::new(), Vec::new());
    for status in &lost {
        let (namespace, name) = parse_names(&status.namespace, &status.name)?;
        if status.unconfirmed {
            failures
                .push(format!("{namespace}/{name}: its node does not answer; if it will not return, run: ring node lost NODE"));
            continue;
        }
        let listed = client.backups(&namespace, &name, args.target.as_deref(), args.node.as_deref()).await;
        match listed.map_err(|error| error.to_string()).and_then(|mut all| all.pop().ok_or_else(|| "no backup".to_owned())) {
            Ok(backup) => {
                let (id, time) = (short_backup_id(&backup.id), backup.created_at);
                print_note(&format!("{namespace}/{name}: backup {id} of {}, {} old", format_time(time), format_age(now(), time)));
                planned.push((namespace, name, backup));
            }
            Err(cause) => {
                let line = format!("{namespace}/{name}: {cause}");
                print_note(&line);
                failures.push(line);
            }
        }
    }
    let question = format!("restore {}? Changes after these backups will be missing.", counted(planned.len(), "volume"));
    if !planned.is_empty() && !args.yes && !confirm(&question)? {
        return Ok(Reply::line("nothing was changed"));
    }
    failures.extend(interruptible(restore_each(client, args, planned)).await?);
    if failures.is_empty() {
        return Ok(Reply::default());
    }
    let message = format!("cannot restore {} of {}", failures.len(), counted(lost.len(), "lost volume"));
    let hint = "remove the causes and run the command again, or start without the data: ring start NAME --empty";
    Err(CliError::Failed { message, details: failures, hint: Some(hint.to_owned()) })
}

/// Returns one line for each failure.
async fn restore_each(client: &Client, args: &Restore, planned: Vec<(Name, Name, Backup)>) -> Result<Vec<String>, CliError> {
    let (begin, mut failures) = (Instant::now(), Vec::new());
    for (namespace, name, backup) in planned {
        let mut request = RestoreVolume::default();
        (request.target, request.backup, request.node) = (Some(backup.target), Some(backup.id), args.node.clone());
        let result = match client.restore_volume(&namespace, &name, &request).await {
            Ok(transfer) => args.wait.since(begin).follow(client, transfer).await,
            Err(error) => Err(error.into()),
        };
        match result {
            Ok(_) => {}
            Err(error) if matches!(error.exit(), Exit::TimedOut | Exit::Interrupted) => {
                print_note("run the command again for the volumes that are still lost");
                return Err(error);
            }
            Err(error) => failures.push(format!("{namespace}/{name}: {error}")),
        }
    }
    Ok(failures)
}
