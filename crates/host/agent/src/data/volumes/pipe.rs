//! Carries input from a task to a thread. Only an explicit close ends it, so that a broken stream never looks complete.

use std::io::{self, BufRead, Read};

use async_trait::async_trait;
use bytes::{Buf as _, Bytes};
use ring_runtime::{ExecInput, RuntimeError, TerminalSize};
use tokio::sync::mpsc;

/// Number of waiting messages.
const QUEUE: usize = 64;

/// Sends None for the end.
pub(super) struct Feed(mpsc::Sender<Option<Bytes>>);

pub(super) struct Input {
    receiver: mpsc::Receiver<Option<Bytes>>,
    /// None after the end.
    unread: Option<Bytes>,
}

pub(super) fn open() -> (Feed, Input) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    (Feed(sender), Input { receiver, unread: Some(Bytes::new()) })
}

impl Feed {
    async fn send(&self, message: Option<Bytes>) -> Result<(), RuntimeError> {
        self.0.send(message).await.map_err(|_| RuntimeError::other("the input is closed"))
    }
}

#[async_trait]
impl ExecInput for Feed {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        self.send(Some(bytes)).await
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        self.send(None).await
    }

    async fn resize(&mut self, _size: TerminalSize) -> Result<(), RuntimeError> {
        Ok(())
    }
}

impl BufRead for Input {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.as_ref().is_some_and(Bytes::is_empty) {
            self.unread = self.receiver.blocking_recv().ok_or_else(|| io::Error::other("the input broke off"))?;
        }
        Ok(self.unread.as_deref().unwrap_or_default())
    }

    fn consume(&mut self, length: usize) {
        if let Some(unread) = &mut self.unread {
            unread.advance(length);
        }
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}
