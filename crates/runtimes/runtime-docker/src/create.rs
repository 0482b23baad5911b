//! Converts a workload to the request that creates its container.

use std::collections::HashMap;

use bollard::models::{
    ContainerCreateBody, HostConfig, HostConfigLogConfig, Mount, NetworkingConfig, PortBinding, ResourcesUlimits, RestartPolicy,
    RestartPolicyNameEnum,
};
use ring_runtime::Workload;
use ring_runtime::priority::Priority;
use ring_types::{ContainerOptions, NetworkMode, NodeId, Obstacle, Port, RuntimeKind, Specification, StartFailure, UserConfig};

use crate::labels;
use crate::network::local;

/// Only the command line of Docker knows this security option. It sends empty lists of protected paths instead.
const SYSTEM_PATHS: &str = "systempaths";
/// The log driver that stores nothing.
pub(crate) const NO_LOG: &str = "none";

/// The container of a workload. Its image, network and volumes must exist.
pub(crate) fn container(workload: &Workload, node: Option<NodeId>, mounts: Vec<Mount>) -> ContainerCreateBody {
    let (spec, process) = (&*workload.spec, &workload.spec.process);
    let (has_input, has_terminal) = spec.one_off.as_ref().map_or_default(|one_off| (one_off.stdin, one_off.tty));
    ContainerCreateBody {
        image: Some(spec.image.clone()),
        hostname: process.hostname.clone().or_else(|| workload.hostname.clone().filter(|_| spec.network != NetworkMode::Host)),
        entrypoint: process.entrypoint.clone(),
        working_dir: process.working_dir.clone(),
        stop_signal: process.stop_signal.clone(),
        tty: (process.tty || has_terminal).then_some(true),
        open_stdin: (process.stdin_open || has_input).then_some(true),
        // Otherwise the program never reads the end of the input.
        stdin_once: has_input.then_some(true),
        cmd: (!spec.command.is_empty()).then(|| spec.command.clone()),
        env: Some(workload.environment.iter().map(|(name, value)| format!("{name}={value}")).collect()),
        labels: Some(labels::container_labels(workload, node)),
        user: process.user.clone().or_else(|| user(spec.config.user)),
        exposed_ports: Some(spec.ports.iter().map(target).collect()),
        stop_timeout: i64::try_from(spec.stop_grace.0.div_ceil(1000)).ok(),
        host_config: Some(host_config(spec, mounts)),
        networking_config: networking(spec),
        healthcheck: crate::health::config(spec),
        ..ContainerCreateBody::default()
    }
}

fn host_config(spec: &Specification, mounts: Vec<Mount>) -> HostConfig {
    let limits = spec.resources.limits;
    let memory = limits.memory.and_then(|memory| i64::try_from(memory.0).ok());
    let process = &spec.process;
    let shows_system_paths =
        spec.runtime == RuntimeKind::Docker && process.security_opt.iter().any(|option| option.starts_with(SYSTEM_PATHS));
    HostConfig {
        // A console can show secrets, and a pipe can carry gigabytes.
        log_config: spec.is_attached().then(|| HostConfigLogConfig { typ: Some(NO_LOG.to_owned()), config: None }),
        init: process.init.then_some(true),
        group_add: non_empty(process.group_add.clone()),
        pid_mode: process.host_pid.then(|| "host".to_owned()),
        pids_limit: process.pids_limit.map(i64::from),
        security_opt: non_empty(process.security_opt.iter().filter_map(|option| security_option(option, spec.runtime))),
        masked_paths: shows_system_paths.then(Vec::new),
        readonly_paths: shows_system_paths.then(Vec::new),
        network_mode: match spec.network {
            NetworkMode::Bridge => local::names(spec).into_iter().next(),
            NetworkMode::Host => Some("host".to_owned()),
            NetworkMode::None => Some("none".to_owned()),
        },
        port_bindings: Some(bindings(&spec.ports, spec.runtime)),
        mounts: Some(mounts),
        nano_cpus: limits.cpu.and_then(|cpu| i64::try_from(cpu.0.saturating_mul(1_000_000)).ok()),
        memory,
        // Equal to the memory limit, so that the container gets no swap.
        memory_swap: memory,
        privileged: Some(spec.config.user.privileged),
        // Only ring restarts instances, never the engine.
        restart_policy: Some(RestartPolicy { name: Some(RestartPolicyNameEnum::NO), maximum_retry_count: None }),
        ..spec.container.as_deref().map_or_default(container_options)
    }
}

/// Passes the requests to the engine. One without root may lack the controllers, and cannot give a lower score than its own.
pub(crate) fn set_priority(host: &mut HostConfig, priority: Priority, is_rootless: bool) {
    host.oom_score_adj = Some(priority.oom_score.into()).filter(|score| !is_rootless || *score == 1000);
    if !is_rootless {
        host.cpu_shares = priority.cpu_shares().and_then(|shares| i64::try_from(shares).ok());
        // Docker rejects a reservation below its smallest limit.
        let reservation = priority.protected_memory.filter(|bytes| *bytes >= 6 << 20).and_then(|bytes| i64::try_from(bytes).ok());
        host.memory_reservation = reservation.map(|bytes| host.memory.map_or(bytes, |limit| bytes.min(limit)));
    }
}

/// The spelling of an option that the engine accepts. None if it needs no entry.
fn security_option(option: &str, runtime: RuntimeKind) -> Option<String> {
    match option.split_once('=') {
        Some((SYSTEM_PATHS, _)) => (runtime == RuntimeKind::Podman).then(|| "unmask=ALL".to_owned()),
        Some(("no-new-privileges", "false")) if runtime == RuntimeKind::Podman => None,
        Some((name @ "no-new-privileges", "true")) => Some(name.to_owned()),
        _ => Some(option.to_owned()),
    }
}

/// All options except [devices](crate::devices). Empty ones stay absent, so that the defaults of the engine apply.
fn container_options(options: &ContainerOptions) -> HostConfig {
    let ulimits = options.ulimits.iter().map(|(name, limit)| ResourcesUlimits {
        name: Some(name.clone()),
        soft: Some(limit.soft),
        hard: Some(limit.hard),
    });
    HostConfig {
        cap_add: non_empty(options.cap_add.clone()),
        cap_drop: non_empty(options.cap_drop.clone()),
        ulimits: non_empty(ulimits),
        shm_size: options.shm_size.and_then(|size| i64::try_from(size.0).ok()),
        sysctls: non_empty(options.sysctls.clone()),
        extra_hosts: non_empty(options.extra_hosts.iter().map(|(name, address)| format!("{name}:{address}"))),
        tmpfs: non_empty(options.tmpfs.clone()),
        readonly_rootfs: options.read_only.then_some(true),
        ..HostConfig::default()
    }
}

/// Collects the items. None if there are no items.
pub(crate) fn non_empty<T, C: FromIterator<T>>(items: impl IntoIterator<Item = T>) -> Option<C> {
    let mut items = items.into_iter().peekable();
    items.peek()?;
    Some(items.collect())
}

/// The first local network. [`local::connect`] adds the others.
fn networking(spec: &Specification) -> Option<NetworkingConfig> {
    let first = local::names(spec).into_iter().next()?;
    Some(NetworkingConfig { endpoints_config: Some(HashMap::from([(first, local::endpoint(spec))])) })
}

/// None when the image supplies the user or a part of it: see [`crate::fit`].
fn user(user: UserConfig) -> Option<String> {
    user.id.zip(user.group).map(|(id, group)| format!("{id}:{group}"))
}

fn target(port: &Port) -> String {
    format!("{}/{}", port.target, port.protocol)
}

fn bindings(ports: &[Port], runtime: RuntimeKind) -> HashMap<String, Option<Vec<PortBinding>>> {
    let mut bindings: HashMap<String, Option<Vec<PortBinding>>> = HashMap::new();
    for port in ports {
        // Some versions of Podman take 0.0.0.0 as a destination address, and then forward no connection.
        let host_ip = if runtime == RuntimeKind::Podman && port.host_ip == "0.0.0.0" { "" } else { &port.host_ip };
        let binding = PortBinding { host_ip: Some(host_ip.to_owned()), host_port: Some(port.published.to_string()) };
        bindings.entry(target(port)).or_default().get_or_insert_default().push(binding);
    }
    bindings
}

/// Engines name an unknown user only in the text of their error.
pub(crate) fn obstacle(message: &str) -> Obstacle {
    let is_unknown = ["unable to find user", "unable to find group"].iter().any(|words| message.contains(words));
    if is_unknown { Obstacle::UnknownUser } else { Obstacle::Other }
}

/// Classifies an error message of the engine as a start failure.
pub(crate) fn cause(message: &str) -> StartFailure {
    let message = message.to_ascii_lowercase();
    let contains_any = |words: &[&str]| words.iter().any(|word| message.contains(word));
    if ring_runtime::names_full_disk(&message) {
        StartFailure::FileSystem
    } else if contains_any(&["no such image"]) {
        StartFailure::ImageNotFound
    } else if contains_any(&["port is already allocated", "address already in use", "network", "cannot assign requested address"])
    {
        StartFailure::Network
    } else if contains_any(&["mount", "bind source path", "volume"]) {
        StartFailure::FileSystem
    } else {
        StartFailure::Create
    }
}

#[cfg(test)]
pub(crate) mod tests;
