//! Scripts for the fake runtime, and the calls that it records.

use ring_types::{ExitOutcome, InstanceId, Span};

use crate::{ImageCheck, InstanceStats, NativeHealth, RuntimeError};

/// Behaviour of one instance.
#[derive(Clone, Debug, Default)]
pub struct FakeScript {
    /// `prepare` waits for [`super::FakeRuntime::release`].
    pub hold_prepare: bool,
    /// `start` waits for [`super::FakeRuntime::release`].
    pub hold_start: bool,
    /// `freeze` takes effect, and then waits for [`super::FakeRuntime::release`].
    pub hold_freeze: bool,
    /// Errors for the next calls of `prepare`, one for each call. Later calls succeed.
    pub prepare_errors: Vec<RuntimeError>,
    /// Registry digest for the tag of the image. None: no registry has the image.
    pub image_digest: Option<String>,
    /// Result of the start.
    pub start: FakeStart,
    /// The instance ignores SIGTERM, so that stopping takes the whole grace period and ends with SIGKILL.
    pub ignores_term: bool,
    /// Network address of the running instance.
    pub address: Option<String>,
    /// Behaviour of commands in the instance.
    pub exec: FakeExec,
    /// Resource usage. None: measuring fails.
    pub stats: Option<InstanceStats>,
    /// Result of the runtime's own health check.
    pub health: Option<NativeHealth>,
    /// The `HEALTHCHECK` of the image.
    pub image_check: Option<ImageCheck>,
    /// The answer of `has_stopped_since`. Only the default script sets it.
    pub engine_stopped: bool,
    /// `inspect` waits for [`super::FakeRuntime::release`].
    pub hold_inspect: bool,
    /// Destinations of the volumes that the image declares.
    pub image_volumes: Vec<String>,
    /// The host can see the process of the instance without the runtime.
    pub visible_process: bool,
}

/// Behaviour of a command in an instance.
#[derive(Clone, Debug, Default)]
pub enum FakeExec {
    /// Commands are not supported.
    #[default]
    Unsupported,
    /// The command writes this text and exits with this code.
    Exits(i32, String),
    /// The command never exits and reads no input.
    Hangs,
    /// The command returns its input and writes each new terminal size as a line. It exits with code 0 at the end of the input.
    Echoes,
    /// The command writes this number of bytes as repeating digits, and exits with code 0.
    Writes(usize),
    /// The runtime never answers the request.
    Unanswered,
}

/// Result of a start.
#[derive(Clone, Debug, Default)]
pub enum FakeStart {
    /// The instance runs until it is stopped.
    #[default]
    Runs,
    /// The instance has exited with this outcome before `start` returns.
    Ends(ExitOutcome),
    /// A job has exited with code 0 before `start` returns, and a worker runs.
    CompletesJobs,
    /// The start fails with this error on every call, and nothing runs.
    Fails(RuntimeError),
    /// The instance runs, but the caller gets this error, because the answer was lost.
    RunsReplyLost(RuntimeError),
}

/// A recorded call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FakeCall {
    Probe,
    Prepare(InstanceId),
    Start(InstanceId),
    Inspect(InstanceId),
    List,
    /// `stop` and its grace period
    Stop(InstanceId, Span),
    Remove(InstanceId),
    Logs(InstanceId),
    Exec(InstanceId),
    /// A command was dropped before its end.
    ExecDropped(InstanceId),
    Stats(InstanceId),
    Health(InstanceId),
    FetchImage,
    Freeze(InstanceId),
    Thaw(InstanceId),
}
