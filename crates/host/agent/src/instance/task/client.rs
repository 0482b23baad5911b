//! Connects a job to its client before the start, and gives an attached client its result.

use std::sync::Arc;

use ring_runtime::{Runtime, RuntimeError, RuntimeErrorKind};
use ring_types::{ExitOutcome, OneOff, Span, StartFailure};

use super::InstanceTask;
use crate::instance::attachment::Attachment;
use crate::instance::client_request::ClientRequest;
use crate::instance::desired::Desired;
use crate::instance::record::{Phase, Record};
use crate::instance::step::Client;
use crate::session::last_heartbeat::since_boot;

impl InstanceTask {
    /// Another client gets an error, because dropping its request closes the channel.
    pub(super) fn accept_client(&mut self, request: ClientRequest) {
        if matches!(self.run_state.client, Client::Awaited(_)) {
            (self.run_state.client, self.client) = (Client::Present, Some(request));
        }
    }

    /// Begins the wait for the client with the end of the preparation.
    pub(super) fn await_client(&mut self) {
        let is_prepared = self.run_state.queued_preparation.as_ref().is_some_and(|(_, is_complete)| *is_complete);
        if self.run_state.client == Client::None && is_prepared && self.record.as_ref().is_some_and(|record| record.attached) {
            self.run_state.client = Client::Awaited(Span(Span::from(since_boot()).0 + OneOff::CLIENT_WAIT.0));
        }
    }

    /// Connects before the start, so that no output is lost. Returns false if the instance must not start.
    pub(super) async fn attach(&mut self, runtime: &dyn Runtime) -> Result<bool, RuntimeError> {
        let Some(request) = self.client.as_ref().filter(|_| self.attachment.is_none()) else { return Ok(true) };
        if request.reply.is_closed() {
            self.run_state.client = Client::Lost;
            return Ok(false);
        }
        match runtime.attach(self.instance, request.terminal).await {
            Ok(session) => {
                let (attachment, session) = Attachment::new(session, Arc::clone(&self.mailbox));
                self.attachment = Some((attachment, Some(session)));
            }
            Err(error) if error.kind == RuntimeErrorKind::Unavailable => return Err(error),
            Err(error) => self.run_state.failure = Some((StartFailure::Create, error.message)),
        }
        Ok(self.attachment.is_some())
    }

    /// After an error, the reader finds no live output and reads the log, which reports what it lacks.
    pub(super) async fn open_live_output(&mut self, runtime: &dyn Runtime) -> Result<(), RuntimeError> {
        if self.live_output.is_some() || !matches!(&self.desired, Desired::Assigned(assignment) if assignment.spec.logs.live) {
            return Ok(());
        }
        match runtime.live_output(self.instance).await {
            Ok(output) => self.live_output = output.map(|output| self.context.live_outputs.add(self.instance, output)),
            Err(error) if error.kind == RuntimeErrorKind::Unavailable => return Err(error),
            Err(error) => tracing::warn!(instance = %self.instance, %error, "the job has no live output"),
        }
        Ok(())
    }

    /// Answers the client when the ledger knows that the job has started or never will.
    pub(super) fn update_client(&mut self, record: &Record) {
        if record.phase < Phase::Started {
            return;
        }
        let exit = record.exit.as_ref();
        if let Some(request) = self.client.take() {
            let session = self.attachment.as_mut().and_then(|(_, session)| session.take());
            let _ = request.reply.send(match exit.map(|exit| &exit.outcome) {
                Some(ExitOutcome::NotStarted { message, .. } | ExitOutcome::CommandError { message, .. }) => {
                    Err(RuntimeError::other(message.clone()))
                }
                _ => session.ok_or_else(|| RuntimeError::other("the job has ended")),
            });
        }
        if let Some((exit, (attachment, _))) = exit.and_then(|exit| Some((exit, self.attachment.take()?))) {
            let unknown = || RuntimeError::other("the exit status of the job is unknown");
            let interruption = record.interruption.filter(|cause| cause.is_stop());
            attachment.finish(
                interruption.map_or_else(|| exit.code().ok_or_else(unknown), |cause| Err(RuntimeError::other(cause.describe()))),
            );
        }
    }
}
