//! `ring node drain --move-volumes`: moves the volumes off a node, one move after the other.

use std::time::Instant;

use ring_api::client::Client;
use ring_api::model::{MoveVolume, Transfer, Volume};
use ring_types::{NodeId, REPLACED_VOLUME_MARK, Span};

use super::transfer_wait::{report, time_left, wait_for_end};
use crate::error::CliError;

pub(super) async fn move_all(
    client: &Client,
    node: NodeId,
    max_downtime: Option<Span>,
    limit: Option<Span>,
) -> Result<(), CliError> {
    let (begin, mut request) = (Instant::now(), MoveVolume::default());
    request.max_downtime = max_downtime;
    loop {
        // One move can include several volumes, and gives them new ids.
        let mut volumes = client.list::<Volume>(None).await?;
        // A volume that a restore has replaced can lack its data, and the drain names it as one that stays.
        let is_replaced = |volume: &Volume| volume.used_by.is_empty() && volume.name.contains(REPLACED_VOLUME_MARK);
        volumes.retain(|volume| volume.node_id == Some(node) && !is_replaced(volume));
        let Some(next) = volumes.first() else { return Ok(()) };
        let earlier = match running_transfer(client, &next.namespace, &volumes[..1]).await? {
            Some(earlier) => earlier,
            None => match client.move_volume(next.id, &request).await {
                Ok(started) => {
                    report(&wait_for_end(client, started, time_left(limit, begin)).await?)?;
                    continue;
                }
                // A backup has just started, or runs for a volume that has to move with this one.
                Err(error) if error.status() == Some(409) => {
                    running_transfer(client, &next.namespace, &volumes).await?.ok_or(error)?
                }
                Err(error) => return Err(error.into()),
            },
        };
        wait_for_end(client, earlier, time_left(limit, begin)).await?;
    }
}

async fn running_transfer(client: &Client, namespace: &str, volumes: &[Volume]) -> Result<Option<Transfer>, CliError> {
    let has_one =
        |transfer: &Transfer| volumes.iter().any(|one| one.namespace == namespace && transfer.volumes.contains(&one.name));
    Ok(client.transfers(Some(namespace)).await?.into_iter().find(|transfer| transfer.phase.is_open() && has_one(transfer)))
}
