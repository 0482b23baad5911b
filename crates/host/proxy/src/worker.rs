//! A thread for connections, with its clock.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{io, thread};

use http::HeaderValue;
use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{LocalSet, spawn_local};
use tokio_util::sync::CancellationToken;

use crate::access_log::{LogBuffer, LogQueue};
use crate::client::Client;
use crate::connection;
use crate::limits::TICK;
use crate::listener::Accepted;
use crate::pool::Pool;
use crate::proxy::Shared;

/// The handle of a thread. Dropping it ends the thread.
pub(crate) struct WorkerThread {
    pub(crate) runtime: Handle,
    pub(crate) queue: UnboundedSender<Accepted>,
    stop: CancellationToken,
    thread: Option<thread::JoinHandle<()>>,
}

impl WorkerThread {
    pub(crate) fn start(index: usize, shared: Arc<Shared>, log: Option<LogQueue>) -> io::Result<Self> {
        let (queue, accepted) = unbounded_channel();
        let (report, started) = std::sync::mpsc::channel();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let thread = thread::Builder::new().name(format!("proxy-{index}")).spawn(move || {
            let runtime = match ring_support::threads::runtime(&mut Builder::new_current_thread()) {
                Ok(runtime) => runtime,
                Err(error) => return drop(report.send(Err(error))),
            };
            let _ = report.send(Ok(runtime.handle().clone()));
            let _runtime = runtime.enter();
            let log = log.map(|queue| RefCell::new(LogBuffer::new(queue)));
            let worker = Rc::new(Worker {
                shared,
                log,
                pool: Pool::default(),
                now: Cell::default(),
                date: RefCell::default(),
                clients: RefCell::default(),
            });
            let tasks = LocalSet::new();
            tasks.spawn_local(worker.clone().tick());
            tasks.spawn_local(worker.receive(accepted));
            tasks.block_on(&runtime, stopped.cancelled());
        })?;
        Ok(Self { runtime: started.recv().map_err(io::Error::other)??, queue, stop, thread: Some(thread) })
    }
}

impl Drop for WorkerThread {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// A time on the clock of a thread. The clock counts ticks, so a pause of the process causes no timeouts.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tick(u32);

/// The data of one thread.
pub(crate) struct Worker {
    pub(crate) shared: Arc<Shared>,
    pub(crate) pool: Pool,
    pub(crate) log: Option<RefCell<LogBuffer>>,
    now: Cell<Tick>,
    date: RefCell<Option<HeaderValue>>,
    clients: RefCell<Vec<Weak<Client>>>,
}

impl Worker {
    pub(crate) fn now(&self) -> Tick {
        self.now.get()
    }

    /// The value of the field `Date` in this tick.
    pub(crate) fn date(&self) -> HeaderValue {
        let format = || httpdate::fmt_http_date(SystemTime::now()).try_into().unwrap_or(HeaderValue::from_static(""));
        self.date.borrow_mut().get_or_insert_with(format).clone()
    }

    /// Whether at least `limit` has passed. The first tick does not count, because a part of it was before `since`.
    pub(crate) fn expired(&self, since: Tick, limit: Duration) -> bool {
        TICK * self.now().0.wrapping_sub(since.0).saturating_sub(1) >= limit
    }

    async fn receive(self: Rc<Self>, mut queue: UnboundedReceiver<Accepted>) {
        while let Some(accepted) = queue.recv().await {
            let client = Rc::new(Client::new(self.clone()));
            self.clients.borrow_mut().push(Rc::downgrade(&client));
            let _ = client.task.set(spawn_local(connection::serve(client.clone(), accepted)).abort_handle());
        }
    }

    async fn tick(self: Rc<Self>) {
        loop {
            tokio::time::sleep(TICK).await;
            self.now.set(Tick(self.now().0.wrapping_add(1)));
            self.clients.borrow_mut().retain(|client| client.upgrade().inspect(|client| client.check()).is_some());
            self.date.take();
            self.pool.sweep();
            if let Some(log) = &self.log {
                log.borrow_mut().flush();
            }
        }
    }
}
