//! Conversion of releases and their log entries.

use ring_state::{
    AbortRelease, ApplyRelease, ConfigVersion, EndRelease, HistoryKey, Membership, Release, ReleaseCommand, ReleaseMember,
    ReleaseOutcome, ReleaseTarget, RollbackRelease,
};
use ring_types::{OnReleaseFailure, ReleaseStatus};

message! {
    HistoryKey => HistoryKey { namespace, name, number }
    Release => Release {
        namespace, name, number, status, message, author, note, on_failure, rollback_to, prune, members, configs, deadline,
        created_at, progress_at, ended_at, version, secrets, files, watch, failed_member, spared,
    }
    ReleaseMember => ReleaseMember { spec, registry_password, deployment, image_digest, finished, replicas_before, completed }
    ConfigVersion => ConfigVersion { number, config }
    Membership => Membership {
        release, configs, skipped_dependencies, runs_to_end, waited_until, secrets, folder_nodes, moves_data, data, is_scaled,
        earlier_data,
    }
    ReleaseTarget => ReleaseTarget { namespace, name, if_release }
    ApplyRelease => ApplyRelease {
        target, on_failure, author, note, prune, namespaces, configs, deployments, force, rollout_deadline, secrets, files, watch,
        partial, spared,
    }
    RollbackRelease => RollbackRelease { target, to, author, note, prune, id_seed, rollout_deadline }
    AbortRelease => AbortRelease { target, author, id_seed }
    EndRelease => EndRelease { release, status, message, id_seed, member, accepts_losses }
    ReleaseOutcome => ReleaseOutcome { number, created, deployments }
}

oneof! {
    ReleaseCommand => ReleaseCommand in release_command {
        values { Apply, Rollback, Abort, Promote, End }
        records { Advance { release, finished } }
        tuples {}
    }
}

enumeration! {
    ReleaseStatus => ReleaseStatus { Progressing, Succeeded, Failed, Superseded, Aborted }
    OnReleaseFailure => OnReleaseFailure { Keep, Rollback }
}
