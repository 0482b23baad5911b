//! Commands in instances of the fake runtime.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use ring_types::InstanceId;
use tokio::sync::mpsc;

use super::FakeRuntime;
use super::script::{FakeCall, FakeExec};
use crate::{ExecEvent, ExecInput, ExecSession, RuntimeError, TerminalSize};

/// Maximum size of one output event.
const MAX_CHUNK: usize = 5_000;

type Events = BoxStream<'static, Result<ExecEvent, RuntimeError>>;

/// Starts a command with the scripted behaviour.
pub(super) async fn session(
    runtime: FakeRuntime,
    instance: InstanceId,
    behaviour: FakeExec,
) -> Result<ExecSession, RuntimeError> {
    let (events, input): (Events, Box<dyn ExecInput>) = match behaviour {
        FakeExec::Unsupported => {
            return Err(RuntimeError::other("the script has no commands"));
        }
        FakeExec::Exits(code, output) => {
            let written = (!output.is_empty()).then(|| Ok(ExecEvent::Stdout(output.into())));
            (stream::iter(written.into_iter().chain([Ok(ExecEvent::Exited(code))])).boxed(), Box::new(NoInput))
        }
        FakeExec::Hangs => (stream::pending().boxed(), Box::new(UnreadInput)),
        FakeExec::Unanswered => std::future::pending().await,
        FakeExec::Echoes => echo(),
        FakeExec::Writes(bytes) => (writes(bytes), Box::new(NoInput)),
    };
    let watched = DropRecorder { runtime, instance, finished: false };
    let events = stream::unfold((events, watched), |(mut events, mut watched)| async move {
        let event = events.next().await;
        watched.finished |= matches!(event, None | Some(Ok(ExecEvent::Exited(_)) | Err(_)));
        event.map(|event| (event, (events, watched)))
    });
    Ok(ExecSession { events: events.boxed(), input })
}

fn writes(bytes: usize) -> Events {
    let digit = |at: usize| b'0' + (at % 10) as u8;
    let pieces = (0..bytes).step_by(MAX_CHUNK).map(move |from| {
        let piece: Vec<u8> = (from..bytes.min(from + MAX_CHUNK)).map(digit).collect();
        Ok(ExecEvent::Stdout(piece.into()))
    });
    stream::iter(pieces.chain([Ok(ExecEvent::Exited(0))])).boxed()
}

fn echo() -> (Events, Box<dyn ExecInput>) {
    let (sender, receiver) = mpsc::channel(1);
    let events = stream::unfold(receiver, |mut receiver| async move {
        let event = receiver.recv().await?;
        Some((Ok(event), receiver))
    });
    (events.boxed(), Box::new(Echo { to: Some(sender) }))
}

/// Records a call when a command is dropped before its end.
struct DropRecorder {
    runtime: FakeRuntime,
    instance: InstanceId,
    finished: bool,
}

impl Drop for DropRecorder {
    fn drop(&mut self) {
        if !self.finished {
            self.runtime.world().calls.push(FakeCall::ExecDropped(self.instance));
            self.runtime.wake(None);
        }
    }
}

/// Input of a command that returns it as output.
struct Echo {
    to: Option<mpsc::Sender<ExecEvent>>,
}

impl Echo {
    async fn send(&mut self, event: ExecEvent) -> Result<(), RuntimeError> {
        let closed = || RuntimeError::other("the input is closed");
        self.to.as_ref().ok_or_else(closed)?.send(event).await.map_err(|_| closed())
    }
}

#[async_trait]
impl ExecInput for Echo {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        self.send(ExecEvent::Stdout(bytes)).await
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        if self.to.is_some() {
            self.send(ExecEvent::Exited(0)).await?;
        }
        self.to = None;
        Ok(())
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        self.send(ExecEvent::Stdout(format!("{} {}\n", size.rows, size.columns).into())).await
    }
}

/// Input of a command that ignores it.
struct NoInput;

#[async_trait]
impl ExecInput for NoInput {
    async fn write(&mut self, _bytes: Bytes) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn resize(&mut self, _size: TerminalSize) -> Result<(), RuntimeError> {
        Ok(())
    }
}

/// Input of a command that never reads it, so that writes wait forever.
struct UnreadInput;

#[async_trait]
impl ExecInput for UnreadInput {
    async fn write(&mut self, _bytes: Bytes) -> Result<(), RuntimeError> {
        std::future::pending().await
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn resize(&mut self, _size: TerminalSize) -> Result<(), RuntimeError> {
        Ok(())
    }
}
