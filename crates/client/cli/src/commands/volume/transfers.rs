//! `ring volume move` and `ring volume cancel`.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{MoveVolume, Transfer};
use ring_types::{Span, TransferPhase};

use crate::commands::resource::Purpose;
use crate::commands::transfer_wait::WaitArgs;
use crate::commands::volume_name::VolumeArg;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::Reply;
use crate::rows::transfer_subject;
use crate::time::parse_duration;

#[derive(Debug, Args)]
pub(crate) struct Move {
    #[command(flatten)]
    volume: VolumeArg,
    /// Name or id of the destination [default: a node that suits the instances]
    #[arg(add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Give up and continue on the old node if the instances are stopped for longer [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    max_downtime: Option<Span>,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(super) async fn start_move(client: &Client, args: Move) -> Result<Reply, CliError> {
    let volume = args.volume.find(client, Purpose::Use).await?;
    let mut request = MoveVolume::default();
    (request.node, request.max_downtime) = (args.node, args.max_downtime);
    args.wait.start_after_backups(client, &volume.namespace, async || client.move_volume(volume.id, &request).await).await
}

pub(super) async fn cancel(client: &Client, args: VolumeArg) -> Result<Reply, CliError> {
    const HINT: &str = "list all transfers with: ring volume transfers";
    let (namespace, name) = args.names(client, Purpose::Delete).await?;
    let is_wanted = |transfer: &Transfer| transfer.phase.is_open() && transfer.volumes.iter().any(|one| one == name.as_str());
    let Some(running) = client.transfers(Some(namespace.as_str())).await?.into_iter().find(is_wanted) else {
        return Err(CliError::failed(format!("volume {namespace}/{name} has no running transfer"), HINT));
    };
    let title = format!("{} of {}", running.kind, transfer_subject(&running));
    let ended = client.cancel_transfer(running.id).await?;
    if ended.phase == TransferPhase::Succeeded {
        return Err(CliError::failed(format!("the {title} has already succeeded"), HINT));
    }
    let list = format!("see: ring backup list {namespace}/{name}");
    let reply = Reply::line(format!("{title} cancelled"));
    Ok(match (ended.kind, ended.backup) {
        (ring_types::TransferKind::Backup, Some(_)) => {
            reply.warn([format!("the backup was already stored, and its retention may have deleted older ones; {list}")])
        }
        (ring_types::TransferKind::Backup, None) => {
            reply.note("it deletes no older backup; if its copy was complete, that copy stays")
        }
        _ => reply,
    })
}
