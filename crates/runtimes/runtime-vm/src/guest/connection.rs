//! Connects to a guest. The runtime listens, and the guest connects and reconnects.

use std::io;
use std::path::{Path, PathBuf};

use ring_guest::{Decoder, ToGuest, ToHost, encode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::host::files::remove_file;

/// Capacity of the queue for messages from a guest.
const INCOMING_QUEUE: usize = 64;

/// Capacity of the queue for messages to a guest. If the queue is full, the guest no longer reads, and the connection is closed.
const OUTGOING_QUEUE: usize = 4096;

/// Maximum size of one read in bytes.
const READ_SIZE: usize = 64 * 1024;

/// Listener for a guest, and the current connection.
pub(crate) struct GuestConnection {
    listener: UnixListener,
    connection: Option<Connection>,
}

/// Event on the connection to a guest.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum GuestEvent {
    /// A guest connected. This replaces an earlier connection.
    Connected,
    /// The guest sent a message.
    Message(ToHost),
    /// The guest disconnected or sent an invalid message.
    Disconnected,
}

struct Connection {
    incoming: mpsc::Receiver<ToHost>,
    outgoing: mpsc::Sender<Vec<u8>>,
    /// The tasks end with the connection.
    tasks: JoinSet<()>,
}

/// Returns the socket to which the VMM connects when the guest uses the vsock port of ring.
pub(crate) fn socket_path(vsock: &Path) -> PathBuf {
    let mut path = vsock.as_os_str().to_owned();
    path.push(format!("_{}", ring_guest::VSOCK_PORT));
    path.into()
}

impl GuestConnection {
    /// Listens for the guest with this vsock. Earlier listeners receive no further connections.
    pub(crate) fn listen(vsock: &Path) -> io::Result<Self> {
        let path = socket_path(vsock);
        remove_file(&path)?;
        Ok(Self { listener: UnixListener::bind(path)?, connection: None })
    }

    /// Returns the next event. Dropping the future loses no event.
    pub(crate) async fn next_event(&mut self) -> GuestEvent {
        let Self { listener, connection } = self;
        loop {
            let receive = async {
                match connection {
                    Some(connection) => connection.incoming.recv().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                // The remaining messages of a connection come before a new connection.
                biased;
                message = receive => {
                    if let Some(message) = message {
                        return GuestEvent::Message(message);
                    }
                    *connection = None;
                    return GuestEvent::Disconnected;
                }
                accepted = listener.accept() => if let Ok((stream, _)) = accepted {
                    *connection = Some(Connection::new(stream));
                    return GuestEvent::Connected;
                },
            }
        }
    }

    /// Sends a message if the guest is connected. Disconnects if the queue is full.
    pub(crate) fn send(&mut self, message: &ToGuest) {
        let Some(connection) = &self.connection else { return };
        let sent = encode(message).map(|bytes| connection.outgoing.try_send(bytes));
        if !matches!(sent, Ok(Ok(()))) {
            tracing::warn!("disconnecting a guest: its message queue is full, or a message is too large");
            self.disconnect();
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Closes the connection. [`GuestEvent::Disconnected`] follows after the received messages.
    pub(crate) fn disconnect(&mut self) {
        if let Some(connection) = &mut self.connection {
            connection.incoming.close();
            connection.tasks.abort_all();
        }
    }
}

impl Connection {
    fn new(stream: UnixStream) -> Self {
        let (reader, writer) = stream.into_split();
        let (incoming_sender, incoming) = mpsc::channel(INCOMING_QUEUE);
        let (outgoing, outgoing_receiver) = mpsc::channel(OUTGOING_QUEUE);
        let mut tasks = JoinSet::new();
        tasks.spawn(read(reader, incoming_sender));
        tasks.spawn(write(writer, outgoing_receiver));
        Self { incoming, outgoing, tasks }
    }
}

async fn read(mut from: OwnedReadHalf, incoming_sender: mpsc::Sender<ToHost>) {
    let mut decoder = Decoder::default();
    let mut piece = vec![0; READ_SIZE];
    while let Ok(read) = from.read(&mut piece).await {
        if read == 0 {
            return;
        }
        decoder.push(&piece[..read]);
        loop {
            match decoder.next() {
                Ok(Some(message)) => {
                    if incoming_sender.send(message).await.is_err() {
                        return;
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    tracing::warn!(%error, "disconnecting a guest: invalid message");
                    return;
                }
            }
        }
    }
}

async fn write(mut to: OwnedWriteHalf, mut outgoing_receiver: mpsc::Receiver<Vec<u8>>) {
    while let Some(bytes) = outgoing_receiver.recv().await {
        if to.write_all(&bytes).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use ring_guest::{Hello, Welcome, WorkloadState, read_frame, write_frame};

    use super::*;

    fn hello(boot: &str) -> ToHost {
        ToHost::Hello(Hello { version: 1, boot: boot.to_owned(), state: WorkloadState::Waiting })
    }

    #[tokio::test]
    async fn the_newest_guest_connection_is_used() {
        let dir = tempfile::tempdir().unwrap();
        let vsock = dir.path().join("vsock");
        let mut link = GuestConnection::listen(&vsock).unwrap();
        let dial = || std::os::unix::net::UnixStream::connect(socket_path(&vsock)).unwrap();
        let mut first = dial();
        write_frame(&mut first, &hello("a")).unwrap();
        assert_eq!(link.next_event().await, GuestEvent::Connected);
        assert_eq!(link.next_event().await, GuestEvent::Message(hello("a")));
        let mut second = dial();
        write_frame(&mut second, &hello("b")).unwrap();
        assert_eq!(link.next_event().await, GuestEvent::Connected);
        assert_eq!(link.next_event().await, GuestEvent::Message(hello("b")));
        let welcome = ToGuest::Welcome(Welcome { version: 1, offset: 3 });
        link.send(&welcome);
        let told = tokio::task::spawn_blocking(move || (read_frame::<ToGuest>(&mut second), second)).await.unwrap();
        assert_eq!(told.0.unwrap(), Some(welcome));
        drop(told.1);
        assert_eq!(link.next_event().await, GuestEvent::Disconnected);
        assert!(!link.is_connected());
    }

    #[tokio::test]
    async fn an_invalid_message_closes_only_the_connection() {
        let dir = tempfile::tempdir().unwrap();
        let vsock = dir.path().join("vsock");
        drop(GuestConnection::listen(&vsock).unwrap());
        let mut link = GuestConnection::listen(&vsock).unwrap();
        let mut bad = std::os::unix::net::UnixStream::connect(socket_path(&vsock)).unwrap();
        io::Write::write_all(&mut bad, &[255; 64]).unwrap();
        assert_eq!(link.next_event().await, GuestEvent::Connected);
        assert_eq!(link.next_event().await, GuestEvent::Disconnected);
        let mut good = std::os::unix::net::UnixStream::connect(socket_path(&vsock)).unwrap();
        write_frame(&mut good, &hello("c")).unwrap();
        assert_eq!(link.next_event().await, GuestEvent::Connected);
        assert_eq!(link.next_event().await, GuestEvent::Message(hello("c")));
    }
}
