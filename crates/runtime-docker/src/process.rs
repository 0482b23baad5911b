//! Watches the process of a container without its engine, which may be stopped or frozen.

use std::time::Duration;

use bollard::models::ContainerInspectResponse;
use ring_runtime_host::proc::{ProcessId, wait_exit};

/// Delay before the next check, while `/proc` gives no certain answer.
const RECHECK_DELAY: Duration = Duration::from_secs(1);

/// The first process of a running container of this host, as `PID:START`.
pub(crate) fn identify(container: &ContainerInspectResponse) -> Option<String> {
    let pid = i32::try_from(container.state.as_ref()?.pid?).ok()?;
    let process = ProcessId::from_pid(pid)?;
    // An agent in a container has other process ids than the engine. The control group shows that this is the right process.
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    groups.contains(container.id.as_deref()?).then(|| format!("{pid}:{}", process.start))
}

/// Waits until a result of [`identify`] has certainly ended.
pub(crate) async fn wait_ended(identity: &str) {
    let Some(process) = parse(identity) else { return std::future::pending().await };
    wait_exit(process).await;
    while !process.has_ended() {
        tokio::time::sleep(RECHECK_DELAY).await;
    }
}

fn parse(identity: &str) -> Option<ProcessId> {
    let (pid, start) = identity.split_once(':')?;
    Some(ProcessId { pid: pid.parse().ok()?, start: start.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use bollard::models::ContainerState;

    use super::*;

    #[test]
    fn another_process_with_the_id_of_a_container_is_not_watched() {
        let state = Some(ContainerState { pid: Some(std::process::id().into()), ..ContainerState::default() });
        assert_eq!(identify(&ContainerInspectResponse { id: Some("ab".repeat(32)), state, ..Default::default() }), None);
    }
}
