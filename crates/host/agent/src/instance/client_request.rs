//! A client that waits for the start of its attached job.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self};
use futures::{StreamExt as _, TryStreamExt as _};
use ring_runtime::{ExecInput, ExecSession, RuntimeError, TerminalSize};
use tokio::sync::oneshot;

/// A client that waits for the start of the job.
pub(crate) struct ClientRequest {
    pub(crate) terminal: Option<TerminalSize>,
    pub(crate) reply: oneshot::Sender<Result<ExecSession, RuntimeError>>,
}

impl ClientRequest {
    /// The session exists at once and waits for the reply, because a start can take longer than a control node waits.
    pub(crate) fn new(terminal: Option<TerminalSize>) -> (Self, ExecSession) {
        let ((reply, answer), (connect, connected)) = (oneshot::channel(), oneshot::channel());
        let events = stream::once(async {
            let gone = |_| Err(RuntimeError::other("the job does not wait for a client"));
            let session: ExecSession = answer.await.unwrap_or_else(gone)?;
            let _ = connect.send(session.input);
            Ok::<_, RuntimeError>(session.events)
        });
        let input = Box::new(LateInput { connected: Some(connected), input: None });
        (Self { terminal, reply }, ExecSession { events: events.try_flatten().boxed(), input })
    }
}

pub(super) struct LateInput {
    connected: Option<oneshot::Receiver<Box<dyn ExecInput>>>,
    pub(super) input: Option<Box<dyn ExecInput>>,
}

impl LateInput {
    async fn get(&mut self) -> Result<&mut Box<dyn ExecInput>, RuntimeError> {
        if let Some(connected) = self.connected.take() {
            self.input = connected.await.ok();
        }
        self.input.as_mut().ok_or_else(|| RuntimeError::other("the job has not started"))
    }
}

#[async_trait]
impl ExecInput for LateInput {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        self.get().await?.write(bytes).await
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        self.get().await?.close().await
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        self.get().await?.resize(size).await
    }
}
