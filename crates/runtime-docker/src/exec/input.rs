//! Input of a command in a container.

use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use bollard::query_parameters::ResizeExecOptions;
use bytes::Bytes;
use ring_runtime::{ExecInput, RuntimeError, RuntimeErrorKind, TerminalSize};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::client::Client;

type Writer = Pin<Box<dyn AsyncWrite + Send>>;

/// Sends input to one command.
pub(super) struct Input {
    client: Arc<Client>,
    exec: String,
    writer: Option<Writer>,
    terminal: bool,
}

impl Input {
    pub(super) fn new(client: &Arc<Client>, exec: String, writer: Option<Writer>, terminal: bool) -> Self {
        Self { client: Arc::clone(client), exec, writer, terminal }
    }

    /// The input of a command that has already exited.
    pub(super) fn none(client: &Arc<Client>) -> Self {
        Self::new(client, String::new(), None, false)
    }
}

fn ended(reason: &str) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Other, format!("the command accepts no input: {reason}"))
}

#[async_trait]
impl ExecInput for Input {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        let writer = self.writer.as_mut().ok_or_else(|| ended("its input is closed or was not requested"))?;
        writer.write_all(&bytes).await.map_err(|error| ended(&error.to_string()))?;
        writer.flush().await.map_err(|error| ended(&error.to_string()))
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        match self.writer.take() {
            // The input may already be closed.
            Some(mut writer) => writer.shutdown().await.or(Ok(())),
            None => Ok(()),
        }
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        if self.terminal { resize(&self.client, &self.exec, size).await } else { Ok(()) }
    }
}

pub(super) async fn resize(client: &Client, exec: &str, size: TerminalSize) -> Result<(), RuntimeError> {
    let options = ResizeExecOptions { h: size.rows.into(), w: size.columns.into() };
    let response = client.request(|docker| async move { docker.resize_exec(exec, options).await }).await?;
    response.map_err(|error| client.error(RuntimeErrorKind::Other, "cannot set the terminal size", &error))
}
