//! The progress and the deadlines of a client connection.

use std::cell::{Cell, OnceCell, RefCell};
use std::io;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::io::AsyncRead;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::exchange::Exchange;
use crate::limits::{CANCEL_PERIOD, HALF_CLOSED_IDLE, LINGER, LINGER_PAUSE, MAX_CANCELS};
use crate::worker::{Tick, Worker};

/// The activity of a connection, with its start.
#[derive(Clone, Copy)]
pub(crate) enum Phase {
    Header(Tick),
    /// The requests have their own deadlines.
    Busy,
    Idle(Tick),
    Tunnel,
    /// One direction of a tunnel has ended. The time is that of the last data.
    HalfClosed(Tick),
    Linger {
        start: Tick,
        input: Tick,
    },
}

pub(crate) struct Client {
    pub(crate) worker: Rc<Worker>,
    pub(crate) task: OnceCell<AbortHandle>,
    pub(crate) phase: Cell<Phase>,
    pub(crate) http2: Cell<bool>,
    /// The requests come from a trusted proxy. A proxy that names a client in a PROXY header is only its transport.
    pub(crate) is_proxy: Cell<bool>,
    /// Some load balancers omit the header in health checks, so only these are answered.
    pub(crate) lacks_proxy_header: Cell<bool>,
    /// The socket has accepted no data since this time.
    pub(crate) blocked: Cell<Option<Tick>>,
    /// Asks an HTTP/2 connection to send GOAWAY.
    pub(crate) go_away: Notify,
    exchanges: RefCell<Vec<Rc<Exchange>>>,
    cancels: Cell<(Tick, u32)>,
}

impl Client {
    pub(crate) fn new(worker: Rc<Worker>) -> Self {
        Self {
            task: OnceCell::new(),
            phase: Cell::new(Phase::Header(worker.now())),
            http2: Cell::new(false),
            is_proxy: Cell::new(false),
            lacks_proxy_header: Cell::new(false),
            blocked: Cell::new(None),
            go_away: Notify::new(),
            exchanges: RefCell::default(),
            cancels: Cell::new((worker.now(), 0)),
            worker,
        }
    }

    pub(crate) fn enter(&self, phase: fn(Tick) -> Phase) {
        self.phase.set(phase(self.worker.now()));
    }

    pub(crate) fn add(&self, exchange: Rc<Exchange>) {
        self.exchanges.borrow_mut().push(exchange);
        self.phase.set(Phase::Busy);
    }

    pub(crate) fn remove(&self, exchange: &Rc<Exchange>) {
        let mut exchanges = self.exchanges.borrow_mut();
        exchanges.retain(|other| !Rc::ptr_eq(other, exchange));
        if exchanges.is_empty() {
            self.enter(Phase::Idle);
        }
    }

    /// Discards the input after the last response. A reset could otherwise destroy the response.
    pub(crate) async fn linger(&self, mut stream: impl AsyncRead + Unpin) -> io::Result<()> {
        let start = self.worker.now();
        self.phase.set(Phase::Linger { start, input: start });
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
    }

    /// Counts a request that ended before its response. Such requests bypass the limit of concurrent streams.
    pub(crate) fn count_cancel(&self) {
        let (since, count) = self.cancels.get();
        let (since, count) = if self.worker.expired(since, CANCEL_PERIOD) { (self.worker.now(), 1) } else { (since, count + 1) };
        self.cancels.set((since, count));
        if count > MAX_CANCELS {
            self.abort();
        }
    }

    pub(crate) fn abort(&self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }

    /// Enforces the deadlines of the connection and its requests.
    pub(crate) fn check(&self) {
        let (worker, limits) = (&self.worker, &self.worker.shared.limits);
        let draining = worker.shared.draining.load(Relaxed);
        let idle_timeout = if self.is_proxy.get() && !draining { limits.proxy_idle_timeout } else { limits.idle_timeout };
        let expired = match (self.phase.get(), self.blocked.get()) {
            (Phase::Tunnel, _) => false,
            (Phase::HalfClosed(since), _) => worker.expired(since, HALF_CLOSED_IDLE),
            (_, Some(since)) => worker.expired(since, limits.body_timeout),
            (Phase::Busy, _) => false,
            (Phase::Header(since), _) => worker.expired(since, limits.header_timeout),
            (Phase::Linger { start, input }, _) => {
                worker.expired(start, LINGER.min(limits.body_timeout)) || worker.expired(input, LINGER_PAUSE)
            }
            (Phase::Idle(since), _) if self.http2.get() => {
                // GOAWAY tells the client which requests it may repeat. The connection is aborted only if the client ignores it.
                if worker.expired(since, idle_timeout) {
                    self.go_away.notify_one();
                }
                worker.expired(since, idle_timeout.saturating_add(limits.header_timeout))
            }
            (Phase::Idle(since), _) => worker.expired(since, idle_timeout),
        };
        if expired {
            self.abort();
        }
        if draining {
            self.go_away.notify_one();
        }
        for exchange in self.exchanges.borrow().iter() {
            exchange.check();
        }
    }
}
