//! Conversion of the objects in the replicated state.

use ring_state::{
    Account, ApiToken, AuditContext, AuditEntry, AuditObject, AuditRecord, CaPhase, CaRotation, Canary, CanaryStep, Cause, Clock,
    ClusterMeta, Config, DataKey, Deployment, Drain, Drill, Event, EventKind, EventLevel, FailedStart, FailedStarts, FormatRow,
    Instance, JoinRole, JoinToken, Member, MemberState, Migration, Namespace, Node, PastRequest, Phase, PlacementFailure,
    PlainId, PlainObject, Precedent, PreviousVersion, RegistryPassword, RejectedNodes, RejectionReason, Role, RolloutPhase, Run,
    RuntimeOutage, Scale, ScheduleProgress, Secret, SecretHistory, SecretValue, SkippedVersion, SlotHome, Verdict, Volume,
};
use ring_types::{Condition, DeploymentStatus};

message! {
    ClusterMeta => ClusterMeta {
        cluster, created_at, next_member, ca_certificate, ca_key_sealed, generation, first_member, network_enabled, address_plan,
        acme_account, dns_zones, drill, halt; ingress; remains
    }
    Clock => Clock { now, next_event }
    Namespace => Namespace { name, security, keeps_host_access, network, job_retention, created_at, version }
    Deployment => Deployment {
        id, spec, created_at, updated_at, status, reason, message, conditions, restart_count, start_failures, parent, replaces,
        deleting, exit, image_digest, placement_failure, rollout, previous, released, scale, registry_password, version,
        schedule, run, order, completed_before, virtual_ip, routed_since, stopped, failed_starts, anonymous_volumes,
        volume_origin, restarted_digest, exact_image, untested, skipped, host_suffixes, data_paths, files_origin, stopped_slots,
        follows_dependency; membership; verdict
    }
    Verdict => Verdict { phase, cause, proven, deadline, round }
    SkippedVersion => SkippedVersion { spec, volume_origin }
    FailedStart => FailedStart { node, count, at, message }
    SlotHome => SlotHome { namespace, name, owner, slot, node, folders, volumes, used, updated_at, version }
    Precedent => Precedent { namespace, name, has_data, data_paths, guarded_routes, local_ports, deleted, release, updated_at, version }
    ScheduleProgress => ScheduleProgress { handled_until, suspended }
    Run => Run { schedule, step, scheduled_at, manual, exclusive, replaced }
    Canary => Canary { ready_at, promoted_at, switched }
    PreviousVersion => Previous { spec, registry_password, volume_origin, image_digest, configs, untested, secrets, completed }
    Scale => Scale { replicas, at }
    RegistryPassword => RegistryPassword { sealed, key, digest }
    FormatRow => ClusterLevel { format }
    CaRotation => CaRotation { id, certificate, key_sealed, phase, started_at, members, nodes, version }
    DataKey => DataKey { id, sealed, created_at, settled, version }
    PlacementFailure => PlacementFailure { missing, reasons }
    RejectedNodes => Unplaced { reason, nodes }
    Instance => Instance {
        id, deployment, slot, attempt, node, claim, generation, goal, state, address, image_digest, created_at, started_at, exit,
        stop_cause, health, ready_at, running_since, moving, restarts, start_failures, hold, prepared, gpus, version,
        network_address, volumes, process_ended, stop_requested_at, obstacle, pull, interruption, host_suffix, memory_kills,
        local_image, listener, lost_output, lost_artifacts, primary_since,
    }
    Migration => Move { to, order, until, begun }
    Node => Node {
        id, name, info, labels, status, held, schedulable, drain, epoch, boot, member, joined_at, status_since, version,
        silent_since, block, ingress, outages, failed_starts; host
    }
    RuntimeOutage => RuntimeOutage { runtime, since, lost }
    FailedStarts => FailedStarts { count, message, at }
    Drain => Drain { since, deadline, until_return, shutdown, keeps_cordon }
    Secret => Secret { id, namespace, name, sealed, key, created_at, updated_at, version; history }
    SecretHistory => SecretHistory { number, digest, is_rotated, others, pending, readers, revoked }
    SecretValue => SecretValue { number, sealed, key, digest }
    Config => Config { id, namespace, name, data, binary, labels, private, created_at, updated_at, version }
    Volume => VolumeObject {
        id, namespace, name, driver, source, labels, node, stored_by_id, used, backups, created_at, updated_at, version,
        retention; lineage
    }
    Drill => Drill { vacant, released }
    Account => Account { id, username, password_hash, role, namespaces, created_at, updated_at, version }
    ApiToken => ApiToken { id, user, name, hash, scopes, namespaces, created_at, expires_at, last_used_at, identity, version }
    JoinToken => JoinToken { id, hash, role, replaces, uses_left, expires_at, revoked, created_at, version }
    Member => Member { id, name, address, api_address, state, joined_at, version }
    Event => Event { id, deployment, at, level, kind, message, instance, node }
    PastRequest => PastRequest { id, revision, reply }
    AuditContext => AuditNote { user, user_id, token, token_name, address, served_by, action }
    AuditObject => AuditObject { kind, name, id, outcome }
    AuditRecord => AuditRecord { note, namespace, objects, more, refused, count }
    AuditEntry => AuditEntry { revision, part, at, record }
}

oneof! {
    PlainObject => PlainObject in plain_object {
        values { Config }
        records {}
        tuples {}
    }
}

oneof! {
    PlainId => PlainId in plain_id {
        values { Config }
        records {}
        tuples {}
    }
}

oneof! {
    RejectionReason => UnplacedReason in unplaced_reason {
        values { RuntimeMissing, Constraint, Group, Cpu, Memory, Port, Gpus }
        records {
            NoNodes {}, NotReady {}, Cordoned {}, Full {}, Volume { volume, node }, OtherFormat {}, Data { slot, node }, Writer {},
            Disk {}, Network {}, Kept {}, NodeLimit {},
        }
        tuples {}
    }
}

enumeration! {
    DeploymentStatus => DeploymentStatus {
        Pending, Creating, Running, Completed, Failed, Deleted, CrashLoopBackOff, ImagePullBackOff, CreateContainerError,
        NetworkError, ConfigError, FileSystemError, InsufficientResources, Error, Restarting,
    }
    Condition => Condition { NodeUnreachable, NotPlaced, BackingOff, Unhealthy, NotReady, RollingOut, Waiting }
    RolloutPhase => RolloutPhase { Progressing, Completed, Failed }
    Phase => Phase { Progressing, NeedsUser, Done, Failed }
    Cause => Cause {
        Starting, Running, Queued, Dependency, Predecessor, NoCapacity, Unproven, Updating, Crashing, Unhealthy, StartFailed,
        NodeUnreachable, NoNode, DependencyMissing, DependencyFailed, ReferenceMissing, Promotion, TooLarge, Exited, NodeLost,
        InvalidSchedule, UpdateFailed, Stopped, Deleted, Scheduled, ScaledToZero, DataMissing, UnknownUser, UploadConflict, Pulling,
        DataMoved,
    }
    CanaryStep => CanaryStep { Observe, Interrupt, Promote, FailErrors, FailUnobserved }
    CaPhase => CaPhase { Trust, Renew }
    Role => Role { Viewer, Operator, Admin }
    JoinRole => JoinRole { Agent, Control }
    MemberState => MemberState { Joining, Active, Removed }
    EventLevel => EventLevel { Info, Warning, Error }
    EventKind => EventKind {
        Created, Scaled, Deleting, StatusChanged, InstanceAssigned, InstanceStarted, InstanceExited, InstanceLost, ExitCorrected,
        NotPlaced, HealthCheckFailed, HealthCheckRecovered, InstanceReady, InstanceStopping, RolloutStarted, RolloutCompleted,
        RolloutFailed, RestartRequested, Autoscaled, Retried, RunCreated, RunSkipped, CertificateIssued, CertificateFailed,
        CanaryStarted, CanaryChanged, CanaryPromoted, JobImage,
    }
}
