//! Conversion of deployment specifications.

use ring_types::{
    Autoscale, CanaryPolicy, CheckAction, CheckSpec, Concurrency, Constraint, ContainerOptions, DependencySpec, Device, EnvValue,
    ImageConfig, Kind, LogPolicy, MountSpec, NetworkMode, Networks, OnNodeLoss, OneOff, Overlap, Parallel, Permission, Placement,
    Port, Prerequisite, Probe, ProcessOptions, Protocol, PullPolicy, ResourceAmounts, Resources, RestartOn, RestartPolicy,
    RuntimeKind, Schedule, SecurityLevel, Specification, Spread, Ulimit, UpdateOrder, UpdateParallelism, UpdatePolicy, Upload,
    UploadChanges, UserConfig, VolumeDriver, VolumeKind,
};

use crate::WireError;
use crate::field::{At, Field};
use crate::state::v1::Arguments;

message! {
    Specification => DeploymentSpec {
        namespace, name, kind, runtime, image, replicas, command, environment, ports, volumes, labels, resources, health_checks,
        config, network, autoscale, placement, restart, timeout, retries, depends_on, on_node_loss, stop_grace,
        stop_on_disconnect, schedule, parallel, concurrency, container, allow_from, routes, reschedule_with_data, update,
        aliases, stable_name, every_node, node_group, keep_anonymous, round_robin, one_off, private, primary, chain, artifacts
        ; logs ; process ; restart_on ; networks
    }
    Networks => Networks { open, internal }
    ProcessOptions => ProcessOptions {
        entrypoint, working_dir, stop_signal, init, hostname, user, group_add, tty, stdin_open, host_pid, pids_limit, security_opt,
    }
    OneOff => OneOff { source, stdin, tty, has_data }
    Upload => Upload { image, file, changes }
    UpdatePolicy => UpdatePolicy { parallelism, order, deadline, canary, stop_delay }
    CanaryPolicy => CanaryPolicy { replicas, weight, duration, max_error_rate, keep_previous }
    LogPolicy => LogPolicy { archive, export, live }
    Schedule => Schedule { cron, timezone, overlap, catch_up, keep }
    Parallel => Parallel { completions, parallelism, max_failed }
    Concurrency => Concurrency { group, limit }
    ContainerOptions => ContainerOptions {
        gpus, devices, cap_add, cap_drop, ulimits, shm_size, sysctls, extra_hosts, tmpfs, read_only,
    }
    Device => Device { source, destination, permissions }
    Ulimit => Ulimit { soft, hard }
    Port => Port { published, target, host_ip, protocol }
    MountSpec => Volume {
        kind, source, destination, key, driver, permission, rollout_on_change, shared, per_replica, backup, mode, upload, create,
        no_backup,
    }
    Resources => Resources { limits, requests }
    ResourceAmounts => ResourceAmounts { cpu, memory }
    CheckSpec => HealthCheck {
        kind, interval, timeout, threshold, on_failure, readiness, min_healthy_time, start_period, start_interval, implicit_readiness,
    }
    ImageConfig => ImageConfig { image_pull_policy, server, username, use_host_auth, image_pull_secret, user }
    UserConfig => UserConfig { id, group, privileged }
    Autoscale => Autoscale { min, max, target_cpu }
    Placement => Placement { nodes, constraints, spread, max_per_node }
    Constraint => Constraint { label, value, equal }
    RestartPolicy => RestartPolicy { max, backoff, max_backoff }
    DependencySpec => Dependency { deployment, condition, restart }
}

/// A repeated field cannot tell an empty list from an absent one.
impl Field for Option<Vec<String>> {
    type Form = Option<Arguments>;

    fn put(&self) -> Self::Form {
        self.clone().map(|words| Arguments { words })
    }

    fn get(form: Self::Form, _: At) -> Result<Self, WireError> {
        Ok(form.map(|arguments| arguments.words))
    }
}

oneof! {
    RestartOn => RestartOn in restart_on {
        values {}
        records { Always {}, Failure {}, Never {} }
        tuples {}
    }
}

oneof! {
    EnvValue => EnvValue in env_value {
        values { Plain, Secret }
        records {}
        tuples {}
    }
}

oneof! {
    Probe => CheckKind in check_kind {
        values {}
        records { Tcp { port }, Http { url }, Command { command }, Exec { command }, Image {} }
        tuples {}
    }
}

oneof! {
    Spread => Spread in spread {
        values { Label }
        records { Node {} }
        tuples {}
    }
}

oneof! {
    UpdateParallelism => UpdateParallelism in update_parallelism {
        values { Count, Percent }
        records {}
        tuples {}
    }
}

enumeration! {
    Kind => Kind { Worker, Job }
    RuntimeKind => RuntimeKind { Docker, Podman, CloudHypervisor, Process }
    NetworkMode => NetworkMode { Bridge, Host, None }
    OnNodeLoss => OnNodeLoss { Reschedule, Wait, Fail }
    Overlap => Overlap { Skip, Allow, Replace, Queue }
    UpdateOrder => UpdateOrder { StartFirst, StopFirst }
    Protocol => Protocol { Tcp, Udp }
    VolumeKind => VolumeKind { Bind, Volume, Config, Secret }
    VolumeDriver => VolumeDriver { Local, Nfs }
    Permission => Permission { ReadWrite, ReadOnly }
    CheckAction => CheckAction { Restart, Stop, Alert }
    PullPolicy => PullPolicy { Always, IfNotPresent, Never }
    Prerequisite => DependencyCondition { Completed, Running, Started, Deployed }
    UploadChanges => UploadChanges { Merge, Ignore, Overwrite }
    SecurityLevel => SecurityLevel { Privileged, Baseline, Restricted }
}
