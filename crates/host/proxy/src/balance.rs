//! Selects a version and its instance, and another one after a failure.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::time::Instant;

use ring_types::ingress::{Backend, IpNet};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::answer::Failure;
use crate::canary::{Choice, Outcome, Version};
use crate::exchange::Exchange;
use crate::instance_tls::{Connector, TlsFault, Verifier};
use crate::limits::{AVOID_FAILED, MAX_COMPARED, RETRY_PAUSE};
use crate::socket;
use crate::table::Target;
use crate::transport::Transport;

/// A backend of one route, with its load on all threads.
pub(crate) struct Upstream {
    /// Never used again, unlike the address.
    pub(crate) id: u64,
    pub(crate) backend: Backend,
    pub(crate) instance: String,
    pub(crate) tls: Option<Connector>,
    active: AtomicU64,
    /// Milliseconds since the start of the proxy.
    avoid_until: AtomicU64,
    removed: AtomicBool,
}

impl Upstream {
    pub(crate) fn new(backend: Backend, verifier: Option<Verifier>) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let (id, instance) = (NEXT_ID.fetch_add(1, Relaxed), backend.instance.to_string());
        let tls = verifier.map(|verifier| Connector::new(verifier, backend.protocol));
        Self { id, backend, instance, tls, active: 0.into(), avoid_until: 0.into(), removed: false.into() }
    }

    pub(crate) fn remove(&self) {
        self.removed.store(true, SeqCst);
    }

    /// A request takes its lease before it checks for a removal. So a removed instance that is not active gets no further request.
    pub(crate) fn is_active(&self) -> bool {
        self.active.load(SeqCst) > 0
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(SeqCst)
    }

    pub(crate) fn is_in(&self, blocks: &[IpNet]) -> bool {
        blocks.iter().any(|block| block.contains(&self.backend.address.ip()))
    }
}

/// Counts as one request in the load of an instance.
pub(crate) struct Lease(pub(crate) Arc<Upstream>);

impl Drop for Lease {
    fn drop(&mut self) {
        self.0.active.fetch_sub(1, Relaxed);
    }
}

/// The attempts of one request or TCP connection.
pub(crate) struct Search<'a> {
    exchange: &'a Exchange,
    target: Arc<Target>,
    repeated: bool,
    /// The instances that have failed since the last pause.
    failed: Vec<u64>,
    first_failure: Option<Instant>,
    /// The last failed handshake.
    tls_fault: Option<TlsFault>,
    /// The entries of `failed` that a pause would not cure.
    lasting: usize,
}

impl<'a> Search<'a> {
    pub(crate) fn new(exchange: &'a Exchange, target: Arc<Target>) -> Self {
        Self { exchange, target, repeated: false, failed: Vec::new(), first_failure: None, tls_fault: None, lasting: 0 }
    }

    /// The instance for the next attempt.
    pub(crate) async fn next(&mut self) -> Result<Arc<Upstream>, Failure> {
        let (shared, choice) = (self.exchange.shared(), self.exchange.choice.get());
        let is_over = |since: Instant| since.elapsed() >= shared.limits.backend_wait;
        loop {
            let mut now = self.exchange.started;
            if std::mem::replace(&mut self.repeated, true) {
                now = Instant::now();
                // An update can have replaced the instances since the last attempt, so each further one reads the current table.
                self.target = shared.table.load().current(&self.target).cloned().ok_or(Failure::NoInstance)?;
                if choice == Choice::OnlyCanary && !self.has_first_canary() {
                    return Err(Failure::NoInstance);
                }
                if is_over(*self.first_failure.get_or_insert(now)) {
                    return Err(if self.target.allowed(choice).is_empty() { Failure::NoInstance } else { self.failure() });
                }
            }
            match self.select(choice, now) {
                Some((version, upstream)) if !self.failed.contains(&upstream.id) => {
                    self.exchange.attempt.set(self.is_compared().then_some(version));
                    let leased = self.lease(upstream);
                    if leased.is_removed() {
                        continue;
                    }
                    return Ok(leased);
                }
                // A route that has just lost its last instance may get a new one soon, so the request waits for it.
                None if self.target.emptied.is_none_or(is_over) => return Err(Failure::NoInstance),
                Some(_) if self.lasting == self.failed.len() => return Err(self.failure()),
                _ => self.failed.clear(),
            }
            self.lasting = 0;
            Box::pin(sleep(RETRY_PAUSE)).await;
        }
    }

    /// Makes an instance that of the current attempt.
    pub(crate) fn lease(&self, upstream: &Arc<Upstream>) -> Arc<Upstream> {
        upstream.active.fetch_add(1, SeqCst);
        self.exchange.lease.replace(Some(Lease(upstream.clone())));
        upstream.clone()
    }

    /// Whether the request may have ended all other instances of this version. It must then spare this one.
    pub(crate) fn is_last(&self, upstream: &Upstream) -> bool {
        let dropped = self.exchange.dropped_by.borrow();
        let is_suspect = |one: &Upstream| dropped.iter().any(|other| other.id == one.id);
        if dropped.is_empty() || is_suspect(upstream) {
            return false;
        }
        let of = |version| self.target.instances(version).0;
        let has = |all: &[Arc<Upstream>]| all.iter().any(|one| one.id == upstream.id);
        let (own, other) =
            if has(of(Version::Canary)) { (Version::Canary, Version::Stable) } else { (Version::Stable, Version::Canary) };
        // The other version has other code, so its crash says nothing about this one.
        let is_foreign = dropped.iter().all(|one| of(other).iter().any(|other| other.id == one.id));
        !is_foreign && of(own).iter().all(|one| one.id == upstream.id || is_suspect(one) || self.failed.contains(&one.id))
    }

    fn failure(&self) -> Failure {
        self.tls_fault.map_or(Failure::Connect, Failure::Tls)
    }

    /// Whether the route still has the canary that it had at the start of the request.
    fn has_first_canary(&self) -> bool {
        self.exchange.target.get().is_some_and(|first| first.canary_id() == self.target.canary_id())
    }

    /// Outcomes count only while the canary has an instance, so that both versions are compared over the same time.
    fn is_compared(&self) -> bool {
        !self.target.instances(Version::Canary).0.is_empty() && self.has_first_canary()
    }

    /// The load does not decide between versions, because a version that fails quickly would attract more requests.
    fn select(&self, choice: Choice, now: Instant) -> Option<(Version, &Arc<Upstream>)> {
        let best_of = |version| Some((version, self.select_in(version, now)?));
        let (preferred, other) = self.target.versions(choice);
        let best = best_of(preferred);
        let Some(other) = other else { return best };
        let unreachable = self.exchange.shared().unreachable.load();
        // The failure of an earlier request is no fault here. Otherwise, a broken canary would get too few requests to fail.
        let faults = |(_, one): &(Version, &Arc<Upstream>)| [one.is_in(&unreachable), self.failed.contains(&one.id)];
        if best.is_some_and(|best| !faults(&best).contains(&true)) {
            return best;
        }
        best.into_iter().chain(best_of(other)).min_by_key(faults)
    }

    fn select_in(&self, version: Version, now: Instant) -> Option<&Arc<Upstream>> {
        let (all, turn) = self.target.instances(version);
        if all.len() < 2 {
            return all.first();
        }
        let (now, unreachable) = (self.millis(now), self.exchange.shared().unreachable.load());
        let faults =
            |one: &Upstream| [one.is_in(&unreachable), self.failed.contains(&one.id), one.avoid_until.load(Relaxed) > now];
        // Arrays compare in order: an unreachable host is the worst fault, and the load decides only between equal faults.
        let rank = |one: &&Arc<Upstream>| (faults(one), one.active.load(Relaxed));
        if all.len() > MAX_COMPARED {
            // The better of two random instances balances the load almost as well as the best of all, at a constant cost.
            let first = rand::random_range(0..all.len());
            let second = (first + rand::random_range(1..all.len())) % all.len();
            let best = std::cmp::min_by_key(&all[first], &all[second], rank);
            if !faults(best).contains(&true) {
                return Some(best);
            }
        }
        // `min_by_key` returns the first of equal instances, so a rotating start gives them requests in turn.
        let (before, after) = all.split_at(turn.fetch_add(1, Relaxed) % all.len());
        after.iter().chain(before).min_by_key(rank)
    }

    fn millis(&self, time: Instant) -> u64 {
        time.duration_since(self.exchange.shared().started).as_millis() as u64
    }

    /// Makes all requests prefer other instances for a short time. The failure counts even if a retry succeeds.
    pub(crate) fn avoid(&mut self, upstream: &Upstream) {
        self.exchange.count(Outcome::FailedConnection);
        upstream.avoid_until.store(self.millis(Instant::now() + AVOID_FAILED), Relaxed);
        self.failed.push(upstream.id);
    }

    /// Adds TLS if the instance uses it. None if the handshake failed, or the instance has left the route during it.
    pub(crate) async fn secure(&mut self, upstream: &Upstream, stream: TcpStream) -> Option<Transport> {
        let Some(tls) = &upstream.tls else { return Some(Transport::Plain(stream)) };
        let (started, limit) = (Instant::now(), self.exchange.shared().limits.handshake_timeout);
        match Box::pin(timeout(limit, tls.handshake(stream, &upstream.backend))).await.unwrap_or(Err(TlsFault::Late)) {
            Ok(transport) => (!upstream.is_removed()).then_some(transport),
            Err(fault) => {
                self.tls_fault = Some(fault);
                self.lasting += usize::from(fault.is_lasting());
                self.first_failure.get_or_insert(started);
                self.avoid(upstream);
                None
            }
        }
    }

    /// None if the attempt failed, or the instance has left the route during the attempt.
    pub(crate) async fn connect(&mut self, upstream: &Upstream) -> Option<TcpStream> {
        let (started, address) = (Instant::now(), upstream.backend.address);
        let result = timeout(self.exchange.shared().limits.connect_timeout, TcpStream::connect(address)).await;
        match result.unwrap_or_else(|late| Err(late.into())).and_then(|stream| socket::configure(&stream).map(|()| stream)) {
            Ok(stream) => (!upstream.is_removed()).then_some(stream),
            Err(error) => {
                tracing::debug!(%address, %error, "cannot connect to an instance");
                self.first_failure.get_or_insert(started);
                self.avoid(upstream);
                None
            }
        }
    }
}
