//! Reads the exact output of the job of `ring run` from the memory of its node. The log continues it if the node has lost that.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use ring_api::client::{ClientError, ExecSession, Seen};
use ring_api::errors::ErrorCode;
use ring_api::exec::{Control, Frame};
use ring_api::model::{Instance, LogStream};
use ring_types::{DeploymentStatus, InstanceId, InstanceState};
use tokio::sync::mpsc::error::SendError;
use tokio::time::{Instant, sleep};

use super::passed::Passed;
use super::reader::{OutputItem, Reader, Sent};

/// Pause between two requests after an error.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// An agent changes its control node within this time, so a shorter absence needs no warning.
const SILENT_ABSENCE: Duration = Duration::from_secs(5);
/// Number of messages after which the server gets a confirmation.
const CONFIRM_AFTER: u32 = 16;

/// What has arrived from one instance.
#[derive(Default)]
struct Progress {
    passed: Passed,
    /// The printer has not taken these yet.
    queue: VecDeque<OutputItem>,
}

impl Reader {
    /// Reads each attempt of the job, the oldest first.
    pub(super) async fn run_live(&self) -> Sent {
        let (mut seen, mut read) = (Seen::default(), BTreeSet::new());
        loop {
            let job = match self.client.changed_deployment(self.job, &mut seen).await {
                Ok(Some(job)) => job,
                Ok(None) => continue,
                Err(error) if error.retryable() => {
                    sleep(RETRY_PAUSE).await;
                    continue;
                }
                Err(error) => return self.report_loss(format!("cannot follow the output: {error}")).await,
            };
            let has_run = |one: &&Instance| one.started_at.is_some() || one.status == InstanceState::Running;
            for instance in job.instances.iter().rev().filter(has_run) {
                if read.insert(instance.id) {
                    self.read_instance(instance.id).await?;
                }
            }
            if matches!(job.status, DeploymentStatus::Completed | DeploymentStatus::Failed | DeploymentStatus::Deleted) {
                // The log can have the reason why the program has not run.
                return if read.is_empty() { self.read_log(None, Passed::default()).await } else { Ok(()) };
            }
        }
    }

    async fn read_instance(&self, instance: InstanceId) -> Sent {
        let mut progress = Progress::default();
        let is_complete = self.read_from_memory(instance, &mut progress).await?;
        for item in progress.queue {
            self.send(item).await?;
        }
        if is_complete { Ok(()) } else { self.read_log(Some(instance), progress.passed).await }
    }

    /// Returns false if only the log has the rest.
    async fn read_from_memory(&self, instance: InstanceId, progress: &mut Progress) -> Result<bool, SendError<()>> {
        let mut silent_since = Some(Instant::now());
        loop {
            match self.client.live_output(self.job, instance, progress.passed.length()).await {
                Ok(session) => {
                    if self.receive(session, progress).await? {
                        return Ok(true);
                    }
                    silent_since = Some(Instant::now());
                }
                Err(ClientError::Problem(problem)) if problem.is(ErrorCode::NodeUnreachable) => {
                    if self.is_lost(instance).await {
                        return Ok(false);
                    }
                    if silent_since.take_if(|since| since.elapsed() > SILENT_ABSENCE).is_some() {
                        self.send(OutputItem::Warning(format!("no output from {}", problem.detail))).await?;
                    }
                }
                Err(error) if error.retryable() || matches!(error, ClientError::Broken { .. }) => {}
                Err(_) => return Ok(false),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn is_lost(&self, instance: InstanceId) -> bool {
        let runs = |one: &Instance| one.id == instance && one.status != InstanceState::Lost;
        self.client.deployment(self.job).await.is_ok_and(|job| !job.instances.iter().any(runs))
    }

    /// Returns false if the connection ends before the output. It also reads while the printer is blocked, to answer pings.
    async fn receive(&self, mut session: ExecSession, progress: &mut Progress) -> Result<bool, SendError<()>> {
        let mut unconfirmed = 0;
        loop {
            if progress.queue.is_empty() && unconfirmed >= CONFIRM_AFTER {
                // The last messages can still be unread, so only the receiver decides that the connection has ended.
                let _ = session.sender.send(Frame::Control(Control::Taken(std::mem::take(&mut unconfirmed)))).await;
            }
            let frame = tokio::select! {
                biased;
                permit = self.to.reserve(), if !progress.queue.is_empty() => {
                    if let (permit, Some(item)) = (permit?, progress.queue.pop_front()) {
                        permit.send((None, item));
                    }
                    continue;
                }
                frame = session.receiver.next() => frame,
            };
            let (stream, bytes) = match frame {
                Ok(Frame::Stdout(bytes)) => (LogStream::Stdout, bytes),
                Ok(Frame::Stderr(bytes)) => (LogStream::Stderr, bytes),
                Ok(Frame::Control(Control::Close(_))) => return Ok(true),
                Ok(Frame::Control(Control::Error(_))) | Err(_) => return Ok(false),
                Ok(Frame::Control(_) | Frame::Stdin(_)) => continue,
            };
            unconfirmed += 1;
            progress.passed.add(stream, &bytes);
            progress.queue.push_back(OutputItem::Data(stream, bytes.into()));
        }
    }
}
