//! Supervises one micro-VM from its boot until all its resources are removed.
//!
//! The agent can stop at any time. So it writes a record before each action, and the next agent continues from the records (see
//! [`crate::instance::layout`]).

mod guest;
mod registry;
mod shutdown;
mod supervise;

use std::sync::Arc;
use std::time::Duration;

use ring_guest::{Exec, GuestStats, ToGuest};
use ring_runtime::RuntimeError;
use ring_types::{InstanceId, StartFailure};
use tokio::sync::{mpsc, oneshot, watch as channel};

use crate::guest::connection::GuestConnection;
use crate::guest::exec::{ExecSessions, OpenedExec};
use crate::host::files::blocking;
use crate::instance::layout::InstanceDir;
use crate::instance::record::{BootSource, InstanceRecord, StartRecord, StartedRecord, VmmRecord};
use crate::logs::console::Console;
use crate::logs::log_file::LogFile;
use crate::vmm::api::VmmApi;
use crate::vmm::events::Events;

pub(crate) use registry::Machines;

/// Capacity of the request queue of a machine.
const REQUEST_QUEUE: usize = 256;

/// Progress of a machine.
#[derive(Clone, Debug)]
pub(crate) enum Stage {
    /// The guest has not received its workload.
    Booting,
    /// The guest has received its workload, but has not confirmed the start.
    Starting,
    /// The workload is running, or a disk image was booted.
    Running,
    /// The exit status is stored on disk.
    Ended,
    /// Only the files remain. Contains an error if the workload was never sent.
    Gone(Option<RuntimeError>),
}

pub(crate) enum MachineRequest {
    /// Send a message to the guest.
    Send(ToGuest),
    /// Run a command.
    Exec(Exec, oneshot::Sender<Result<OpenedExec, RuntimeError>>),
    /// Request the resource usage of the guest.
    Measure(oneshot::Sender<GuestStats>),
    /// Write the changed pages of the guest to the host. The sender is dropped if the connection ends first.
    Flush(oneshot::Sender<()>),
    /// Kill the VM immediately.
    Kill,
}

/// Handle for a supervised machine.
#[derive(Clone)]
pub(crate) struct MachineHandle {
    pub(crate) requests: mpsc::Sender<MachineRequest>,
    pub(crate) stage: channel::Receiver<Stage>,
}

pub(crate) struct Machine {
    machines: Arc<Machines>,
    instance: InstanceId,
    dir: InstanceDir,
    record: InstanceRecord,
    vmm: VmmRecord,
    starting: Option<StartRecord>,
    started: Option<StartedRecord>,
    api: VmmApi,
    log_file: LogFile,
    events: Events,
    console: Console,
    /// None for a disk image.
    link: Option<GuestConnection>,
    /// The guest has sent a valid `Hello` on the current connection.
    hello_received: bool,
    /// Last signal for a guest that is not connected.
    pending_signal: Option<ToGuest>,
    execs: ExecSessions,
    stats_requests: Vec<oneshot::Sender<GuestStats>>,
    /// The guest answers in this order.
    flush_requests: std::collections::VecDeque<oneshot::Sender<()>>,
    stage: channel::Sender<Stage>,
    requests: mpsc::Receiver<MachineRequest>,
}

/// Reason for the end of a machine.
#[derive(Debug)]
enum MachineEnd {
    /// The guest reported the exit status.
    Exited(ring_guest::WorkloadExit),
    /// The workload was not executed.
    StartFailed(StartFailure, String),
    /// The guest has not found the user, and has executed nothing.
    UnknownUser(String),
    /// The command cannot be executed. Contains the exit code of a shell and the reason.
    CommandFailed(i32, String),
    /// A disk image was shut down by its guest.
    PoweredOff,
    /// The VM was lost before it reported an exit status.
    Lost(String),
    /// ring killed the VM.
    Killed,
    /// The workload was never sent to the guest.
    NeverStarted(String),
}

impl MachineHandle {
    /// Waits until the machine has reached a stage.
    pub(crate) async fn wait_stage(&self, reached: impl Fn(&Stage) -> bool) -> Stage {
        let mut stage = self.stage.clone();
        let found = stage.wait_for(|stage| reached(stage)).await.map(|stage| stage.clone());
        // The supervising task ends early only if the runtime is dropped.
        found.unwrap_or(Stage::Gone(None))
    }
}

impl Stage {
    pub(crate) fn is_gone(&self) -> bool {
        matches!(self, Self::Gone(_))
    }

    pub(crate) fn is_over(&self) -> bool {
        matches!(self, Self::Ended | Self::Gone(_))
    }

    pub(crate) fn is_start_confirmed(&self) -> bool {
        !matches!(self, Self::Booting | Self::Starting)
    }
}

impl Machine {
    /// Creates a machine with a running VMM, and its handle. For an OCI image, it starts to listen for the guest.
    pub(crate) fn new(
        machines: &Arc<Machines>,
        instance: InstanceId,
        (record, vmm): (InstanceRecord, VmmRecord),
        (starting, started): (Option<StartRecord>, Option<StartedRecord>),
        log_file: LogFile,
    ) -> std::io::Result<(Self, MachineHandle)> {
        let dir = machines.instances.dir(instance);
        let image = matches!(record.boot, BootSource::Image(_));
        let link = image.then(|| GuestConnection::listen(&dir.vsock())).transpose()?;
        let initial_stage = match (&starting, &started) {
            (None, _) => Stage::Booting,
            (Some(_), None) => Stage::Starting,
            (Some(_), Some(_)) => Stage::Running,
        };
        let ((stage, stage_receiver), (request_sender, requests)) =
            (channel::channel(initial_stage), mpsc::channel(REQUEST_QUEUE));
        // The console of a disk image is the output of the instance. For an OCI image, it is only read for error messages.
        let console = Console::new(&dir.console(), if image { 0 } else { log_file.written() });
        let machine = Self {
            machines: Arc::clone(machines),
            instance,
            api: machines.resources.api(instance),
            events: Events::new(&dir.events()),
            console,
            dir,
            record,
            vmm,
            starting,
            started,
            log_file,
            link,
            hello_received: false,
            pending_signal: None,
            execs: ExecSessions::default(),
            stats_requests: Vec::new(),
            flush_requests: Default::default(),
            stage,
            requests,
        };
        Ok((machine, MachineHandle { requests: request_sender, stage: stage_receiver }))
    }

    /// Supervises the machine until it ends, and removes everything except its files.
    pub(crate) async fn run(mut self) {
        let ending = self.supervise().await;
        self.end(ending).await;
    }

    fn is_image(&self) -> bool {
        matches!(self.record.boot, BootSource::Image(_))
    }

    fn set_stage(&self, stage: Stage) {
        self.stage.send_replace(stage);
        self.machines.notify_changed(self.instance);
    }

    /// Writes a record on a thread for blocking work. Retries until it succeeds, because the next step depends on the record.
    async fn persist(&self, write: impl FnOnce() -> std::io::Result<()> + Clone + Send + 'static) {
        loop {
            match blocking(write.clone()).await {
                Ok(()) => return,
                Err(error) => tracing::error!(instance = %self.instance, %error, "cannot write a record; retrying"),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    fn start_error(&self, cause: StartFailure, message: &str) -> RuntimeError {
        let message = format!("instance {}: {message}", self.instance);
        RuntimeError::start(cause, message)
    }

    fn now() -> ring_types::Timestamp {
        ring_runtime::now()
    }
}
