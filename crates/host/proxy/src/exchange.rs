//! The progress and the deadlines of one request with its response, or of one connection of a TCP route.

use std::cell::{Cell, OnceCell, RefCell};
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;
use std::time::Instant;

use http::StatusCode;
use ring_types::ingress::SLOW_RESPONSE;
use tokio::task::AbortHandle;

use crate::access_log::LoggedRequest;
use crate::answer::Failure;
use crate::balance::{Lease, Upstream};
use crate::canary::{Choice, Outcome, Version};
use crate::client::Client;
use crate::forwarded::Peer;
use crate::metrics::Counters;
use crate::proxy::Shared;
use crate::table::Target;
use crate::upload::Upload;
use crate::worker::Tick;

/// The side for which a body waits, and since when.
#[derive(Clone, Copy, Default)]
pub(crate) enum Progress {
    #[default]
    NotStarted,
    Sender(Tick),
    Receiver(Tick),
    Done(Tick),
}

/// One direction.
#[derive(Default)]
pub(crate) struct Flow {
    pub(crate) progress: Cell<Progress>,
    pub(crate) bytes: Cell<u64>,
    /// The sender may pause without a limit.
    pub(crate) is_stream: Cell<bool>,
}

impl Flow {
    pub(crate) fn is_done(&self) -> bool {
        matches!(self.progress.get(), Progress::Done(_))
    }
}

pub(crate) struct Exchange {
    pub(crate) client: Rc<Client>,
    pub(crate) peer: Rc<Peer>,
    pub(crate) started: Instant,
    /// Only an HTTP/2 stream has its own task.
    pub(crate) task: OnceCell<AbortHandle>,
    pub(crate) logged: OnceCell<LoggedRequest>,
    /// See [`crate::escape`].
    pub(crate) escaped: Cell<bool>,
    pub(crate) target: OnceCell<Arc<Target>>,
    pub(crate) choice: Cell<Choice>,
    /// The version of the current attempt. None if its outcome does not count.
    pub(crate) attempt: Cell<Option<Version>>,
    /// For each version, whether it has an outcome.
    counted: [Cell<bool>; 2],
    pub(crate) lease: RefCell<Option<Lease>>,
    /// The number of connections on which the request was sent.
    pub(crate) sends: Cell<u32>,
    /// The instances that have received the request, and closed its connection without a response.
    pub(crate) dropped_by: RefCell<Vec<Arc<Upstream>>>,
    /// The request body. It stays here, so it survives a failed attempt and ends with the exchange.
    pub(crate) body: RefCell<Option<Upload>>,
    pub(crate) body_reader: Cell<Option<Waker>>,
    /// The task that waits for the response header of an instance.
    pub(crate) waiter: RefCell<Option<Waker>>,
    pub(crate) upload: Flow,
    pub(crate) download: Flow,
    pub(crate) status: Cell<Option<StatusCode>>,
    pub(crate) failure: Cell<Option<Failure>>,
    unreachable_since: Cell<Option<Tick>>,
}

impl Exchange {
    pub(crate) fn shared(&self) -> &Shared {
        &self.client.worker.shared
    }

    pub(crate) fn set_target(&self, target: Arc<Target>) {
        self.target.get_or_init(|| target).counters.start();
    }

    pub(crate) fn respond(&self, status: StatusCode) {
        self.status.set(Some(status));
        self.counters().respond(status, self.started.elapsed(), self.sends.get() == 0);
        self.count(if status.is_server_error() { Outcome::ServerError } else { Outcome::Answered });
    }

    /// The failure for the access log. A client that got no instance is not the cause.
    pub(crate) fn error(&self) -> Option<&'static str> {
        let failure = self.failure.get()?;
        let is_unserved = failure == Failure::Cancelled && self.sends.get() == 0 && self.target.get().is_some();
        Some(if is_unserved { "the client left, because no instance accepted a connection in time" } else { failure.message() })
    }

    /// During an upload, the client can be the slow side.
    fn has_waited_long(&self) -> bool {
        let is_sent = self.upload.bytes.get() == 0 || self.upload.is_done();
        is_sent && !matches!(self.upload.progress.get(), Progress::Sender(_)) && self.started.elapsed() >= SLOW_RESPONSE
    }

    /// Counts the first outcome at each version. The retries of a single request could otherwise fail a canary.
    pub(crate) fn count(&self, outcome: Outcome) {
        if let Some(version) = self.attempt.get()
            && let Some(canary) = self.target.get().and_then(|target| target.canary.as_ref())
            && !self.counted[version as usize].replace(true)
        {
            canary.counters.count(version, outcome);
        }
    }

    /// Records the first failure, and interrupts the wait for a response.
    pub(crate) fn fail(&self, failure: Failure) {
        self.failure.set(self.failure.get().or(Some(failure)));
        if let Some(waiter) = self.waiter.take() {
            waiter.wake();
        }
    }

    fn counters(&self) -> &Counters {
        self.target.get().map_or(&self.shared().unrouted, |target| &target.counters)
    }

    /// Enforces the deadlines.
    pub(crate) fn check(&self) {
        if self.uses_former_primary() {
            self.fail(Failure::Unreachable);
            return self.task.get().map_or_else(|| self.client.abort(), AbortHandle::abort);
        }
        let upload = self.stalled(&self.upload, Failure::SlowClient, Failure::Timeout);
        if self.waiter.borrow().is_some() {
            if let Some(failure) = upload.or_else(|| self.late()).or_else(|| self.unreachable()) {
                self.fail(failure);
            }
        } else if self.status.get().is_some()
            && let Some(failure) = upload.or_else(|| self.stalled(&self.download, Failure::Timeout, Failure::SlowClient))
        {
            self.fail(failure);
            self.task.get().map_or_else(|| self.client.abort(), AbortHandle::abort);
        }
    }

    fn stalled(&self, flow: &Flow, sender: Failure, receiver: Failure) -> Option<Failure> {
        let (since, failure) = match flow.progress.get() {
            Progress::Sender(since) if !flow.is_stream.get() => (since, sender),
            Progress::Receiver(since) => (since, receiver),
            _ => return None,
        };
        self.client.worker.expired(since, self.shared().limits.body_timeout).then_some(failure)
    }

    /// Only a running transfer ends this way: a request that waits for its response gets the answer of the former primary.
    fn uses_former_primary(&self) -> bool {
        let lease = self.lease.borrow();
        let is_former = |lease: &&Lease| lease.0.backend.is_primary && lease.0.is_removed() && self.waiter.borrow().is_none();
        let Some(Lease(former)) = lease.as_ref().filter(is_former) else { return false };
        let table = self.shared().table.load();
        let current = self.target.get().and_then(|target| table.current(target));
        current
            .is_some_and(|now| now.allowed(self.choice.get()).iter().any(|one| one.backend.instance != former.backend.instance))
    }

    fn late(&self) -> Option<Failure> {
        let Progress::Done(since) = self.upload.progress.get() else { return None };
        self.client.worker.expired(since, self.target.get()?.route.timeout.duration()).then_some(Failure::Timeout)
    }

    /// Without a reachable instance, the cause can be a pause of the tunnel of this node. The request then waits for a while.
    fn unreachable(&self) -> Option<Failure> {
        let (worker, blocks) = (&self.client.worker, self.shared().unreachable.load());
        let since = self.unreachable_since.take().unwrap_or(worker.now());
        if !self.lease.borrow().as_ref()?.0.is_in(&blocks) {
            return None;
        }
        self.unreachable_since.set(Some(since));
        let table = self.shared().table.load();
        let allowed = table.current(self.target.get()?).map_or_default(|now| now.allowed(self.choice.get()));
        let other = allowed.iter().any(|one| !one.is_in(&blocks));
        (other || worker.expired(since, self.shared().limits.backend_wait)).then_some(Failure::Unreachable)
    }
}

/// Owns an exchange. Dropping it ends, counts and logs the exchange.
pub(crate) struct Active(Rc<Exchange>);

impl Active {
    pub(crate) fn new(client: Rc<Client>, peer: Rc<Peer>) -> Self {
        let exchange = Rc::new(Exchange {
            client,
            peer,
            started: Instant::now(),
            task: OnceCell::new(),
            logged: OnceCell::new(),
            escaped: Cell::default(),
            target: OnceCell::new(),
            choice: Cell::default(),
            attempt: Cell::default(),
            counted: Default::default(),
            lease: RefCell::default(),
            sends: Cell::default(),
            dropped_by: RefCell::default(),
            body: RefCell::default(),
            body_reader: Cell::default(),
            waiter: RefCell::default(),
            upload: Flow::default(),
            download: Flow::default(),
            status: Cell::default(),
            failure: Cell::default(),
            unreachable_since: Cell::default(),
        });
        exchange.client.add(exchange.clone());
        Self(exchange)
    }

    /// Counts and logs a request that the proxy could not parse.
    pub(crate) fn reject(self, request: LoggedRequest, failure: Failure) {
        let _ = self.logged.set(request);
        self.fail(failure);
        if failure != Failure::Cancelled {
            self.respond(failure.status());
        }
    }
}

impl Deref for Active {
    type Target = Rc<Exchange>;

    fn deref(&self) -> &Rc<Exchange> {
        &self.0
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        self.client.remove(self);
        let is_tcp = self.target.get().is_some_and(|target| target.route.listen.is_some());
        if !is_tcp && (self.status.get().is_none() || self.failure.get() == Some(Failure::BadBody)) {
            self.fail(Failure::Cancelled);
            self.client.count_cancel();
            if self.status.get().is_none() && self.has_waited_long() {
                self.counters().abandon();
            }
        }
        if self.target.get().is_none() {
            self.counters().start();
        }
        self.counters().end(self.failure.get().is_some_and(Failure::is_server_error));
        if let Some(log) = &self.client.worker.log {
            log.borrow_mut().add(self);
        }
        self.lease.take();
        self.body.take();
        if let Some(reader) = self.body_reader.take() {
            reader.wake();
        }
    }
}
