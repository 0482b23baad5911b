//! Conversion of backup targets and transfers.

use ring_state::{
    AcceptedRetention, BackupCommand, BackupRecord, BackupTarget, Lineage, SnapshotPlan, Transfer, TransferCommand,
    TransferProgress, TransferWork, VolumeCopy,
};
use ring_types::{BackupLocation, BackupMode, BackupOrigin, BackupPolicy, BucketOptions, Retention, TransferPhase};

message! {
    BackupPolicy => BackupPolicy { target, schedule, timezone, mode, command, max_pause, keep }
    Retention => Retention { last, hourly, daily, weekly, monthly }
    BackupTarget => BackupTarget {
        name, location, sealed, suspended, snapshot_plan, snapshot_requested, snapshots, created_at, version, mount_depth; options
    }
    BucketOptions => BucketOptions { authority, virtual_hosts }
    Lineage => Lineage { content, since, reset_at, began_empty, successors, former_name, is_marked, is_outdated, restored_from }
    AcceptedRetention => AcceptedRetention { target, keep, pending, pending_until }
    SnapshotPlan => SnapshotPlan { schedule, keep }
    BackupRecord => BackupRecord {
        target, success_at, attempt_at, error, checks, checked_at, is_late, is_damaged, newest, is_unverified,
    }
    Transfer => Transfer {
        id, namespace, work, volumes, node, phase, progress, stored, kept_as, has_leftovers, created_at, stopped_at, ended_at,
        updated_at, version, keeps_lock, is_unverified,
    }
    VolumeCopy => VolumeCopy { name, old, old_by_id, new }
    TransferProgress => TransferProgress { bytes, total, message, is_damage }
}

enumeration! {
    BackupMode => BackupMode { Live, Pause, Dump }
    BackupOrigin => BackupOrigin { Manual, Default }
    TransferPhase => TransferPhase { Queued, Copying, Stopping, Final, Succeeded, Failed }
}

oneof! {
    BackupLocation => BackupLocation in backup_location {
        values {}
        records { Folder { path }, Bucket { endpoint, bucket, prefix, region } }
        tuples {}
    }
}

oneof! {
    TransferWork => TransferWork in transfer_work {
        values {}
        records {
            Move { source, max_downtime },
            Import {},
            Backup { policy, deployment, check_part, origin },
            Restore { target, origin, backup, runtime, origin_namespace, replaces, content, taken_at },
            Adopt { copy, content, successor },
        }
        tuples {}
    }
}

oneof! {
    TransferCommand => TransferCommand in transfer_command {
        values {}
        records {
            Start { id, namespace, name, node, work },
            Advance { id, phase },
            Report { id, progress },
            NoteStored { id, backup, is_unverified },
            Fail { id, message },
            NoteClean { id },
            Forget { id },
        }
        tuples {}
    }
}

oneof! {
    BackupCommand => BackupCommand in backup_command {
        values {}
        records {
            PutTarget { name, location, sealed, replace, options },
            DeleteTarget { name, force },
            ResumeTarget { name },
            RequestSnapshot { name, plan },
            StopSnapshots { name },
            RecordSnapshot { name, request, error },
            NoteLate { name, volume },
            NoteDeleted { name, volume, backup, before },
            NoteMount { name, location, depth },
        }
        tuples {}
    }
}
