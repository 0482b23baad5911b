//! The handle of a running proxy.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::io::{self, Write};
use std::net::{IpAddr, TcpListener};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Instant;

use arc_swap::ArcSwap;
use ring_support::lock;
use ring_types::InstanceId;
use ring_types::ingress::{IngressStatus, IngressUpdate, IpNet, RoutePeriod, TrafficReport};

use crate::access_log::{self, LogQueue};
use crate::balance::Upstream;
use crate::limits::{LOG_STOP_WAIT, Limits, MAX_REPORT_PERIOD, MAX_REPORTED_ROUTES};
use crate::listener::{Listener, ListenerKind};
use crate::metrics::Counters;
use crate::rules::Buckets;
use crate::table::Table;
use crate::tls;
use crate::worker::WorkerThread;

/// The settings that stay the same while a proxy runs.
pub struct ProxyConfig {
    /// The number of threads for connections. Zero selects one.
    pub threads: usize,
    /// The port in redirects to HTTPS.
    pub https_port: u16,
    /// Receives whole lines from a separate thread.
    pub access_log: Option<Box<dyn Write + Send>>,
    /// Limits and timeouts.
    pub limits: Limits,
}

/// The data of all threads.
pub(crate) struct Shared {
    pub(crate) limits: Limits,
    pub(crate) https_port: u16,
    pub(crate) started: Instant,
    pub(crate) table: Arc<ArcSwap<Table>>,
    pub(crate) unreachable: ArcSwap<Vec<IpNet>>,
    pub(crate) tls: tls::Acceptors,
    pub(crate) connections: AtomicUsize,
    /// The open connections of each client.
    pub(crate) clients: Mutex<HashMap<IpAddr, usize>>,
    pub(crate) draining: AtomicBool,
    pub(crate) unrouted: Counters,
    /// The requests of each client to routes with `rate_limit`.
    pub(crate) requests: Buckets,
    /// A table of its own, so that requests to other routes cannot displace a blocked client.
    pub(crate) failed_logins: Buckets,
}

/// A running proxy. Dropping it closes all connections and ends its threads.
pub struct Proxy {
    shared: Arc<Shared>,
    workers: Vec<WorkerThread>,
    listeners: Mutex<Vec<Listener>>,
    /// The instances that have left a route, and may still have requests. An update holds the lock.
    removed: Mutex<Vec<Arc<Upstream>>>,
    period_start: Mutex<Instant>,
    /// The channel closes when the writer has ended.
    log: Option<(LogQueue, Mutex<mpsc::Receiver<()>>)>,
}

impl Proxy {
    /// Starts the threads, without ports and routes. The caller needs no runtime.
    pub fn start(config: ProxyConfig) -> io::Result<Self> {
        let table = Arc::new(ArcSwap::default());
        let shared = Arc::new(Shared {
            limits: config.limits,
            https_port: config.https_port,
            started: Instant::now(),
            tls: tls::Acceptors::new(&table)?,
            table,
            unreachable: ArcSwap::default(),
            connections: AtomicUsize::new(0),
            clients: Mutex::default(),
            draining: AtomicBool::new(false),
            unrouted: Counters::default(),
            requests: Buckets::default(),
            failed_logins: Buckets::default(),
        });
        let log = config.access_log.map(access_log::start).transpose()?.map(|(queue, ended)| (queue, Mutex::new(ended)));
        let start = |index| WorkerThread::start(index, shared.clone(), log.as_ref().map(|(queue, _)| queue.clone()));
        let workers = (0..config.threads.max(1)).map(start).collect::<io::Result<_>>()?;
        let period_start = Mutex::new(shared.started);
        Ok(Self { shared, workers, listeners: Mutex::default(), removed: Mutex::default(), period_start, log })
    }

    /// Accepts connections from a socket. A kind can have several sockets. A draining proxy closes the socket.
    pub fn listen(&self, kind: ListenerKind, socket: TcpListener) -> io::Result<()> {
        let mut listeners = lock(&self.listeners);
        if !self.shared.draining.load(Relaxed) {
            listeners.push(Listener::start(kind, socket, self.shared.clone(), &self.workers)?);
        }
        Ok(())
    }

    /// Closes the descriptors of a kind. Copies of the descriptors and accepted connections continue to work.
    pub fn close(&self, kind: ListenerKind) {
        lock(&self.listeners).retain(|listener| listener.kind != kind);
    }

    /// Changes routes, certificates and options. The change is in effect when the call returns.
    pub fn apply(&self, update: IngressUpdate) {
        let mut known = lock(&self.removed);
        let (table, removed) = self.shared.table.load().updated(update);
        self.shared.table.store(Arc::new(table));
        for upstream in removed {
            upstream.remove();
            known.push(upstream);
        }
        known.retain(|upstream| upstream.is_active());
    }

    /// Whether a route has one of the instances, or a request or TCP connection to one of them is open.
    pub fn uses(&self, instances: &[InstanceId]) -> bool {
        let (removed, table) = (lock(&self.removed), self.shared.table.load_full());
        let mut all = table.upstreams().chain(removed.iter().filter(|upstream| upstream.is_active()));
        all.any(|upstream| instances.contains(&upstream.backend.instance))
    }

    /// Replaces the address blocks of the nodes that do not answer.
    pub fn set_unreachable(&self, blocks: Vec<IpNet>) {
        self.shared.unreachable.store(Arc::new(blocks));
    }

    /// The ports, problems and counters.
    pub fn status(&self) -> IngressStatus {
        let table = self.shared.table.load_full();
        let connections = self.shared.connections.load(Relaxed);
        let mut problems: Vec<_> = table.problems().collect();
        if connections >= self.shared.limits.max_connections {
            problems.push(format!("the ingress has reached its limit of {connections} connections; add an ingress node"));
        }
        problems.extend(self.log.as_ref().and_then(|(queue, _)| queue.problem()));
        let mut routes: Vec<_> = table.targets().filter_map(|target| target.counters.read(&target.name)).collect();
        routes.extend(self.shared.unrouted.read(""));
        routes.sort_by(|a, b| a.route.cmp(&b.route));
        let listeners = lock(&self.listeners);
        problems.extend(listeners.iter().filter_map(Listener::problem));
        let listening = listeners.iter().map(|listener| listener.address).collect();
        let log_dropped_at = self.log.as_ref().and_then(|(queue, _)| queue.dropped_at());
        IngressStatus { listening, problems, connections: connections as u64, routes, log_dropped_at }
    }

    /// The counters of all canaries, and the requests of the routes if a period has ended.
    pub fn traffic(&self) -> TrafficReport {
        let table = self.shared.table.load_full();
        TrafficReport { canaries: table.canary_counts(), period: self.end_period(&table) }
    }

    fn end_period(&self, table: &Table) -> Option<RoutePeriod> {
        let (mut start, now) = (lock(&self.period_start), Instant::now());
        let span = now.duration_since(*start);
        if span < self.shared.limits.report_period {
            return None;
        }
        *start = now;
        let mut routes: Vec<_> = table.targets().filter_map(|target| target.counters.end_period(&target.name)).collect();
        routes.sort_by_key(|route| Reverse(route.requests));
        routes.truncate(MAX_REPORTED_ROUTES);
        (span <= MAX_REPORT_PERIOD).then(|| RoutePeriod { span: span.into(), routes })
    }

    /// Closes all ports and returns. HTTP/1 connections end after their next response or the idle timeout.
    /// HTTP/2 connections get a graceful GOAWAY. The proxy is drained when its status has no connections.
    pub fn drain(&self) {
        let mut listeners = lock(&self.listeners);
        self.shared.draining.store(true, Relaxed);
        listeners.drain(..).for_each(Listener::finish);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        lock(&self.listeners).clear();
        self.workers.clear();
        if let Some((queue, ended)) = self.log.take() {
            drop(queue);
            let _ = lock(&ended).recv_timeout(LOG_STOP_WAIT);
        }
    }
}
