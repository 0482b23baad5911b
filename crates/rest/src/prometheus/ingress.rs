//! Metrics of ingress nodes, routes and certificates.
//!
//! They need a token: they contain host names, and each read sends a request to all ingress nodes.

use std::collections::BTreeSet;

use axum::http::HeaderMap;
use ring_api::model::{Certificate, CertificateStatus};
use ring_state::State;
use ring_types::Name;
use ring_types::ingress::{LATENCY_BUCKETS, RouteMetrics};

use super::{MetricsText, label};
use crate::auth::{Caller, Resource, Verb, bearer, hash_of};
use crate::error::Result;
use crate::ingress_reports::{self, IngressReport};
use crate::{App, clock, view};

const NEEDS_TOKEN: &str =
    "# The metrics of ingress nodes, routes and certificates need a token with the scope deployments:read.\n";

/// The labels and the counters of one route on one node.
type Series<'a> = (String, &'a RouteMetrics);

/// Writes the metrics that the caller may read. They use the local copy of the state, so they need no quorum.
pub(crate) async fn text(app: &App, headers: &HeaderMap) -> Result<String> {
    let state = app.store.local_state();
    let caller = bearer(headers).ok().and_then(|token| Caller::from_token_hash(&state, &hash_of(token), clock::now()));
    let Some(caller) = caller.filter(|caller| caller.has_permission(Verb::Read, Resource::Deployments)) else {
        return Ok(NEEDS_TOKEN.to_owned());
    };
    app.last_used.record(&caller.token, clock::now());
    let reports = ingress_reports::collect(app, &state).await;
    let mut out = MetricsText::default();
    write_nodes(&mut out, &reports);
    let series = visible_series(&state, &caller, &reports);
    write_counters(&mut out, &series);
    write_durations(&mut out, &series);
    let is_visible = move |name: &Name| caller.may_access_namespace(name);
    let certificates = view::certificates(app.secret.clone(), state, is_visible).await?;
    write_certificates(&mut out, &certificates);
    Ok(out.0)
}

/// Only routes in the state appear, each once. So a node cannot create additional series.
fn visible_series<'a>(state: &State, caller: &Caller, reports: &'a [IngressReport]) -> Vec<Series<'a>> {
    let (own, foreign): (Vec<_>, Vec<_>) =
        state.route_list().into_iter().partition(|route| caller.may_access_namespace(&route.namespace));
    let foreign: BTreeSet<_> = foreign.iter().map(|route| route.name.as_str()).collect();
    // Labels can repeat the route of another namespace. They lose this conflict, and must not reveal the counters.
    let served =
        own.iter().filter(|route| !(route.from_labels && route.problem.is_some() && foreign.contains(route.name.as_str())));
    let without_route = caller.token.namespaces.is_empty().then_some("");
    let names: BTreeSet<_> = served.map(|route| route.name.as_str()).chain(without_route).collect();
    let mut series = Vec::new();
    for report in reports {
        let Ok(status) = &report.status else { continue };
        let (node, mut remaining) = (label("node", report.node.name.as_str()), names.clone());
        for metrics in status.routes.iter().filter(|metrics| remaining.remove(metrics.route.as_str())) {
            series.push((format!("{node},{}", label("route", &metrics.route)), metrics));
        }
    }
    series
}

fn write_nodes(out: &mut MetricsText, reports: &[IngressReport]) {
    let nodes = || reports.iter().map(|report| (label("node", report.node.name.as_str()), report.status.as_ref().ok()));
    let up = nodes().map(|(node, status)| (node, u8::from(status.is_some_and(|status| !status.listening.is_empty()))));
    out.family("ring_ingress_up", "gauge", "1 if the ingress node reports an open port", up);
    let connections = nodes().filter_map(|(node, status)| Some((node, status?.connections)));
    out.family("ring_ingress_connections", "gauge", "Open client connections", connections);
}

fn write_counters(out: &mut MetricsText, series: &[Series<'_>]) {
    let each = |value: fn(&RouteMetrics) -> u64| series.iter().map(move |(labels, metrics)| (labels.clone(), value(metrics)));
    out.family("ring_route_requests_total", "counter", "Requests, or connections of a TCP route", each(|m| m.requests));
    out.family("ring_route_errors_total", "counter", "Requests or connections that no instance answered", each(|m| m.errors));
    out.family("ring_route_active_requests", "gauge", "Requests or connections in progress", each(|m| m.active));
    let responses = series.iter().flat_map(|(labels, metrics)| {
        (1..=5).zip(&metrics.responses).map(move |(class, count)| (format!("{labels},status=\"{class}xx\""), count))
    });
    out.family("ring_route_responses_total", "counter", "Responses, by status class", responses);
}

fn write_durations(out: &mut MetricsText, series: &[Series<'_>]) {
    out.head("ring_route_duration_seconds", "histogram", "Time until the response header");
    for (labels, metrics) in series {
        let mut count = 0_u64;
        for (i, bound) in LATENCY_BUCKETS.iter().map(ToString::to_string).chain(["+Inf".to_owned()]).enumerate() {
            count = count.saturating_add(metrics.latency.get(i).copied().unwrap_or(0));
            out.sample("ring_route_duration_seconds_bucket", &format!("{labels},le=\"{bound}\""), count);
        }
        out.sample("ring_route_duration_seconds_sum", labels, metrics.latency_micros as f64 / 1e6);
        out.sample("ring_route_duration_seconds_count", labels, count);
    }
}

fn write_certificates(out: &mut MetricsText, certificates: &[Certificate]) {
    let expiry = certificates.iter().filter_map(|one| Some((label("host", &one.host), one.not_after?.0 / 1000)));
    out.family("ring_certificate_expiry_timestamp_seconds", "gauge", "End of the validity, as Unix time", expiry);
    let has_failed = |one: &Certificate| one.error.is_some() || one.status == CertificateStatus::Expired;
    let failed = certificates.iter().map(|one| (label("host", &one.host), u8::from(has_failed(one))));
    out.family("ring_certificate_failed", "gauge", "1 if the certificate has an error or has expired", failed);
}
