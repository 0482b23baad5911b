//! Tests of every field of the manifest and every validation rule.

mod ignored;
mod ranges;
mod round_trip;
mod routes;
mod services;
mod volumes;

use crate::validator;
use std::collections::BTreeSet;

use ring_api::manifest::{
    ConfigEntry, Defaults, DeploymentEntry, Manifest, ManifestError, Node, SECTIONS, Section, set_defaults, take_in_files,
};
use ring_types::ingress::{RouteProtocol, RouteTls};
use ring_types::{
    Autoscale, CheckAction, ContainerOptions, Cpu, DependencySpec, EnvValue, Kind, Memory, Name, NetworkMode, OnNodeLoss,
    Overlap, Parallel, Permission, Prerequisite, Probe, Protocol, PullPolicy, RestartPolicy, RuntimeKind, Schedule, Span, Spread,
    Ulimit, UpdateOrder, UpdateParallelism, UpdatePolicy, Violation, VolumeDriver, VolumeKind,
};
use serde_json::Value;
use volumes::{DUMP, PAUSE, policy};

fn canary(entry: &DeploymentEntry) -> ring_types::CanaryPolicy {
    entry.spec.update.unwrap().canary.unwrap()
}

fn read(text: &str) -> Manifest {
    let tree = Node::from_yaml(text).unwrap();
    Manifest::from_tree(&tree).unwrap_or_else(|error| panic!("{text}: {error:?}"))
}

fn deployment(fields: &str) -> DeploymentEntry {
    let identity = "name: w, namespace: n, image: 'i:1'";
    let fields = if fields.is_empty() { String::new() } else { format!(", {fields}") };
    read(&format!("deployments: {{w: {{{identity}{fields}}}}}")).deployments.remove(0)
}

fn config(fields: &str) -> ConfigEntry {
    let text = format!("configs: {{c: {{name: c, namespace: n, {fields}}}}}\ndeployments: {{}}");
    read(&text).configs.remove(0)
}

fn options(entry: &DeploymentEntry) -> &ContainerOptions {
    entry.spec.container.as_deref().unwrap()
}

fn device(entry: &DeploymentEntry) -> [&str; 3] {
    let device = &options(entry).devices[0];
    [&device.source, &device.destination, &device.permissions].map(String::as_str)
}

fn group(entry: &DeploymentEntry) -> (&str, u32) {
    let concurrency = entry.spec.concurrency.as_ref().unwrap();
    (concurrency.group.as_str(), concurrency.limit)
}

/// Section, field, written fields, and the check of the result.
type Row = (&'static str, &'static str, &'static str, fn(&DeploymentEntry) -> bool);

fn rows() -> impl Iterator<Item = &'static Row> {
    ROWS.iter().chain(services::ROWS).chain(routes::ROWS)
}

const CHECK: &str = "health_checks: [{type: http, url: 'http://localhost/h', interval: 7s, timeout: 250ms, threshold: 4, \
                     on_failure: stop, readiness: true, min_healthy_time: 1m, start_period: 2h}]";

#[rustfmt::skip]
const ROWS: &[Row] = &[
    ("Deployment", "name", "", |d| d.spec.name.as_str() == "w"),
    ("Deployment", "namespace", "", |d| d.spec.namespace.as_str() == "n"),
    ("Deployment", "image", "", |d| d.spec.image == "i:1"),
    ("Deployment", "runtime", "", |d| d.spec.runtime == RuntimeKind::Docker),
    ("Deployment", "runtime", "runtime: podman", |d| d.spec.runtime == RuntimeKind::Podman),
    ("Deployment", "runtime", "runtime: cloud-hypervisor", |d| d.spec.runtime == RuntimeKind::CloudHypervisor),
    ("Deployment", "runtime", "runtime: process, command: [x]", |d| d.spec.runtime == RuntimeKind::Process),
    ("Deployment", "kind", "", |d| d.spec.kind == Kind::Worker),
    ("Deployment", "kind", "kind: job", |d| d.spec.kind == Kind::Job),
    ("Deployment", "replicas", "", |d| d.spec.replicas == 1),
    ("Deployment", "replicas", "replicas: 3", |d| d.spec.replicas == 3),
    ("Deployment", "replicas", "kind: job, replicas: 3", |d| d.spec.wanted() == 1 && d.warnings.len() == 1),
    ("Deployment", "command", "", |d| d.spec.command.is_empty()),
    ("Deployment", "command", "command: [a, 'b c', 1]", |d| d.spec.command == ["a", "b c", "1"]),
    ("Deployment", "command", "command: \"sh -c 'a b'\"", |d| d.spec.command == ["sh", "-c", "a b"]),
    ("Deployment", "environment", "environment: {A: x, B_2: 1.10, _C: true}", |d| {
        let plain = |name: &str| match &d.spec.environment[name] { EnvValue::Plain(text) => text.clone(), EnvValue::Secret(_) => String::new() };
        (plain("A"), plain("B_2"), plain("_C")) == ("x".into(), "1.10".into(), "true".into())
    }),
    ("Deployment", "environment", "environment: [A=x=y, B=]", |d| d.spec.environment["A"] == EnvValue::Plain("x=y".into()) && d.spec.environment["B"] == EnvValue::Plain(String::new())),
    ("Secret reference", "secretRef", "environment: {A: {secretRef: s}}", |d| d.spec.environment["A"] == EnvValue::Secret("s".into())),
    ("Deployment", "ports", "", |d| d.spec.ports.is_empty()),
    ("Port", "published", "ports: [{published: 80, target: 81}]", |d| d.spec.ports[0].published == 80),
    ("Port", "target", "ports: [{published: 80, target: 81}]", |d| d.spec.ports[0].target == 81),
    ("Port", "host_ip", "ports: [{published: 80, target: 81}]", |d| d.spec.ports[0].host_ip == "0.0.0.0"),
    ("Port", "host_ip", "ports: [{published: 80, target: 81, host_ip: 127.0.0.1}]", |d| d.spec.ports[0].host_ip == "127.0.0.1"),
    ("Deployment", "ports", "ports: ['8080:80', '127.0.0.1:53:53/udp']", |d| {
        let (web, dns) = (&d.spec.ports[0], &d.spec.ports[1]);
        (web.published, web.target, &*web.host_ip, dns.target, &*dns.host_ip, dns.protocol) == (8080, 80, "0.0.0.0", 53, "127.0.0.1", Protocol::Udp)
    }),
    ("Port", "protocol", "ports: [{published: 80, target: 81}]", |d| d.spec.ports[0].protocol == Protocol::Tcp),
    ("Port", "protocol", "ports: [{published: 80, target: 80}, {published: 80, target: 80, protocol: udp}]", |d| d.spec.ports[1].protocol == Protocol::Udp),
    ("Deployment", "volumes", "", |d| d.spec.volumes.is_empty()),
    ("Deployment", "volumes", "volumes: ['/srv/conf:/etc/app:ro', 'data:/data', /tmp]", |d| {
        let [conf, data, tmp] = &d.spec.volumes[..] else { return false };
        (conf.kind, conf.permission, data.kind, tmp.source.is_empty()) == (VolumeKind::Bind, Permission::ReadOnly, VolumeKind::Volume, true)
    }),
    ("Mount", "type", "volumes: [{type: bind, source: /a, destination: /b}]", |d| d.spec.volumes[0].kind == VolumeKind::Bind),
    ("Mount", "type", "volumes: [{type: volume, source: a, destination: /b}]", |d| d.spec.volumes[0].kind == VolumeKind::Volume),
    ("Mount", "type", "volumes: [{type: config, source: a, key: k, destination: /b}]", |d| d.spec.volumes[0].kind == VolumeKind::Config),
    ("Mount", "type", "volumes: [{type: secret, source: a, destination: /b}]", |d| d.spec.volumes[0].kind == VolumeKind::Secret),
    ("Mount", "source", "volumes: [{type: volume, source: a, destination: /b}]", |d| d.spec.volumes[0].object().unwrap().as_str() == "a"),
    ("Mount", "source", "volumes: [{type: volume, destination: /b}]", |d| d.spec.volumes[0].object().is_none() && d.spec.volumes[0].source.is_empty()),
    ("Mount", "source", "volumes: [{type: volume, driver: nfs, source: 'files:/srv/x', destination: /b}]", |d| d.spec.volumes[0].export() == Some("files:/srv/x")),
    ("Mount", "destination", "volumes: [{type: volume, destination: /b}]", |d| d.spec.volumes[0].destination == "/b"),
    ("Mount", "key", "volumes: [{type: config, source: a, key: k.conf, destination: /b}]", |d| d.spec.volumes[0].key.as_deref() == Some("k.conf")),
    ("Mount", "key", "volumes: [{type: secret, source: a, key: k, destination: /b}]", |d| d.warnings.len() == 1),
    ("Mount", "driver", "volumes: [{type: volume, source: a, destination: /b}]", |d| d.spec.volumes[0].driver == VolumeDriver::Local),
    ("Mount", "driver", "volumes: [{type: volume, source: a, driver: nfs, destination: /b}]", |d| d.spec.volumes[0].driver == VolumeDriver::Nfs),
    ("Mount", "permission", "volumes: [{type: volume, source: a, destination: /b}]", |d| d.spec.volumes[0].permission == Permission::ReadWrite),
    ("Mount", "permission", "replicas: 3, volumes: [{type: volume, source: a, destination: /b, permission: ro}]", |d| d.spec.volumes[0].permission == Permission::ReadOnly),
    ("Mount", "permission", "volumes: [{type: config, source: a, key: k, destination: /b}]", |d| d.spec.volumes[0].permission == Permission::ReadOnly && d.warnings.is_empty()),
    ("Mount", "permission", "volumes: [{type: secret, source: a, destination: /b, permission: rw}]", |d| d.spec.volumes[0].permission == Permission::ReadOnly && d.warnings.len() == 1),
    ("Mount", "shared", "volumes: [{type: bind, source: /a, destination: /b}]", |d| !d.spec.volumes[0].shared),
    ("Mount", "shared", "volumes: [{type: bind, source: /a, destination: /b, shared: true}]", |d| d.spec.volumes[0].shared),
    ("Mount", "per_replica", "replicas: 3, volumes: [{type: volume, source: m, destination: /m, per_replica: true}]", |d| d.spec.volumes[0].per_replica),
    ("Mount", "backup", "volumes: ['v:/v']", |d| d.spec.volumes[0].backup.is_none() && !d.spec.volumes[0].per_replica),
    ("Backup", "target", PAUSE, |d| policy(d).target == "s3"),
    ("Backup", "schedule", PAUSE, |d| policy(d).schedule.as_deref() == Some("@daily")),
    ("Backup", "timezone", PAUSE, |d| policy(d).timezone.as_deref() == Some("Europe/Paris")),
    ("Backup", "mode", PAUSE, |d| policy(d).mode.as_str() == "pause"),
    ("Backup", "max_pause", PAUSE, |d| policy(d).max_pause == Some(Span::seconds(5))),
    ("Backup", "command", DUMP, |d| policy(d).command == ["pg_dump", "a b"]),
    ("Backup", "keep", DUMP, |d| policy(d).keep == Default::default()),
    ("Retention", "last", PAUSE, |d| policy(d).keep.last == 1),
    ("Retention", "hourly", PAUSE, |d| policy(d).keep.hourly == 2),
    ("Retention", "daily", PAUSE, |d| policy(d).keep.daily == 3),
    ("Retention", "weekly", PAUSE, |d| policy(d).keep.weekly == 4),
    ("Retention", "monthly", PAUSE, |d| policy(d).keep.monthly == 5),
    ("Mount", "on_change", "volumes: [{type: config, source: a, key: k, destination: /b}]", |d| d.spec.volumes[0].rollout_on_change),
    ("Mount", "on_change", "volumes: [{type: config, source: a, key: k, destination: /b, on_change: ignore}]", |d| !d.spec.volumes[0].rollout_on_change),
    ("Mount", "on_change", "volumes: [{type: config, source: a, key: k, destination: /b, on_change: rollout}]", |d| d.spec.volumes[0].rollout_on_change),
    ("Deployment", "private", "private: [environment, command]", |d| d.spec.private == ["command", "environment"]),
    ("Deployment", "labels", "labels: {a: b, c: 1}", |d| d.spec.labels["a"] == "b" && d.spec.labels["c"] == "1"),
    ("Deployment", "labels", "labels: [{a: b}, {c: 1}]", |d| d.spec.labels["a"] == "b" && d.spec.labels["c"] == "1"),
    ("Deployment", "labels", "labels: [a=b, {c: 1}]", |d| d.spec.labels["a"] == "b" && d.spec.labels["c"] == "1"),
    ("Deployment", "resources", "", |d| d.spec.resources.limits.cpu.is_none() && d.spec.resources.requests.memory.is_none()),
    ("Resources", "limits", "resources: {limits: {cpu: 1, memory: 1Gi}}", |d| d.spec.resources.reserved() == (Cpu(1000), Memory(1 << 30))),
    ("Resources", "requests", "resources: {limits: {cpu: 1}, requests: {cpu: 500m}}", |d| d.spec.resources.reserved().0 == Cpu(500)),
    ("Amounts", "cpu", "resources: {limits: {cpu: '1'}, requests: {cpu: 0.5}}", |d| (d.spec.resources.limits.cpu, d.spec.resources.requests.cpu) == (Some(Cpu(1000)), Some(Cpu(500)))),
    ("Amounts", "memory", "resources: {limits: {memory: 64M}, requests: {memory: 1.5Mi}}", |d| (d.spec.resources.limits.memory, d.spec.resources.requests.memory) == (Some(Memory(64_000_000)), Some(Memory(3 << 19)))),
    ("Amounts", "memory", "resources: {limits: {memory: 1Gi}, requests: {memory: 2048Ki}}", |d| (d.spec.resources.limits.memory, d.spec.resources.requests.memory) == (Some(Memory(1 << 30)), Some(Memory(2 << 20)))),
    ("Amounts", "memory", "resources: {limits: {memory: 3G}, requests: {memory: 5Mi}}", |d| (d.spec.resources.limits.memory, d.spec.resources.requests.memory) == (Some(Memory(3_000_000_000)), Some(Memory(5 << 20)))),
    ("Deployment", "health_checks", "", |d| d.spec.health_checks.is_empty()),
    ("Health check", "type", "health_checks: [{type: tcp, port: 1}]", |d| d.spec.health_checks[0].kind == Probe::Tcp { port: 1 }),
    ("Health check", "port", "health_checks: [{type: tcp, port: 65535}]", |d| d.spec.health_checks[0].kind == Probe::Tcp { port: 65535 }),
    ("Health check", "url", CHECK, |d| matches!(&d.spec.health_checks[0].kind, Probe::Http { url } if url == "http://localhost/h")),
    ("Health check", "command", "health_checks: [{type: command, command: 'test -e /x'}]", |d| matches!(&d.spec.health_checks[0].kind, Probe::Command { command } if command == "test -e /x")),
    ("Health check", "interval", CHECK, |d| d.spec.health_checks[0].interval == Span::seconds(7)),
    ("Health check", "timeout", CHECK, |d| d.spec.health_checks[0].timeout == Span(250)),
    ("Health check", "threshold", CHECK, |d| d.spec.health_checks[0].threshold == 4),
    ("Health check", "threshold", "health_checks: [{type: tcp, port: 1}]", |d| d.spec.health_checks[0].threshold == 3),
    ("Health check", "on_failure", CHECK, |d| d.spec.health_checks[0].on_failure == CheckAction::Stop),
    ("Health check", "on_failure", "health_checks: [{type: tcp, port: 1}, {type: tcp, port: 2, on_failure: alert}]", |d| (d.spec.health_checks[0].on_failure, d.spec.health_checks[1].on_failure) == (CheckAction::Restart, CheckAction::Alert)),
    ("Health check", "readiness", CHECK, |d| d.spec.health_checks[0].readiness),
    ("Health check", "readiness", "health_checks: [{type: tcp, port: 1}]", |d| !d.spec.health_checks[0].readiness && d.spec.health_checks[0].implicit_readiness),
    ("Health check", "readiness", "health_checks: [{type: tcp, port: 1, readiness: false}]", |d| !d.spec.health_checks[0].implicit_readiness),
    ("Health check", "min_healthy_time", CHECK, |d| d.spec.health_checks[0].min_healthy_time == Span::seconds(60)),
    ("Health check", "min_healthy_time", "health_checks: [{type: tcp, port: 1}]", |d| d.spec.health_checks[0].min_healthy_time == Span::seconds(10)),
    ("Health check", "start_period", CHECK, |d| d.spec.health_checks[0].start_period == Span::seconds(7200)),
    ("Health check", "start_period", "health_checks: [{type: tcp, port: 1}]", |d| d.spec.health_checks[0].start_period == Span::ZERO),
    ("Deployment", "config", "", |d| d.spec.config == ring_types::ImageConfig::default() && d.registry_password.is_none()),
    ("Image and user", "image_pull_policy", "", |d| d.spec.config.image_pull_policy == PullPolicy::Always),
    ("Image and user", "image_pull_policy", "config: {image_pull_policy: IfNotPresent}", |d| d.spec.config.image_pull_policy == PullPolicy::IfNotPresent),
    ("Image and user", "image_pull_policy", "config: {image_pull_policy: Never}", |d| d.spec.config.image_pull_policy == PullPolicy::Never),
    ("Image and user", "server", "config: {server: r.example, username: u, password: p}", |d| d.spec.config.server.as_deref() == Some("r.example")),
    ("Image and user", "username", "config: {username: u, password: p}", |d| d.spec.config.username.as_deref() == Some("u")),
    ("Image and user", "password", "config: {username: u, password: p}", |d| d.registry_password.as_deref() == Some("p") && !format!("{:?}", d.spec).contains("\"p\"")),
    ("Image and user", "use_host_auth", "config: {use_host_auth: true}", |d| d.spec.config.use_host_auth),
    ("Image and user", "image_pull_secret", "config: {image_pull_secret: s}", |d| d.spec.config.image_pull_secret.as_deref() == Some("s")),
    ("Image and user", "user", "config: {user: {}}", |d| d.spec.config.user == ring_types::UserConfig::default()),
    ("User", "id", "config: {user: {id: 0}}", |d| d.spec.config.user.id == Some(0)),
    ("User", "group", "config: {user: {group: 50}}", |d| d.spec.config.user.group == Some(50)),
    ("User", "privileged", "config: {user: {privileged: true}}", |d| d.spec.config.user.privileged),
    ("Deployment", "network", "", |d| d.spec.network == NetworkMode::Bridge),
    ("Network", "mode", "network: {mode: host}", |d| d.spec.network == NetworkMode::Host),
    ("Network", "allow_from", "network: {allow_from: [shop, '*']}", |d| d.spec.allow_from == ["shop", "*"]),
    ("Deployment", "routes", "", |d| d.spec.routes.is_empty()),
    ("Route", "host", "routes: [{host: Shop.Test., port: 81}]", |d| d.spec.routes[0].host == "shop.test"),
    ("Route", "host", "routes: [{host: '*.Bücher.test', port: 81, tls: false}]", |d| d.spec.routes[0].host == "*.xn--bcher-kva.test"),
    ("Route", "path", "routes: [{host: a.test, port: 81, path: /Api/}]", |d| d.spec.routes[0].path == "/Api"),
    ("Route", "port", "routes: [{host: a.test, port: 81}]", |d| d.spec.routes[0].port == 81 && d.spec.routes[0].tls == RouteTls::Auto),
    ("Route", "protocol", "routes: [{host: a.test, port: 81, protocol: grpc}]", |d| d.spec.routes[0].protocol == RouteProtocol::H2c),
    ("Route", "listen", "routes: [{protocol: tcp, listen: 5432, port: 81}]", |d| d.spec.routes[0].listen == Some(5432) && d.spec.routes[0].tls == RouteTls::Off),
    ("Route", "tls", "routes: [{host: a.test, port: 81, tls: false}]", |d| d.spec.routes[0].tls == RouteTls::Off),
    ("Route", "certificate", "routes: [{host: a.test, port: 81, certificate: c}]", |d| d.spec.routes[0].tls == RouteTls::Secret("c".into())),
    ("Route", "https_redirect", "routes: [{host: a.test, port: 81, https_redirect: false}]", |d| !d.spec.routes[0].https_redirect),
    ("Route", "redirect", "routes: [{host: a.test, redirect: 'https://bücher.test/x'}]", |d| d.spec.routes[0].redirect.as_deref() == Some("https://xn--bcher-kva.test/x")),
    ("Route", "strip_path", "routes: [{host: a.test, port: 81, path: /a, strip_path: true}]", |d| d.spec.routes[0].strip_path),
    ("Route", "proxy_protocol", "routes: [{protocol: tcp, listen: 5432, port: 81, proxy_protocol: true}]", |d| d.spec.routes[0].proxy_protocol),
    ("Route", "timeout", "routes: [{host: a.test, port: 81, timeout: 9s}]", |d| d.spec.routes[0].timeout == Span::seconds(9)),
    ("Deployment", "autoscale", "", |d| d.spec.autoscale.is_none()),
    ("Autoscale", "min", "autoscale: {min: 1, max: 3, target_cpu: 70}", |d| d.spec.autoscale == Some(Autoscale { min: 1, max: 3, target_cpu: 70 })),
    ("Autoscale", "max", "autoscale: {min: 2, max: 2, target_cpu: 1}", |d| d.spec.autoscale.unwrap().max == 2),
    ("Autoscale", "target_cpu", "autoscale: {min: 2, max: 2, target_cpu: 99}", |d| d.spec.autoscale.unwrap().target_cpu == 99),
    ("Deployment", "placement", "", |d| d.spec.placement.spread == Spread::Node && d.spec.placement.nodes.is_empty()),
    ("Placement", "nodes", "placement: {nodes: [a, b]}", |d| d.spec.placement.nodes == ["a", "b"]),
    ("Placement", "constraints", "placement: {constraints: ['zone==eu', 'disk != hdd']}", |d| {
        let shown: Vec<_> = d.spec.placement.constraints.iter().map(ToString::to_string).collect();
        shown == ["zone==eu", "disk!=hdd"]
    }),
    ("Placement", "spread", "placement: {spread: zone}", |d| d.spec.placement.spread == Spread::Label("zone".into())),
    ("Placement", "max_per_node", "placement: {max_per_node: 2}", |d| d.spec.placement.max_per_node == Some(2)),
    ("Deployment", "restart", "", |d| d.spec.restart == RestartPolicy::default()),
    ("Deployment", "restart", "restart: always", |d| d.spec.restart == RestartPolicy::default()),
    ("Deployment", "restart", "restart: no", |d| d.spec.restart.max == 0),
    ("Deployment", "update", "", |d| d.spec.update.is_none()),
    ("Deployment", "update", "update: {}", |d| d.spec.update == Some(UpdatePolicy::default())),
    ("Update", "parallelism", "update: {parallelism: 3}", |d| d.spec.update.unwrap().parallelism == UpdateParallelism::Count(3)),
    ("Update", "parallelism", "update: {parallelism: 25%}", |d| d.spec.update.unwrap().parallelism == UpdateParallelism::Percent(25)),
    ("Update", "order", "update: {order: stop_first}", |d| d.spec.update.unwrap().order == UpdateOrder::StopFirst),
    ("Update", "deadline", "update: {deadline: 2m}", |d| d.spec.update.unwrap().deadline == Some(Span::seconds(120))),
    ("Update", "stop_delay", "update: {stop_delay: 250ms}", |d| d.spec.update.unwrap().stop_delay == Some(Span(250))),
    ("Update", "canary", "update: {canary: {}}", |d| canary(d) == ring_types::CanaryPolicy::default()),
    ("Canary", "replicas", "update: {canary: {replicas: 25%}}", |d| canary(d).instances(9) == 3),
    ("Canary", "weight", "update: {canary: {weight: 0}}", |d| canary(d).weight == 0),
    ("Canary", "duration", "update: {canary: {duration: 5m}}", |d| canary(d).duration == Some(Span::seconds(300))),
    ("Canary", "max_error_rate", "update: {canary: {max_error_rate: 0.5%}}", |d| canary(d).max_error_rate.0 == 50),
    ("Canary", "keep_previous", "update: {canary: {replicas: 100%, keep_previous: 0s}}", |d| canary(d).keeps_previous_for() == Span::ZERO),
    ("Deployment", "logs", "logs: {}", |d| d.spec.logs.archive && d.spec.logs.export),
    ("Logs", "archive", "logs: {archive: false}", |d| !d.spec.logs.archive && d.spec.logs.export),
    ("Logs", "export", "logs: {export: false}", |d| d.spec.logs.archive && !d.spec.logs.export),
    ("Logs", "live", "kind: job, logs: {live: true}", |d| d.spec.logs.live),
    ("Restart", "max", "restart: {max: 9}", |d| d.spec.restart.max == 9),
    ("Restart", "backoff", "restart: {backoff: 2s}", |d| d.spec.restart.backoff == Span::seconds(2)),
    ("Restart", "max_backoff", "restart: {max_backoff: 5m}", |d| d.spec.restart.max_backoff == Span::seconds(300)),
    ("Deployment", "timeout", "kind: job, timeout: 90s", |d| d.spec.timeout == Some(Span::seconds(90))),
    ("Deployment", "retries", "kind: job, retries: 2", |d| d.spec.retries == 2),
    ("Deployment", "artifacts", "kind: job, artifacts: /out", |d| d.spec.artifacts.as_deref() == Some("/out")),
    ("Deployment", "depends_on", "", |d| d.spec.depends_on.is_empty()),
    ("Dependency", "deployment", "depends_on: [{deployment: db}]", |d| d.spec.depends_on == [DependencySpec { deployment: "db".into(), condition: Prerequisite::Completed, restart: false }]),
    ("Dependency", "restart", "depends_on: [{deployment: db, restart: true}]", |d| d.spec.depends_on[0].restart),
    ("Dependency", "condition", "depends_on: [{deployment: db, condition: running}]", |d| d.spec.depends_on[0].condition == Prerequisite::Running),
    ("Deployment", "on_node_loss", "", |d| d.spec.on_node_loss == OnNodeLoss::Reschedule),
    ("Deployment", "on_node_loss", "kind: job", |d| d.spec.on_node_loss == OnNodeLoss::Fail),
    ("Deployment", "on_node_loss", "on_node_loss: wait", |d| d.spec.on_node_loss == OnNodeLoss::Wait),
    ("Deployment", "stop_grace", "", |d| d.spec.stop_grace == Span::seconds(10)),
    ("Deployment", "stop_grace", "stop_grace: 1m30s", |d| d.spec.stop_grace == Span::seconds(90)),
    ("Deployment", "stop_on_disconnect", "", |d| d.spec.stop_on_disconnect.is_none()),
    ("Deployment", "stop_on_disconnect", "stop_on_disconnect: 30s", |d| d.spec.stop_on_disconnect == Some(Span::seconds(30))),
    ("Deployment", "schedule", "kind: job, schedule: '30 2 * * *'", |d| d.spec.schedule == Some(Schedule::new("30 2 * * *"))),
    ("Schedule", "cron", "kind: job, schedule: {cron: '@daily'}", |d| d.spec.schedule == Some(Schedule::new("@daily"))),
    ("Schedule", "timezone", "kind: job, schedule: {cron: '@daily', timezone: Asia/Tokyo}", |d| d.spec.schedule.as_ref().unwrap().timezone == "Asia/Tokyo"),
    ("Schedule", "overlap", "kind: job, schedule: {cron: '@daily', overlap: queue}", |d| d.spec.schedule.as_ref().unwrap().overlap == Overlap::Queue),
    ("Schedule", "catch_up", "kind: job, schedule: {cron: '@daily', catch_up: 0s}", |d| d.spec.schedule.as_ref().unwrap().catch_up == Span::ZERO),
    ("Schedule", "keep", "kind: job, schedule: {cron: '@daily', keep: 1000}", |d| d.spec.schedule.as_ref().unwrap().keep == 1000),
    ("Deployment", "completions", "kind: job, completions: 10000", |d| d.spec.parallel == Some(Parallel { completions: 10_000, parallelism: 1, max_failed: None })),
    ("Deployment", "parallelism", "kind: job, completions: 9, parallelism: 3", |d| d.spec.wanted() == 3),
    ("Deployment", "max_failed", "kind: job, completions: 9, max_failed: 0", |d| d.spec.parallel.unwrap().max_failed == Some(0)),
    ("Deployment", "concurrency", "kind: job, concurrency: db", |d| group(d) == ("db", 1)),
    ("Concurrency", "group", "kind: job, concurrency: {group: db}", |d| group(d) == ("db", 1)),
    ("Concurrency", "limit", "kind: job, concurrency: {group: db, limit: 2}", |d| group(d) == ("db", 2)),
    ("Deployment", "gpus", "gpus: 64", |d| d.spec.gpus() == 64),
    ("GPU request", "count", "gpus: [{count: 1}, {count: 2}]", |d| d.spec.gpus() == 3),
    ("GPU request", "driver", "gpus: [{driver: nvidia, count: 2}]", |d| d.spec.gpus() == 2),
    ("Deployment", "devices", "devices: [/dev/a]", |d| device(d) == ["/dev/a", "/dev/a", "rwm"]),
    ("Deployment", "devices", "devices: ['/dev/a:r']", |d| device(d) == ["/dev/a", "/dev/a", "r"]),
    ("Deployment", "devices", "devices: ['/dev/a:/dev/b']", |d| device(d) == ["/dev/a", "/dev/b", "rwm"]),
    ("Deployment", "devices", "devices: ['/dev/a:/dev/b:rw']", |d| device(d) == ["/dev/a", "/dev/b", "rw"]),
    ("Device", "source", "devices: [{source: /dev/a}]", |d| device(d) == ["/dev/a", "/dev/a", "rwm"]),
    ("Device", "destination", "devices: [{source: /dev/a, destination: /dev/b}]", |d| device(d)[1] == "/dev/b"),
    ("Device", "target", "devices: [{source: /dev/a, target: /dev/b}]", |d| device(d)[1] == "/dev/b"),
    ("Device", "permissions", "devices: [{source: /dev/a, permissions: r}]", |d| device(d)[2] == "r"),
    ("Deployment", "cap_add", "cap_add: [cap_net_admin, KILL]", |d| options(d).cap_add == ["NET_ADMIN", "KILL"]),
    ("Deployment", "cap_drop", "cap_drop: [all]", |d| options(d).cap_drop == ["ALL"]),
    ("Deployment", "ulimits", "ulimits: {memlock: -1}", |d| options(d).ulimits["memlock"] == Ulimit { soft: -1, hard: -1 }),
    ("Ulimit", "soft", "ulimits: {core: {soft: 1, hard: -1}}", |d| options(d).ulimits["core"].soft == 1),
    ("Ulimit", "hard", "ulimits: {core: {soft: 1, hard: 2}}", |d| options(d).ulimits["core"].hard == 2),
    ("Deployment", "shm_size", "shm_size: 64Mi", |d| options(d).shm_size == Some(Memory(64 << 20))),
    ("Deployment", "shm_size", "shm_size: 0.5gb", |d| options(d).shm_size == Some(Memory(512 << 20))),
    ("Deployment", "sysctls", "sysctls: {net.core.somaxconn: 1024}", |d| options(d).sysctls["net.core.somaxconn"] == "1024"),
    ("Deployment", "sysctls", "sysctls: [kernel.shmmax=1]", |d| options(d).sysctls["kernel.shmmax"] == "1"),
    ("Deployment", "extra_hosts", "extra_hosts: {a: host-gateway}", |d| options(d).extra_hosts["a"] == "host-gateway"),
    ("Deployment", "extra_hosts", "extra_hosts: ['a=[::1]', 'b:192.0.2.1']", |d| options(d).extra_hosts["a"] == "::1" && options(d).extra_hosts["b"] == "192.0.2.1"),
    ("Deployment", "tmpfs", "tmpfs: /run", |d| options(d).tmpfs["/run"].is_empty()),
    ("Deployment", "tmpfs", "tmpfs: ['/run:size=64m,exec']", |d| options(d).tmpfs["/run"] == "size=64m,exec"),
    ("Deployment", "tmpfs", "tmpfs: {/run: mode=1777}", |d| options(d).tmpfs["/run"] == "mode=1777"),
    ("Deployment", "read_only", "runtime: podman, read_only: true", |d| options(d).read_only),
];

#[test]
fn every_deployment_field_is_parsed_as_documented() {
    let schema = validator::Schema::new();
    for (section, field, written, understood) in rows() {
        assert!(understood(&deployment(written)), "{section}.{field}: {written}");
        let manifest = format!("deployments: {{w: {{image: 'i:1'{}{written}}}}}", if written.is_empty() { "" } else { ", " });
        assert_eq!(schema.errors(&manifest), [""; 0], "{section}.{field}: {written}");
    }
}

#[test]
fn names_and_namespaces_have_defaults() {
    let text = "configs: {c: {data: {a: x}}}\ndeployments: {web: {image: i}}";
    let mut tree = Node::from_yaml(text).unwrap();
    set_defaults(&mut tree, &Defaults { namespace: Name::new("shop").unwrap() });
    let manifest = Manifest::from_tree(&tree).unwrap();
    let (config, spec) = (&manifest.configs[0], &manifest.deployments[0].spec);
    assert_eq!((config.namespace.as_str(), config.name.as_str()), ("shop", "c"));
    assert_eq!((spec.namespace.as_str(), spec.name.as_str()), ("shop", "web"));
    let manifest = read("deployments: {web: {image: i}}");
    assert_eq!(manifest.deployments[0].spec.namespace.as_str(), "default");
}

#[test]
fn a_request_has_the_long_forms() {
    let text = "deployments: {web: {image: i, environment: [A=x], ports: ['80:81'], volumes: ['/a:/b'], restart: always, labels: [a=b]}}";
    let sent = Node::from_yaml(text).unwrap().to_json();
    let expected = serde_json::json!({ "deployments": { "web": {
        "name": "web", "namespace": "default", "image": "i", "environment": { "A": "x" }, "labels": [{ "a": "b" }], "restart": {},
        "ports": [{ "published": 80, "target": 81 }], "volumes": [{ "type": "bind", "source": "/a", "destination": "/b" }]
    } } });
    assert_eq!(sent, expected);
}

/// The command line removes these maps, so its tests cover them.
const CLIENT_SECTIONS: [&str; 4] = ["Secret", "Build", "Build secret", "Env file"];
const CLIENT_FIELDS: [(&str, &str); 4] =
    [("Deployment", "build"), ("Deployment", "env_file"), ("Upload", "path"), ("Upload", "exclude")];

#[test]
fn every_field_has_a_row() {
    let tested: BTreeSet<_> = rows().map(|(section, field, ..)| (*section, *field)).collect();
    let elsewhere = ["Manifest", "Release", "Namespace", "Config"];
    for section in
        SECTIONS.iter().filter(|section| !elsewhere.contains(&section.title) && !CLIENT_SECTIONS.contains(&section.title))
    {
        for field in section.fields.iter().filter(|field| !CLIENT_FIELDS.contains(&(section.title, field.name))) {
            assert!(tested.contains(&(section.title, field.name)), "{}.{} has no row", section.title, field.name);
        }
    }
}

/// A manifest with `field` at the place of the fields of `section`.
fn with_stray(section: &Section, field: &str) -> String {
    let inside = match section.title {
        "Manifest" => return format!("deployments: {{}}\n{field}: 1"),
        "Release" => return format!("release: {{name: r, {field}: 1}}\ndeployments: {{}}"),
        "Namespace" => return format!("namespaces: {{a: {{{field}: 1}}}}\ndeployments: {{}}"),
        "Config" => return format!("configs: {{a: {{name: a, namespace: n, data: {{}}, {field}: 1}}}}\ndeployments: {{}}"),
        "Deployment" => format!("{field}: 1"),
        "Secret reference" => format!("environment: {{A: {{secretRef: s, {field}: 1}}}}"),
        "Port" => format!("ports: [{{published: 80, target: 80, {field}: 1}}]"),
        "Route" => format!("routes: [{{host: a.test, port: 80, {field}: 1}}]"),
        "Instance TLS" => format!("routes: [{{host: a.test, port: 80, protocol: https, instance_tls: {{{field}: 1}}}}]"),
        "Rate limit" => format!("routes: [{{host: a.test, port: 80, rate_limit: {{requests: 1, per: 1s, {field}: 1}}}}]"),
        "Mount" => format!("volumes: [{{type: volume, destination: /d, {field}: 1}}]"),
        "Upload" => services::UPLOAD.replace("changes", field),
        "Backup" => PAUSE.replace("max_pause", field),
        "Retention" => PAUSE.replace("hourly", field),
        "Resources" => format!("resources: {{{field}: 1}}"),
        "Amounts" => format!("resources: {{limits: {{{field}: 1}}}}"),
        "Health check" => format!("health_checks: [{{type: tcp, port: 1, {field}: 1}}]"),
        "Primary" => format!("primary: {{type: tcp, port: 1, {field}: 1}}"),
        "Image and user" => format!("config: {{{field}: 1}}"),
        "User" => format!("config: {{user: {{{field}: 1}}}}"),
        "Network" => format!("network: {{{field}: 1}}"),
        "Autoscale" => format!("autoscale: {{min: 1, max: 1, target_cpu: 50, {field}: 1}}"),
        "Placement" => format!("placement: {{{field}: 1}}"),
        "Restart" => format!("restart: {{{field}: 1}}"),
        "Update" => format!("update: {{{field}: 1}}"),
        "Canary" => format!("update: {{canary: {{{field}: 1}}}}"),
        "Logs" => format!("logs: {{{field}: 1}}"),
        "Dependency" => format!("depends_on: [{{deployment: x, {field}: 1}}]"),
        "Schedule" => format!("kind: job\n    schedule: {{cron: 0 0 * * *, {field}: 1}}"),
        "Concurrency" => format!("kind: job\n    concurrency: {{group: g, {field}: 1}}"),
        "GPU request" => format!("gpus: [{{count: 1, {field}: 1}}]"),
        "Device" => format!("devices: [{{source: /dev/a, {field}: 1}}]"),
        "Ulimit" => format!("ulimits: {{core: {{soft: 1, hard: 1, {field}: 1}}}}"),
        other => panic!("no manifest for the section {other}"),
    };
    format!("deployments:\n  w:\n    name: w\n    namespace: n\n    image: i\n    {inside}\n")
}

fn violations(text: &str) -> Vec<Violation> {
    match Manifest::from_tree(&Node::from_yaml(text).unwrap()) {
        Err(ManifestError::Invalid(found)) => found,
        other => panic!("{text}: expected violations, but got {other:?}"),
    }
}

#[test]
fn an_unknown_field_is_named_with_its_line_and_the_nearest_one_everywhere() {
    for section in SECTIONS.iter().filter(|section| !CLIENT_SECTIONS.contains(&section.title)) {
        let last = section.fields.last().unwrap().name;
        let stray = format!("{last}x");
        let text = with_stray(section, &stray);
        let found = violations(&text);
        let line = text.lines().position(|line| line.contains(&stray)).unwrap() + 1;
        assert_eq!(found.len(), 1, "{}: {found:?}", section.title);
        assert_eq!(
            found[0].message,
            format!("unknown field '{stray}'; did you mean '{last}'? (line {line})"),
            "{}",
            section.title
        );
        assert!(found[0].code.ends_with(".unknown_field"), "{}", found[0].code);
    }
}

#[test]
fn a_config_is_data_as_a_map_or_as_json_with_labels_in_both_forms() {
    let map = config("data: {a: x, b: 1.10, c: true, d: {e: [1]}}, labels: {team: a}");
    assert_eq!((&*map.data["a"], &*map.data["b"], &*map.data["c"], &*map.data["d"]), ("x", "1.10", "true", "{\"e\":[1]}"));
    assert_eq!(map.labels["team"], "a");
    let json = config(r#"data: '{"site.conf": "server { listen 80; }"}', labels: [{team: a}, {tier: 1}]"#);
    assert_eq!(json.data["site.conf"], "server { listen 80; }");
    assert_eq!((&*json.labels["team"], &*json.labels["tier"]), ("a", "1"));
}

#[test]
fn an_invalid_config_is_rejected() {
    for (fields, code) in [
        ("name: c", "config.data.required"),
        ("name: c, data: 'x: y'", "config.data.invalid"),
        ("name: c, data: '[1]'", "config.data.invalid"),
        ("name: c, data: [1]", "config.data.type"),
        ("name: a/b, data: {}", "config.name.invalid"),
        ("name: c, files: {a: a.txt}", "config.files.not_inlined"),
        ("name: c, binary: {a: '?'}", "config.binary.invalid"),
        ("name: c, data: {a: x}, binary: {a: eA==}", "config.binary.duplicate"),
    ] {
        let found = violations(&format!("configs: {{c: {{namespace: n, {fields}}}}}\ndeployments: {{}}"));
        assert_eq!((found.len(), found[0].code.as_str()), (1, code), "{fields}: {found:?}");
    }
}

#[test]
fn files_join_data_and_the_same_key_in_both_is_named() {
    let take = |text: &str| {
        let mut tree = Node::from_yaml(text).unwrap();
        let files = take_in_files(&mut tree, |path, interpolate| match path {
            "gone" => Err("cannot read 'gone'".to_owned()),
            path => Ok(format!("{path} {interpolate}")),
        });
        files.map(|()| Manifest::from_tree(&tree).unwrap().configs.remove(0).data)
    };
    let in_config = |fields: &str| format!("configs:\n  c:\n    name: c\n    namespace: n\n    {fields}\ndeployments: {{}}");
    let data = take(&in_config("files: {a: ./a.txt}\n    data: {b: x}")).unwrap();
    assert_eq!((&*data["a"], &*data["b"]), ("./a.txt false", "x"));
    let data = take(&in_config("files: {a: a.txt}\n    data: '{\"b\": \"x\"}'\n    interpolate: true")).unwrap();
    assert_eq!((&*data["a"], &*data["b"]), ("a.txt true", "x"));
    let found = take(&in_config("files: {a: a.txt, b: gone}\n    data: {a: x}")).unwrap_err();
    let said: Vec<_> = found.iter().map(|v| (v.property_path.as_str(), v.message.as_str())).collect();
    assert_eq!(
        said,
        [
            ("configs.c.files.a", "the key 'a' is in data and in files: remove one of them (line 5)"),
            ("configs.c.files.b", "cannot read 'gone' (line 5)"),
        ]
    );
}

fn rejected() -> Vec<Value> {
    serde_json::from_str(include_str!("../testdata/rejected.json")).unwrap()
}

/// The deployment of a test case.
fn of_case(i: usize, case: &Value) -> (String, Value) {
    let label = format!("d{i}");
    let mut fields = serde_json::json!({ "name": label, "namespace": "n", "image": "i:1" });
    fields.as_object_mut().unwrap().extend(case["fields"].as_object().unwrap().clone());
    (label, fields)
}

#[test]
fn every_rejection_is_one_violation_with_its_code_and_place() {
    for (i, case) in rejected().iter().enumerate().filter(|(_, case)| case["where"] != "server") {
        let (label, fields) = of_case(i, case);
        let manifest = serde_json::json!({ "deployments": { (&*label): fields } }).to_string();
        let (_, found) = Manifest::check_json(manifest.as_bytes()).unwrap();
        let seen: Vec<_> = found.iter().map(|v| (v.property_path.clone(), v.code.clone())).collect();
        let path = format!("deployments.{label}.{}", case["path"].as_str().unwrap());
        assert_eq!(seen, [(path, case["code"].as_str().unwrap().to_owned())], "{}", case["name"]);
        assert!(!found[0].message.is_empty());
    }
}

#[test]
fn all_violations_are_reported_together() {
    let cases = rejected();
    let cases: Vec<_> = cases.iter().enumerate().filter(|(_, case)| case["where"] != "server").collect();
    let deployments: serde_json::Map<_, _> = cases.iter().map(|(i, case)| of_case(*i, case)).collect();
    let manifest = serde_json::json!({ "deployments": deployments }).to_string();
    let Err(ManifestError::Invalid(found)) = Manifest::from_json(manifest.as_bytes()) else { panic!("taken") };
    assert_eq!(found.len(), cases.len(), "{found:#?}");
}
