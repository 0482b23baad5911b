//! A TCP connection to a port of an instance, in the form of a command.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use ring_runtime::{ExecEvent, ExecInput, ExecSession, Observed, RuntimeError, TerminalSize};
use ring_types::without_error_number;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

use super::streams::StreamError;
use crate::instance::desired::Desired;
use crate::instance::health::ProbeTarget;
use crate::instance::instances::Instances;

/// Shorter than the time that the control node waits for the start.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
const READ_SIZE: usize = 64 * 1024;

pub(super) async fn open(instances: Arc<Instances>, instance: String, port: u32) -> Result<ExecSession, StreamError> {
    let connect = async {
        let addresses = addresses(&instances, &instance, port).await?;
        TcpStream::connect(addresses.as_slice()).await.map_err(|error| {
            let next =
                "check the port, and that the program listens on 0.0.0.0, not only on the loopback address of its container";
            StreamError::new(format!("port {port} of the instance: {}; {next}", broken(&error).message))
        })
    };
    let silent = |_| StreamError::new(format!("port {port} of the instance does not answer"));
    Ok(session(timeout(CONNECT_TIMEOUT, connect).await.map_err(silent)??))
}

/// The addresses that a TCP health check uses. The client names no host, so it cannot reach another one.
async fn addresses(instances: &Instances, id: &str, port: u32) -> Result<Vec<SocketAddr>, StreamError> {
    let not_running = || StreamError { error: format!("instance {id} does not run on this node"), not_found: true };
    let port = u16::try_from(port).map_err(|_| StreamError::new(format!("{port} is not a port")))?;
    let instance = super::wire::instance(id).map_err(|_| not_running())?;
    let (desired, runtime) = instances.desired(instance).zip(instances.runtime_of(instance)).ok_or_else(not_running)?;
    // The address of an ended container can already belong to another one.
    let (Desired::Assigned(assignment), Observed::Running { started_at, address }) = (&desired, runtime.inspect(instance).await?)
    else {
        return Err(not_running());
    };
    let address = desired.network_address().map(|own| own.to_string()).or(address);
    ProbeTarget { instance, spec: Arc::clone(&assignment.spec), runtime, address, started_at }
        .addresses(port)
        .map_err(StreamError::new)
}

fn session(connection: TcpStream) -> ExecSession {
    // Without the option, the connection is only slower.
    let _ = connection.set_nodelay(true);
    let (reader, writer) = connection.into_split();
    let (ended, mut input_end) = mpsc::channel(1);
    let output = ReaderStream::with_capacity(reader, READ_SIZE).map_ok(ExecEvent::Stdout).map_err(|error| broken(&error));
    let output_end = stream::iter([Ok(ExecEvent::Stderr(Bytes::from_static(b"end")))]);
    // A program can close its output and continue to read.
    let exit = stream::once(async move { input_end.recv().await.unwrap_or(Ok(())).map(|()| ExecEvent::Exited(0)) });
    ExecSession { events: output.chain(output_end).chain(exit).boxed(), input: Box::new(Input { writer: Some(writer), ended }) }
}

fn broken(error: &io::Error) -> RuntimeError {
    RuntimeError::other(without_error_number(&error.to_string()).to_lowercase())
}

struct Input {
    /// `None` after the regular end.
    writer: Option<OwnedWriteHalf>,
    /// Receives the first of the end and an error.
    ended: mpsc::Sender<Result<(), RuntimeError>>,
}

#[tonic::async_trait]
impl ExecInput for Input {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        let writer = self.writer.as_mut().ok_or_else(|| RuntimeError::other("the input is closed"))?;
        writer.write_all(&bytes).await.map_err(|error| {
            let _ = self.ended.try_send(Err(broken(&error)));
            broken(&error)
        })
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        // Dropping the half shuts down its direction.
        self.writer = None;
        let _ = self.ended.try_send(Ok(()));
        Ok(())
    }

    async fn resize(&mut self, _: TerminalSize) -> Result<(), RuntimeError> {
        Ok(())
    }
}

/// Resets an interrupted connection, because the program would take a regular end for complete input.
impl Drop for Input {
    fn drop(&mut self) {
        if let Some(writer) = self.writer.take() {
            let _ = writer.as_ref().set_zero_linger();
            writer.forget();
        }
    }
}
