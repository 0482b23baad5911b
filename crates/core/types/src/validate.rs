//! Validation of specifications. Every rule is checked, so that one reply contains all violations.

mod port_conflicts;
mod request_rules;
pub(crate) mod violation;

use std::collections::BTreeSet;

use crate::specification::spec_limits::{MAX_DEPENDENCIES, MAX_REPLICAS, MAX_RETRIES};
use crate::{
    EnvValue, Kind, MountSpec, Name, NetworkMode, Permission, Probe, Rule, RuntimeKind, Span, Specification, Violation,
    VolumeDriver, VolumeKind, invisible,
};

/// Checks a specification. Paths are relative to the deployment. An empty result means valid.
pub fn check(spec: &Specification) -> Vec<Violation> {
    let mut found = Vec::new();
    image(spec, &mut found);
    replicas(spec, &mut found);
    environment(spec, &mut found);
    ports(spec, &mut found);
    volumes(spec, &mut found);
    resources(spec, &mut found);
    checks(spec, &mut found);
    credentials(spec, &mut found);
    autoscale(spec, &mut found);
    disconnect(spec, &mut found);
    job_only(spec, &mut found);
    dependencies(spec, &mut found);
    request_rules::rules(spec, &mut found);
    placeholders(spec, &mut found);
    found
}

fn placeholders(spec: &Specification, found: &mut Vec<Violation>) {
    for place in spec.places_with(|_, text| text.contains(crate::NOT_SHOWN)) {
        found.push(Violation::new(place, "deployment.private", Rule::Invalid, crate::placeholder_message("deployment")));
    }
}

fn image(spec: &Specification, found: &mut Vec<Violation>) {
    if spec.image.trim().is_empty() && spec.runtime != RuntimeKind::Process {
        found.push(Violation::new("image", "deployment.image", Rule::Required, "image is required"));
    }
    if let Some(space) = spec.image.chars().find(|c| c.is_whitespace()) {
        let message = format!("image must not contain {}", invisible(space).unwrap_or("white space"));
        found.push(Violation::new("image", "deployment.image", Rule::Invalid, message));
    } else if spec.image.chars().any(char::is_control) {
        found.push(Violation::new("image", "deployment.image", Rule::Invalid, "image must not contain control characters"));
    }
    if spec.runtime == RuntimeKind::Process && spec.command.is_empty() {
        let message = "the process runtime has no image with a default command: set command";
        found.push(Violation::new("command", "deployment.command", Rule::Required, message));
    }
}

fn replicas(spec: &Specification, found: &mut Vec<Violation>) {
    if spec.replicas > MAX_REPLICAS {
        let message = format!("replicas is {}, at most {MAX_REPLICAS} are allowed", spec.replicas);
        found.push(Violation::new("replicas", "deployment.replicas", Rule::TooMany, message));
    }
    if spec.network == NetworkMode::Host && spec.kind == Kind::Worker && spec.most() > 1 {
        let message = "network mode host allows only one replica: set replicas to 1, or use mode bridge";
        found.push(Violation::new("replicas", "deployment.network.host", Rule::Replicas, message));
    }
}

fn environment(spec: &Specification, found: &mut Vec<Violation>) {
    for (name, value) in &spec.environment {
        let path = format!("environment.{name}");
        let (EnvValue::Plain(text) | EnvValue::Secret(text)) = value;
        if text.contains('\0') {
            found.push(Violation::new(
                &path,
                "deployment.environment.value",
                Rule::Invalid,
                "a value must not contain a NUL byte",
            ));
        }
        if let EnvValue::Secret(secret) = value {
            secret_name(secret, &path, "deployment.environment.secret_ref", found);
        }
    }
}

fn secret_name(name: &str, path: &str, code: &str, found: &mut Vec<Violation>) {
    if name.is_empty() {
        found.push(Violation::new(path, code, Rule::Required, "the name of a secret is required"));
    } else if let Err(error) = Name::new(name) {
        let message = format!("'{name}' is not the name of a secret: it {error}");
        found.push(Violation::new(path, code, Rule::Invalid, message));
    }
}

fn ports(spec: &Specification, found: &mut Vec<Violation>) {
    if spec.network == NetworkMode::Host && !spec.ports.is_empty() {
        let message = "with network mode host, the instance uses the ports of the host: remove ports, or use mode bridge";
        found.push(Violation::new("ports", "deployment.network.host", Rule::Ports, message));
    }
    for (i, port) in spec.ports.iter().enumerate() {
        if port.published == 0 || port.target == 0 {
            let message = "published and target must be between 1 and 65535";
            found.push(Violation::new(format!("ports[{i}]"), "deployment.ports", Rule::Range, message));
        }
        if port.host_ip.parse::<std::net::IpAddr>().is_err() {
            let message = format!("'{}' is not an IP address", port.host_ip);
            found.push(Violation::new(format!("ports[{i}].host_ip"), "deployment.ports.host_ip", Rule::Invalid, message));
        }
    }
}

fn volumes(spec: &Specification, found: &mut Vec<Violation>) {
    let mut destinations = BTreeSet::new();
    for (i, volume) in spec.volumes.iter().enumerate() {
        let path = |field: &str| format!("volumes[{i}].{field}");
        if !volume.destination.starts_with('/') {
            let message = "destination must be an absolute path";
            found.push(Violation::new(path("destination"), "deployment.volumes.destination", Rule::Absolute, message));
        }
        if !destinations.insert(volume.destination.trim_end_matches('/')) {
            let message = format!("'{}' is already the destination of another mount", volume.destination);
            found.push(Violation::new(path("destination"), "deployment.volumes.destination", Rule::Duplicate, message));
        }
        if volume.kind == VolumeKind::Config && volume.key.as_deref().is_none_or(str::is_empty) {
            let message = "a config mount needs a key";
            found.push(Violation::new(path("key"), "deployment.volumes.key", Rule::Required, message));
        }
        source(volume, &path("source"), found);
        let named = volume.kind == VolumeKind::Volume && !volume.source.is_empty() && !volume.per_replica && !volume.shared;
        if named && volume.permission == Permission::ReadWrite && spec.most() > 1 {
            let message =
                "only one replica can write to a named volume: set permission to ro, or replicas to 1, or per_replica to true";
            found.push(Violation::new(path("permission"), "deployment.volumes.rw", Rule::Replicas, message));
        }
    }
}

fn source(volume: &MountSpec, path: &str, found: &mut Vec<Violation>) {
    let anonymous = volume.kind == VolumeKind::Volume && volume.driver == VolumeDriver::Local;
    if volume.source.is_empty() {
        if !anonymous {
            found.push(Violation::new(path, "deployment.volumes.source", Rule::Required, "source is required"));
        }
        return;
    }
    if volume.kind == VolumeKind::Bind {
        if !volume.source.starts_with('/') {
            let message = "the source of a bind mount must be an absolute path on the node";
            found.push(Violation::new(path, "deployment.volumes.source", Rule::Absolute, message));
        }
    } else if volume.export().is_none()
        && let Err(error) = Name::new(&volume.source)
    {
        let or = if volume.driver == VolumeDriver::Nfs { ", and not server:/path" } else { "" };
        let message = format!("'{}' is not the name of a {}: it {error}{or}", volume.source, volume.kind);
        found.push(Violation::new(path, "deployment.volumes.source", Rule::Invalid, message));
    }
}

fn resources(spec: &Specification, found: &mut Vec<Violation>) {
    let (limits, requests) = (&spec.resources.limits, &spec.resources.requests);
    if let (Some(limit), Some(request)) = (limits.cpu, requests.cpu)
        && request > limit
    {
        let message = format!("the request {request} is above the limit {limit}");
        found.push(Violation::new("resources.requests.cpu", "deployment.resources.requests", Rule::AboveLimit, message));
    }
    if let (Some(limit), Some(request)) = (limits.memory, requests.memory)
        && request > limit
    {
        let message = format!("the request {request} is above the limit {limit}");
        found.push(Violation::new("resources.requests.memory", "deployment.resources.requests", Rule::AboveLimit, message));
    }
}

fn checks(spec: &Specification, found: &mut Vec<Violation>) {
    for (own, check) in spec.checks_with_paths() {
        let path = |field: &str| format!("{own}.{field}");
        if check.readiness && spec.kind == Kind::Job {
            let message = "jobs have no readiness: remove readiness";
            found.push(Violation::new(path("readiness"), "deployment.health_checks.readiness", Rule::Job, message));
        }
        match &check.kind {
            Probe::Tcp { port: 0 } => {
                found.push(Violation::new(path("port"), "deployment.health_checks.port", Rule::Range, "port must be above zero"));
            }
            Probe::Http { url } if !url.starts_with("http://") && !url.starts_with("https://") => {
                let message = "the URL must start with http:// or https://";
                found.push(Violation::new(path("url"), "deployment.health_checks.url", Rule::Invalid, message));
            }
            Probe::Command { command } if command.trim().is_empty() => {
                found.push(Violation::new(
                    path("command"),
                    "deployment.health_checks.command",
                    Rule::Required,
                    "command is required",
                ));
            }
            _ => {}
        }
    }
}

fn credentials(spec: &Specification, found: &mut Vec<Violation>) {
    let config = &spec.config;
    let sources = [config.username.is_some(), config.use_host_auth, config.image_pull_secret.is_some()];
    if sources.into_iter().filter(|set| *set).count() > 1 {
        let message = "set only one source of registry credentials: username and password, use_host_auth, or image_pull_secret";
        found.push(Violation::new("config", "deployment.config.credentials", Rule::Ambiguous, message));
    }
    if let Some(name) = &config.image_pull_secret {
        secret_name(name, "config.image_pull_secret", "deployment.config.image_pull_secret", found);
    }
}

fn autoscale(spec: &Specification, found: &mut Vec<Violation>) {
    let Some(auto) = spec.autoscale else { return };
    if spec.kind == Kind::Job {
        found.push(Violation::new("autoscale", "deployment.autoscale", Rule::Job, "a job has one instance: remove autoscale"));
    }
    if auto.min < 1 {
        found.push(Violation::new("autoscale.min", "deployment.autoscale", Rule::Min, "min must be at least 1"));
    }
    if auto.max < auto.min {
        found.push(Violation::new("autoscale.max", "deployment.autoscale", Rule::Max, "max must not be below min"));
    }
    if auto.max > MAX_REPLICAS {
        let message = format!("max is {}, at most {MAX_REPLICAS} are allowed", auto.max);
        found.push(Violation::new("autoscale.max", "deployment.autoscale.max", Rule::TooMany, message));
    }
    if auto.target_cpu == 0 || auto.target_cpu >= 100 {
        let message = "target_cpu must be between 0 and 100, both excluded";
        found.push(Violation::new("autoscale.target_cpu", "deployment.autoscale", Rule::TargetCpu, message));
    }
}

/// The minimum of `stop_on_disconnect`. Shorter interruptions occur with each change of the leader.
const MIN_DISCONNECT: Span = Span::seconds(10);

fn disconnect(spec: &Specification, found: &mut Vec<Violation>) {
    let Some(limit) = spec.stop_on_disconnect.filter(|limit| *limit < MIN_DISCONNECT) else { return };
    let message = format!("stop_on_disconnect is {limit}, at least {MIN_DISCONNECT} is needed: increase or remove it");
    found.push(Violation::new("stop_on_disconnect", "deployment.stop_on_disconnect", Rule::Range, message));
}

fn job_only(spec: &Specification, found: &mut Vec<Violation>) {
    if spec.kind == Kind::Job {
        if spec.timeout.is_some_and(|timeout| timeout.0 == 0) {
            found.push(Violation::new(
                "timeout",
                "deployment.timeout",
                Rule::Zero,
                "timeout must be above zero: remove it for no limit",
            ));
        }
        if spec.retries > MAX_RETRIES {
            let message = format!("retries is {}, at most {MAX_RETRIES} are allowed", spec.retries);
            found.push(Violation::new("retries", "deployment.retries", Rule::TooMany, message));
        }
        return;
    }
    if spec.timeout.is_some() {
        found.push(Violation::new("timeout", "deployment.timeout", Rule::Worker, "timeout is for jobs: remove it"));
    }
    if spec.retries > 0 {
        found.push(Violation::new(
            "retries",
            "deployment.retries",
            Rule::Worker,
            "retries is for jobs: remove it, or use restart",
        ));
    }
}

fn dependencies(spec: &Specification, found: &mut Vec<Violation>) {
    if spec.depends_on.len() > MAX_DEPENDENCIES {
        let message = format!("{} dependencies, at most {MAX_DEPENDENCIES} are allowed", spec.depends_on.len());
        found.push(Violation::new("depends_on", "deployment.depends_on", Rule::TooMany, message));
    }
    let mut seen = BTreeSet::new();
    for (i, dependency) in spec.depends_on.iter().enumerate() {
        let path = format!("depends_on[{i}].deployment");
        let name = &dependency.deployment;
        if *name == spec.name.as_str() {
            found.push(Violation::new(&path, "deployment.depends_on", Rule::Cycle, format!("'{name}' cannot depend on itself")));
        }
        if !seen.insert(name) {
            found.push(Violation::new(path, "deployment.depends_on", Rule::Duplicate, format!("'{name}' is listed twice")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Autoscale, DependencySpec, Port, Prerequisite, Protocol, Span};

    fn spec() -> Specification {
        Specification::new(Name::new("ns").unwrap(), Name::new("web").unwrap(), Kind::Worker, RuntimeKind::Docker, "web:1")
    }

    fn codes(spec: &Specification) -> Vec<String> {
        check(spec).into_iter().map(|v| v.code).collect()
    }

    #[test]
    fn the_minimal_specification_is_valid() {
        assert_eq!(check(&spec()), []);
    }

    #[test]
    fn all_violations_are_reported_together() {
        let mut spec = spec();
        spec.image = String::new();
        spec.replicas = 3;
        spec.network = NetworkMode::Host;
        let port = Port { published: 80, target: 80, host_ip: "0.0.0.0".into(), protocol: Protocol::Tcp };
        spec.ports = vec![port.clone(), port];
        spec.environment.insert("A=B".into(), EnvValue::Plain("x".into()));
        assert_eq!(
            codes(&spec),
            [
                "deployment.image.required",
                "deployment.network.host.replicas",
                "deployment.network.host.ports",
                "deployment.environment.name.invalid",
                "deployment.ports.published.duplicate",
            ]
        );
    }

    #[test]
    fn job_settings_are_bounded() {
        let mut job = Specification { kind: Kind::Job, timeout: Some(Span::ZERO), retries: 101, keep_anonymous: false, ..spec() };
        assert_eq!(codes(&job), ["deployment.timeout.zero", "deployment.retries.too_many"]);
        (job.timeout, job.retries) = (Some(Span(1)), 100);
        assert_eq!(check(&job), []);
        let worker = Specification { kind: Kind::Worker, ..job };
        assert_eq!(codes(&worker), ["deployment.timeout.worker", "deployment.retries.worker"]);
    }

    #[test]
    fn self_and_duplicate_dependencies_are_rejected() {
        let on = |name: &str| DependencySpec { deployment: name.to_owned(), condition: Prerequisite::Completed, restart: false };
        let spec = Specification { depends_on: vec![on("web"), on("db"), on("db")], ..spec() };
        assert_eq!(codes(&spec), ["deployment.depends_on.cycle", "deployment.depends_on.duplicate"]);
    }

    #[test]
    fn autoscaled_workers_are_validated_at_their_maximum() {
        let mut spec = Specification { autoscale: Some(Autoscale { min: 2, max: 4, target_cpu: 50 }), ..spec() };
        assert_eq!((spec.wanted(), spec.most()), (2, 4), "the initial number must be within the bounds");
        spec.network = NetworkMode::Host;
        assert_eq!(codes(&spec), ["deployment.network.host.replicas"]);
        spec.autoscale = Some(Autoscale { min: 1, max: 1, target_cpu: 50 });
        assert_eq!(check(&spec), []);
    }
}
