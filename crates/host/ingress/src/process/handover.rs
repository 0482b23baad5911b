//! Passes the view and the ports to a successor, and later updates back to the predecessors.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::TcpListener;
use std::os::fd::AsFd;
use std::sync::Arc;

use ring_daemon::{Connection, Feed, Watchdog};
use ring_types::ingress::{IngressUpdate, IngressView};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::Signal;
use tokio::io::Interest;
use tokio_util::task::AbortOnDropHandle;

use crate::protocol::{Hello, Request, WATCHDOG};

/// The descriptors in one message. Linux accepts 253. The number is part of the protocol.
const BATCH: usize = 64;
/// A predecessor that hangs delays no new connection, so it gets more time.
const PREDECESSOR: Watchdog = Watchdog { seconds: 60, ..WATCHDOG };

/// Answers [`Request::Handover`].
pub(super) async fn give(connection: &mut Connection, view: IngressUpdate, sockets: Vec<Arc<TcpListener>>) -> io::Result<()> {
    connection.send(&(view, sockets.len())).await?;
    for batch in sockets.chunks(BATCH) {
        // The successor requests each batch. Otherwise, its buffer for frames could consume the message.
        connection.receive::<()>().await?;
        let stream = connection.stream();
        stream.async_io(Interest::WRITABLE, || send_batch(stream, batch)).await?;
    }
    Ok(())
}

/// Requests the view and the ports on a new connection.
pub(super) async fn take(connection: &mut Connection) -> io::Result<(IngressUpdate, Vec<TcpListener>)> {
    connection.receive::<Hello>().await?;
    connection.send(&Request::Handover).await?;
    let (view, count) = connection.receive::<(IngressUpdate, usize)>().await?;
    let mut sockets = Vec::new();
    for _ in 0..count.div_ceil(BATCH) {
        connection.send(&()).await?;
        let stream = connection.stream();
        sockets.extend(stream.async_io(Interest::READABLE, || receive_batch(stream)).await?);
    }
    if sockets.len() != count {
        return Err(io::Error::other(format!("received only {} of {count} ports; check the limit of open files", sockets.len())));
    }
    Ok((view, sockets))
}

fn send_batch(stream: impl AsFd, batch: &[Arc<TcpListener>]) -> io::Result<usize> {
    let descriptors: Vec<_> = batch.iter().map(AsFd::as_fd).collect();
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    Ok(sendmsg(stream, &[IoSlice::new(&[0])], &mut control, SendFlags::NOSIGNAL)?)
}

fn receive_batch(stream: impl AsFd) -> io::Result<Vec<TcpListener>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(BATCH))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(stream, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let mut sockets = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(descriptors) = message {
            sockets.extend(descriptors.map(TcpListener::from));
        }
    }
    Ok(sockets)
}

/// An older process that drains.
pub(super) struct Predecessor {
    pub(super) feed: Arc<Feed<IngressView>>,
    pub(super) task: AbortOnDropHandle<()>,
}

/// Tells a process to drain, and forwards updates until it ends. `greeted` means that its [`Hello`] was read.
pub(super) fn retire(mut connection: Connection, greeted: bool) -> Predecessor {
    let feed = Arc::new(Feed::<IngressView>::default());
    let updates = feed.clone();
    let task = tokio::spawn(async move {
        let requested = PREDECESSOR.limit(request_drain(&mut connection, greeted)).await;
        let error = match requested {
            Ok(()) => updates.send(&mut connection, Request::Update, Request::Drain, PREDECESSOR).await,
            Err(error) => error,
        };
        if error.kind() == io::ErrorKind::TimedOut {
            tracing::warn!("killing an older ingress process, because it does not answer");
            let _ = connection.signal(Signal::KILL);
        }
    });
    Predecessor { feed, task: AbortOnDropHandle::new(task) }
}

async fn request_drain(connection: &mut Connection, greeted: bool) -> io::Result<()> {
    connection.send(&Request::Drain).await?;
    if !greeted {
        connection.receive::<Hello>().await?;
    }
    connection.receive().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn more_ports_than_one_message_can_carry_are_passed() {
        let (old, new) = tokio::net::UnixStream::pair().unwrap();
        let (mut old, mut new) = (Connection::new(old), Connection::new(new));
        let socket = Arc::new(TcpListener::bind("127.0.0.1:0").unwrap());
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            old.send(&Hello { identity: String::new(), draining: false }).await.unwrap();
            old.receive::<Request>().await.unwrap();
            give(&mut old, IngressView::default().to_update(), vec![socket; 300]).await.unwrap();
        });
        let (view, sockets) = WATCHDOG.limit(take(&mut new)).await.unwrap();
        assert!(view.complete);
        assert_eq!(sockets.iter().filter(|socket| socket.local_addr().unwrap() == address).count(), 300);
    }
}
