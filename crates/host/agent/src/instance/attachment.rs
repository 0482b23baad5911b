//! The connection between an attached job and its client.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use ring_runtime::{ExecEvent, ExecInput, ExecSession, RuntimeError, TerminalSize};
use tokio::sync::{Mutex, oneshot};

use crate::instance::mailbox::Mailbox;

type Events = BoxStream<'static, Result<ExecEvent, RuntimeError>>;
type SharedInput = Arc<Mutex<Box<dyn ExecInput>>>;

/// The part of the connection that belongs to the task of the instance.
pub(crate) struct Attachment {
    /// It stays open without the client, because a closed terminal would end the program before its stop signal.
    _input: SharedInput,
    exit: oneshot::Sender<Result<i32, RuntimeError>>,
}

impl Attachment {
    /// Returns the session of the client too. When it is dropped, the mailbox gets `client_lost`.
    pub(crate) fn new(ExecSession { events, input }: ExecSession, mailbox: Arc<Mailbox>) -> (Self, ExecSession) {
        let (input, (exit, code)) = (Arc::new(Mutex::new(input)), oneshot::channel());
        let output = Output { events: Some(events) };
        let output = stream::unfold(output, |mut output| async { Some((output.next().await?, output)) });
        let end = stream::once(async {
            code.await.unwrap_or_else(|_| Err(RuntimeError::other("the job was removed from its node"))).map(ExecEvent::Exited)
        });
        let session = ExecSession { events: output.chain(end).boxed(), input: Box::new(Input(Arc::clone(&input), mailbox)) };
        (Self { _input: input, exit }, session)
    }

    /// The client gets the result after the output.
    pub(crate) fn finish(self, result: Result<i32, RuntimeError>) {
        let _ = self.exit.send(result);
    }
}

struct Output {
    /// None after its end.
    events: Option<Events>,
}

impl Output {
    async fn next(&mut self) -> Option<Result<ExecEvent, RuntimeError>> {
        let event = self.events.as_mut()?.next().await;
        self.events.take_if(|_| event.is_none());
        event
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // A program that writes to a full pipe could not react to its stop signal.
        if let Some((events, tokio)) = self.events.take().zip(tokio::runtime::Handle::try_current().ok()) {
            tokio.spawn(events.count());
        }
    }
}

struct Input(SharedInput, Arc<Mailbox>);

impl Drop for Input {
    fn drop(&mut self) {
        self.1.put(|update| (update.client_lost, update.inspect) = (true, true));
    }
}

#[async_trait]
impl ExecInput for Input {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        self.0.lock().await.write(bytes).await
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        self.0.lock().await.close().await
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        self.0.lock().await.resize(size).await
    }
}
