//! Health checks that Docker runs by itself: their configuration and their results.

pub(crate) mod image;
mod timeouts;

use bollard::models::{ContainerInspectResponse, Health, HealthConfig, HealthStatusEnum, HealthcheckResult};
use ring_runtime::{NativeHealth, NativeProbe, NativeVerdict};
use ring_types::{Probe, RuntimeKind, Span, Specification};

use crate::exec;
use crate::state::time;
pub(crate) use timeouts::ProbeTimeouts;

/// Beginning of the engine's message after a probe timeout.
const TOO_LONG: &str = "Health check exceeded timeout";

/// Additional time in the timeout of the engine, in which [the driver ends the probe](timeouts).
const END_TIME: Span = Span::seconds(3);

/// Beginning of the script of a probe: a command without effect. The timeout in milliseconds follows.
const TIMEOUT_MARK: &str = ": ring-timeout-ms=";

/// The health check of a container. A check of the agent replaces that of the image, so that the command does not run twice.
pub(crate) fn config(spec: &Specification) -> Option<HealthConfig> {
    let is_replaced = spec.health_checks.iter().any(|check| matches!(check.kind, Probe::Exec { .. } | Probe::Image));
    let disabled = || HealthConfig { test: Some(vec!["NONE".to_owned()]), ..HealthConfig::default() };
    native_config(spec).or_else(|| is_replaced.then(disabled))
}

/// The check that Docker runs. None for Podman: its checks need systemd timers, which a host may not have. The agent runs
/// the command instead.
fn native_config(spec: &Specification) -> Option<HealthConfig> {
    let (_, check) = spec.native_check().filter(|_| spec.runtime == RuntimeKind::Docker)?;
    let (test, timeout) = match &check.kind {
        Probe::Command { command } => {
            let script = format!("{TIMEOUT_MARK}{}; {}", check.timeout.0, exec::probe_script(command));
            (vec!["CMD-SHELL".to_owned(), script], Span(check.timeout.0.saturating_add(END_TIME.0)))
        }
        Probe::Exec { command } => ([&["CMD".to_owned()], &command[..]].concat(), check.timeout),
        // The engine takes the command and each value of zero from the image.
        Probe::Image => (Vec::new(), check.timeout),
        Probe::Tcp { .. } | Probe::Http { .. } => return None,
    };
    Some(HealthConfig {
        test: Some(test),
        interval: nanoseconds(check.interval),
        timeout: nanoseconds(timeout),
        retries: Some(check.threshold.into()),
        start_period: nanoseconds(check.start_period),
        // Without this value, Docker probes every five seconds during the start period.
        start_interval: nanoseconds(check.interval_at_start()),
    })
}

/// The timeout in the script of a probe. None for other commands, and for containers of older releases.
fn timeout_of_script(script: &str) -> Option<Span> {
    script.split_once(TIMEOUT_MARK)?.1.split_once(';')?.0.parse().ok().map(Span)
}

fn nanoseconds(span: Span) -> Option<i64> {
    i64::try_from(span.0).ok()?.checked_mul(1_000_000)
}

/// The results of the engine. None when the container has no health check.
pub(crate) fn native(container: &ContainerInspectResponse) -> Option<NativeHealth> {
    let Health { status, log, failing_streak } = container.state.as_ref()?.health.clone()?;
    let retries = container.config.as_ref().and_then(|config| config.healthcheck.as_ref()?.retries);
    let is_below_threshold = failing_streak.zip(retries).is_some_and(|(failures, retries)| failures < retries);
    let verdict = match status? {
        HealthStatusEnum::HEALTHY => NativeVerdict::Healthy,
        // Docker reports this status from a pause until the next successful probe.
        HealthStatusEnum::UNHEALTHY if is_below_threshold => NativeVerdict::Healthy,
        HealthStatusEnum::UNHEALTHY => NativeVerdict::Unhealthy,
        HealthStatusEnum::STARTING => NativeVerdict::Starting,
        HealthStatusEnum::EMPTY | HealthStatusEnum::NONE => return None,
    };
    let script = container.config.as_ref().and_then(|config| config.healthcheck.as_ref()?.test.as_ref()?.last());
    let timeout = script.and_then(|script| timeout_of_script(script));
    let probes = log.unwrap_or_default().into_iter().filter_map(probe).map(|probe| apply_timeout(probe, timeout));
    Some(NativeHealth { verdict, probes: probes.collect() })
}

/// The engine stores an ordinary exit code for a probe that ended between the real timeout and its own.
fn apply_timeout(probe: NativeProbe, timeout: Option<Span>) -> NativeProbe {
    let is_late = timeout.is_some_and(|timeout| probe.finished_at.since(probe.started_at) >= timeout);
    if is_late { NativeProbe { code: -1, ..probe } } else { probe }
}

/// The engine returns a negative code after a timeout and after a failed execution. Only the message distinguishes them.
fn probe(result: HealthcheckResult) -> Option<NativeProbe> {
    let started_at = time(result.start.as_deref())?;
    let output = result.output.unwrap_or_default();
    let code = result.exit_code.and_then(|code| i32::try_from(code).ok()).unwrap_or(-1);
    let executed = code >= 0 || output.is_empty() || output.starts_with(TOO_LONG);
    Some(NativeProbe {
        started_at,
        finished_at: time(result.end.as_deref()).unwrap_or(started_at),
        code: if executed { code } else { exec::exit_code(126, &output) },
        output,
    })
}

#[cfg(test)]
mod tests {
    use bollard::models::ContainerState;
    use ring_types::{CheckAction, CheckSpec, Kind, Name};

    use super::*;

    fn spec(runtime: RuntimeKind, readiness: bool) -> Specification {
        let name = |text| Name::new(text).unwrap();
        let check = CheckSpec {
            kind: Probe::Command { command: "curl -f localhost".to_owned() },
            interval: Span(1_500),
            timeout: Span::seconds(2),
            threshold: 4,
            on_failure: CheckAction::Restart,
            readiness,
            min_healthy_time: Span::seconds(10),
            start_period: Span::seconds(30),
            start_interval: None,
            implicit_readiness: false,
        };
        let spec = Specification::new(name("shop"), name("api"), Kind::Worker, runtime, "app:1");
        Specification { health_checks: vec![check], ..spec }
    }

    #[test]
    fn the_engine_runs_readiness_commands() {
        let config = config(&spec(RuntimeKind::Docker, true)).unwrap();
        let [kind, script] = &config.test.unwrap()[..] else { panic!("a health check has one script") };
        assert!(kind == "CMD-SHELL" && script.ends_with("; curl -f localhost"), "{script}");
        assert_eq!((timeout_of_script(script), timeout_of_script("curl -f localhost")), (Some(Span::seconds(2)), None));
        assert_eq!((config.interval, config.timeout), (Some(1_500_000_000), Some(5_000_000_000)));
        assert_eq!(config.start_interval, config.interval);
        assert_eq!((config.retries, config.start_period), (Some(4), Some(30_000_000_000)));
        assert_eq!(super::config(&spec(RuntimeKind::Docker, false)), None);
        assert_eq!(super::config(&spec(RuntimeKind::Podman, true)), None);
    }

    #[test]
    fn the_engine_runs_each_form_of_a_compose_check() {
        let config = |kind: Probe, start_interval| {
            let mut spec = spec(RuntimeKind::Docker, true);
            let (on_failure, min_healthy_time, interval) = (CheckAction::Alert, Span::ZERO, Span::seconds(30));
            let check = &mut spec.health_checks[0];
            *check = CheckSpec { kind, on_failure, min_healthy_time, interval, start_interval, ..check.clone() };
            config(&spec).unwrap()
        };
        let list = config(Probe::Exec { command: vec!["pg_isready".to_owned()] }, None);
        assert_eq!((list.test.unwrap().join(" "), list.start_interval), ("CMD pg_isready".to_owned(), Some(5_000_000_000)));
        assert_eq!(config(Probe::Command { command: "true".to_owned() }, Some(Span(250))).start_interval, Some(250_000_000));
        assert_eq!(config(Probe::Image, None).test, Some(Vec::new()));
    }

    #[test]
    fn engine_health_is_parsed() {
        let inspected = |health| ContainerInspectResponse {
            state: Some(ContainerState { health, ..ContainerState::default() }),
            ..ContainerInspectResponse::default()
        };
        let says = |status, log| native(&inspected(Some(Health { status: Some(status), failing_streak: None, log })));
        assert_eq!(native(&inspected(None)), None);
        assert_eq!(says(HealthStatusEnum::NONE, None), None);
        let starting = NativeHealth { verdict: NativeVerdict::Starting, probes: Vec::new() };
        assert_eq!(says(HealthStatusEnum::STARTING, None), Some(starting));
        let result = HealthcheckResult {
            start: Some("2026-04-12T13:20:00.5+02:00".to_owned()),
            end: Some("2026-04-12T13:20:00.75+02:00".to_owned()),
            exit_code: Some(1),
            output: Some("no\n".to_owned()),
        };
        let started_at = "2026-04-12T11:20:00.5Z".parse().unwrap();
        let probe = NativeProbe { started_at, finished_at: started_at + Span(250), code: 1, output: "no\n".to_owned() };
        let unhealthy = NativeHealth { verdict: NativeVerdict::Unhealthy, probes: vec![probe] };
        assert_eq!(says(HealthStatusEnum::UNHEALTHY, Some(vec![result.clone()])), Some(unhealthy));
        let code = |output: &str| {
            let result = HealthcheckResult { exit_code: Some(-1), output: Some(output.to_owned()), ..result.clone() };
            super::probe(result).unwrap().code
        };
        assert_eq!(code("Health check exceeded timeout (1s)"), -1);
        assert_eq!(code("OCI runtime exec failed: exec: \"/bin/sh\": stat /bin/sh: no such file or directory: unknown"), 127);
        assert_eq!(code("OCI runtime exec failed: exec: \"/etc\": permission denied: unknown"), 126);
    }
}
