//! Starts an instance: sends the order to a shim and waits for the answer.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceId, StartFailure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::driver::{Shared, not_found};
use crate::env::{ShimAnswer, StartOrder};
use crate::layout::InstanceDir;
use crate::observe::State;
use crate::record;

/// Timeout for the answer of a shim. Normally it takes milliseconds.
const SHIM_TIMEOUT: Duration = Duration::from_secs(10);

impl Shared {
    /// Starts an instance that was never started. The caller holds its lock.
    pub(crate) async fn start(self: &Arc<Self>, instance: InstanceId) -> Result<(), RuntimeError> {
        match self.observe(instance).await? {
            State::Absent => return Err(not_found(instance)),
            State::Running(..) | State::Exited(_) => return Ok(()),
            State::Starting(_) => return self.wait_started(instance).await,
            State::Created => {}
        }
        let order = self.start_order(instance).await?;
        let answer = timeout(SHIM_TIMEOUT, self.run_shim(instance, &order)).await;
        // The records have priority over the answer. This inspection also starts to watch a running shim.
        match (answer, self.observe(instance).await?) {
            (Ok(Ok(Some(ShimAnswer::Refused(message)))), State::Created) => {
                return Err(RuntimeError::start(StartFailure::FileSystem, message));
            }
            (Ok(Err(error)), State::Created) => return Err(start_error(instance, &error.to_string())),
            (Ok(Ok(_)), State::Created) => return Err(start_error(instance, "its shim exited before the start")),
            (Err(_), State::Created) => return Err(unavailable(instance)),
            _ => {}
        }
        self.changed(instance);
        self.wait_started(instance).await
    }

    /// Waits until the shim has recorded the result of the execution.
    pub(crate) async fn wait_started(self: &Arc<Self>, instance: InstanceId) -> Result<(), RuntimeError> {
        let start_finished = async {
            while matches!(self.observe(instance).await?, State::Starting(_)) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Ok(())
        };
        timeout(SHIM_TIMEOUT, start_finished).await.unwrap_or_else(|_| Err(unavailable(instance)))
    }

    async fn start_order(self: &Arc<Self>, instance: InstanceId) -> Result<StartOrder, RuntimeError> {
        let dir = self.dir(instance);
        let contents = self.blocking(move |shared| Ok(shared.secret_files.get(instance))).await?.ok_or_else(|| {
            let message = "the environment was lost in a restart of the host, because it is never stored on disk";
            RuntimeError::start(StartFailure::Config, message)
        })?;
        let record: record::Record =
            self.blocking(move |_| record::read(&dir.record())).await?.ok_or_else(|| not_found(instance))?;
        let command = contents.command.unwrap_or_else(|| record.command.clone());
        Ok(StartOrder { record, command, environment: contents.environment, files: contents.files })
    }

    /// Runs a shim and returns its answer. None when it exited without one.
    async fn run_shim(&self, instance: InstanceId, order: &StartOrder) -> std::io::Result<Option<ShimAnswer>> {
        let order = serde_json::to_vec(order)?;
        let mut shim = self.spawn(&self.dir(instance), None)?;
        if let Some(mut stdin) = shim.stdin.take() {
            // A failed write means that the shim has exited. The missing answer then shows that.
            let _ = stdin.write_all(&order).await;
        }
        let mut line = String::new();
        if let Some(stdout) = shim.stdout.take() {
            BufReader::new(stdout).read_line(&mut line).await?;
        }
        // Reaps the shim when it exits.
        tokio::spawn(async move { shim.wait().await });
        Ok(serde_json::from_str(&line).ok())
    }

    /// Starts a shim without the environment of the agent, which may contain keys and tokens.
    pub(crate) fn spawn(&self, dir: &InstanceDir, mode: Option<&str>) -> std::io::Result<Child> {
        let (program, arguments) =
            self.config.shim_command.split_first().ok_or_else(|| std::io::Error::other("no shim command is configured"))?;
        let mut command = Command::new(program);
        command.args(arguments).arg(dir.path()).args(mode).env_clear().current_dir("/");
        let stderr = if mode.is_some() { Stdio::piped() } else { Stdio::null() };
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr).spawn()
    }
}

fn start_error(instance: InstanceId, message: &str) -> RuntimeError {
    RuntimeError::other(format!("cannot start instance {instance}: {message}"))
}

fn unavailable(instance: InstanceId) -> RuntimeError {
    let message = format!("the shim of instance {instance} has not answered for {} seconds", SHIM_TIMEOUT.as_secs());
    RuntimeError::new(RuntimeErrorKind::Unavailable, message)
}
