//! Moves volumes. The leader forwards the data from the source to the destination, so agents need no port and no route to each
//! other.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_proto::agent::v1::NewData;
use ring_proto::agent::v1::volume_stream::{self, Work};
use ring_types::TransferPhase::{Final, Stopping, Succeeded};
use ring_types::{FINAL_PASS, LIVE_PASS, NodeId, Span, VolumeNote};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::Result;
use crate::images::fetch_request;
use crate::run::Run;
use crate::stream::{Event, Stream, new_data, old_data};

/// Passes after the first one. Each copies the changes during the one before.
const CATCH_UP_PASSES: usize = 4;
/// A further pass would not shorten the downtime noticeably.
const SHORT_PASS: Duration = Duration::from_millis(500);
const WAIT_INTERVAL: Duration = Duration::from_millis(250);

/// Both ends of the copy of one volume.
struct Pipe {
    source: Stream,
    destination: Stream,
}

pub(crate) async fn run(run: &Run, source: NodeId, max_downtime: Span) -> Result<()> {
    run.check_destination()?;
    fetch_images(run).await?;
    let mut pipes = open(run, source).await?;
    let mut last = copy(run, &mut pipes, LIVE_PASS).await?;
    loop {
        // An update during the copy can have changed the images.
        fetch_images(run).await?;
        for _ in 0..CATCH_UP_PASSES {
            let before = std::mem::replace(&mut last, copy(run, &mut pipes, LIVE_PASS).await?);
            if last < SHORT_PASS || last > before.mul_f32(0.8) {
                break;
            }
        }
        if last > max_downtime.duration() {
            let needed = Span::seconds(last.as_secs() + 1);
            return Err(format!(
                "the last changes would need about {needed}, so nothing was stopped; raise --max-downtime from {max_downtime}"
            ));
        }
        run.check_destination()?;
        if run.try_enter(Stopping).await? {
            break;
        }
        while run.cluster.store.local_state().transfer_wait(&run.transfer, Stopping).is_some() {
            sleep(WAIT_INTERVAL).await;
        }
    }
    let stopped = async {
        run.enter(Final).await?;
        copy(run, &mut pipes, FINAL_PASS).await
    };
    let too_long = |_| format!("the stop and the last changes took more than {max_downtime}; raise --max-downtime");
    timeout(max_downtime.duration(), stopped).await.map_err(too_long)??;
    run.check_destination()?;
    run.mark_sources().await?;
    run.report().await;
    run.enter(Succeeded).await
}

/// A pull after the stop would be downtime, and a failed one would leave the service down on its new node.
async fn fetch_images(run: &Run) -> Result<()> {
    let (state, transfer) = (run.cluster.store.local_state(), &*run.transfer);
    let users = state.transfer_users(transfer).filter(|user| user.is_current() && user.deployment.run.is_none());
    let deployments: BTreeMap<_, _> = users.map(|user| (user.deployment.id, user.deployment)).collect();
    let volume = transfer.volumes.first().map_or_default(|copy| new_data(transfer, copy));
    for deployment in deployments.values() {
        let name = &deployment.spec.name;
        run.set_message(format!("prepares '{name}' on the destination"));
        let fetching = async {
            let request = fetch_request(&run.cluster, &state, deployment, transfer.node)?;
            Stream::open(&run.cluster, transfer.node, volume.clone(), request).await?.finish().await
        };
        let update = if deployment.is_rolling_out() { "the unfinished update of " } else { "" };
        fetching.await.map_err(|error| format!("{update}deployment '{name}' could not start after the move: {error}"))?;
    }
    run.set_message(String::new());
    Ok(())
}

async fn open(run: &Run, node: NodeId) -> Result<Vec<Pipe>> {
    let (cluster, transfer) = (&run.cluster, &*run.transfer);
    let (mut pipes, mut disk_bytes) = (Vec::new(), 0_u64);
    for copy in &transfer.volumes {
        let mut source = Stream::open(
            cluster,
            node,
            old_data(&cluster.store.local_state(), transfer, copy),
            Work::Send(volume_stream::Send {}),
        )
        .await?;
        let Some(VolumeNote::Size { runtime, bytes, disk }) = source.note().await? else { return Err(source.incomplete()) };
        run.progress.send_modify(|progress| progress.total = progress.total.saturating_add(bytes));
        // The earlier volumes are not on the disk yet.
        disk_bytes = disk_bytes.saturating_add(disk);
        let receive = Work::Receive(NewData { runtime: runtime.to_string(), disk_bytes });
        pipes.push(Pipe { source, destination: Stream::open(cluster, transfer.node, new_data(transfer, copy), receive).await? });
    }
    Ok(pipes)
}

/// Runs one pass for each volume, and returns their duration.
async fn copy(run: &Run, pipes: &mut [Pipe], pass: u8) -> Result<Duration> {
    let start = Instant::now();
    for Pipe { source, destination } in pipes {
        source.send(vec![pass]).await?;
        loop {
            tokio::select! {
                event = source.next(), if destination.has_room() && !source.has_succeeded => {
                    if let Event::Data(bytes) = event? {
                        run.progress.send_modify(|progress| progress.bytes += bytes.len() as u64);
                        destination.send(bytes).await?;
                    }
                    source.confirm().await?;
                }
                event = destination.next() => {
                    if let Event::Note(VolumeNote::Applied) = event? {
                        destination.confirm().await?;
                        break;
                    }
                }
            }
        }
        if pass == FINAL_PASS {
            source.finish().await?;
            destination.finish().await?;
        }
    }
    Ok(start.elapsed())
}
