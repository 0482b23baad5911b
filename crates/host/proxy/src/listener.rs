//! Accepts connections and distributes them to the threads in turn.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use ring_support::lock;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinHandle;

use crate::admission::Permit;
use crate::limits::ACCEPT_PAUSE;
use crate::proxy::Shared;
use crate::worker::WorkerThread;

/// The most connections that a port accepts when it closes, so that a flood cannot keep it open. Linux queues this many by default.
const LAST_CONNECTIONS: usize = 4096;

/// The purpose of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ListenerKind {
    /// HTTP without TLS.
    Http,
    /// HTTP with TLS.
    Https,
    /// The TCP route with this key.
    Tcp(u16),
}

/// A connection on its way to a thread.
pub(crate) struct Accepted {
    pub(crate) stream: TcpStream,
    pub(crate) peer: SocketAddr,
    pub(crate) kind: ListenerKind,
    pub(crate) permit: Permit,
}

/// An open port. After its drop, the descriptor is closed and all accepted connections are counted.
pub(crate) struct Listener {
    pub(crate) kind: ListenerKind,
    pub(crate) address: SocketAddr,
    acceptor: Arc<Mutex<Acceptor>>,
    task: JoinHandle<()>,
}

struct Acceptor {
    socket: Option<tokio::net::TcpListener>,
    kind: ListenerKind,
    shared: Arc<Shared>,
    queues: Vec<UnboundedSender<Accepted>>,
    turn: usize,
    error: Option<io::Error>,
}

impl Listener {
    pub(crate) fn start(
        kind: ListenerKind,
        socket: TcpListener,
        shared: Arc<Shared>,
        workers: &[WorkerThread],
    ) -> io::Result<Self> {
        let address = socket.local_addr()?;
        socket.set_nonblocking(true)?;
        let _runtime = workers[0].runtime.enter();
        let socket = Some(tokio::net::TcpListener::from_std(socket)?);
        let queues = workers.iter().map(|worker| worker.queue.clone()).collect();
        let acceptor = Arc::new(Mutex::new(Acceptor { socket, kind, shared, queues, turn: 0, error: None }));
        Ok(Self { kind, address, task: tokio::spawn(run(acceptor.clone())), acceptor })
    }

    pub(crate) fn problem(&self) -> Option<String> {
        let describe = |error| format!("cannot accept connections on {}: {error}; check the limit of open files", self.address);
        let acceptor = lock(&self.acceptor);
        acceptor.error.as_ref().map(ToString::to_string).map(describe)
    }

    /// Accepts the connections that wait in the kernel, and closes the port. The kernel would reset them, and their clients have
    /// already connected, so they would try no other address.
    pub(crate) fn finish(self) {
        let mut acceptor = lock(&self.acceptor);
        let Some(Ok(socket)) = acceptor.socket.take().map(tokio::net::TcpListener::into_std) else { return };
        // The socket does not block, so an empty queue is an error.
        for (stream, peer) in std::iter::from_fn(|| socket.accept().ok()).take(LAST_CONNECTIONS) {
            if stream.set_nonblocking(true).is_ok() {
                acceptor.distribute(stream, peer);
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        lock(&self.acceptor).socket = None;
        self.task.abort();
    }
}

async fn run(acceptor: Arc<Mutex<Acceptor>>) {
    loop {
        let result = poll_fn(|cx| lock(&acceptor).poll_accept(cx)).await;
        let error = result.err().filter(|error| error.kind() != ErrorKind::ConnectionAborted);
        let failed = error.is_some();
        lock(&acceptor).error = error;
        if failed {
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}

impl Acceptor {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(socket) = &self.socket else { return Poll::Pending };
        let (stream, peer) = ready!(socket.poll_accept(cx))?;
        self.distribute(stream.into_std()?, peer);
        Poll::Ready(Ok(()))
    }

    /// Passes a connection to the next thread, or closes it at a limit.
    fn distribute(&mut self, stream: TcpStream, peer: SocketAddr) {
        if let Some(permit) = Permit::acquire(&self.shared, peer.ip()) {
            self.turn = (self.turn + 1) % self.queues.len();
            let _ = self.queues[self.turn].send(Accepted { stream, peer, kind: self.kind, permit });
        }
    }
}
