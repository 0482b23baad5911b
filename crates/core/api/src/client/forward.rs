//! Carries a local TCP connection to a port of an instance, with the protocol of commands.

use bytes::{Bytes, BytesMut};
use ring_types::DeploymentId;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::{Mutex, Semaphore, mpsc};

use super::Client;
use super::error::ClientError;
use super::exec::{ExecReceiver, ExecSender, ExecSession};
use super::transfers::with_options;
use crate::exec::{Control, Frame, PIECE, WINDOW};
use crate::query::ForwardQuery;

/// Number of written messages after which the server gets a confirmation.
const CONFIRM_AFTER: u32 = 16;

/// An open connection to a port of an instance.
pub struct Forward(ExecSession);

impl Client {
    /// Connects to a TCP port of an instance of a deployment.
    ///
    /// # Errors
    /// [`ClientError`] if no instance is ready, or its port refuses the connection.
    pub async fn forward(&self, id: DeploymentId, query: &ForwardQuery) -> Result<Forward, ClientError> {
        let port = query.port.to_string();
        let options = [("port", Some(port.as_str())), ("container", query.container.as_deref())];
        self.open_session(&with_options(&format!("/deployments/{id}/forward"), &options)).await.map(Forward)
    }
}

impl Forward {
    /// Copies both directions until both have ended, or until the local peer has gone.
    ///
    /// # Errors
    /// [`ClientError`] if the remote side is interrupted. `local` is then reset, so that its peer does not take the received
    /// bytes for a complete reply.
    pub async fn carry(self, mut local: TcpStream) -> Result<(), ClientError> {
        let ExecSession { mut receiver, sender } = self.0;
        let _ = local.set_nodelay(true);
        let (sender, credit) = (Mutex::new(sender), Semaphore::new(0));
        let (reader, writer) = local.split();
        // The queue holds a whole window, so a slow local reader never delays the answers to pings.
        let (output, queued) = mpsc::channel(WINDOW as usize);
        let receiving = async {
            let result = receive(&mut receiver, output, &credit).await;
            credit.close();
            Ok(result)
        };
        let result = tokio::select! {
            both = futures::future::try_join(receiving, write_output(queued, writer, &sender)) => both.map_or(Ok(()), |(remote, ())| remote),
            Err(_) = send_input(reader, &sender, &credit) => Ok(()),
        };
        if result.is_err() {
            let _ = local.set_zero_linger();
        }
        drop(local);
        sender.into_inner().close().await;
        result
    }
}

/// Queues the output, and `None` for its end.
async fn receive(
    receiver: &mut ExecReceiver,
    output: mpsc::Sender<Option<Bytes>>,
    credit: &Semaphore,
) -> Result<(), ClientError> {
    loop {
        match receiver.next().await? {
            Frame::Stdout(bytes) => drop(output.send(Some(bytes)).await),
            Frame::Stderr(_) => drop(output.send(None).await),
            Frame::Control(Control::Started(started)) => credit.add_permits(started.input_window as usize),
            Frame::Control(Control::Taken(messages)) => credit.add_permits(messages as usize),
            Frame::Control(Control::ExitCode(_)) => return Ok(()),
            Frame::Control(Control::Error(problem)) => return Err(ClientError::Problem(problem)),
            Frame::Control(_) | Frame::Stdin(_) => {}
        }
    }
}

async fn write_output(
    mut queued: mpsc::Receiver<Option<Bytes>>,
    mut writer: WriteHalf<'_>,
    sender: &Mutex<ExecSender>,
) -> std::io::Result<()> {
    let mut written = 0;
    while let Some(next) = queued.recv().await {
        let Some(bytes) = next else { return writer.shutdown().await };
        writer.write_all(&bytes).await?;
        written += 1;
        if written == CONFIRM_AFTER {
            send(sender, Frame::Control(Control::Taken(std::mem::take(&mut written)))).await;
        }
    }
    Ok(())
}

async fn send_input(mut reader: ReadHalf<'_>, sender: &Mutex<ExecSender>, credit: &Semaphore) -> std::io::Result<()> {
    let mut is_open = true;
    loop {
        let mut bytes = BytesMut::with_capacity(PIECE);
        if (&mut reader).take(PIECE as u64).read_buf(&mut bytes).await? == 0 {
            break;
        }
        // After the end, the input is discarded: a peer that reads only after it has written would otherwise wait forever.
        is_open = is_open
            && credit.acquire().await.map(tokio::sync::SemaphorePermit::forget).is_ok()
            && send(sender, Frame::Stdin(bytes.freeze())).await;
    }
    if is_open {
        send(sender, Frame::Control(Control::Close(true))).await;
    }
    Ok(())
}

/// Returns false after a failure, which closes the session. The receiver then reports the cause.
async fn send(sender: &Mutex<ExecSender>, frame: Frame) -> bool {
    let mut sender = sender.lock().await;
    let is_sent = sender.send(frame).await.is_ok();
    if !is_sent {
        sender.close().await;
    }
    is_sent
}
