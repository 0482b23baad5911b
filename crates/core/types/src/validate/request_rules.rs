//! The rules for images, limits and optional features of a specification.

mod container;
mod job;
mod micro_vm;
mod network;
mod placement;
mod primary;
mod process;
mod route_rules;
mod routes;
mod separation;
mod update;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::image::{PREFIX, StoredRef};
use crate::{Memory, Probe, Rule, RuntimeKind, Specification, Violation};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    image(spec, found);
    environment(spec, found);
    ports(spec, found);
    cpu(spec, found);
    memory(spec, found);
    health_checks(spec, found);
    job::rules(spec, found);
    container::rules(spec, found);
    micro_vm::rules(spec, found);
    network::rules(spec, found);
    network::names(spec, found);
    placement::rules(spec, found);
    primary::rules(spec, found);
    process::rules(spec, found);
    routes::rules(spec, found);
    separation::rules(spec, found);
    update::rules(spec, found);
    volumes::rules(spec, found);
}

fn image(spec: &Specification, found: &mut Vec<Violation>) {
    if spec.image.starts_with(PREFIX)
        && let Err(message) = spec.image.parse::<StoredRef>()
    {
        found.push(Violation::new("image", "deployment.image", Rule::Invalid, message));
    }
    let Some((scheme, rest)) = spec.image.split_once("://").filter(|_| spec.runtime != RuntimeKind::Process) else { return };
    // Docker Hub shows the image name after `/r/`, or after `/_/` for official images.
    let page = rest.strip_prefix("hub.docker.com/");
    let name = page.and_then(|path| path.strip_prefix("r/").or_else(|| path.strip_prefix("_/"))).unwrap_or(rest);
    let message = format!("an image is a name, not a URL: remove '{scheme}://' and write '{}'", name.trim_end_matches('/'));
    found.push(Violation::new("image", "deployment.image", Rule::Invalid, message));
}

/// Operating systems accept all names without `=` and NUL.
fn environment(spec: &Specification, found: &mut Vec<Violation>) {
    for name in spec.environment.keys().filter(|name| name.is_empty() || name.contains(['=', '\0'])) {
        let message = format!("'{}' is not a variable name: it is empty, or contains '=' or NUL", name.escape_debug());
        found.push(Violation::new(format!("environment.{name}"), "deployment.environment.name", Rule::Invalid, message));
    }
}

/// Runtimes can publish one port on several addresses. None stands for all addresses.
fn ports(spec: &Specification, found: &mut Vec<Violation>) {
    let mut published: BTreeMap<_, BTreeSet<Option<IpAddr>>> = BTreeMap::new();
    for (i, port) in spec.ports.iter().enumerate() {
        let address = port.single_address();
        let others = published.entry((port.published, port.protocol)).or_default();
        let on_all = address.is_none() || others.contains(&None);
        let other = if on_all { others.first() } else { others.get(&address) };
        if let Some(other) = other {
            let number = format!("{}/{}", port.published, port.protocol);
            let message = match address.xor(*other) {
                Some(single) => format!("port {number} is published on all addresses and on {single}: remove one of them"),
                None => format!("port {number} is published twice: remove one, or set different addresses in host_ip"),
            };
            let path = format!("ports[{i}].published");
            found.push(Violation::new(path, "deployment.ports.published", Rule::Duplicate, message));
        }
        others.insert(address);
    }
}

fn health_checks(spec: &Specification, found: &mut Vec<Violation>) {
    for (own, check) in spec.checks_with_paths() {
        if matches!(&check.kind, Probe::Exec { command } if command.first().is_none_or(String::is_empty)) {
            let (path, message) = (format!("{own}.command"), "the list must start with a program");
            found.push(Violation::new(path, "deployment.health_checks.command", Rule::Required, message));
        }
        if check.kind == Probe::Image {
            if !process::has_oci_image(spec) {
                let message = "only an OCI image has a health check: write type tcp, http or command";
                found.push(Violation::new(format!("{own}.type"), "deployment.health_checks.type", Rule::Mismatch, message));
            }
            continue;
        }
        let values = [("interval", check.interval.0), ("timeout", check.timeout.0), ("threshold", check.threshold.into())];
        for (field, _) in values.into_iter().filter(|(_, value)| *value == 0) {
            let message = format!("{field} must be above zero: remove it for the default");
            found.push(Violation::new(format!("{own}.{field}"), "deployment.health_checks", Rule::Zero, message));
        }
    }
}

/// The kernel accepts quotas from 1 ms per 100 ms.
const MIN_CPU_LIMIT: u64 = 10;

fn cpu(spec: &Specification, found: &mut Vec<Violation>) {
    let Some(cpu) = spec.resources.limits.cpu.filter(|cpu| cpu.0 < MIN_CPU_LIMIT) else { return };
    let message = match cpu.0 {
        0 => "no process can start with a limit of 0 processors: remove cpu for no limit".to_owned(),
        _ => format!("cpu is {cpu}, but runtimes need a limit of at least {MIN_CPU_LIMIT}m"),
    };
    found.push(Violation::new("resources.limits.cpu", "deployment.resources.limits.cpu", Rule::Range, message));
}

/// The minimum limit of Docker and Podman.
const MIN_MEMORY_LIMIT: Memory = Memory(6 << 20);
/// A smaller request usually has the wrong unit.
const MIN_MEMORY_REQUEST: Memory = Memory(1 << 20);

fn memory(spec: &Specification, found: &mut Vec<Violation>) {
    let resources = &spec.resources;
    let limit = resources.limits.memory.filter(|memory| *memory < MIN_MEMORY_LIMIT);
    let request = resources.requests.memory.filter(|memory| memory.0 > 0 && *memory < MIN_MEMORY_REQUEST);
    let both = [("limits", limit, MIN_MEMORY_LIMIT), ("requests", request, MIN_MEMORY_REQUEST)];
    for (field, memory, least) in both.into_iter().filter_map(|(field, memory, least)| Some((field, memory?, least))) {
        let bytes = memory.0;
        let message = match bytes {
            0 => "no process can start with a limit of 0 bytes: remove memory for no limit".to_owned(),
            // A small number usually means mebibytes.
            1..=0xFFFF => format!("memory is {bytes} bytes, at least {least} is needed: write {bytes}Mi for mebibytes"),
            _ => format!("memory is {memory}, at least {least} is needed"),
        };
        let path = format!("resources.{field}.memory");
        found.push(Violation::new(&path, &format!("deployment.{path}"), Rule::Range, message));
    }
}

#[cfg(test)]
mod tests {
    use crate::{Cpu, EnvValue, Kind, Name, Port, Protocol, check};

    use super::*;

    fn spec() -> Specification {
        Specification::new(Name::new("ns").unwrap(), Name::new("web").unwrap(), Kind::Worker, RuntimeKind::Docker, "web:1")
    }

    fn messages(spec: &Specification) -> Vec<String> {
        check(spec).into_iter().map(|v| format!("{}: {}", v.property_path, v.message)).collect()
    }

    #[test]
    fn variable_names_are_unrestricted() {
        let mut spec = spec();
        for name in ["discovery.type", "1A", "a-b", "ä b", "npm_config_//r.example/:_authToken"] {
            spec.environment.insert(name.into(), EnvValue::Plain("x".into()));
        }
        assert_eq!(check(&spec), []);
        for name in ["", "a=b", "a\0"] {
            let mut spec = self::spec();
            spec.environment.insert(name.into(), EnvValue::Plain("x".into()));
            assert_eq!(check(&spec)[0].code, "deployment.environment.name.invalid", "{name:?}");
        }
    }

    #[test]
    fn a_port_can_be_published_once_on_each_address() {
        let with = |addresses: &[&str]| {
            let port = |address: &&str| Port { published: 80, target: 80, host_ip: (*address).into(), protocol: Protocol::Tcp };
            Specification { ports: addresses.iter().map(port).collect(), ..spec() }
        };
        let fine = with(&["10.0.0.1", "127.0.0.1", "::1"]);
        assert_eq!(check(&fine), []);
        let twice = "ports[1].published: port 80/tcp is published twice: remove one, or set different addresses in host_ip";
        assert_eq!(messages(&with(&["10.0.0.1", "10.0.0.1"])), [twice]);
        assert_eq!(messages(&with(&["0.0.0.0", "0.0.0.0"])), [twice]);
        let all = "ports[1].published: port 80/tcp is published on all addresses and on 127.0.0.1: remove one of them";
        assert_eq!(messages(&with(&["0.0.0.0", "127.0.0.1"])), [all]);
    }

    #[test]
    fn limits_that_never_start_are_rejected() {
        let with = |cpu: Option<u64>, limit: Option<u64>, request: Option<u64>| {
            let mut spec = spec();
            spec.resources.limits.cpu = cpu.map(Cpu);
            (spec.resources.limits.memory, spec.resources.requests.memory) = (limit.map(Memory), request.map(Memory));
            messages(&spec)
        };
        for fine in [with(Some(10), Some(6 << 20), Some(1 << 20)), with(None, None, Some(0))] {
            assert_eq!(fine, [""; 0]);
        }
        assert_eq!(with(Some(9), None, None), ["resources.limits.cpu: cpu is 9m, but runtimes need a limit of at least 10m"]);
        let told = with(None, Some(256), None);
        assert_eq!(told, ["resources.limits.memory: memory is 256 bytes, at least 6Mi is needed: write 256Mi for mebibytes"]);
        assert_eq!(with(None, Some(4 << 20), None), ["resources.limits.memory: memory is 4Mi, at least 6Mi is needed"]);
        assert!(with(None, None, Some(1024))[0].contains("write 1024Mi"));
        assert!(with(Some(0), None, None)[0].contains("remove cpu") && with(None, Some(0), None)[0].contains("remove memory"));
    }

    #[test]
    fn an_image_given_as_a_url_is_answered_with_its_name() {
        for (written, name) in [
            ("https://r.example/team/web:1", "r.example/team/web:1"),
            ("docker://web:1", "web:1"),
            ("https://hub.docker.com/_/nginx", "nginx"),
            ("https://hub.docker.com/r/team/web/", "team/web"),
        ] {
            let spec = Specification { image: written.into(), ..spec() };
            assert!(messages(&spec)[0].ends_with(&format!("write '{name}'")), "{written}: {:?}", messages(&spec));
        }
    }
}
