//! Backs up and restores a volume. Its node exchanges the data directly with the target.

use std::mem;
use std::time::{Duration, Instant};

use ring_planner::backups::omission;
use ring_proto::Wire as _;
use ring_proto::agent::v1::volume_stream::{Backup, Restore, Work};
use ring_proto::agent::v1::{NewData, VolumeData};
use ring_state::TransferCommand;
use ring_types::TransferPhase::{Final, Stopping, Succeeded};
use ring_types::{BackupLocation, BackupMode, BackupOrigin, BackupPolicy, Name, RuntimeKind, Span, VolumeNote};

use crate::cluster::Result;
use crate::run::Run;
use crate::stream::{SILENCE_LIMIT, Stream, new_data, old_data, volume_data};

pub(crate) async fn back_up(
    run: &Run,
    (policy, origin): (&BackupPolicy, Option<BackupOrigin>),
    deployment: &str,
    check_part: u32,
) -> Result<()> {
    let state = run.cluster.store.local_state();
    let limit = policy.max_pause.map_or(Duration::ZERO, Span::duration) + SILENCE_LIMIT;
    let folder = state.backup_target(&policy.target).filter(|target| matches!(target.location, BackupLocation::Folder { .. }));
    for copy in &run.transfer.volumes {
        if let Some(omitted) =
            state.omitted_folder(&run.transfer.namespace, &copy.name).filter(|_| policy.mode != BackupMode::Dump)
        {
            return Err(omission(omitted));
        }
        let record = copy.old.and_then(|id| state.volume(id)?.backups.as_ref());
        let is_first = record.is_none_or(|record| record.target != policy.target || record.success_at.is_none());
        if let Some(folder) = folder.filter(|folder| is_first && folder.mount_depth == 0) {
            run.cluster.survey_folder(&folder.name).await;
        }
        let repository = Some(run.cluster.repository(&policy.target, &run.transfer.namespace, &copy.name)?);
        let content = copy.old.and_then(|id| state.volume(id)?.lineage.content).map_or_default(|id| id.to_string());
        let backup = Backup {
            repository,
            policy: Some(policy.to_wire()),
            deployment: deployment.to_owned(),
            check_part,
            content,
            confirms: true,
            origin: origin.map_or_default(|origin| origin.to_string()),
        };
        follow(run, old_data(&state, &run.transfer, copy), Work::Backup(backup), limit).await?;
    }
    run.enter(Succeeded).await
}

pub(crate) async fn restore(run: &Run, target: &Name, origin: (&Name, &Name), backup: &str, runtime: RuntimeKind) -> Result<()> {
    for copy in &run.transfer.volumes {
        let repository = Some(run.cluster.repository(target.as_str(), origin.0, origin.1)?);
        // The size of a backup includes the holes of sparse files, so it could reject a disk that is large enough.
        let data = Some(NewData { runtime: runtime.to_string(), disk_bytes: 0 });
        let work = Work::Restore(Restore { repository, backup: backup.to_owned(), data });
        follow(run, new_data(&run.transfer, copy), work, SILENCE_LIMIT).await?;
    }
    replace(run).await
}

/// No instance stops for a copy that its node cannot find.
pub(crate) async fn adopt(run: &Run) -> Result<()> {
    let kept = |id| run.cluster.store.local_state().volume(id).map(|kept| volume_data(kept));
    let copies =
        run.transfer.volumes.iter().map(|copy| kept(copy.new).unwrap_or_else(|| new_data(&run.transfer, copy))).collect();
    let node = run.transfer.node;
    let name = run.cluster.node_name(node);
    let found = run.cluster.agents.volume_sizes(node, copies).await.map_err(|error| format!("node '{name}': {error}"))?;
    if found.has_data.get(&0) != Some(&true) {
        return Err(format!("node '{name}' cannot find that data; check that its disk is mounted, or restore a backup"));
    }
    replace(run).await
}

async fn replace(run: &Run) -> Result<()> {
    run.enter(Stopping).await?;
    run.enter(Final).await?;
    run.mark_sources().await?;
    run.enter(Succeeded).await
}

/// The agent repeats its progress each second, so `limit` applies to the time without a change.
async fn follow(run: &Run, volume: VolumeData, work: Work, limit: Duration) -> Result<()> {
    let confirms = matches!(&work, Work::Backup(_));
    let mut stream = Stream::open(&run.cluster, run.transfer.node, volume, work).await?;
    let (mut is_stored, mut changed_at) = (false, Instant::now());
    let after_backup = |error| format!("the backup is stored, but its check or retention has failed: {error}");
    while let Some(note) = stream.note().await.map_err(|error| if is_stored { after_backup(error) } else { error })? {
        let (bytes, total) = match note {
            VolumeNote::Progress { bytes, total } if !is_stored => (bytes, total),
            VolumeNote::Backup(stored) => {
                let is_unverified = stored.is_unverified();
                run.cluster.commit(TransferCommand::NoteStored { id: run.transfer.id, backup: stored.id, is_unverified }).await?;
                is_stored = true;
                if confirms {
                    stream.send(vec![1]).await.map_err(after_backup)?;
                }
                (stored.bytes, stored.bytes)
            }
            VolumeNote::Damage => {
                record_damage(run).await?;
                continue;
            }
            VolumeNote::Waiting { cause } => {
                run.set_message(cause);
                continue;
            }
            _ => continue,
        };
        if run
            .progress
            .send_if_modified(|old| (mem::replace(&mut old.bytes, bytes), mem::replace(&mut old.total, total)) != (bytes, total))
        {
            changed_at = Instant::now();
        } else if changed_at.elapsed() > limit {
            let node = run.cluster.node_name(run.transfer.node);
            return Err(format!("node '{node}' has made no progress for {}; check its disk and the target", Span::from(limit)));
        }
    }
    run.report().await;
    Ok(())
}

/// The failure of the transfer takes the flag from its progress, so this report must not get lost.
async fn record_damage(run: &Run) -> Result<()> {
    run.progress.send_modify(|progress| progress.is_damage = true);
    let progress = run.progress.borrow().clone();
    run.cluster.commit(TransferCommand::Report { id: run.transfer.id, progress }).await.map(drop)
}
