//! Runs commands in guests. Each command has an id on the connection to its guest.
//!
//! Each direction has at most [`EXEC_WINDOW`] unacknowledged bytes. So a command blocks if its output is not read, and a client
//! blocks if the command does not read its input.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use ring_guest::{EXEC_WINDOW, Exec, MAX_CHUNK, Source, TerminalSize as GuestSize, ToGuest, ToHost};
use ring_runtime::{ExecEvent, ExecInput, ExecRequest, ExecSession, RuntimeError, TerminalSize};
use tokio::sync::{Semaphore, mpsc};

use crate::machine::MachineRequest;

/// The running commands of one guest.
#[derive(Default)]
pub(crate) struct ExecSessions {
    next: u32,
    all: HashMap<u32, ExecChannel>,
}

/// The runtime side of a command.
struct ExecChannel {
    events: mpsc::UnboundedSender<Result<ExecEvent, RuntimeError>>,
    /// Number of input bytes that the guest accepts.
    input_credit: Arc<Semaphore>,
}

/// The session side of a command.
pub(crate) struct OpenedExec {
    id: u32,
    events: mpsc::UnboundedReceiver<Result<ExecEvent, RuntimeError>>,
    input_credit: Arc<Semaphore>,
}

impl OpenedExec {
    pub(crate) fn id(&self) -> u32 {
        self.id
    }
}

impl ExecSessions {
    /// Registers a new command with a unique id.
    pub(crate) fn open(&mut self) -> OpenedExec {
        let id = self.next;
        self.next = self.next.wrapping_add(1);
        // The channel needs no limit, because the window limits its content.
        let (sender, events) = mpsc::unbounded_channel();
        let input_credit = Arc::new(Semaphore::new(EXEC_WINDOW));
        self.all.insert(id, ExecChannel { events: sender, input_credit: Arc::clone(&input_credit) });
        OpenedExec { id, events, input_credit }
    }

    /// Handles a message about a command. Returns false for other messages.
    pub(crate) fn handle_message(&mut self, message: &ToHost) -> bool {
        match message {
            ToHost::ExecOutput { id, source, bytes } => {
                let bytes = Bytes::copy_from_slice(bytes);
                self.event(*id, Ok(if *source == Source::Stdout { ExecEvent::Stdout(bytes) } else { ExecEvent::Stderr(bytes) }));
            }
            ToHost::ExecTaken { id, bytes } => {
                if let Some(side) = self.all.get(id) {
                    let outstanding = EXEC_WINDOW.saturating_sub(side.input_credit.available_permits());
                    side.input_credit.add_permits(outstanding.min(*bytes as usize));
                }
            }
            ToHost::ExecExited { id, code } => {
                self.event(*id, Ok(ExecEvent::Exited(*code)));
                self.close(*id);
            }
            ToHost::ExecRefused { id, message } => {
                self.event(*id, Err(exec_error(message)));
                self.close(*id);
            }
            _ => return false,
        }
        true
    }

    /// Fails all commands, because they end with the connection.
    pub(crate) fn connection_lost(&mut self) {
        let all: Vec<u32> = self.all.keys().copied().collect();
        for id in all {
            self.event(id, Err(exec_error("connection to the guest lost")));
            self.close(id);
        }
    }

    fn event(&self, id: u32, event: Result<ExecEvent, RuntimeError>) {
        if let Some(side) = self.all.get(&id) {
            // If the session was dropped, its [`Drop`] implementation ends the command in the guest.
            let _ = side.events.send(event);
        }
    }

    fn close(&mut self, id: u32) {
        if let Some(side) = self.all.remove(&id) {
            side.input_credit.close();
        }
    }
}

/// Converts a request to the message for the guest.
pub(crate) fn exec_message(request: &ExecRequest) -> Exec {
    Exec { argv: request.command.clone(), stdin: request.stdin, terminal: request.terminal.map(size) }
}

fn size(size: TerminalSize) -> GuestSize {
    GuestSize { rows: size.rows, columns: size.columns }
}

fn exec_error(what: &str) -> RuntimeError {
    RuntimeError::other(format!("command in an instance: {what}"))
}

/// Creates the session of a requested command. `requests` sends requests to its machine.
pub(crate) fn session(opened: OpenedExec, requests: mpsc::Sender<MachineRequest>, stdin: bool, terminal: bool) -> ExecSession {
    let OpenedExec { id, events, input_credit } = opened;
    let listening = EventReceiver { id, events, requests: requests.clone(), ended: false };
    let events = stream::unfold(listening, |mut listening| async move {
        let event = listening.next().await?;
        Some((event, listening))
    });
    ExecSession { events: events.boxed(), input: Box::new(InputSender { id, requests, input_credit, open: stdin, terminal }) }
}

/// Receives the events of a command. Dropping it ends the command.
struct EventReceiver {
    id: u32,
    events: mpsc::UnboundedReceiver<Result<ExecEvent, RuntimeError>>,
    requests: mpsc::Sender<MachineRequest>,
    ended: bool,
}

impl EventReceiver {
    async fn next(&mut self) -> Option<Result<ExecEvent, RuntimeError>> {
        if self.ended {
            return None;
        }
        let event = self.events.recv().await.unwrap_or_else(|| Err(exec_error("the guest is no longer supervised")));
        match &event {
            Ok(ExecEvent::Stdout(bytes) | ExecEvent::Stderr(bytes)) => {
                let bytes = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
                // Without a machine, no guest waits for this message.
                let _ = self.requests.send(MachineRequest::Send(ToGuest::ExecTaken { id: self.id, bytes })).await;
            }
            Ok(ExecEvent::Exited(_)) | Err(_) => self.ended = true,
        }
        Some(event)
    }
}

impl Drop for EventReceiver {
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        let (id, requests) = (self.id, self.requests.clone());
        // Without a runtime, the agent is exiting, and the connection ends with it.
        if let Ok(handle) = tokio::runtime::Handle::try_current() {
            handle.spawn(async move {
                let _ = requests.send(MachineRequest::Send(ToGuest::ExecKill { id })).await;
            });
        }
    }
}

/// Sends the input of a command.
struct InputSender {
    id: u32,
    requests: mpsc::Sender<MachineRequest>,
    input_credit: Arc<Semaphore>,
    open: bool,
    terminal: bool,
}

impl InputSender {
    async fn send(&self, message: ToGuest) -> Result<(), RuntimeError> {
        self.requests.send(MachineRequest::Send(message)).await.map_err(|_| exec_error("the guest is no longer supervised"))
    }
}

#[async_trait]
impl ExecInput for InputSender {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        if !self.open {
            return Err(exec_error("the input is closed, or the command was started without input"));
        }
        for piece in bytes.chunks(MAX_CHUNK) {
            let length = u32::try_from(piece.len()).unwrap_or(u32::MAX);
            let permits = self.input_credit.acquire_many(length).await.map_err(|_| exec_error("the command has exited"))?;
            // The guest acknowledges these bytes later.
            permits.forget();
            self.send(ToGuest::ExecInput { id: self.id, bytes: piece.to_vec() }).await?;
        }
        Ok(())
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        if std::mem::take(&mut self.open) {
            // A command that has exited needs no end of its input.
            let _ = self.send(ToGuest::ExecClose { id: self.id }).await;
        }
        Ok(())
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        if self.terminal { self.send(ToGuest::ExecResize { id: self.id, size: self::size(size) }).await } else { Ok(()) }
    }
}
