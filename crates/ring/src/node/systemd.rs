//! The protocol between a node and systemd. Without systemd, these functions do nothing.

mod units;

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use sd_notify::NotifyState;
use tokio::process::Command;

pub(super) use units::keep_units;

/// The exit code for a broken configuration. The units do not restart after it.
pub(crate) const BROKEN_CONFIG: u8 = 78;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether this is the main process of a unit. Other processes only inherit the variable.
fn is_main_process() -> bool {
    std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|pid| pid.parse() == Ok(std::process::id()))
}

/// Whether this is the main process of a unit with `Type=notify`, such as those of ring.
pub(super) fn supervises() -> bool {
    is_main_process() && std::env::var_os("NOTIFY_SOCKET").is_some()
}

/// Whether standard error goes to the journal, which reads a priority at the start of each line.
pub(super) fn logs_to_journal() -> bool {
    let stream = std::fs::metadata("/proc/self/fd/2").map(|stream| format!("{}:{}", stream.dev(), stream.ino()));
    stream.is_ok_and(|stream| std::env::var("JOURNAL_STREAM") == Ok(stream))
}

/// A failure only loses a line of `systemctl status`, or lets the start time out.
fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

pub(super) fn set_ready() {
    notify(&[NotifyState::Ready, NotifyState::Status("running")]);
}

pub(super) fn set_status(text: &str) {
    notify(&[NotifyState::Status(&text.replace('\n', " "))]);
}

/// Lets the stop take longer than `TimeoutStopSec`. The unit does not know the drain time and the grace periods.
pub(super) fn extend_stop(time: Duration, status: &str) {
    let extension = format!("EXTEND_TIMEOUT_USEC={}", time.as_micros());
    notify(&[NotifyState::Stopping, NotifyState::Custom(&extension), NotifyState::Status(status)]);
}

/// systemd sends the same signal for a shutdown and for a restart of the service.
pub(super) async fn is_shutting_down() -> bool {
    Path::new("/run/systemd/system").is_dir()
        && run(Command::new("systemctl").arg("is-system-running"))
            .await
            .is_some_and(|output| output.stdout.trim_ascii() == b"stopping")
}

async fn run(command: &mut Command) -> Option<std::process::Output> {
    let output = command.env_remove("NOTIFY_SOCKET").stdin(Stdio::null()).kill_on_drop(true).output();
    tokio::time::timeout(COMMAND_TIMEOUT, output).await.ok()?.ok()
}
