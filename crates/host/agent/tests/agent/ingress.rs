//! The ingress view and the ingress status.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ring_proto::Wire as _;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{Goodbye, IngressPart, answer, question};
use ring_runtime::Ingress;
use ring_types::ingress::{IngressEntry, IngressKey, IngressOptions, IngressStatus, IngressUpdate, ServedCertificate};
use ring_types::{DataFormat, InstanceId};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use uuid::Uuid;

use crate::host::Host;

struct Recorder(UnboundedSender<IngressUpdate>);

#[async_trait]
impl Ingress for Recorder {
    async fn wait_unused(&self, _: &[ring_types::InstanceId]) -> Result<(), String> {
        Err("the instances have requests".to_owned())
    }

    fn update(&self, update: IngressUpdate) {
        let _ = self.0.send(update);
    }

    async fn status(&self) -> Result<IngressStatus, String> {
        Ok(IngressStatus { connections: 7, ..IngressStatus::default() })
    }
}

async fn connected() -> (Host, UnboundedReceiver<IngressUpdate>) {
    let (sender, updates) = unbounded_channel();
    let mut host = Host::new().await;
    host.ingress = Some(Arc::new(Recorder(sender)));
    host.start();
    host.plane.wait("the first session", |state| state.sessions > 0).await;
    (host, updates)
}

fn view(certificates: &[(&str, &str)]) -> IngressUpdate {
    let entries = certificates.iter().map(|&(host, pem)| ServedCertificate { host: host.into(), pem: pem.into() });
    let entries = entries.map(IngressEntry::Certificate).collect();
    IngressUpdate { complete: true, options: Some(IngressOptions::default()), entries, removed: Vec::new() }
}

fn send(host: &Host, update: &IngressUpdate, more: bool) {
    host.plane.push(Message::Ingress(IngressPart { update: Some(update.to_wire()), more }));
}

async fn next(updates: &mut UnboundedReceiver<IngressUpdate>) -> IngressUpdate {
    tokio::time::timeout(Duration::from_secs(30), updates.recv()).await.unwrap().unwrap()
}

#[tokio::test]
async fn parts_form_one_update_and_empty_certificates_reach_the_ingress() {
    let (host, mut updates) = connected().await;
    send(&host, &view(&[("a", "1")]), true);
    send(&host, &view(&[("b", "2")]), false);
    assert_eq!(next(&mut updates).await, view(&[("a", "1"), ("b", "2")]));

    let change = |entries| IngressUpdate { complete: false, removed: vec![IngressKey::Certificate("b".into())], ..entries };
    send(&host, &change(view(&[("a", "")])), false);
    assert_eq!(next(&mut updates).await, change(view(&[("a", "")])));

    send(&host, &view(&[("unfinished", "3")]), true);
    host.plane.cut();
    host.plane.wait("the second session", |state| state.sessions > 1).await;
    send(&host, &view(&[("a", ""), ("b", "")]), false);
    assert_eq!(next(&mut updates).await, view(&[("a", ""), ("b", "")]));
}

#[tokio::test]
async fn a_paused_agent_follows_the_views_of_an_older_format_only() {
    let (host, mut updates) = connected().await;
    let (newer, older) = (DataFormat(DataFormat::CURRENT.0 + 1), DataFormat(DataFormat::CURRENT.0 - 1));
    for (sessions, format, certificate) in [(2, newer, "newer"), (3, older, "older")] {
        host.plane.state().format = format;
        host.plane.cut();
        host.plane.wait("the next session", |state| state.sessions == sessions).await;
        send(&host, &view(&[(certificate, "1")]), false);
        // The agent has read the view when it has sent further heartbeats.
        let heartbeats = host.plane.state().heartbeats;
        host.plane.wait("more heartbeats", |state| state.heartbeats > heartbeats + 2).await;
    }
    assert_eq!(next(&mut updates).await, view(&[("older", "1")]));
}

#[tokio::test]
async fn the_agent_answers_with_the_status_of_its_ingress() {
    let (host, _updates) = connected().await;
    let reply = host.plane.ask(1, InstanceId(Uuid::nil()), question::About::Ingress(question::Ingress {})).await;
    let Some(answer::About::Ingress(status)) = reply.about else { panic!("{}", reply.error) };
    assert_eq!(status.connections, 7);
}

#[tokio::test]
async fn a_removed_node_switches_its_ingress_off() {
    let (host, mut updates) = connected().await;
    host.plane.push(Message::Goodbye(Goodbye { reason: "removed".into(), fatal: true, ..Goodbye::default() }));
    assert_eq!(next(&mut updates).await, IngressUpdate { complete: true, ..IngressUpdate::default() });
}
