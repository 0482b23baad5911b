//! Transient units that prepare a shutdown. They outlive the service, and end with the boot.
//!
//! - Two units write the marks of [`Watched`], which tell an interrupted job from one that ended while no agent ran.
//! - One unit for each disk keeps it mounted until the service has stopped the instances. systemd would otherwise unmount a disk
//!   with `nofail` at the same time.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_agent::Watched;
use tokio::process::Command;

use ring_runtime::mounts;

const INTERVAL: Duration = Duration::from_secs(2);
const MAX_DISKS: usize = 64;
const START_MARK: &str = "mktemp start.XXXXXX >/dev/null";
/// Without its stop mark, no start mark proves anything.
const STOP_MARK: &str = "mktemp stop.XXXXXX >/dev/null || rm -f start.*";
const HOST_STOPS: &str = "systemctl is-system-running | grep -qx stopping";
/// A user can also stop the unit alone, and Docker then has no job. With `live-restore`, the mark of `tee` is the last one.
const ENGINE_STOPS: &str = "systemctl list-jobs --no-legend docker.service | grep -q docker \
    && timeout 5 docker info --format live-restore={{.LiveRestoreEnabled}} | tee `mktemp stop.XXXXXX` | grep -q =false";

struct Unit {
    name: String,
    properties: Vec<String>,
    script: &'static str,
}

/// Starts the units, and starts them again after a stop of their engine or disk. Never returns.
pub(in crate::node) async fn keep_units(agent_dir: PathBuf, uses_system_docker: bool) {
    let Some(service) = own_unit() else { return std::future::pending().await };
    let mut failed = BTreeSet::new();
    loop {
        let has_docker = uses_system_docker && Path::new("/run/systemd/units/invocation:docker.service").is_symlink();
        let marks = [Some(Watched::Host), has_docker.then_some(Watched::Engine)].into_iter().flatten();
        for unit in marks.filter_map(|watched| mark_unit(watched, &agent_dir, &service)).chain(disk_units(&service)) {
            let exists = Path::new("/run/systemd/transient").join(&unit.name).exists();
            if !exists
                && let Err(cause) = start(&unit).await
                && failed.insert(unit.name.clone())
            {
                tracing::warn!("cannot start {}: {cause}", unit.name);
            }
        }
        tokio::time::sleep(INTERVAL * if failed.is_empty() { 1 } else { 15 }).await;
    }
}

/// The name of the system service whose main process this is.
fn own_unit() -> Option<String> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok().filter(|_| super::is_main_process())?;
    let mut names = groups.lines().filter(|line| !line.contains("/user.slice/")).filter_map(|line| line.rsplit('/').next());
    names.find(|name| name.ends_with(".service")).filter(|_| rustix::process::geteuid().is_root()).map(str::to_owned)
}

fn mark_unit(watched: Watched, agent_dir: &Path, service: &str) -> Option<Unit> {
    let dir = watched.dir(agent_dir);
    dir.try_exists().is_ok_and(|exists| exists || std::fs::create_dir_all(&dir).is_ok()).then_some(())?;
    let (subject, stop, extra): (_, _, &[&str]) = match watched {
        Watched::Host => ("host", format!("{STOP_MARK}; {}", list_containers(HOST_STOPS, &["podman", "docker"])), &[]),
        // Docker is no longer active if a signal has ended it. It has then stopped its containers before this mark.
        Watched::Engine => (
            "engine",
            format!("systemctl --quiet is-active docker.service && {STOP_MARK}; {}", list_containers(ENGINE_STOPS, &["docker"])),
            &["Requisite=docker.service", "PartOf=docker.service"],
        ),
    };
    let own = [
        format!("Description=ring: record when the {subject} stops"),
        format!("WorkingDirectory={}", dir.to_str()?),
        format!("ExecStop=/bin/sh -c \"{stop}\""),
        "After=docker.service network.target".to_owned(),
    ];
    // Docker runs until the service has stopped, and jobs can finish during that time.
    let order = (watched == Watched::Engine).then(|| format!("Before={service}"));
    let properties = own.into_iter().chain(order).chain(extra.iter().map(|property| (*property).to_owned())).collect();
    Some(Unit { name: unit_name(subject, &dir), properties, script: START_MARK })
}

/// The script that writes the labels of the running containers to a further stop mark. The first one must keep its earlier time.
fn list_containers(condition: &str, engines: &[&str]) -> String {
    let lists: Vec<_> = engines.iter().map(|engine| format!("timeout 5 {engine} ps --format {{{{.Labels}}}}")).collect();
    format!("{condition} && ({}) >`mktemp stop.XXXXXX` 2>/dev/null; true", lists.join("; "))
}

fn disk_units(service: &str) -> Vec<Unit> {
    let unit = |mount: mounts::Mount| {
        let path = mount.path.to_str().filter(|path| !path.contains(['"', '\\', '%', '\n']))?;
        let properties = vec![
            format!("Description=ring: keep {path} mounted"),
            format!("RequiresMountsFor=\"{path}\""),
            format!("Before={service}"),
        ];
        Some(Unit { name: unit_name("disk", &mount.path.join(service)), properties, script: "true" })
    };
    mounts::current().into_iter().filter(mounts::Mount::is_disk).filter_map(unit).take(MAX_DISKS).collect()
}

/// If another release computes another hash, its units only exist beside the earlier ones.
fn unit_name(kind: &str, path: &Path) -> String {
    let mut hasher = DefaultHasher::new();
    path.hash(&mut hasher);
    format!("ring-{kind}-{:08x}.service", hasher.finish() as u32)
}

async fn start(unit: &Unit) -> Result<(), String> {
    let mut command = Command::new("systemd-run");
    command.args(["--quiet", "--collect", "--remain-after-exit", "--service-type=oneshot", "--unit", &unit.name]);
    command.args(unit.properties.iter().map(|property| format!("--property={property}"))).args(["/bin/sh", "-c", unit.script]);
    match super::run(&mut command).await {
        Some(output) if output.status.success() => Ok(()),
        Some(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        None => Err("systemd-run does not answer".to_owned()),
    }
}
