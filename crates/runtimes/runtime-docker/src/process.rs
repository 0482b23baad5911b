//! Watches the process of a container without its engine, which may be stopped or frozen.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use bollard::models::ContainerInspectResponse;
use ring_runtime::{MemoryUser, RuntimeError};
use ring_runtime_host::memory;
use ring_runtime_host::proc::{self, ProcessId, wait_exit};
use ring_types::InstanceId;

use crate::containers::Containers;

/// Delay before the next check, while `/proc` gives no certain answer.
const RECHECK_DELAY: Duration = Duration::from_secs(1);

/// The control groups of Docker and Podman with their default parents, with and without systemd.
const USUAL_GROUPS: [&str; 4] =
    ["system.slice/docker-ID.scope", "docker/ID", "machine.slice/libpod-ID.scope", "libpod_parent/libpod-ID"];

/// The first process of a running container of this host, as `PID:START`.
pub(crate) async fn find(containers: &Containers, instance: InstanceId) -> Result<Option<String>, RuntimeError> {
    let last = || containers.last_process(instance).and_then(|(id, pid)| identify(&id, pid));
    // The agent asks directly after an inspection, so this usually needs no request.
    if let Some(process) = last() {
        return Ok(Some(process));
    }
    Ok(containers.inspect(instance).await?.and_then(|_| last()))
}

fn identify(container: &str, pid: i64) -> Option<String> {
    let pid = i32::try_from(pid).ok()?;
    let process = ProcessId::from_pid(pid)?;
    // An agent in a container has other process ids than the engine. The control group shows that this is the right process.
    proc::cgroups(pid).contains(container).then(|| format!("{pid}:{}", process.start))
}

/// Waits until a result of [`find`] has certainly ended.
pub(crate) async fn wait_ended(identity: &str) {
    let Some(process) = parse(identity) else { return std::future::pending().await };
    wait_exit(process).await;
    while !process.has_ended() {
        tokio::time::sleep(RECHECK_DELAY).await;
    }
}

/// Whether a result of [`find`] has certainly ended.
pub(crate) fn has_ended(identity: &str) -> bool {
    parse(identity).is_none_or(ProcessId::has_ended)
}

/// See [`ring_runtime::Runtime::is_listening`]. The name server of Docker listens on a loopback address in each container.
pub(crate) fn is_listening(identity: &str) -> Option<bool> {
    let sockets = ring_support::sockets::listening(Path::new(&format!("/proc/{}", parse(identity)?.pid))).ok()?;
    Some(sockets.iter().any(|socket| !socket.address.ip().to_canonical().is_loopback()))
}

/// See [`ring_runtime::Runtime::load`].
pub(crate) fn load(containers: &Containers, instance: InstanceId) -> Option<ring_runtime::Load> {
    let id = containers.cached_id(instance)?;
    let seen = containers.group_pattern.get().map(|(before, after)| format!("{before}{id}{after}"));
    let mut groups = seen.into_iter().chain(USUAL_GROUPS.iter().map(|group| group.replace("ID", &id)));
    groups.find_map(|group| ring_runtime_host::load::of_group(&group))
}

/// The path of the control group of a running container, before and after its id. It is the same for all of an engine.
pub(crate) fn group_pattern(container: &ContainerInspectResponse) -> Option<(String, String)> {
    let groups = proc::cgroups(i32::try_from(container.state.as_ref()?.pid?).ok()?);
    let path = groups.lines().find_map(|line| line.split_once(":memory:/").or_else(|| line.split_once("0::/")))?.1;
    let (before, after) = path.split_once(container.id.as_deref()?)?;
    Some((before.to_owned(), after.split('/').next()?.to_owned()))
}

/// See [`ring_runtime::Runtime::memory_users`].
pub(crate) fn memory_users(containers: &Containers, instances: &[InstanceId]) -> Vec<MemoryUser> {
    let own: Vec<_> = instances.iter().filter_map(|instance| Some((*instance, containers.cached_id(*instance)?))).collect();
    let by_group = |(instance, id): &(InstanceId, String)| {
        USUAL_GROUPS
            .iter()
            .find_map(|group| memory::group_user(*instance, &Path::new("/sys/fs/cgroup").join(group.replace("ID", id))))
    };
    let users: Vec<_> = own.iter().filter_map(by_group).collect();
    if own.is_empty() || !users.is_empty() {
        return users;
    }
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for process in proc::all().filter(|process| !process.zombie) {
        let groups = proc::cgroups(process.id.pid);
        if let Some(owner) = possible_ids(&groups).find_map(|id| Some((containers.instance_of(id)?, id.to_owned()))) {
            found.entry(owner).or_default().push(process.id);
        }
    }
    let wanted = found.into_iter().filter(|((instance, _), _)| instances.contains(instance));
    wanted.filter_map(|((instance, id), processes)| memory::user(instance, &id, processes)).collect()
}

/// The names of control groups without the additions of engines. The monitor in `libpod-conmon-ID` is no part of its container.
fn possible_ids(groups: &str) -> impl Iterator<Item = &str> {
    groups
        .split(['/', '\n'])
        .map(|name| name.trim_end_matches(".scope").trim_start_matches("docker-").trim_start_matches("libpod-"))
}

fn parse(identity: &str) -> Option<ProcessId> {
    let (pid, start) = identity.split_once(':')?;
    Some(ProcessId { pid: pid.parse().ok()?, start: start.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_of_a_process_names_its_container() {
        let is_member = |group: &str| possible_ids(&format!("0::/top/{group}\n")).any(|id| id == "abc");
        assert!(["abc", "docker-abc.scope", "libpod-abc", "libpod-abc.scope/container"].into_iter().all(is_member));
        assert!(!is_member("libpod-conmon-abc.scope"));
    }

    #[test]
    fn another_process_with_the_id_of_a_container_is_not_watched() {
        assert_eq!(identify(&"ab".repeat(32), std::process::id().into()), None);
    }
}
