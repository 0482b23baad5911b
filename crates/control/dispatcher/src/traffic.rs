//! Carries the counts of ingress nodes to the leader, and their sums to the other control nodes.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use ring_proto::Wire;
use ring_proto::cluster::v1::TrafficRequest;
use ring_proto::cluster::v1::control_service_client::ControlServiceClient;
use ring_proto::state::v1 as wire;
use ring_state::State;
use ring_support::lock;
use ring_types::ingress::{ClusterTraffic, TrafficReport};
use ring_types::{MemberId, NodeId};
use tokio::time::{Instant, timeout};

use super::peers::Peers;

/// Highest size of all reports in one message to the leader. A message above 4 MiB would also lose its heartbeats.
const MAX_BATCH_BYTES: usize = 1 << 20;
/// An older report is dropped, because the leader takes each report as current.
const MAX_REPORT_AGE: Duration = Duration::from_secs(2);
/// Longest wait for the sums of the leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Highest size of these sums.
const MAX_ANSWER_BYTES: usize = 32 << 20;

/// The reason why the counts of requests are not available.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrafficError {
    /// This control node knows no leader with a quorum.
    #[error("the leader keeps the counts of requests, and the cluster has no leader now: try again in a few seconds")]
    NoLeader,
    /// The leader is unreachable, or has lost its role.
    #[error("the leader, control node {leader}, did not send the counts of requests: {reason}; run `ring cluster status`")]
    NoAnswer {
        /// The leader that this control node knows.
        leader: MemberId,
        /// The cause.
        reason: String,
    },
}

/// None for an unreadable report, and for a node without the ingress role, which must not decide about a canary.
pub(super) fn accept(state: &State, node: NodeId, report: wire::TrafficReport) -> Option<TrafficReport> {
    state.node(node).filter(|node| node.ingress).and_then(|_| TrafficReport::from_wire(report).ok())
}

/// The newest report of each ingress node. A report is sent at most once, so the leader counts no period twice.
#[derive(Default)]
pub(super) struct UnsentReports(Mutex<BTreeMap<NodeId, (Instant, TrafficReport)>>);

impl UnsentReports {
    pub(super) fn put(&self, node: NodeId, report: TrafficReport, now: Instant) {
        let mut unsent = lock(&self.0);
        let earlier = unsent.remove(&node).filter(|(at, _)| now.duration_since(*at) <= MAX_REPORT_AGE);
        unsent.insert(node, (now, report.replacing(earlier.map(|(_, report)| report))));
    }

    /// Removes all reports, and returns those for one message. Canaries have priority over the rates of routes.
    pub(super) fn take(&self, now: Instant) -> BTreeMap<NodeId, wire::TrafficReport> {
        let mut reports = std::mem::take(&mut *lock(&self.0));
        let mut free = MAX_BATCH_BYTES;
        let mut fits = |bytes: usize| free.checked_sub(bytes).map(|rest| free = rest).is_some();
        reports.retain(|_, (at, report)| {
            // The tag and the length of a list element need 2 bytes.
            let bytes = report.canaries.iter().map(|counts| counts.encode().len() + 2).sum();
            now.duration_since(*at) <= MAX_REPORT_AGE && fits(bytes)
        });
        for (_, report) in reports.values_mut() {
            report.period = report.period.take().filter(|period| fits(period.encode().len()));
        }
        reports.into_iter().map(|(node, (_, report))| (node, report.to_wire())).collect()
    }
}

pub(super) async fn ask_leader(peers: &Peers, leader: MemberId) -> Result<ClusterTraffic, TrafficError> {
    let answer = timeout(ANSWER_TIMEOUT, request(peers, leader)).await.unwrap_or_else(|_| Err("no answer in time".to_owned()));
    answer.map_err(|reason| TrafficError::NoAnswer { leader, reason })
}

async fn request(peers: &Peers, leader: MemberId) -> Result<ClusterTraffic, String> {
    let channel = peers.channel(leader).await.map_err(|error| error.to_string())?;
    let mut client = ControlServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES);
    let answer = client.traffic(TrafficRequest {}).await.map_err(|status| status.message().to_owned())?;
    ClusterTraffic::from_wire(answer.into_inner()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use ring_state::{Command, IngressCommand};
    use ring_types::Span;
    use ring_types::ingress::{CanaryCounts, Outcomes, RouteMetrics, RoutePeriod};
    use uuid::Uuid;

    use super::*;
    use crate::fixtures::{DEPLOYMENT, NODE, cluster, run};

    fn report(answered: u64, period_bytes: Option<usize>) -> TrafficReport {
        let canary = Outcomes { answered, ..Outcomes::default() };
        let route = |bytes| RouteMetrics { route: "x".repeat(bytes), ..RouteMetrics::default() };
        TrafficReport {
            canaries: vec![CanaryCounts { deployment: DEPLOYMENT, series: 1, stable: Outcomes::default(), canary }],
            period: period_bytes.map(|bytes| RoutePeriod { span: Span::seconds(3), routes: vec![route(bytes)] }),
        }
    }

    #[test]
    fn only_an_ingress_node_reports_counts() {
        let (mut state, sent) = (cluster(), report(1, Some(1)));
        assert_eq!(accept(&state, NODE, sent.to_wire()), None);
        run(&mut state, Command::Ingress(IngressCommand::SetRole { node: NODE, enabled: true }));
        assert_eq!(accept(&state, NODE, sent.to_wire()), Some(sent));
    }

    #[test]
    fn a_newer_report_keeps_an_unsent_period_and_is_sent_once() {
        let (unsent, now) = (UnsentReports::default(), Instant::now());
        unsent.put(NODE, report(1, Some(1)), now);
        unsent.put(NODE, report(2, None), now);
        assert_eq!(unsent.take(now), BTreeMap::from([(NODE, report(2, Some(1)).to_wire())]));
        assert!(unsent.take(now).is_empty());
    }

    #[test]
    fn a_report_from_before_an_outage_is_dropped() {
        let (unsent, now) = (UnsentReports::default(), Instant::now());
        unsent.put(NODE, report(1, Some(1)), now);
        assert!(unsent.take(now + MAX_REPORT_AGE * 2).is_empty());
    }

    #[test]
    fn large_periods_displace_no_canary_and_no_heartbeat() {
        let (unsent, now) = (UnsentReports::default(), Instant::now());
        for node in 0..40 {
            unsent.put(NodeId(Uuid::from_u128(node)), report(1, Some(250 << 10)), now);
        }
        let batch = unsent.take(now);
        assert_eq!(batch.values().filter(|report| report.canaries.len() == 1).count(), 40);
        assert_eq!(batch.values().filter(|report| report.period.is_some()).count(), 4);
    }
}
