//! Follows the output of an instance until it has exited and all output was read.
//!
//! The follow mode of an engine is unreliable. It can close before the last lines of an exited container. It also closes when the
//! engine restarts, although the container keeps running. Podman's can also miss the exit of a short container and never close.
//! The follower therefore checks the state of the instance after a closed stream and after a time without output.
//!
//! Docker's follow mode can also skip output when a new log file begins. It skips complete files if they are filled before it has
//! read them. But a request returns all output that exists when it begins. So after a new file, the follower requests the output
//! after its position again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bollard::container::LogOutput;
use bollard::errors::Error;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use ring_runtime::{LogLine, LogRequest, Observed, RuntimeError, now};
use ring_types::{InstanceId, Timestamp};
use tokio::time::{sleep, timeout};

use super::log_file::LogFile;
use super::position::{Place, Position, Replay};
use super::{Message, is_requested, json_files, options, parse_message};
use crate::client::REQUEST_TIMEOUT;
use crate::containers::Containers;
use crate::state::observed;

/// Delay before a running container is followed again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Each poll reads the whole log.
const FILE_INTERVAL: Duration = Duration::from_secs(1);

/// Time without a message after which the follower checks the state of the container.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of messages for one check of the log file.
const MAX_MESSAGES: usize = 64;

/// Maximum difference between the times of two messages in the wrong order.
const MAX_DISORDER_MS: i64 = 100;

struct Follower {
    containers: Arc<Containers>,
    instance: InstanceId,
    request: LogRequest,
    /// The messages that are available at the same time.
    output: BoxStream<'static, Vec<Result<LogOutput, Error>>>,
    /// The request for `output` began at this time. Older messages are complete.
    requested_at: Timestamp,
    /// The log file at this time.
    log_file: LogFile,
    /// Received lines that were not returned yet.
    lines: VecDeque<LogLine>,
    /// The error after these lines.
    error: Option<RuntimeError>,
    position: Position,
    /// The engine repeats messages.
    replay: Option<Replay>,
    /// The instance has exited, and `output` is the rest of its log.
    ended: bool,
    /// The engine cannot read beyond a damaged entry, so the follower polls the files.
    reads_files: bool,
}

/// Follows the output of an instance until it has exited and all output was read.
pub(super) async fn follow(
    containers: Arc<Containers>,
    instance: InstanceId,
    request: LogRequest,
) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
    // In follow mode, Docker can skip intact entries after a damaged one without an error.
    let reads_files = request.tail.is_none() && json_files::is_damaged(&containers, instance).await;
    let mut follower = Follower {
        containers,
        instance,
        request,
        output: stream::empty().boxed(),
        requested_at: now(),
        log_file: LogFile::default(),
        lines: VecDeque::new(),
        error: None,
        position: Position::default(),
        replay: None,
        ended: false,
        reads_files,
    };
    follower.open(request).await?;
    let lines = stream::try_unfold(follower, |mut follower| async move {
        let line = follower.next().await?;
        Ok(line.map(|line| (line, follower)))
    });
    Ok(lines.boxed())
}

impl Follower {
    async fn next(&mut self) -> Result<Option<LogLine>, RuntimeError> {
        loop {
            if let Some(line) = self.lines.pop_front() {
                return Ok(Some(line));
            }
            if let Some(error) = self.error.take() {
                return Err(error);
            }
            let time_limit = if self.ended { REQUEST_TIMEOUT } else { IDLE_TIMEOUT };
            match timeout(time_limit, self.output.next()).await {
                Ok(Some(received)) => self.receive(received).await?,
                Ok(None) if self.ended => return Ok(None),
                Ok(None) => self.handle_close().await?,
                Err(_) if self.ended => return Err(self.containers.client.timed_out()),
                Err(_) => self.handle_silence().await?,
            }
        }
    }

    /// Adds received lines. After a new log file, Docker may have skipped output before each new message.
    async fn receive(&mut self, received: Vec<Result<LogOutput, Error>>) -> Result<(), RuntimeError> {
        let received: Vec<_> = received.into_iter().map(|output| output.map(|output| parse_message(output, now()))).collect();
        let requested_at = self.requested_at;
        let is_new = |message: &Message| message.line.at >= requested_at;
        let any_new = received.iter().flatten().any(is_new);
        let unreliable = any_new && self.log_file.is_replaced().await;
        for message in received {
            match message {
                Ok(message) if unreliable && is_new(&message) => {
                    // The delay limits the number of requests if the instance writes very fast.
                    sleep(RETRY_DELAY).await;
                    return self.reopen(true).await;
                }
                Ok(message) => self.add(message),
                Err(error) if self.ended => {
                    self.error = Some(self.containers.failed("cannot read the instance log", &error));
                    return Ok(());
                }
                Err(_) => return self.handle_close().await,
            }
        }
        Ok(())
    }

    fn add(&mut self, message: Message) {
        let place = self.replay.as_mut().map_or(Place::After, |replay| replay.place(&message));
        if place == Place::Before {
            return;
        }
        self.replay = None;
        self.position.pass(&message);
        if is_requested(&message.line, self.request) {
            self.lines.push_back(LogLine { gap: place == Place::AfterGap, ..message.line });
        }
    }

    /// The engine has closed the stream. Checks whether the instance has exited.
    async fn handle_close(&mut self) -> Result<(), RuntimeError> {
        let found = inspect(&self.containers, self.instance).await?;
        self.reads_files = self.reads_files || json_files::is_damaged(&self.containers, self.instance).await;
        if !self.finish(&found).await? {
            sleep(if self.reads_files { FILE_INTERVAL } else { RETRY_DELAY }).await;
            self.reopen(true).await?;
        }
        Ok(())
    }

    /// Checks whether the instance has exited without a message, or whether Docker has skipped the last output. If the engine is
    /// unavailable, the stream closes when the engine stops.
    async fn handle_silence(&mut self) -> Result<(), RuntimeError> {
        if let Ok(found) = inspect(&self.containers, self.instance).await
            && !self.finish(&found).await?
            && self.log_file.is_replaced().await
        {
            self.reopen(true).await?;
        }
        Ok(())
    }

    /// Continues with the rest of the output if the instance has exited. Returns false otherwise.
    async fn finish(&mut self, found: &Observed) -> Result<bool, RuntimeError> {
        match found {
            Observed::Absent => self.output = stream::empty().boxed(),
            Observed::Exited { .. } => self.reopen(false).await?,
            Observed::Created | Observed::Running { .. } => return Ok(false),
        }
        self.ended = true;
        Ok(true)
    }

    /// Requests the output after the last message again. The engine supports only whole seconds, so it repeats some messages.
    async fn reopen(&mut self, follow: bool) -> Result<(), RuntimeError> {
        self.replay = self.position.replay();
        if let Some(at) = self.position.time() {
            // A message after the last one can have a slightly older time, so the request starts earlier.
            let since = Some(Timestamp(at.0 - MAX_DISORDER_MS));
            return self.open(LogRequest { tail: None, since, follow }).await;
        }
        // The log was empty, or only later output is requested.
        // A second request for zero old lines would lose the lines that were written between the two requests.
        if self.request.tail.take() == Some(0) {
            self.request.since = self.request.since.max(Some(self.requested_at));
        }
        self.open(LogRequest { follow, ..self.request }).await
    }

    async fn open(&mut self, request: LogRequest) -> Result<(), RuntimeError> {
        // The file must be known before the request begins.
        self.log_file = if request.follow { LogFile::find(&self.containers, self.instance).await } else { LogFile::default() };
        self.requested_at = now();
        let files = if self.reads_files { json_files::messages(&self.containers, self.instance).await } else { None };
        let output = match files {
            Some(files) => files,
            None => self.containers.output(self.instance, options(request)).await?.boxed(),
        };
        self.output = output.ready_chunks(MAX_MESSAGES).boxed();
        Ok(())
    }
}

async fn inspect(containers: &Containers, instance: InstanceId) -> Result<Observed, RuntimeError> {
    let found = containers.inspect(instance).await?;
    Ok(found.map_or(Observed::Absent, |container| observed(&container, containers.observation_context())))
}
