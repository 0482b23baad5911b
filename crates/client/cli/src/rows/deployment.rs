//! Table rows of deployments, events and health checks.

use std::collections::BTreeMap;

use ring_api::model::{Canary, Deployment, DeploymentEvent, HealthCheckResult};
use ring_types::{Condition, DeploymentStatus, Kind, Reason};
use serde::Serialize;
use serde_json::Value;

use super::canary::canary_summary;
use crate::error::CliError;
use crate::format::Format;
use crate::output::{Cell, ObjectView, Row, TerminalInfo, View};
use crate::resolve::{Named, short_id};
use crate::text::in_words;

/// All fields of a deployment. Formats for people show [`status_word`] as its status.
#[derive(Serialize)]
pub(crate) struct DeploymentView {
    #[serde(flatten)]
    pub(crate) deployment: Deployment,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) canary: Option<Canary>,
}

/// The fields for people. The complete `manifest` would repeat most of them.
#[derive(Serialize)]
struct ForPeople<'a> {
    #[serde(flatten)]
    deployment: &'a Deployment,
    canary: Option<String>,
    #[serde(flatten)]
    further: BTreeMap<String, &'a Value>,
}

impl View for DeploymentView {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        if format.is_for_programs() {
            return ObjectView(self).render(format, terminal);
        }
        let deployment = &Deployment { manifest: None, previous: None, ..self.deployment.clone() };
        let (canary, further) = (self.canary.as_ref().map(canary_summary), only_in_manifest(&self.deployment));
        let text = ObjectView(ForPeople { deployment, canary, further }).render(format, terminal)?;
        // Only the id and two times precede the status.
        Ok(text.replacen(deployment.status.as_str(), status_word(deployment), 1))
    }
}

/// The fields that say whether a deployment works.
pub(crate) fn deployment_summary(deployment: &Deployment, canary: Option<&Canary>) -> String {
    let facts = [
        ("name", deployment.full_name()),
        ("id", deployment.id.to_string()),
        ("status", status_word(deployment).to_owned()),
        ("message", reason_and_conditions(deployment)),
        (if deployment.kind == Kind::Job { "result" } else { "ready" }, replicas(deployment)),
        ("restarts", if deployment.restart_count > 0 { deployment.restart_count.to_string() } else { String::new() }),
        ("image", short_image(&deployment.image).to_owned()),
        ("release", deployment.release.clone().unwrap_or_default()),
        ("canary", canary.map_or_default(canary_summary)),
    ];
    facts
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("{name:<8}  {value}"))
        .collect::<Vec<_>>()
        .join("\n")
}

/// The fields of a deployment that only its `manifest` has, by path.
fn only_in_manifest(deployment: &Deployment) -> BTreeMap<String, &Value> {
    let Some(manifest) = &deployment.manifest else { return BTreeMap::new() };
    let known = serde_json::json!(deployment);
    let further = manifest.iter().filter(|(key, _)| known.get(key).is_none());
    let mut found: BTreeMap<_, _> = further.map(|(key, value)| (key.clone(), value)).collect();
    for field in ["network", "placement", "restart"] {
        let entries = manifest.get(field).and_then(Value::as_object).into_iter().flatten();
        let further = entries.filter(|(key, _)| known[field].get(key).is_none() && known.get(key).is_none());
        found.extend(further.map(|(key, value)| (format!("{field}.{key}"), value)));
    }
    // The field `replicas` of a deployment is a count.
    found.extend(manifest.get("replicas").filter(|value| value.is_string()).map(|all| ("manifest.replicas".to_owned(), all)));
    found
}

/// The status for people. Stopped workers, and scheduled and queued jobs are `pending` in the API.
pub(crate) fn status_word(deployment: &Deployment) -> &'static str {
    match deployment.reason {
        Some(Reason::Suspended) if deployment.is_scheduled() => "suspended",
        _ if deployment.is_scheduled() => "scheduled",
        _ if deployment.is_queued() => "queued",
        _ if deployment.is_stopped() && deployment.replicas > 0 => "stopping",
        _ if deployment.is_stopped() => "stopped",
        _ => deployment.status.as_str(),
    }
}

impl Row for Deployment {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Created", false),
        ("Updated", false),
        ("Namespace", false),
        ("Name", false),
        ("Image", false),
        ("Runtime", false),
        ("Kind", false),
        ("Replicas", false),
        ("Restarts", true),
        ("Node(s)", true),
        ("Status", false),
        ("Message", true),
    ];
    const OPTIONAL: &'static [&'static str] = &["Updated", "Created", "Runtime", "Kind", "Restarts", "Message", "Image"];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::id(self.id),
            Cell::time(self.created_at),
            Cell::time(self.updated_at),
            self.namespace.as_str().into(),
            self.name.as_str().into(),
            Cell::keep_end(short_image(&self.image)),
            self.runtime.as_str().into(),
            self.kind.as_str().into(),
            replicas(self).into(),
            self.restart_count.to_string().into(),
            Cell::keep_start(self.nodes().join(",")),
            status(self),
            Cell::keep_start(reason_and_conditions(self)),
        ]
    }
}

/// Each built image has a digest, which would fill the table.
pub(super) fn short_image(image: &str) -> &str {
    const DIGEST_START: usize = "@sha256:".len() + 12;
    let digest = image.find('@').filter(|_| image.starts_with(ring_types::image::PREFIX));
    digest.and_then(|at| image.get(..at + DIGEST_START)).unwrap_or(image)
}

/// Ready and requested instances. A finished deployment shows its exit code instead, and a parallel job its completed indexes.
pub(super) fn replicas(deployment: &Deployment) -> String {
    if deployment.is_scheduled() {
        return String::new();
    }
    if let Some(indexes) = deployment.indexes {
        return format!("{}/{} done", indexes.completed, indexes.total());
    }
    let has_ended = match deployment.kind {
        Kind::Job => !deployment.status.is_active(),
        Kind::Worker => matches!(deployment.status, DeploymentStatus::Completed | DeploymentStatus::Failed),
    };
    let exit = deployment.exit_status.as_ref().filter(|_| has_ended);
    match exit.map(|exit| exit.code) {
        Some(Some(code)) => format!("exit {code}"),
        Some(None) => "exit ?".to_owned(),
        None => format!("{}/{}", deployment.ready_replicas, deployment.desired_replicas),
    }
}

pub(super) fn status(deployment: &Deployment) -> Cell {
    let is_scaled_to_zero = deployment.kind == Kind::Worker && deployment.desired_replicas == 0;
    match deployment.status {
        DeploymentStatus::Running if is_scaled_to_zero => "scaled to zero".into(),
        // The status is the last report of the node. A narrow table has no room for the condition.
        DeploymentStatus::Running if deployment.conditions.contains(&Condition::NodeUnreachable) => {
            Cell::status("running (node unreachable)")
        }
        _ => Cell::status(status_word(deployment)),
    }
}

/// The reason for the status, and all conditions.
pub(super) fn reason_and_conditions(deployment: &Deployment) -> String {
    let reason = deployment.message.clone().or_else(|| deployment.reason.map(|reason| in_words(reason.as_str())));
    let conditions = deployment.conditions.iter().map(|condition| in_words(condition.as_str()));
    let conditions = conditions.filter(|words| Some(words) != reason.as_ref());
    reason.clone().into_iter().chain(conditions).collect::<Vec<_>>().join("; ")
}

impl Named for Deployment {
    const KIND: &'static str = "deployment";

    fn id(&self) -> String {
        self.id.to_string()
    }

    fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    fn short_name(&self) -> Option<&str> {
        Some(&self.name)
    }

    fn preferred(&self) -> bool {
        self.stands()
    }
}

impl Row for DeploymentEvent {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Time", false), ("Level", false), ("Kind", false), ("Node", false), ("Instance", true), ("Message", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::time(self.timestamp),
            self.level.as_str().into(),
            self.kind.as_str().into(),
            self.node.as_deref().unwrap_or_default().into(),
            self.instance.map_or_default(short_id).into(),
            Cell::keep_start(self.message.as_str()),
        ]
    }
}

impl Row for HealthCheckResult {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Node", false),
        ("Instance", false),
        ("Check", true),
        ("Type", false),
        ("Status", false),
        ("Started", false),
        ("Finished", false),
        ("Message", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["Finished"];

    fn cells(&self) -> Vec<Cell> {
        vec![
            self.node.as_str().into(),
            short_id(self.instance).into(),
            self.check.map_or_default(|check| check.to_string()).into(),
            self.check_type.as_deref().unwrap_or_default().into(),
            Cell::status(self.status.as_str()),
            Cell::time(self.started_at),
            Cell::time(self.finished_at),
            Cell::keep_start(self.message.as_deref().unwrap_or_default()),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::{job, worker};

    fn shown(deployment: &Deployment) -> (String, String) {
        (replicas(deployment), status(deployment).text().to_owned())
    }

    #[test]
    fn the_replica_count_shows_ready_instances() {
        let unready = Deployment { replicas: 1, ready_replicas: 0, desired_replicas: 1, ..worker() };
        assert_eq!(shown(&unready), ("0/1".into(), "running".into()));
        assert_eq!(shown(&worker()).0, "2/3", "a server that does not report readiness");
        let zero = Deployment { replicas: 0, ready_replicas: 0, desired_replicas: 0, ..worker() };
        assert_eq!(shown(&zero), ("0/0".into(), "scaled to zero".into()));
        let stopped = Deployment {
            status: DeploymentStatus::Pending,
            reason: Some(ring_types::Reason::Stopped),
            desired_replicas: 3,
            ..zero
        };
        assert_eq!(shown(&stopped), ("0/3".into(), "stopped".into()));
        assert_eq!(shown(&Deployment { replicas: 1, ..stopped }).1, "stopping");
    }

    #[test]
    fn the_status_names_an_unreachable_node() {
        let cut_off = Deployment { conditions: vec![Condition::NodeUnreachable], ..worker() };
        assert_eq!(shown(&cut_off).1, "running (node unreachable)");
    }

    #[test]
    fn a_finished_job_shows_its_exit_code() {
        assert_eq!(replicas(&job()), "exit 7");
        let mut lost = job();
        lost.exit_status.as_mut().unwrap().code = None;
        assert_eq!(replicas(&lost), "exit ?");
        let again = Deployment { status: DeploymentStatus::Running, replicas: 1, ready_replicas: 1, ..job() };
        assert_eq!(replicas(&again), "1/1", "another attempt runs");
    }

    #[test]
    fn memory_has_a_unit_only_for_people() {
        let mut worker = worker();
        worker.resources.limits.memory = Some(ring_types::Memory(500_000_000));
        let view = DeploymentView { deployment: worker, canary: None };
        let render = |format| view.render(format, TerminalInfo::default()).unwrap();
        assert!(render(Format::Table).contains(" 500M") && render(Format::Json).contains("\"500000000\""));
    }

    #[test]
    fn people_see_the_fields_that_only_the_manifest_has() {
        let manifest = serde_json::json!({ "replicas": "all", "restart": { "on": "never" }, "init": true });
        let view =
            DeploymentView { deployment: Deployment { manifest: manifest.as_object().cloned(), ..worker() }, canary: None };
        let text = view.render(Format::Table, TerminalInfo::default()).unwrap();
        assert!(["manifest.replicas", "restart.on", "init"].iter().all(|field| text.contains(field)), "{text}");
    }

    #[test]
    fn reasons_and_conditions_are_words() {
        let conditions = vec![ring_types::Condition::NotPlaced, ring_types::Condition::BackingOff];
        let waiting = Deployment { reason: Some(ring_types::Reason::NotPlaced), conditions, ..worker() };
        assert_eq!(reason_and_conditions(&waiting), "not placed; backing off");
    }
}
