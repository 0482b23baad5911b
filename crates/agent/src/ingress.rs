//! Passes the ingress view to the ingress of this host, and reads its status.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use ring_proto::Wire as _;
use ring_runtime::Ingress;
use ring_types::ingress::{IngressEntry, IngressKey, IngressStatus, IngressUpdate};

/// Highest size of the route metrics in one status. A message above 4 MiB would end the session.
const MAX_METRICS_BYTES: usize = 3 << 20;
/// Highest number of problems in one status.
const MAX_PROBLEMS: usize = 100;

/// The ingress of this host, for all sessions.
pub(crate) struct HostIngress {
    ingress: Option<Arc<dyn Ingress>>,
    /// The last usable chain and private key of each host.
    certificates: Mutex<BTreeMap<String, String>>,
}

impl HostIngress {
    pub(crate) fn new(ingress: Option<Arc<dyn Ingress>>) -> Self {
        Self { ingress, certificates: Mutex::default() }
    }

    /// Passes an update on. A host with an empty certificate keeps its previous one.
    pub(crate) fn update(&self, mut update: IngressUpdate) {
        let Some(ingress) = &self.ingress else { return };
        let mut known = self.certificates.lock().unwrap_or_else(PoisonError::into_inner);
        let mut replaced = if update.complete { std::mem::take(&mut *known) } else { BTreeMap::new() };
        for key in &update.removed {
            if let IngressKey::Certificate(host) = key {
                known.remove(host);
            }
        }
        update.entries.retain_mut(|entry| {
            let IngressEntry::Certificate(certificate) = entry else { return true };
            if certificate.pem.is_empty() {
                let Some(previous) = replaced.remove(&certificate.host) else { return false };
                certificate.pem = previous;
            }
            known.insert(certificate.host.clone(), certificate.pem.clone());
            true
        });
        ingress.update(update);
    }

    /// Removes the role, the routes and the private keys.
    pub(crate) fn switch_off(&self) {
        self.update(IngressUpdate { complete: true, ..IngressUpdate::default() });
    }

    /// Returns the status, limited to the size of one message.
    pub(crate) async fn status(&self) -> Result<IngressStatus, String> {
        let ingress = self.ingress.as_ref().ok_or("this agent cannot run an ingress: give the role to another node")?;
        ingress.status().await.map(shorten)
    }
}

fn shorten(mut status: IngressStatus) -> IngressStatus {
    status.problems.truncate(MAX_PROBLEMS);
    let (all, mut bytes) = (status.routes.len(), 0);
    status.routes.retain(|route| {
        // The tag and the length of a list element need at most 4 bytes.
        bytes += route.encode().len() + 4;
        bytes <= MAX_METRICS_BYTES
    });
    let omitted = all - status.routes.len();
    if omitted > 0 {
        status.problems.push(format!("the metrics of {omitted} routes exceed the size limit: use fewer or shorter routes"));
    }
    status
}

#[cfg(test)]
mod tests {
    use ring_types::ingress::RouteMetrics;

    use super::*;

    #[test]
    fn only_a_status_above_the_message_limit_is_shortened() {
        let with_names_of = |length| {
            let (responses, latency) = (vec![1 << 30; 5], vec![1 << 30; 13]);
            let route = RouteMetrics { route: "x".repeat(length), responses, latency, ..RouteMetrics::default() };
            shorten(IngressStatus { routes: vec![route; 10_000], ..IngressStatus::default() })
        };
        assert_eq!(with_names_of(150).routes.len(), 10_000);
        let large = with_names_of(1000);
        assert!(large.encode().len() < 4 << 20);
        assert!(large.problems[0].contains("size limit"));
    }
}
