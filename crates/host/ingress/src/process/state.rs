//! The proxy with its view, its ports and its drain.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_daemon::Directory;
use ring_proxy::Proxy;
use ring_types::ingress::{IngressEntry, IngressStatus, IngressUpdate, IngressView, TrafficReport};

use super::ROUND;
use super::handover::Predecessor;
use super::listeners::Listeners;
use crate::protocol::Hello;

pub(super) struct State {
    proxy: Proxy,
    identity: String,
    view: IngressView,
    /// The newest connection that has sent an update. Updates on older connections are outdated.
    source: u64,
    listeners: Listeners,
    predecessors: Vec<Predecessor>,
    /// The last content of the file with the unreachable blocks.
    unreachable: Vec<u8>,
    /// The start and the latest end of the drain.
    drain: Option<(Instant, Instant)>,
}

impl State {
    pub(super) fn new(proxy: Proxy, listeners: Listeners, identity: String) -> Self {
        Self {
            proxy,
            identity,
            view: IngressView::default(),
            source: 0,
            listeners,
            predecessors: Vec::new(),
            unreachable: Vec::new(),
            drain: None,
        }
    }

    pub(super) fn hello(&self) -> Hello {
        Hello { identity: self.identity.clone(), draining: self.is_draining() }
    }

    /// The view and the ports for a successor. The view of a draining process can be outdated, so it passes none.
    pub(super) fn handover(&self) -> (IngressUpdate, Vec<Arc<TcpListener>>) {
        (if self.is_draining() { IngressUpdate::default() } else { self.view.to_update() }, self.listeners.sockets())
    }

    pub(super) fn take_over(&mut self, view: IngressUpdate, sockets: Vec<TcpListener>) -> io::Result<()> {
        self.apply(view);
        self.listeners.inherit(&self.proxy, &self.view, sockets)
    }

    /// The first forwarded update is the complete view from the agent.
    pub(super) fn add_predecessor(&mut self, predecessor: Predecessor) {
        self.predecessors.push(predecessor);
    }

    pub(super) fn update(&mut self, connection: u64, update: IngressUpdate) {
        if connection < self.source {
            return;
        }
        self.source = connection;
        self.predecessors.retain(|predecessor| !predecessor.task.is_finished());
        for predecessor in &self.predecessors {
            predecessor.feed.push(update.clone());
        }
        self.apply(update);
        if !self.is_draining() {
            self.listeners.follow(&self.proxy, &self.view);
        }
    }

    fn apply(&mut self, update: IngressUpdate) {
        let update = with_usable_certificates(&self.view, update);
        self.proxy.apply(update.clone());
        self.view.apply(update);
    }

    pub(super) fn retry_ports(&mut self) {
        if !self.listeners.problems.is_empty() {
            self.listeners.follow(&self.proxy, &self.view);
        }
    }

    /// Without a valid file, all nodes count as reachable.
    pub(super) fn read_unreachable(&mut self, shared: &Directory) {
        let content = std::fs::read(shared.path("unreachable")).unwrap_or_default();
        if content != self.unreachable {
            self.proxy.set_unreachable(serde_json::from_slice(&content).unwrap_or_default());
            self.unreachable = content;
        }
    }

    pub(super) fn status(&self) -> IngressStatus {
        let mut status = self.proxy.status();
        status.problems.extend(self.listeners.problems.values().cloned());
        status
    }

    pub(super) fn traffic(&self) -> TrafficReport {
        self.proxy.traffic()
    }

    /// The requests of an older process are not known, so they count until its end.
    pub(super) fn uses(&self, instances: &[ring_types::InstanceId]) -> bool {
        let has_predecessor = self.predecessors.iter().any(|predecessor| !predecessor.task.is_finished());
        has_predecessor || self.is_draining() || self.proxy.uses(instances)
    }

    /// Closes the ports. A further call can only shorten the drain.
    pub(super) fn drain(&mut self, limit: Duration) {
        let now = Instant::now();
        if let Some((_, end)) = &mut self.drain {
            *end = (now + limit).min(*end);
            return;
        }
        tracing::info!("process {} drains for at most {} seconds", std::process::id(), limit.as_secs());
        self.drain = Some((now, now + limit));
        // The proxy closes the last descriptor of each port, so that no connection arrives after it has accepted the waiting ones.
        self.listeners.release();
        self.proxy.drain();
        // A successor connects to all older processes itself.
        self.predecessors.clear();
    }

    pub(super) fn is_draining(&self) -> bool {
        self.drain.is_some()
    }

    /// A thread of the proxy can still accept a connection directly after the start of the drain.
    pub(super) fn is_drained(&self) -> bool {
        self.drain.is_some_and(|(start, end)| {
            Instant::now() + ROUND >= end || (start.elapsed() >= ROUND && self.proxy.status().connections == 0)
        })
    }
}

/// After a restart of the agent, only this process has the previous certificate of a host with an unusable secret.
fn with_usable_certificates(view: &IngressView, mut update: IngressUpdate) -> IngressUpdate {
    view.fill_certificates(&mut update);
    update.entries.retain(|entry| !matches!(entry, IngressEntry::Certificate(one) if one.pem.is_empty()));
    update
}

#[cfg(test)]
mod tests {
    use ring_types::ingress::{IngressKey, ServedCertificate};

    use super::*;

    fn complete(certificates: &[(&str, &str)]) -> IngressUpdate {
        let entries = certificates.iter().map(|&(host, pem)| ServedCertificate { host: host.into(), pem: pem.into() });
        IngressUpdate { complete: true, entries: entries.map(IngressEntry::Certificate).collect(), ..IngressUpdate::default() }
    }

    #[test]
    fn a_certificate_survives_a_restart_of_the_agent_or_the_process() {
        let mut running = IngressView::default();
        running.apply(complete(&[("kept", "1"), ("removed", "2"), ("renewed", "3")]));
        let update = complete(&[("kept", ""), ("pending", ""), ("renewed", "4")]);
        for (mut agent, process) in [(IngressView::default(), running.clone()), (running.clone(), IngressView::default())] {
            agent.apply(update.clone());
            assert_eq!(with_usable_certificates(&process, agent.to_update()), complete(&[("kept", "1"), ("renewed", "4")]));
        }
        let removed = vec![IngressKey::Certificate("kept".into())];
        let update = IngressUpdate { complete: false, removed, ..complete(&[("kept", "")]) };
        assert!(with_usable_certificates(&running, update).entries.is_empty());
    }
}
