//! Input of a command in a container.

use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use bollard::query_parameters::{ResizeContainerTTYOptions, ResizeExecOptions};
use bytes::Bytes;
use ring_runtime::{ExecInput, RuntimeError, RuntimeErrorKind, TerminalSize};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::client::Client;

pub(super) type Writer = Pin<Box<dyn AsyncWrite + Send>>;

/// The process behind a connection, with its id in the engine.
#[derive(Clone)]
pub(super) enum Subject {
    Command(String),
    Container(String),
}

impl Subject {
    pub(super) async fn resize(&self, client: &Client, size: TerminalSize) -> Result<(), RuntimeError> {
        let (h, w) = (size.rows.into(), size.columns.into());
        let response = client.request(|docker| async move {
            match self {
                Self::Command(id) => docker.resize_exec(id, ResizeExecOptions { h, w }).await,
                Self::Container(id) => docker.resize_container_tty(id, ResizeContainerTTYOptions { h, w }).await,
            }
        });
        response.await?.map_err(|error| client.error(RuntimeErrorKind::Other, "cannot set the terminal size", &error))
    }

    /// False also if the engine fails.
    pub(super) async fn is_running(&self, client: &Client) -> bool {
        let response = client.request(|docker| async move {
            Ok(match self {
                Self::Command(id) => docker.inspect_exec(id).await?.running,
                Self::Container(id) => docker.inspect_container(id, None).await?.state.and_then(|state| state.running),
            })
        });
        matches!(response.await, Ok(Ok(Some(true))))
    }
}

/// Sends input to one command.
pub(super) struct Input {
    client: Arc<Client>,
    subject: Subject,
    writer: Option<Writer>,
    terminal: bool,
}

impl Input {
    pub(super) fn new(client: &Arc<Client>, subject: Subject, writer: Option<Writer>, terminal: bool) -> Self {
        Self { client: Arc::clone(client), subject, writer, terminal }
    }

    /// The input of a command that has already exited.
    pub(super) fn none(client: &Arc<Client>) -> Self {
        Self::new(client, Subject::Command(String::new()), None, false)
    }
}

fn ended(reason: &str) -> RuntimeError {
    RuntimeError::other(format!("the command accepts no input: {reason}"))
}

#[async_trait]
impl ExecInput for Input {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        let writer = self.writer.as_mut().ok_or_else(|| ended("its input is closed or was not requested"))?;
        writer.write_all(&bytes).await.map_err(|error| ended(&error.to_string()))?;
        writer.flush().await.map_err(|error| ended(&error.to_string()))
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        // The engine would take the end of the connection for the departure of the client, and stop the output.
        if self.terminal && matches!(self.subject, Subject::Container(_)) {
            return self.write(Bytes::from_static(b"\x04")).await.or(Ok(()));
        }
        match self.writer.take() {
            // The input may already be closed.
            Some(mut writer) => writer.shutdown().await.or(Ok(())),
            None => Ok(()),
        }
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        if self.terminal { self.subject.resize(&self.client, size).await } else { Ok(()) }
    }
}
