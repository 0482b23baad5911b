//! Collects the metrics of a control node. They use the local copy of the state, so they need no leader.
//!
//! Metrics with names of deployments, nodes or hosts need a token. Only such scrapes send requests to agents.

mod backups;
mod cluster;
mod deployments;
mod ingress;
mod nodes;
mod pending;
mod problems;
mod prometheus;
mod readings;
mod refresh;
mod table;
#[cfg(test)]
mod tests;
mod totals;

use std::sync::Arc;

use axum::http::HeaderMap;
use ring_support::lock;
use ring_types::Name;
use ring_types::metrics::MetricFamily;
use tokio::task::spawn_blocking;

use self::table::Table;
use crate::auth::{Caller, Resource, Verb, bearer, hash_of};
use crate::error::{ApiError, Result};
use crate::{App, clock, view};

const NEEDS_TOKEN: &str = "# Some metrics need a token with the scopes deployments:read and nodes:read.\n";

/// The data that a control node keeps between scrapes.
#[derive(Default)]
pub(crate) struct Collector {
    counter: Arc<totals::Counter>,
    refresher: Arc<refresh::Refresher>,
    /// Concurrent scrapes build their large tables one after the other.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// The names that a scrape may contain.
#[derive(Clone, Default)]
struct Access {
    deployments: bool,
    nodes: bool,
    /// Empty for all namespaces.
    namespaces: Vec<Name>,
}

impl Access {
    const ALL: Self = Self { deployments: true, nodes: true, namespaces: Vec::new() };

    fn of_request(app: &App, headers: &HeaderMap) -> Option<Self> {
        let caller = Caller::from_token_hash(&app.store.local_state(), &hash_of(bearer(headers).ok()?), clock::now())?;
        app.last_used.record(&caller.token, clock::now());
        Some(Self {
            deployments: caller.has_permission(Verb::Read, Resource::Deployments),
            nodes: caller.has_permission(Verb::Read, Resource::Nodes),
            namespaces: caller.token.namespaces.clone(),
        })
    }

    fn covers(&self, namespace: &Name) -> bool {
        self.deployments && (self.namespaces.is_empty() || self.namespaces.contains(namespace))
    }
}

/// Collects all metrics of all namespaces. It waits at most three seconds for agents. After an internal error, the list is empty.
pub async fn collect_metrics(app: &App) -> Vec<MetricFamily> {
    collect(app, Access::ALL, std::convert::identity).await.unwrap_or_default()
}

/// The metrics that the caller may read, in the text format of Prometheus.
pub(crate) async fn scrape(app: &App, headers: &HeaderMap) -> Result<String> {
    let access = Access::of_request(app, headers).unwrap_or_default();
    let note = if access.deployments && access.nodes { "" } else { NEEDS_TOKEN };
    collect(app, access, move |families| prometheus::encode(&families) + note).await
}

async fn collect<T: Send + 'static>(
    app: &App,
    access: Access,
    encode: impl FnOnce(Vec<MetricFamily>) -> T + Send + 'static,
) -> Result<T> {
    let (collector, mut table) = (app.metrics(), Table::default());
    collector.counter.keep_running(app);
    if !access.deployments && !access.nodes {
        cluster::write(&mut table, app, &app.store.local_state());
        return Ok(encode(table.into_families()));
    }
    let agents = app.agents.clone();
    let ask = move |node, request| {
        let agents = agents.clone();
        async move { agents.metrics(node, request).await.ok() }
    };
    collector.refresher.refresh(app.store.local_state(), &app.stop, ask).await;
    let turn = Arc::clone(&collector.turn).lock_owned().await;
    let (app, state, visible) = (app.clone(), app.store.local_state(), access.clone());
    let certificates = view::certificates(app.secret.clone(), state.clone(), move |name: &Name| visible.covers(name)).await?;
    let task = spawn_blocking(move || {
        let _turn = turn;
        let readings = app.metrics().refresher.readings();
        cluster::write(&mut table, &app, &state);
        problems::write(&mut table, &app, &state, &access);
        if access.nodes {
            nodes::write(&mut table, &state, &readings);
        }
        if access.deployments {
            let totals = app.metrics().counter.totals().clone();
            deployments::write(&mut table, &state, &access, &totals, &readings, app.store.now());
            ingress::write(&mut table, &state, &access, &readings);
            ingress::write_certificates(&mut table, &certificates);
            backups::write(&mut table, &state, &access, app.store.now());
        }
        encode(table.into_families())
    });
    task.await.map_err(ApiError::internal)
}
