//! `ring volume restore`: restores one volume, or all volumes of lost nodes.

use std::time::Instant;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use ring_api::client::Client;
use ring_api::model::{AdoptCopy, Backup, RestoreVolume, Volume, VolumeStatus};
use ring_types::{BackupMode, Name, RuntimeKind};

use super::adopt::adopt;
use crate::amounts::counted;
use crate::commands::namespaced::{NamespaceArg, namespace_warnings};
use crate::commands::resource::Purpose;
use crate::commands::token::confirm;
use crate::commands::transfer_wait::{WaitArgs, interruptible, report, wait_for_end};
use crate::commands::unread_targets::warn_of_unread;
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
    /// Id of the backup, or a unique prefix of the id [default: the newest backup of the current data]
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    backup: Option<String>,
    /// Backup target [default: all targets that answer]
    #[arg(long)]
    target: Option<String>,
    /// Restore to a new volume, NAME or NAMESPACE/NAME; required for a dump, which becomes the file `dump`
    #[arg(long, value_name = "NAME", value_parser = volume_name)]
    to: Option<(Option<Name>, Name)>,
    /// Use a backup of another volume, NAME or NAMESPACE/NAME, for example that of production for staging
    #[arg(long, value_name = "NAME", value_parser = volume_name, conflicts_with = "to")]
    from: Option<(Option<Name>, Name)>,
    /// Return to the data from before the last restore, adoption or empty start; the current data stays as another volume
    #[arg(long, conflicts_with_all = ["backup", "target", "to", "from", "node", "runtime"])]
    undo: bool,
    /// Node for the data [default: the node of the volume, or a suitable one if that is lost]
    #[arg(long, add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Runtime that will mount the volume [default: that of its deployment, or of the backup]
    #[arg(long, value_parser = enum_parser(RuntimeKind::ALL, RuntimeKind::as_str))]
    runtime: Option<RuntimeKind>,
    /// Restore the newest backup of each volume whose node is lost or lacks its data, in all namespaces unless -n names one
    #[arg(long, conflicts_with_all = ["volume", "backup", "to", "from", "undo", "runtime"])]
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
    if args.undo {
        let mut request = AdoptCopy::default();
        request.undo = true;
        return adopt(client, &(namespace, name), &request, args.wait).await;
    }
    let mut request = RestoreVolume::default();
    (request.target, request.backup, request.node, request.runtime) = (args.target, args.backup, args.node, args.runtime);
    request.replace = args.from.is_some();
    let ((namespace, name), to) = match args.from {
        Some((of, origin)) => ((of.unwrap_or_else(|| namespace.clone()), origin), Some((Some(namespace), name))),
        None => ((namespace, name), args.to),
    };
    if let Some((other, to)) = to {
        (request.to_namespace, request.to) = (other.filter(|other| *other != namespace).map(Into::into), Some(to.into()));
    }
    let (start, place) =
        (client.restore_volume(&namespace, &name, &request), (request.target.as_deref(), request.node.as_deref()));
    let transfer =
        if request.backup.is_some() { start.await? } else { warn_of_unread(client, (&namespace, &name), place, start).await? };
    crate::commands::nested_volumes::warn_in_restore(client, &namespace, &name).await;
    args.wait.follow(client, transfer).await
}

fn volume_name(text: &str) -> Result<(Option<Name>, Name), String> {
    let (namespace, name) = text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
    let parse = |part: &str| Name::new(part).map_err(|error| error.to_string());
    Ok((namespace.map(parse).transpose()?, parse(name)?))
}

/// The newest backup of a lost volume, or the reason why it cannot replace the volume.
async fn select_backup(client: &Client, args: &Restore, status: &VolumeStatus, names: &(Name, Name)) -> Result<Backup, String> {
    let (namespace, name) = names;
    if status.outdated {
        return Err(format!("a later copy has replaced it; run: ring volume adopt {namespace}/{name}"));
    }
    if status.unconfirmed {
        return Err("its node does not answer; if it will not return, run: ring node lost NODE".to_owned());
    }
    let (target, node) = (args.target.as_deref(), args.node.as_deref());
    let listed = warn_of_unread(client, (namespace, name), (target, node), client.backups(namespace, name, target, node)).await;
    let all = listed.map_err(|error| error.to_string())?;
    let newest = all.iter().max_by_key(|one| one.preferred).cloned().ok_or_else(|| {
        let known = status
            .backup
            .as_ref()
            .map(|own| format!(" in target '{}'; for a folder, mount its disk, or name another --node", own.target));
        format!("no backup{}", known.unwrap_or_default())
    })?;
    if let Some(other) = all.iter().rfind(|one| one.content != newest.content && one.mode.is_some()) {
        let (id, time) = (short_backup_id(&other.id), format_time(other.created_at));
        print_note(&format!(
            "{namespace}/{name}: other data that the volume once had has backups too; for that of {time}, name the volume and add \
             --backup {id}"
        ));
    }
    if newest.mode == Some(BackupMode::Dump) {
        let command = format!("ring volume restore {namespace}/{name} --backup {} --to {name}-dump", short_backup_id(&newest.id));
        return Err(format!("its backup is a dump, which you load after an empty start; get the file with: {command}"));
    }
    Ok(newest)
}

async fn restore_lost(client: &Client, args: &Restore) -> Result<Reply, CliError> {
    let mut lost = client.volume_statuses_with_sizes(args.scope.as_deref()).await?;
    lost.retain(|status| status.lost || status.unconfirmed || status.outdated);
    if lost.is_empty() {
        return Ok(Reply::line("no volume is lost").warn(namespace_warnings(client, args.scope.as_deref()).await));
    }
    let (mut planned, mut failures) = (Vec::new(), Vec::new());
    for status in &lost {
        let names = parse_names(&status.namespace, &status.name)?;
        let (selected, (namespace, name)) = (select_backup(client, args, status, &names).await, names);
        match selected {
            Ok(backup) => {
                let (id, time) = (short_backup_id(&backup.id), backup.created_at);
                let earlier = if backup.earlier { ", from before its last restore, import or empty start" } else { "" };
                print_note(&format!(
                    "{namespace}/{name}: backup {id} of {}, {} old{earlier}",
                    format_time(time),
                    format_age(now(), time)
                ));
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
    let hint =
        "remove the causes and run the command again, delete unused volumes, or start them empty: ring start DEPLOYMENT --empty";
    Err(CliError::Failed { message, details: failures, hint: Some(hint.to_owned()) })
}

/// Returns one line for each failure.
async fn restore_each(client: &Client, args: &Restore, planned: Vec<(Name, Name, Backup)>) -> Result<Vec<String>, CliError> {
    let (begin, mut failures) = (Instant::now(), Vec::new());
    for (namespace, name, backup) in planned {
        let mut request = RestoreVolume::default();
        (request.target, request.backup, request.node) = (Some(backup.target), Some(backup.id), args.node.clone());
        let result = match client.restore_volume(&namespace, &name, &request).await {
            Ok(transfer) if args.wait.detach => args.wait.follow(client, transfer).await.map(drop),
            Ok(transfer) => wait_for_end(client, transfer, args.wait.since(begin).timeout).await.and_then(|mut ended| {
                // A working node has lacked the former data too.
                ended.kept_is_lost = true;
                report(&ended)
            }),
            Err(error) => Err(error.into()),
        };
        match result {
            Ok(()) => {}
            Err(error) if matches!(error.exit(), Exit::TimedOut | Exit::Interrupted) => {
                print_note("run the command again for the volumes that are still lost");
                return Err(error);
            }
            Err(error) => failures.push(format!("{namespace}/{name}: {error}")),
        }
    }
    Ok(failures)
}
