//! Passes the ingress view to the ingress of this host, and reads its status.

use std::sync::Arc;

use ring_proto::Wire as _;
use ring_runtime::Ingress;
use ring_types::ingress::{IngressStatus, IngressUpdate};

/// Highest size of the route metrics in one status. A message above 4 MiB would end the session.
const MAX_METRICS_BYTES: usize = 3 << 20;
/// Highest number of problems in one status.
const MAX_PROBLEMS: usize = 100;

/// The ingress of this host, for all sessions.
pub(crate) struct HostIngress {
    ingress: Option<Arc<dyn Ingress>>,
}

impl HostIngress {
    pub(crate) fn new(ingress: Option<Arc<dyn Ingress>>) -> Self {
        Self { ingress }
    }

    /// Passes an update on.
    pub(crate) fn update(&self, update: IngressUpdate) {
        if let Some(ingress) = &self.ingress {
            ingress.update(update);
        }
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
        status.problems.push(format!(
            "the metrics of {} exceed the size limit: use fewer or shorter routes",
            ring_types::counted(omitted, "route")
        ));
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
