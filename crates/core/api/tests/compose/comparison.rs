//! Compares the specifications with the output of `docker compose config`.
//!
//! `RING_COMPOSE_FILES` names a list of other Compose files, with one absolute path in each line. The test prints one result for each.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use ring_api::manifest::compose::{FILE_NAMES, Project, Source};
use ring_types::{EnvValue, NetworkMode, Permission, Probe, Span, Specification, VolumeDriver, VolumeKind};
use serde_json::{Value, json};

use super::support::{Applied, HOME, apply, options};

#[test]
fn each_difference_to_compose_is_reported() {
    let Some(program) = find_compose() else {
        return ring_guard::skip("Docker Compose 2 is missing (scripts/setup --tests installs it)");
    };
    let corpus = env::var_os("RING_COMPOSE_FILES").map(|list| fs::read_to_string(list).unwrap());
    let own = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compose/projects")).unwrap();
    let files: Vec<_> = match &corpus {
        Some(list) => list.lines().map(PathBuf::from).collect(),
        None => own.map(|folder| folder.unwrap().path().join("compose.yaml")).collect(),
    };
    assert!(!files.is_empty());
    let mut failed = Vec::new();
    for file in files {
        let (result, details) = compare(&program, &file);
        println!("{}\t{result}\t{}", file.display(), details.join(" | ").replace('\n', " "));
        if result == "differs" || (corpus.is_none() && result != "accepted") {
            failed.push(file);
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

fn find_compose() -> Option<PathBuf> {
    let cache = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(".cache")))?;
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = std::iter::once(cache.join("ring-tests/compose/bin")).chain(env::split_paths(&path));
    // Version 1 does not have this flag.
    let is_recent =
        |program: &PathBuf| Command::new(program).args(["version", "-f", "json"]).output().is_ok_and(|o| o.status.success());
    folders.map(|folder| folder.join("docker-compose")).find(is_recent)
}

fn compose_config(program: &Path, file: &Path) -> Result<Value, String> {
    let (mut command, folder) = (Command::new(program), file.parent().unwrap());
    command.current_dir(folder).env_clear().env("HOME", HOME).env("PWD", folder);
    if !FILE_NAMES.iter().any(|name| file.ends_with(name)) {
        command.arg("-f").arg(file);
    }
    let output = command.args(["config", "--format", "json"]).output().unwrap();
    // Compose escapes its output, so that it is a Compose file again.
    serde_json::from_str(&String::from_utf8_lossy(&output.stdout).replace("$$", "$"))
        .map_err(|_| String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().to_owned())
}

fn compare(program: &Path, file: &Path) -> (&'static str, Vec<String>) {
    let folder = file.parent().unwrap();
    let project = Project { folder, profiles: &[], read: &|path| fs::read(folder.join(path)) };
    let mut options = options();
    options.files = vec![Source::new(file.file_name().unwrap().to_str().unwrap(), fs::read_to_string(file).unwrap())];
    let applied = apply(&project, &options).map_err(|error| vec![error.to_string()]).and_then(|applied| {
        if applied.loaded.errors.is_empty() {
            Ok(applied)
        } else {
            Err(applied.loaded.errors.iter().map(ToString::to_string).collect())
        }
    });
    let (config, applied) = match (compose_config(program, file), applied) {
        (Ok(config), Ok(applied)) => (config, applied),
        (Ok(_), Err(errors)) => return ("rejected", errors),
        (Err(_), Err(errors)) => return ("both reject", errors),
        (Err(error), Ok(_)) => return ("only Compose rejects", vec![error]),
    };
    let mut found = differences(&config, &applied, folder);
    options.keep_variables = true;
    let converted = apply(&project, &options).unwrap();
    let is_reported = |text: &str| converted.loaded.warnings.iter().any(|warning| warning.reason.contains(text));
    if converted.manifest != applied.manifest && !is_reported("another value") && !is_reported("number of arguments") {
        found.push(format!("the converted manifest differs: {:?}", converted.loaded.errors));
    }
    if found.is_empty() { ("accepted", applied.warnings()) } else { ("differs", found) }
}

fn differences(config: &Value, applied: &Applied, folder: &Path) -> Vec<String> {
    let services = config["services"].as_object().unwrap();
    let names: BTreeSet<_> = applied.loaded.services.iter().collect();
    if config["name"] != applied.loaded.namespace.as_str() || names != services.keys().collect() {
        return vec![format!("project {} has the services {names:?}", applied.loaded.namespace)];
    }
    let mut found = Vec::new();
    for (name, service) in services {
        let spec = applied.spec(name);
        let pulled = if spec.image.starts_with("ring.internal/") { &service["image"] } else { &json!(spec.image) };
        let waits: BTreeSet<_> = spec.depends_on.iter().map(|one| &one.deployment).collect();
        let awaited =
            object(&service["depends_on"]).into_keys().filter(|name| names.contains(name) && applied.spec(name).replicas > 0);
        for (key, (compose, ring)) in [
            ("image", (service["image"].clone(), pulled.clone())),
            ("command", (json!(list(&service["command"])), json!(spec.command))),
            ("entrypoint", (service["entrypoint"].clone(), json!(spec.process.entrypoint))),
            ("working_dir", (service["working_dir"].clone(), json!(spec.process.working_dir))),
            ("labels", (json!(object(&service["labels"])), json!(spec.labels))),
            ("depends_on", (json!(awaited.collect::<Vec<_>>()), json!(waits))),
            ("environment", environment(service, spec)),
            ("ports", ports(service, spec, &applied.warnings().concat())),
            ("healthcheck", check(&service["healthcheck"], spec)),
            ("volumes", mounts(compose_mounts(config, service), ring_mounts(applied, spec, folder))),
        ] {
            if compose != ring {
                found.push(format!("{name}.{key}: Compose has {compose}, ring has {ring}"));
            }
        }
    }
    found
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn object(value: &Value) -> BTreeMap<&String, &Value> {
    value.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()).collect()
}

/// Only the variables that differ.
fn environment(service: &Value, spec: &Specification) -> (Value, Value) {
    let compose: BTreeSet<_> = object(&service["environment"]).into_iter().map(|(name, value)| (name, text(value))).collect();
    let ring = spec.environment.iter().map(|(name, EnvValue::Plain(value) | EnvValue::Secret(value))| (name, value.as_str()));
    let ring: BTreeSet<_> = ring.collect();
    (json!(&compose - &ring), json!(&ring - &compose))
}

fn ports(service: &Value, spec: &Specification, warnings: &str) -> (Value, Value) {
    let mut compose = BTreeSet::new();
    for port in list(&service["ports"]).iter().filter(|_| spec.network != NetworkMode::Host) {
        let published = match text(&port["published"]) {
            "" | "0" if warnings.contains("random port") => continue,
            range if warnings.contains("first port") => range.split('-').next().unwrap(),
            number => number,
        };
        let address = port["host_ip"].as_str().filter(|address| *address != "::").unwrap_or("0.0.0.0");
        compose.insert(format!("{address}:{published}:{}/{}", port["target"], text(&port["protocol"])));
    }
    let ring = spec.ports.iter().map(|port| format!("{}:{}:{}/{}", port.host_ip, port.published, port.target, port.protocol));
    (json!(compose), json!(ring.collect::<BTreeSet<_>>()))
}

fn check(written: &Value, spec: &Specification) -> (Value, Value) {
    let ring = spec.health_checks.first().map(|check| {
        let test = match &check.kind {
            Probe::Command { command } => json!(["CMD-SHELL", command]),
            Probe::Exec { command } if written["test"][0] == "CMD-SHELL" => {
                json!([&["CMD-SHELL".to_owned()], &command[2..]].concat())
            }
            Probe::Exec { command } => json!([&["CMD".to_owned()], &command[..]].concat()),
            _ => Value::Null,
        };
        json!([test, check.interval, check.timeout, check.start_period, check.threshold])
    });
    let test = &written["test"];
    let (time, retries) = if test.is_null() { ("0s", 0) } else { ("30s", 3) };
    let span = |key: &str, default| duration(written[key].as_str().filter(|text| *text != "0s").unwrap_or(default));
    let retries = written["retries"].as_u64().filter(|count| *count > 0).unwrap_or(retries);
    let is_absent = written["disable"] == true || test[0] == "NONE" || (test.is_null() && spec.kind == ring_types::Kind::Job);
    let compose = json!([test, span("interval", time), span("timeout", time), span("start_period", "0s"), retries]);
    (json!((!is_absent).then_some(compose)), json!(ring))
}

/// Compose prints fractions of seconds, such as `1m1.5s`.
fn duration(text: &str) -> Span {
    let whole = text.split_once('.').map(|(seconds, rest)| format!("{seconds}s{:0<3}ms", rest.trim_end_matches('s')));
    whole.as_deref().unwrap_or(text).parse().unwrap()
}

/// The source of each destination, and whether it is read-only.
type Mounts = BTreeMap<PathBuf, (PathBuf, bool)>;

/// A further mount is no difference if it shows the same files as the mount around it.
fn mounts(compose: Mounts, mut ring: Mounts) -> (Value, Value) {
    ring.retain(|target, found| {
        let Some((outer, (source, read_only))) = compose.iter().rfind(|(outer, _)| target.starts_with(outer)) else {
            return true;
        };
        outer == target || *found != (source.join(target.strip_prefix(outer).unwrap()), *read_only)
    });
    (json!(compose), json!(ring))
}

fn clean(path: impl AsRef<Path>) -> PathBuf {
    path.as_ref()
        .iter()
        .fold(PathBuf::new(), |done, part| if part == ".." { done.parent().unwrap().into() } else { done.join(part) })
}

fn compose_mounts(config: &Value, service: &Value) -> Mounts {
    let name = |section: &str, key: &str| {
        let name = text(&config[section][key]["name"]);
        if name == format!("{}_{key}", text(&config["name"])) { key.to_owned() } else { name.to_owned() }
    };
    let mut all = Mounts::new();
    for owner in list(&service["volumes_from"]).iter().map(text) {
        let volumes = json!({"volumes": config["services"][owner.split(':').next().unwrap()]["volumes"]});
        let shared = compose_mounts(config, &volumes).into_iter();
        all.extend(shared.map(|(target, (source, read_only))| (target, (source, read_only || owner.ends_with(":ro")))));
    }
    let mut add = |target: PathBuf, source: &str, read_only| all.insert(clean(target), (clean(source), read_only));
    for mount in list(&service["volumes"]) {
        let source = text(&mount["source"]);
        let device = text(&config["volumes"][source]["driver_opts"]["device"]).rsplit(':').next().unwrap();
        let source = match text(&mount["type"]) {
            "volume" if device.starts_with('/') => device,
            "volume" => &name("volumes", source),
            "tmpfs" => "tmpfs",
            _ => source,
        };
        add(Path::new("/").join(text(&mount["target"])), source, mount["read_only"] == true);
    }
    for (section, folder) in [("configs", "/"), ("secrets", "/run/secrets")] {
        for mount in list(&service[section]) {
            let source = text(&mount["source"]);
            add(Path::new(folder).join(mount["target"].as_str().unwrap_or(source)), &name(section, source), true);
        }
    }
    for mount in list(&service["tmpfs"]) {
        add(text(mount).split(':').next().unwrap().into(), "tmpfs", false);
    }
    all
}

fn ring_mounts(applied: &Applied, spec: &Specification, folder: &Path) -> Mounts {
    let mut all = Mounts::new();
    for (index, mount) in spec.volumes.iter().enumerate() {
        let source = match applied.client.uploads.iter().find(|one| one.label == spec.name.as_str() && one.mount == index) {
            Some(upload) => folder.join(&upload.path),
            None if mount.driver == VolumeDriver::Nfs => mount.source.rsplit(':').next().unwrap().into(),
            // An anonymous volume needs a name for `volumes_from`.
            None if mount.source.starts_with("from-") => PathBuf::new(),
            None => mount.source.clone().into(),
        };
        let read_only = mount.permission == Permission::ReadOnly || matches!(mount.kind, VolumeKind::Config | VolumeKind::Secret);
        all.insert(clean(&mount.destination), (clean(source), read_only));
    }
    all.extend(spec.container.iter().flat_map(|options| options.tmpfs.keys()).map(|path| (clean(path), ("tmpfs".into(), false))));
    all
}
