//! Conversion of problems, silences and the timeline.

use ring_state::{Problem, ProblemChange, ProblemCommand, Silence, Subject, Symptom, TimelineEntry};
use ring_types::{ProblemKind, SubjectKind, TimelineKind};

message! {
    Subject => Subject { kind, namespace, name }
    Symptom => Symptom { kind, subject, part, summary, cause, next_step, quotes_output, is_covered, since }
    Problem => Problem { symptom, since, present_since, earlier, announced_at, announced_critical, ended_at, updated_at }
    Silence => Silence { target, until, author }
    TimelineEntry => TimelineEntry { id, subject, kind, level, message, node, count, at, last_at, version }
}

oneof! {
    ProblemChange => ProblemChange in problem_change {
        values { Put }
        records { End { key, at }, Announce { key, text, previous }, Resolve { key, text } }
        tuples {}
    }
}

oneof! {
    ProblemCommand => ProblemCommand in problem_command {
        values {}
        records { Change { changes }, Silence { target, duration, author } }
        tuples {}
    }
}

enumeration! {
    ProblemKind => ProblemKind {
        WorkerDown, WorkerDegraded, WorkerCrashes, UpdateFailed, ReleaseFailed, RunFailed, JobFailed, CanaryWaits,
        RouteErrors, RouteSlow, RouteBroken, CertificateInvalid, CertificateExpiring, NodeDown, RuntimeDown, RuntimeUnusable,
        NetworkBlocked, DiskPressure, NodeFault, NodeOverloaded, ControlNodeDown, IngressDown, IngressFault, DataMissing,
        BackupFailed, BackupHung, RetentionShortens, ImageMissing, WebhookFailing, HeartbeatFailing, Drill, TooMany,
        UpdateStuck, BackupUnverified, NodeFormat, NoBackup, ClusterBehind, StatesDiffer, NoPrimary, TwoPrimaries,
    }
    SubjectKind => SubjectKind {
        Deployment, Release, Route, Certificate, Volume, Image, Secret, Config, Node, ControlNode, BackupTarget, Webhook,
        Cluster,
    }
    TimelineKind => TimelineKind {
        Exit, MemoryKill, StartFailed, CheckFailed, Deployment, Release, Action, Cluster, Backup, Problem, Resolved,
    }
}
