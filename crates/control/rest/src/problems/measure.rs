//! The symptoms that only the leader measures.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use futures::{StreamExt as _, stream};
use ring_api::model::{Certificate, CertificateStatus};
use ring_proto::agent::v1::{HostUsage, question};
use ring_state::{Deployment, Member, MemberState, Node, Problem, State, Subject, Symptom};
use ring_types::{DataFormat, InstanceState, Name, NodeId, NodeStatus, ProblemKind, SubjectKind, WebhookFormat};
use ring_webhooks::HttpDeliverer;

use super::{data, nodes};
use crate::ingress_reports::{self, IngressReport};
use crate::{App, view};

const OVERLOAD_PERCENT: u64 = 90;
/// A build or a start keeps a host busy for some minutes.
const OVERLOAD_SAMPLES: u32 = 5;
const INGRESS_PART: &str = "ingress";
const MAX_CONCURRENT: usize = 32;

pub(super) async fn control_nodes(app: &App, state: &State) -> Vec<Symptom> {
    let status = app.store.status();
    let voters = ring_dispatcher::current_members(state).filter(|member| member.state == MemberState::Active);
    let silent: Vec<_> = voters.filter(|member| view::member(member, &status).reachable == Some(false)).collect();
    if silent.is_empty() {
        return Vec::new();
    }
    // A control node with another format accepts no entries, but it still reports its format.
    let answers = app.store.member_versions().await;
    let format_of = |id| answers.iter().find(|answer| answer.id == id).and_then(|answer| answer.supported);
    // The problem of the node on the same host names the control node too.
    let is_down = |node: &Node| node.status.is_down();
    let is_covered = |id| state.nodes().any(|node| node.member == Some(id) && is_down(node));
    let symptom = |member: &Member| Symptom {
        is_covered: is_covered(member.id),
        ..silent_control_node(&member.name, format_of(member.id))
    };
    silent.into_iter().map(symptom).collect()
}

/// `format` is the data format that the control node reports.
fn silent_control_node(name: &Name, format: Option<DataFormat>) -> Symptom {
    let subject = Subject::global(SubjectKind::ControlNode, name);
    if let Some(format) = format.filter(|format| *format != DataFormat::CURRENT) {
        let cause = format!("the cluster has format {}, so this control node counts as down", DataFormat::CURRENT);
        return Symptom::new(
            ProblemKind::ControlNodeDown,
            subject,
            format!("has data format {format}"),
            cause,
            "ring host upgrade",
        );
    }
    let cause = "the others still accept changes, but only while more than half of the control nodes work";
    Symptom::new(ProblemKind::ControlNodeDown, subject, "does not answer the leader", cause, "ring cluster members")
}

/// Routes, certificates, ingress nodes and stored images. None after an internal error.
pub(super) async fn survey(app: &App, state: &State) -> Option<Vec<Symptom>> {
    let listed = state.clone();
    let mut found = tokio::task::spawn_blocking(move || ring_planner::problems::broken_routes(&listed)).await.ok()?;
    let certificates = view::certificates(app.secret.clone(), state.clone(), |_| true).await.ok()?;
    found.extend(certificates.iter().filter_map(certificate));
    found.extend(ingress_reports::collect(app, state).await.into_iter().filter_map(|report| ingress(state, report)));
    let is_overdue = |one: &&Arc<Deployment>| one.created_at + app.alerts.minutes(10) <= app.store.now() && !one.stopped;
    found.extend(
        state.deployments().filter(|one| state.lacks_image_copy(one)).filter(is_overdue).filter_map(|one| no_copy(state, one)),
    );
    let images: Vec<_> = state.images().filter(|image| !image.is_artifacts()).collect();
    if !images.is_empty() {
        let copies = app.blobs.copies(&images).await;
        found.extend(images.iter().filter(|image| copies.count(image).is_none()).map(|image| {
            let name = image
                .tags
                .first()
                .map_or_else(|| format!("{}@{:.19}", image.name, image.contents.digest), |tag| format!("{}:{tag}", image.name));
            let subject = Subject::namespaced(SubjectKind::Image, &image.namespace, &name);
            Symptom::new(
                ProblemKind::ImageMissing,
                subject,
                "is missing on all reachable control nodes",
                "",
                "push or apply it again",
            )
        }));
    }
    Some(found)
}

fn no_copy(state: &State, worker: &Deployment) -> Option<Symptom> {
    state.instances_of(worker.id).find(|instance| instance.state == InstanceState::Running)?;
    let cause = "another node can start it only while the password of its registry is valid";
    let next = "read the cause in the log of the leader; if the store is full, raise server.image_store.quota";
    let plain = Symptom::new(ProblemKind::ImageMissing, Subject::of(worker), "has no copy of its private image", cause, next);
    Some(Symptom { part: "image copy".to_owned(), ..plain })
}

fn certificate(one: &Certificate) -> Option<Symptom> {
    let (kind, summary) = match (one.status, one.not_after) {
        (CertificateStatus::Expired, _) => (ProblemKind::CertificateInvalid, "has expired".to_owned()),
        (CertificateStatus::Failed, _) => (ProblemKind::CertificateInvalid, "is missing or unusable".to_owned()),
        (CertificateStatus::Valid, Some(end)) if one.error.is_some() || (one.secret.is_some() && one.next_step.is_some()) => {
            (ProblemKind::CertificateExpiring, format!("expires at {}", end.whole_seconds()))
        }
        _ => return None,
    };
    let subject = Subject::namespaced(SubjectKind::Certificate, &Name::new(&one.namespace).ok()?, &one.host);
    let next = one.next_step.as_deref().unwrap_or("ring certificate list");
    let since = one.not_after.filter(|_| one.status == CertificateStatus::Expired);
    Some(Symptom {
        part: "validity".to_owned(),
        since,
        ..Symptom::new(kind, subject, summary, one.error.clone().unwrap_or_default(), next)
    })
}

/// A node that is down has its own problem. A silent agent proves neither a failure of its ingress nor a recovery.
fn ingress(state: &State, IngressReport { node, status, is_known }: IngressReport) -> Option<Symptom> {
    if !is_known {
        let open = state.problem(&Problem::key_of(&nodes::subject(&node), INGRESS_PART)).filter(|one| one.ended_at.is_none());
        return open.filter(|_| node.status == NodeStatus::Ready).map(|one| one.symptom.clone());
    }
    let (is_down, cause) = match status {
        _ if node.status != NodeStatus::Ready => return None,
        Err(error) => (true, error),
        Ok(status) if status.problems.is_empty() => return None,
        Ok(status) => (status.listening.is_empty(), status.problems.join("; ")),
    };
    let (kind, summary) = if is_down {
        (ProblemKind::IngressDown, "has an ingress that serves no requests")
    } else {
        (ProblemKind::IngressFault, "has an ingress that reports a problem")
    };
    Some(Symptom {
        part: INGRESS_PART.to_owned(),
        ..Symptom::new(kind, nodes::subject(&node), summary, cause, "ring ingress status")
    })
}

/// Counts the consecutive samples in which each host was overloaded.
pub(super) struct Loads(BTreeMap<NodeId, (u32, &'static str)>);

impl Loads {
    /// Continues the problems that an earlier leader has found.
    pub(super) fn resume(state: &State) -> Self {
        let open: Vec<_> = super::stored(state).filter(|one| one.kind == ProblemKind::NodeOverloaded).collect();
        let busy = state.nodes().filter(|node| open.iter().any(|one| one.subject.name == node.name.as_str()));
        Self(busy.map(|node| (node.id, (OVERLOAD_SAMPLES, "processors or memory"))).collect())
    }

    pub(super) async fn measure(&mut self, app: &App, state: &State) -> Vec<Symptom> {
        let ready: Vec<_> = state.nodes().filter(|node| node.status == NodeStatus::Ready).map(|node| node.id).collect();
        let ask = |node: NodeId| async move { (node, app.agents.metrics(node, question::Metrics::default()).await) };
        let mut answers = stream::iter(ready).map(ask).buffer_unordered(MAX_CONCURRENT);
        while let Some((node, answer)) = answers.next().await {
            let Some(host) = answer.ok().and_then(|metrics| metrics.host) else { continue };
            let before = self.0.remove(&node).map_or(0, |(samples, _)| samples);
            self.0.extend(scarce_resource(&host).map(|resource| (node, (before.saturating_add(1), resource))));
        }
        self.0.retain(|node, _| state.node(*node).is_some());
        let lasting = self.0.iter().filter(|(_, (samples, _))| *samples >= OVERLOAD_SAMPLES);
        let symptom = |(node, (_, resource)): (&NodeId, &(u32, &str))| {
            let summary = format!("uses more than {OVERLOAD_PERCENT} % of its {resource}");
            Some(Symptom::new(
                ProblemKind::NodeOverloaded,
                nodes::subject(state.node(*node)?),
                summary,
                "",
                "ring top --since 1h",
            ))
        };
        lasting.filter_map(symptom).collect()
    }
}

fn scarce_resource(host: &HostUsage) -> Option<&'static str> {
    let sample = host.samples.last()?;
    if sample.memory_bytes.saturating_mul(100) > host.memory_total_bytes.saturating_mul(OVERLOAD_PERCENT) {
        return Some("memory");
    }
    (u64::from(sample.cpu_permille) > OVERLOAD_PERCENT * 10).then_some("processors")
}

/// Calls the outside monitors, but only after a quorum has confirmed this leader. None without that confirmation.
pub(super) async fn send_heartbeats(app: &App, deliverer: &HttpDeliverer) -> Option<Vec<Symptom>> {
    let is_monitor = |one: &&Arc<ring_state::Webhook>| one.channel.format == Some(WebhookFormat::Heartbeat);
    if !app.store.local_state().webhooks().any(|one| is_monitor(&one)) {
        return Some(Vec::new());
    }
    let state = &app.store.read().await.ok().filter(|state| state.drill().is_none())?;
    let mut calls = Vec::new();
    for monitor in state.webhooks().filter(is_monitor) {
        calls.push(async move {
            let (reason, next) =
                (deliverer.heartbeat(state, monitor).await.err()?.reason, format!("ring webhook test {}", monitor.id));
            Some(Symptom::new(
                ProblemKind::HeartbeatFailing,
                data::webhook_subject(monitor),
                "accepts no heartbeats",
                reason,
                next,
            ))
        });
    }
    Some(join_all(calls).await.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_node_with_another_format_has_the_upgrade_as_its_remedy() {
        let symptom = |format| silent_control_node(&Name::new("c2").unwrap(), format);
        let other = symptom(Some(DataFormat(6)));
        assert_eq!((other.summary.as_str(), other.next_step.as_str()), ("has data format 6", "ring host upgrade"));
        for format in [None, Some(DataFormat::CURRENT)] {
            assert_eq!(symptom(format).summary, "does not answer the leader");
        }
    }
}
