//! Output and exit code of a command in a container.
//!
//! When an engine cannot execute a command, it sends the error message as output of the command. Older engines also always return
//! exit code 126. This module corrects both.

use std::collections::VecDeque;
use std::sync::Arc;

use bollard::container::LogOutput;
use bollard::errors::Error;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use ring_runtime::{ExecEvent, RuntimeError};
use ring_types::Backoff;
use tokio::time::sleep;

use super::end::EndOnDrop;
use super::read_ahead::Output;
use crate::client::{error_message, status};
use crate::containers::Containers;

/// Beginnings of the engine's message when it cannot execute a command.
const REFUSAL: [&[u8]; 2] = [b"OCI runtime exec failed", b"OCI runtime error"];

const CHECK_PAUSES: Backoff = Backoff::millis(5, 500);

type Events = BoxStream<'static, Result<ExecEvent, RuntimeError>>;

struct Reader {
    containers: Arc<Containers>,
    exec: String,
    output: Output,
    /// Ends the command when this reader is dropped early.
    ending: EndOnDrop,
    /// First output, while it may be an error message of the engine.
    held: Option<Bytes>,
    /// Events to return next.
    ready: VecDeque<ExecEvent>,
    has_output: bool,
    finished: bool,
}

/// The output of a command and its exit code.
pub(super) fn events(containers: Arc<Containers>, exec: String, output: Output, ending: EndOnDrop) -> Events {
    let (held, ready) = (None, VecDeque::new());
    let reader = Reader { containers, exec, output, ending, held, ready, has_output: false, finished: false };
    stream::unfold(reader, |mut reader| async move { reader.next().await.map(|event| (event, reader)) }).boxed()
}

/// Some engines reject the command in the HTTP response instead. Returns that error as output and exit code.
pub(super) fn rejection_events(error: &Error) -> Option<Events> {
    let message = error_message(error);
    let words = ["executable file", "OCI runtime"];
    let refusal = status(error) == Some(400) || words.iter().any(|words| message.contains(words));
    let events = [Ok(ExecEvent::Exited(exit_code(126, &message))), Ok(ExecEvent::Stderr(message.into()))];
    refusal.then(|| stream::iter(events.into_iter().rev()).boxed())
}

impl Reader {
    async fn next(&mut self) -> Option<Result<ExecEvent, RuntimeError>> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Some(Ok(event));
            }
            if self.finished {
                return None;
            }
            match self.output.next().await {
                Some(Ok(LogOutput::StdIn { .. })) => {}
                Some(Ok(LogOutput::StdErr { message })) => self.queue_event(ExecEvent::Stderr(message)),
                Some(Ok(output)) => self.queue_event(ExecEvent::Stdout(output.into_bytes())),
                Some(Err(error)) => return Some(self.fail(self.containers.failed("cannot read the command's output", &error))),
                None => match self.exit().await {
                    Ok(number) => self.finish(number),
                    Err(error) => return Some(self.fail(error)),
                },
            }
        }
    }

    fn fail(&mut self, error: RuntimeError) -> Result<ExecEvent, RuntimeError> {
        self.finished = true;
        Err(error)
    }

    /// Queues an event. Output that may be a message of the engine is held until more output or the exit arrives.
    fn queue_event(&mut self, event: ExecEvent) {
        match event {
            ExecEvent::Stdout(bytes) if !self.has_output && REFUSAL.iter().any(|words| bytes.starts_with(words)) => {
                self.held = Some(bytes);
            }
            event => {
                self.ready.extend(self.held.take().map(ExecEvent::Stdout));
                self.ready.push_back(event);
            }
        }
        self.has_output = true;
    }

    fn finish(&mut self, number: i32) {
        self.finished = true;
        self.ending.set_exited();
        let held = self.held.take().unwrap_or_default();
        // A command can print the same words as the engine, so only these exit codes make the text an error of the engine.
        let refused = matches!(number, 126 | 127) && !held.is_empty();
        let number = if refused { exit_code(number, &String::from_utf8_lossy(&held)) } else { number };
        if !held.is_empty() {
            self.ready.push_back(if refused { ExecEvent::Stderr(held) } else { ExecEvent::Stdout(held) });
        }
        self.ready.push_back(ExecEvent::Exited(number));
    }

    /// Waits for the exit code after the output has ended. The engine may record the exit later, and a command can close its
    /// output long before it exits.
    async fn exit(&mut self) -> Result<i32, RuntimeError> {
        let mut pauses = CHECK_PAUSES;
        loop {
            let (exec, client) = (&self.exec, &self.containers.client);
            let response = client.request(|docker| async move { docker.inspect_exec(exec).await }).await?;
            let inspected = response.map_err(|error| self.containers.failed("cannot read the exit code of a command", &error))?;
            if let Some(code) = inspected.exit_code.filter(|_| inspected.running != Some(true)) {
                return Ok(i32::try_from(code).unwrap_or(255));
            }
            sleep(pauses.next_delay()).await;
        }
    }
}

/// The shell's exit code for a command that could not be executed.
pub(crate) fn exit_code(number: i32, message: &str) -> i32 {
    let absent = ["executable file not found", "no such file or directory", "not found"];
    let message = message.to_ascii_lowercase();
    if absent.iter().any(|words| message.contains(words)) { 127 } else { number }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_refusal_in_the_answer_is_a_command_that_could_not_be_executed() {
        let answer = |message: &str| Error::DockerResponseServerError { status_code: 400, message: message.to_owned() };
        let absent = "OCI runtime exec failed: exec: \"x\": executable file not found in $PATH: unknown";
        let told: Vec<_> = rejection_events(&answer(absent)).unwrap().collect().await;
        assert_eq!(told.last().unwrap().as_ref().unwrap(), &ExecEvent::Exited(127));
        let denied = "OCI runtime exec failed: exec: \"/etc\": permission denied: unknown";
        let told: Vec<_> = rejection_events(&answer(denied)).unwrap().collect().await;
        assert_eq!(told.last().unwrap().as_ref().unwrap(), &ExecEvent::Exited(126));
        let other = Error::DockerResponseServerError { status_code: 409, message: "container is paused".to_owned() };
        assert!(rejection_events(&other).is_none());
    }
}
