//! Backs up and restores a volume. Its node exchanges the data directly with the target.

use ring_proto::Wire as _;
use ring_proto::agent::v1::volume_stream::{Backup, Restore, Work};
use ring_proto::agent::v1::{NewData, VolumeData};
use ring_state::TransferCommand;
use ring_types::TransferPhase::{Final, Stopping, Succeeded};
use ring_types::{BackupPolicy, Feature, Name, RuntimeKind, VolumeNote};

use crate::cluster::Result;
use crate::run::Run;
use crate::stream::{Stream, new_data, old_data};

pub(crate) async fn back_up(run: &Run, policy: &BackupPolicy, deployment: &str, check_part: u32) -> Result<()> {
    for copy in &run.transfer.volumes {
        let repository = Some(run.cluster.repository(&policy.target, &run.transfer.namespace, &copy.name)?);
        let backup = Backup { repository, policy: Some(policy.to_wire()), deployment: deployment.to_owned(), check_part };
        follow(run, old_data(&run.transfer, copy), Work::Backup(backup)).await?;
    }
    run.enter(Succeeded).await
}

pub(crate) async fn restore(run: &Run, target: &Name, origin: &Name, backup: &str, runtime: RuntimeKind) -> Result<()> {
    for copy in &run.transfer.volumes {
        let repository = Some(run.cluster.repository(target.as_str(), &run.transfer.namespace, origin)?);
        // The size of a backup includes the holes of sparse files, so it could reject a disk that is large enough.
        let data = Some(NewData { runtime: runtime.to_string(), disk_bytes: 0 });
        follow(run, new_data(&run.transfer, copy), Work::Restore(Restore { repository, backup: backup.to_owned(), data }))
            .await?;
    }
    for phase in [Stopping, Final, Succeeded] {
        run.enter(phase).await?;
    }
    Ok(())
}

async fn follow(run: &Run, volume: VolumeData, work: Work) -> Result<()> {
    let mut stream = Stream::open(&run.cluster, run.transfer.node, volume, work).await?;
    let state = run.cluster.store.local_state();
    let agent = state.node(run.transfer.node).map(|node| node.info.level);
    let names_damage = state.has(Feature::TypedCauses) && agent.is_some_and(|level| level.has(Feature::TypedCauses));
    drop(state);
    if names_damage {
        record_damage(run, false).await?;
    }
    let mut is_stored = false;
    let after_backup = |error| format!("the backup is stored, but its check or retention has failed: {error}");
    while let Some(note) = stream.note().await.map_err(|error| if is_stored { after_backup(error) } else { error })? {
        let (bytes, total) = match note {
            VolumeNote::Progress { bytes, total } if !is_stored => (bytes, total),
            VolumeNote::Backup(stored) => {
                run.cluster.commit(TransferCommand::NoteStored { id: run.transfer.id, backup: stored.id }).await?;
                is_stored = true;
                (stored.bytes, stored.bytes)
            }
            VolumeNote::Damage if names_damage => {
                record_damage(run, true).await?;
                continue;
            }
            _ => continue,
        };
        run.progress.send_modify(|progress| (progress.bytes, progress.total) = (bytes, total));
    }
    run.report().await;
    Ok(())
}

/// The failure of the transfer takes the flag from its progress, so this report must not get lost.
async fn record_damage(run: &Run, is_damage: bool) -> Result<()> {
    run.progress.send_modify(|progress| progress.is_damage = Some(is_damage));
    let progress = run.progress.borrow().clone();
    run.cluster.commit(TransferCommand::Report { id: run.transfer.id, progress }).await.map(drop)
}
