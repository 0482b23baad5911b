//! Table rows of `ring ps`: one for each instance, or for a deployment without instances.

use ring_api::model::{Deployment, ExitStatus, Instance};
use ring_types::{InstanceState, Kind, StopCause};
use serde::Serialize;

use super::deployment::{reason_and_conditions, replicas, short_image, status};
use crate::output::{Cell, Row};
use crate::resolve::{Named, short_id};
use crate::text::in_words;

/// An instance with its deployment.
#[derive(Serialize)]
pub(crate) struct InstanceRow<'a> {
    pub(crate) deployment: &'a Deployment,
    /// `None` if the deployment has no instance to show.
    pub(crate) instance: Option<&'a Instance>,
}

impl Row for InstanceRow<'_> {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Name", false),
        ("Status", false),
        ("Ready", false),
        ("Role", false),
        ("Instance", false),
        ("Node", false),
        ("Started", false),
        ("Image", false),
        ("Kind", true),
        ("Runtime", true),
        ("Restarts", false),
        ("Slot", true),
        ("Address", true),
        ("Message", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["Image", "Started"];
    const OMIT_EMPTY: &'static [&'static str] = &["Role", "Image", "Restarts", "Message"];

    fn cells(&self) -> Vec<Cell> {
        let (deployment, instance) = (self.deployment, self.instance);
        vec![
            deployment.full_name().into(),
            instance.map_or_else(|| status(deployment), |instance| instance_status(deployment, instance)),
            ready(deployment, instance).into(),
            instance.and_then(|instance| Some(format!("{}, slot {}", instance.role?, instance.slot))).unwrap_or_default().into(),
            instance.map_or_default(|instance| short_id(instance.id)).into(),
            instance.and_then(|instance| instance.node.as_deref()).unwrap_or_default().into(),
            Cell::time(instance.and_then(|instance| instance.started_at)),
            Cell::keep_end(short_image(&deployment.image)),
            deployment.kind.as_str().into(),
            deployment.runtime.as_str().into(),
            if deployment.restart_count > 0 { deployment.restart_count.to_string().into() } else { "".into() },
            instance.map_or_default(|instance| instance.slot.to_string()).into(),
            instance.and_then(|instance| instance.address.as_deref()).unwrap_or_default().into(),
            Cell::keep_start(message(deployment, instance)),
        ]
    }
}

/// An ended instance has no count: it would describe its successors, or repeat the exit code of its job.
fn ready(deployment: &Deployment, instance: Option<&Instance>) -> String {
    let has_exited = instance.is_some_and(|instance| instance.exit_status.is_some());
    if has_exited && deployment.indexes.is_none() { String::new() } else { replicas(deployment) }
}

fn instance_status(deployment: &Deployment, instance: &Instance) -> Cell {
    let (kind, has_completed) = (deployment.kind, deployment.status == ring_types::DeploymentStatus::Completed);
    match (&instance.exit_status, instance.status) {
        (Some(exit), _) if kind == Kind::Worker && !has_completed => worker_end(exit, instance.stop_cause),
        (Some(exit), _) => Cell::status(&exit_text(exit)),
        (None, InstanceState::Running) if kind == Kind::Worker && !instance.ready => Cell::status("not ready"),
        (None, state) => Cell::status(state.as_str()),
    }
}

/// A worker must keep running. So an end that ring has not requested is a crash, even with exit code 0.
fn worker_end(exit: &ExitStatus, cause: Option<StopCause>) -> Cell {
    match cause {
        // The process never ran, or its end is unknown.
        _ if exit.code.is_none() && exit.signal.is_none() => {
            Cell::status(&exit.reason.as_deref().map_or_else(|| exit_text(exit), in_words))
        }
        // This cause does not say whether the instance crashed, or was lost and stopped later.
        Some(StopCause::Cleared) => format!("ended ({})", exit_text(exit)).into(),
        None => Cell::status(&format!("crashed ({})", exit_text(exit))),
        Some(StopCause::Unhealthy | StopCause::StoppedByCheck) => Cell::status(&format!("unhealthy ({})", exit_text(exit))),
        Some(_) => format!("stopped ({})", exit_text(exit)).into(),
    }
}

pub(crate) fn exit_text(exit: &ExitStatus) -> String {
    match (exit.signal, exit.code) {
        (Some(signal), _) => format!("signal {signal}"),
        (None, Some(code)) => format!("exit {code}"),
        (None, None) => "exit ?".to_owned(),
    }
}

/// The failing health checks of the instance, else the reason for the status of the deployment. Also its index and GPUs.
fn message(deployment: &Deployment, instance: Option<&Instance>) -> String {
    let checks = instance.map_or_default(|instance| instance.failing_checks.as_slice());
    let failing: Vec<_> = checks.iter().map(|check| format!("{} check fails: {}", check.check_type, check.message)).collect();
    let reason = if failing.is_empty() { reason_and_conditions(deployment) } else { failing.join("; ") };
    let index = instance.filter(|_| deployment.indexes.is_some()).map(|instance| format!("index {}", instance.slot));
    let gpus = instance.filter(|instance| !instance.gpus.is_empty()).map(|instance| format!("GPU {}", instance.gpus.join(",")));
    [index, (!reason.is_empty()).then_some(reason), gpus].into_iter().flatten().collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::{job, worker};

    fn shown(deployment: &Deployment, instance: Option<usize>) -> Vec<String> {
        let row = InstanceRow { deployment, instance: instance.map(|index| &deployment.instances[index]) };
        row.cells().iter().map(|cell| cell.text().to_owned()).collect()
    }

    #[test]
    fn an_instance_shows_its_own_state() {
        let worker = worker();
        let first = shown(&worker, Some(0));
        assert_eq!(first[..6], ["production/api", "running", "2/3", "", "00000022", "host-1"]);
        assert_eq!((first[11].as_str(), first[13].as_str()), ("1", ""));
        let second = shown(&worker, Some(1));
        assert_eq!((second[1].as_str(), second[13].as_str()), ("not ready", "http check fails: HTTP 503"));
        let none = shown(&worker, None);
        assert_eq!((none[1].as_str(), none[4].as_str()), ("running", ""));
        assert_eq!(shown(&job(), Some(0))[1..3], ["exit 7", ""]);
    }

    #[test]
    fn an_ended_worker_instance_shows_why_and_no_count() {
        for (code, cause, expected) in [
            (Some(0), None, "crashed (exit 0)"),
            (Some(0), Some(StopCause::Unhealthy), "unhealthy (exit 0)"),
            (Some(143), Some(StopCause::ScaledDown), "stopped (exit 143)"),
            (None, None, "node lost"),
        ] {
            let mut worker = worker();
            let reason = code.is_none().then(|| "node_lost".to_owned());
            worker.instances[0].exit_status = Some(ExitStatus { code, reason, ..job().exit_status.unwrap() });
            worker.instances[0].stop_cause = cause;
            assert_eq!(shown(&worker, Some(0))[1..3], [expected, ""]);
        }
    }
}
