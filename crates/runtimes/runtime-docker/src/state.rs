//! Converts the state that an engine reports for a container.

use bollard::models::{ContainerInspectResponse, ContainerState, ContainerStateStatusEnum, EndpointSettings};
use ring_runtime::Observed;
use ring_types::{ExitOutcome, Timestamp, UnknownExit};

use crate::network::{cluster, local};
use crate::outages::Outages;

/// Signals that end a process by default.
const FATAL: [i32; 24] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 24, 25, 26, 27, 29, 30, 31, 34];

/// Exit code that an engine invents. It does so after a restart when it was killed before it recorded the exit of a process. A
/// process that returned this code during the outage looks the same.
const INVENTED_CODE: i32 = 255;

/// Additional facts for the interpretation of a container's state.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservationContext {
    /// Current system time.
    pub(crate) now: Timestamp,
    /// Boot time of the engine's host. None when unknown.
    pub(crate) boot: Option<Timestamp>,
    /// Times at which the engine was unavailable.
    pub(crate) outages: Outages,
}

/// Converts the state of a container.
pub(crate) fn observed(container: &ContainerInspectResponse, context: ObservationContext) -> Observed {
    let Some(state) = &container.state else { return Observed::Absent };
    let started_at = time(state.started_at.as_deref());
    if is_alive(state) {
        return Observed::Running { started_at: started_at.unwrap_or(context.now), address: address(container) };
    }
    match (started_at, command_outcome(state)) {
        (None, Some(outcome)) => Observed::Exited { outcome, started_at: None, finished_at: context.now },
        (None, None) => Observed::Created,
        (Some(started), _) => {
            let finished = time(state.finished_at.as_deref());
            let outcome = outcome(state, started, finished, context);
            // The engine records the start slightly late, so a short process can exit before its recorded start.
            Observed::Exited { outcome, started_at, finished_at: finished.unwrap_or(context.now).max(started) }
        }
    }
}

/// During `podman stop`, a container is not `running`, and has the exit code 0.
fn is_alive(state: &ContainerState) -> bool {
    [state.running, state.paused, state.restarting].contains(&Some(true))
        || state.status == Some(ContainerStateStatusEnum::STOPPING)
}

/// Whether the container was ever started. Such a container must not be started again.
pub(crate) fn was_started(state: &ContainerState) -> bool {
    let has_exited = matches!(state.status, Some(ContainerStateStatusEnum::EXITED | ContainerStateStatusEnum::DEAD));
    is_alive(state) || has_exited || time(state.started_at.as_deref()).is_some()
}

/// The outcome of a command that could not be executed, with the engine's message.
///
/// Docker also returns the codes 126 and 127 for other errors, such as a file that is mounted over a directory. The message
/// distinguishes them.
pub(crate) fn command_outcome(state: &ContainerState) -> Option<ExitOutcome> {
    let message = state.error.as_deref()?;
    let code = command_error(message).filter(|_| matches!(state.exit_code, Some(126 | 127)))?;
    Some(ExitOutcome::CommandError { code, message: message.to_owned() })
}

/// The shell's exit code for a command that could not be executed. None for other messages.
pub(crate) fn command_error(message: &str) -> Option<i32> {
    let contains_any = |words: &[&str]| words.iter().any(|word| message.contains(word));
    // Messages of runc and crun.
    let command = contains_any(&["exec: \"", "executable file", "open executable"]) && !contains_any(&["error mounting"]);
    let refused = ["permission denied", "Permission denied", "is a directory", "exec format error"];
    command.then(|| if contains_any(&refused) { 126 } else { 127 })
}

fn outcome(state: &ContainerState, started: Timestamp, finished: Option<Timestamp>, context: ObservationContext) -> ExitOutcome {
    let code = state.exit_code.and_then(|code| i32::try_from(code).ok()).unwrap_or(255);
    if matches!(code, 0 | 255) && is_unclean_exit(started, finished, context.boot) {
        return ExitOutcome::Unknown(UnknownExit::HostRestarted);
    }
    if code == INVENTED_CODE && finished.is_none_or(|finished| context.outages.cover(finished)) {
        return ExitOutcome::Unknown(UnknownExit::InstanceVanished);
    }
    match code - 128 {
        9 if state.oom_killed == Some(true) => ExitOutcome::Signal { signal: 9, oom_killed: true },
        signal if FATAL.contains(&signal) => ExitOutcome::Signal { signal, oom_killed: false },
        _ => ExitOutcome::Code(code),
    }
}

/// Whether the host failed while the process ran. After the boot, the engine reports the code 0 or 255 for such a process. The
/// process then started before the boot and exited after it.
fn is_unclean_exit(started: Timestamp, finished: Option<Timestamp>, boot: Option<Timestamp>) -> bool {
    boot.is_some_and(|boot| started < boot && finished.is_none_or(|finished| finished >= boot))
}

/// Address in the cluster network, or else in the network of the namespace.
fn address(container: &ContainerInspectResponse) -> Option<String> {
    let networks = container.network_settings.as_ref()?.networks.as_ref()?;
    let of = |settings: &EndpointSettings| settings.ip_address.clone().filter(|address| !address.is_empty());
    // Each call must select the same of several networks.
    let local = networks.iter().filter(|(name, _)| local::is_local(name));
    let ring = local.min_by_key(|(name, _)| (local::is_internal(name), *name)).and_then(|(_, settings)| of(settings));
    let in_cluster = networks.iter().find(|(name, _)| cluster::subnet(name).is_some()).and_then(|(_, settings)| of(settings));
    in_cluster.or(ring).or_else(|| networks.values().find_map(of))
}

/// Parses a time of the engine, which uses the year 1 for "never".
pub(crate) fn time(text: Option<&str>) -> Option<Timestamp> {
    text?.parse().ok().filter(|time: &Timestamp| time.0 > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outages::SharedOutages;

    const MOMENT: ObservationContext =
        ObservationContext { now: Timestamp(9_000_000_000_000), boot: None, outages: Outages::NONE };
    const NEVER: &str = "0001-01-01T00:00:00Z";
    const STARTED: &str = "2026-04-12T13:20:00.123456789Z";
    const FINISHED: &str = "2026-04-12T13:20:05Z";

    fn container(status: ContainerStateStatusEnum, code: i64, started: &str, finished: &str) -> ContainerInspectResponse {
        let state = ContainerState {
            status: Some(status),
            running: Some(status == ContainerStateStatusEnum::RUNNING),
            exit_code: Some(code),
            started_at: Some(started.to_owned()),
            finished_at: Some(finished.to_owned()),
            ..ContainerState::default()
        };
        ContainerInspectResponse { state: Some(state), ..ContainerInspectResponse::default() }
    }

    fn ended(code: i64, oom: bool, moment: ObservationContext) -> ExitOutcome {
        let mut container = container(ContainerStateStatusEnum::EXITED, code, STARTED, FINISHED);
        container.state.as_mut().unwrap().oom_killed = Some(oom);
        let Observed::Exited { outcome, .. } = observed(&container, moment) else { panic!("the container has not exited") };
        outcome
    }

    #[test]
    fn codes_and_signals_are_distinguished_as_documented() {
        let signal = |signal, oom_killed| ExitOutcome::Signal { signal, oom_killed };
        let cases = [
            (0, false, ExitOutcome::Code(0)),
            (0, true, ExitOutcome::Code(0)),
            (1, false, ExitOutcome::Code(1)),
            (125, false, ExitOutcome::Code(125)),
            (127, false, ExitOutcome::Code(127)),
            (128, false, ExitOutcome::Code(128)),
            (134, false, signal(6, false)),
            (137, false, signal(9, false)),
            (137, true, signal(9, true)),
            (139, false, signal(11, false)),
            (143, false, signal(15, false)),
            (147, false, ExitOutcome::Code(147)),
            (255, false, ExitOutcome::Code(255)),
        ];
        for (code, oom, expected) in cases {
            assert_eq!(ended(code, oom, MOMENT), expected, "code {code}, oom {oom}");
        }
    }

    #[test]
    fn an_exit_during_a_host_crash_is_unknown() {
        let boot = |text: &str| ObservationContext { boot: Some(text.parse().unwrap()), ..MOMENT };
        let between = boot("2026-04-12T13:20:03Z");
        assert_eq!(ended(255, false, between), ExitOutcome::Unknown(UnknownExit::HostRestarted));
        assert_eq!(ended(0, false, between), ExitOutcome::Unknown(UnknownExit::HostRestarted));
        assert_eq!(ended(7, false, between), ExitOutcome::Code(7));
        assert_eq!(ended(0, false, boot("2026-04-12T13:00:00Z")), ExitOutcome::Code(0));
        assert_eq!(ended(0, false, boot("2026-04-12T14:00:00Z")), ExitOutcome::Code(0));
    }

    #[test]
    fn an_exit_code_invented_after_an_engine_restart_is_unknown() {
        let watched = SharedOutages::default();
        watched.engine_failed("2026-04-12T13:20:03Z".parse().unwrap());
        watched.engine_recovered("2026-04-12T13:20:06Z".parse().unwrap());
        let outage = ObservationContext { outages: watched.snapshot(), ..MOMENT };
        assert_eq!(ended(255, false, outage), ExitOutcome::Unknown(UnknownExit::InstanceVanished));
        assert_eq!(ended(7, false, outage), ExitOutcome::Code(7), "the shim of the engine kept the real code");
        let later = SharedOutages::default();
        later.engine_failed("2026-04-12T14:00:00Z".parse().unwrap());
        assert_eq!(
            ended(255, false, ObservationContext { outages: later.snapshot(), ..MOMENT }),
            ExitOutcome::Code(255),
            "earlier exit"
        );
    }

    #[test]
    fn a_container_that_never_started_is_created_unless_its_command_was_refused() {
        let mut made = container(ContainerStateStatusEnum::CREATED, 0, NEVER, NEVER);
        assert_eq!(observed(&made, MOMENT), Observed::Created);
        assert!(!was_started(made.state.as_ref().unwrap()));
        let state = made.state.as_mut().unwrap();
        (state.exit_code, state.error) = (Some(128), Some("port is already allocated".to_owned()));
        assert_eq!(observed(&made, MOMENT), Observed::Created);
        let error = "runc create failed: unable to start container process: exec: \"nosuch\": executable file not found in $PATH";
        let state = made.state.as_mut().unwrap();
        (state.exit_code, state.error) = (Some(127), Some(error.to_owned()));
        let outcome = ExitOutcome::CommandError { code: 127, message: error.to_owned() };
        assert_eq!(observed(&made, MOMENT), Observed::Exited { outcome, started_at: None, finished_at: MOMENT.now });
    }

    #[test]
    fn only_a_command_that_cannot_be_executed_has_the_code_of_one() {
        let runc = "runc create failed: unable to start container process: ";
        for (message, code) in [
            (format!("{runc}exec: \"nosuch\": executable file not found in $PATH: unknown"), Some(127)),
            (format!("{runc}exec: \"/no/such\": stat /no/such: no such file or directory: unknown"), Some(127)),
            (format!("{runc}exec: \"/bin\": permission denied: unknown"), Some(126)),
            (format!("{runc}exec: \"/bin\": is a directory: unknown"), Some(126)),
            ("crun: executable file `nosuch` not found in $PATH: No such file or directory".to_owned(), Some(127)),
            (format!("{runc}error during container init: error mounting \"/a\" to rootfs at \"/b\": not a directory"), None),
            (format!("{runc}error during container init: chdir to cwd (\"/x\") failed: permission denied"), None),
            ("unable to find user nobody: no matching entries in passwd file".to_owned(), None),
        ] {
            assert_eq!(command_error(&message), code, "{message}");
            let state = ContainerState { exit_code: Some(127), error: Some(message), ..ContainerState::default() };
            assert_eq!(command_outcome(&state).is_some(), code.is_some());
        }
    }

    #[test]
    fn timestamps_come_from_the_engine() {
        let ended = container(ContainerStateStatusEnum::EXITED, 0, STARTED, FINISHED);
        let (started, finished) = (STARTED.parse().unwrap(), FINISHED.parse().unwrap());
        let expected = Observed::Exited { outcome: ExitOutcome::Code(0), started_at: Some(started), finished_at: finished };
        assert_eq!(observed(&ended, MOMENT), expected);
        assert!(was_started(ended.state.as_ref().unwrap()));
        let running = container(ContainerStateStatusEnum::RUNNING, 0, STARTED, NEVER);
        assert_eq!(observed(&running, MOMENT), Observed::Running { started_at: started, address: None });
    }
}
