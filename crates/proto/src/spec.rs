//! Conversion of deployment specifications.

use ring_types::{
    Autoscale, CanaryPolicy, CheckAction, CheckKind, Concurrency, Constraint, ContainerOptions, Dependency, DependencyCondition,
    Device, EnvValue, HealthCheck, ImageConfig, Kind, LogPolicy, MountSpec, NetworkMode, OnNodeLoss, Overlap, Parallel,
    Permission, Placement, Port, Protocol, PullPolicy, ResourceAmounts, Resources, RestartPolicy, RuntimeKind, Schedule,
    SecurityLevel, Specification, Spread, Ulimit, UpdateOrder, UpdateParallelism, UpdatePolicy, UserConfig, VolumeDriver,
    VolumeKind,
};

message! {
    Specification => DeploymentSpec {
        namespace, name, kind, runtime, image, replicas, command, environment, ports, volumes, labels, resources, health_checks,
        config, network, autoscale, placement, restart, timeout, retries, depends_on, on_node_loss, stop_grace,
        stop_on_disconnect, schedule, parallel, concurrency, container, allow_from, routes, reschedule_with_data, update
        ; logs
    }
    UpdatePolicy => UpdatePolicy { parallelism, order, deadline, canary, stop_delay }
    CanaryPolicy => CanaryPolicy { replicas, weight, duration, max_error_rate, keep_previous }
    LogPolicy => LogPolicy { archive, export }
    Schedule => Schedule { cron, timezone, overlap, catch_up, keep }
    Parallel => Parallel { completions, parallelism, max_failed }
    Concurrency => Concurrency { group, limit }
    ContainerOptions => ContainerOptions {
        gpus, devices, cap_add, cap_drop, ulimits, shm_size, sysctls, extra_hosts, tmpfs, read_only,
    }
    Device => Device { source, destination, permissions }
    Ulimit => Ulimit { soft, hard }
    Port => Port { published, target, host_ip, protocol }
    MountSpec => Volume { kind, source, destination, key, driver, permission, rollout_on_change, shared, per_replica, backup }
    Resources => Resources { limits, requests }
    ResourceAmounts => ResourceAmounts { cpu, memory }
    HealthCheck => HealthCheck {
        kind, interval, timeout, threshold, on_failure, readiness, min_healthy_time, start_period,
    }
    ImageConfig => ImageConfig { image_pull_policy, server, username, use_host_auth, image_pull_secret, user }
    UserConfig => UserConfig { id, group, privileged }
    Autoscale => Autoscale { min, max, target_cpu }
    Placement => Placement { nodes, constraints, spread, max_per_node }
    Constraint => Constraint { label, value, equal }
    RestartPolicy => RestartPolicy { max, backoff, max_backoff }
    Dependency => Dependency { deployment, condition }
}

oneof! {
    EnvValue => EnvValue in env_value {
        values { Plain, Secret }
        records {}
        tuples {}
    }
}

oneof! {
    CheckKind => CheckKind in check_kind {
        values {}
        records { Tcp { port }, Http { url }, Command { command } }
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
    NetworkMode => NetworkMode { Bridge, Host }
    OnNodeLoss => OnNodeLoss { Reschedule, Wait, Fail }
    Overlap => Overlap { Skip, Allow, Replace, Queue }
    UpdateOrder => UpdateOrder { StartFirst, StopFirst }
    Protocol => Protocol { Tcp, Udp }
    VolumeKind => VolumeKind { Bind, Volume, Config, Secret }
    VolumeDriver => VolumeDriver { Local, Nfs }
    Permission => Permission { ReadWrite, ReadOnly }
    CheckAction => CheckAction { Restart, Stop, Alert }
    PullPolicy => PullPolicy { Always, IfNotPresent, Never }
    DependencyCondition => DependencyCondition { Completed, Running }
    SecurityLevel => SecurityLevel { Privileged, Baseline, Restricted }
}
