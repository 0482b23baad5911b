//! Metrics of ingress nodes, routes and certificates.

use std::collections::BTreeSet;

use ring_api::model::{Certificate, CertificateStatus};
use ring_state::State;
use ring_types::ingress::{LATENCY_BUCKETS, RouteMetrics};
use ring_types::metrics::SampleValue;

use super::Access;
use super::readings::Readings;
use super::table::{Metric, Table};

/// Only routes in the state appear, each once. So a node cannot create additional series.
pub(super) fn write(table: &mut Table, state: &State, access: &Access, readings: &Readings) {
    let (own, foreign): (Vec<_>, Vec<_>) = state.route_list().into_iter().partition(|route| access.covers(&route.namespace));
    let foreign: BTreeSet<_> = foreign.iter().map(|route| route.name.as_str()).collect();
    // Labels can repeat the route of another namespace. They lose this conflict, and must not reveal the counters.
    let served =
        own.iter().filter(|route| !(route.from_labels && route.problem.is_some() && foreign.contains(route.name.as_str())));
    let without_route = access.namespaces.is_empty().then_some("");
    let names: BTreeSet<_> = served.map(|route| route.name.as_str()).chain(without_route).collect();
    for node in state.ingress_nodes() {
        let status = readings.node(node.id).and_then(|reading| reading.ingress.as_ref());
        let node = node.name.as_str();
        table.integer(Metric::IngressUp, &[node], status.is_some_and(|status| !status.listening.is_empty()));
        let Some(status) = status else { continue };
        table.integer(Metric::IngressConnections, &[node], status.connections);
        let mut remaining = names.clone();
        for metrics in status.routes.iter().filter(|metrics| remaining.remove(metrics.route.as_str())) {
            write_route(table, node, metrics);
        }
    }
}

fn write_route(table: &mut Table, node: &str, metrics: &RouteMetrics) {
    let route = metrics.route.as_str();
    table.integer(Metric::RouteRequests, &[node, route], metrics.requests);
    table.integer(Metric::RouteErrors, &[node, route], metrics.errors);
    table.integer(Metric::RouteActiveRequests, &[node, route], metrics.active);
    for (class, count) in ["1xx", "2xx", "3xx", "4xx", "5xx"].into_iter().zip(&metrics.responses) {
        table.integer(Metric::RouteResponses, &[node, route, class], *count);
    }
    let counts = (0..=LATENCY_BUCKETS.len()).map(|i| metrics.latency.get(i).copied().unwrap_or(0)).collect();
    let durations = SampleValue::Histogram { bounds: &LATENCY_BUCKETS, counts, sum: metrics.latency_micros as f64 / 1e6 };
    table.sample(Metric::RouteDuration, &[node, route], durations);
}

pub(super) fn write_certificates(table: &mut Table, certificates: &[Certificate]) {
    for one in certificates {
        let labels = [one.host.as_str()];
        if let Some(start) = one.not_before {
            table.float(Metric::CertificateStart, &labels, (start.0 / 1000) as f64);
        }
        if let Some(end) = one.not_after {
            table.float(Metric::CertificateExpiry, &labels, (end.0 / 1000) as f64);
        }
        table.integer(Metric::CertificateFailed, &labels, one.error.is_some() || one.status == CertificateStatus::Expired);
    }
}
