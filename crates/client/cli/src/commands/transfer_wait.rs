//! Waits for a move, backup or restore, and describes its result.

use std::time::Instant;

use clap::Args;
use ring_api::client::{Client, ClientError};
use ring_api::errors::ErrorCode;
use ring_api::model::Transfer;
use ring_types::{Span, TransferKind, TransferPhase};

use super::poll::poll;
use crate::amounts::format_size;
use crate::error::{CliError, Exit};
use crate::losses::planned_line;
use crate::output::{ProgressDisplay, Reply, Row, TransferProgress, print_data, print_note, print_warning};
use crate::rows::{short_backup_id, transfer_subject};
use crate::time::{format_duration, parse_duration};

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct WaitArgs {
    /// Do not wait for completion
    #[arg(long)]
    pub(super) detach: bool,
    /// Wait for completion, which is the default
    #[arg(long, conflicts_with = "detach")]
    wait: bool,
    /// Maximum waiting time, such as 10m; the operation continues (exit code 124)
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with = "detach")]
    pub(super) timeout: Option<Span>,
}

impl WaitArgs {
    /// The options for a later step of a command that started at `begin`.
    pub(super) fn since(self, begin: Instant) -> Self {
        Self { timeout: time_left(self.timeout, begin), ..self }
    }

    /// Starts a transfer after the running backups of its namespace, if one of them is in the way. Schedules start them at any time.
    pub(super) async fn start_after_backups(
        self,
        client: &Client,
        namespace: &str,
        start: impl AsyncFn() -> Result<Transfer, ClientError>,
    ) -> Result<Reply, CliError> {
        let (begin, mut has_retried) = (Instant::now(), false);
        loop {
            let conflict = match start().await {
                Err(error) if error.is(ErrorCode::ObjectConflict) && !self.detach => error,
                started => return self.since(begin).follow(client, started?).await,
            };
            let all = client.transfers(Some(namespace)).await?;
            match all.into_iter().find(|one| one.kind == TransferKind::Backup && one.phase.is_open()) {
                Some(backup) => {
                    print_note(&format!("waiting for the running backup of {}", transfer_subject(&backup)));
                    wait_for_end(client, backup, time_left(self.timeout, begin)).await?;
                }
                // The backup can have ended since the refusal.
                None if !has_retried => has_retried = true,
                None => return Err(conflict.into()),
            }
        }
    }

    /// Prints the result of a transfer, or only its start with `--detach`.
    pub(super) async fn follow(self, client: &Client, transfer: Transfer) -> Result<Reply, CliError> {
        transfer.warnings.iter().for_each(|text| print_warning(text));
        // The result names the replaced data, with the way back.
        transfer.consequences.iter().filter(|one| !one.harmful).for_each(|one| print_note(&planned_line(one)));
        if self.detach && transfer.phase.is_open() {
            print_data(&format!("{} of {} started (id {})", transfer.kind, transfer_subject(&transfer), transfer.id))?;
            return Ok(Reply::default().note(next_steps(&transfer)));
        }
        report(&wait_for_end(client, transfer, self.timeout).await?).map(|()| Reply::default())
    }
}

pub(super) fn time_left(limit: Option<Span>, begin: Instant) -> Option<Span> {
    limit.map(|limit| limit.duration().saturating_sub(begin.elapsed()).into())
}

/// Lets Ctrl-C also end the requests between two waits, because the first wait replaces the default reaction to the signal.
pub(super) async fn interruptible<T>(steps: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    tokio::select! {
        // A running wait has the more exact message.
        biased;
        result = steps => result,
        _ = tokio::signal::ctrl_c() => {
            Err(CliError::wait_ended(Exit::Interrupted, "stopped; a started transfer continues", "run: ring volume transfers"))
        }
    }
}

/// Shows the progress until the transfer has succeeded or failed.
pub(super) async fn wait_for_end(client: &Client, transfer: Transfer, limit: Option<Span>) -> Result<Transfer, CliError> {
    if !transfer.phase.is_open() {
        return Ok(transfer);
    }
    let mut progress = TransferProgress::default();
    let check = |current: Transfer, display: &mut ProgressDisplay| {
        if !current.phase.is_open() {
            return Ok(Some(current));
        }
        progress.show(display, &describe_phase(&current), current.bytes, current.total_bytes);
        Ok(None)
    };
    let title = format!("the {} of {}", transfer.kind, transfer_subject(&transfer));
    let (exit, message) = match poll(limit, async || client.transfer(transfer.id).await, check).await {
        Ok(Some(ended)) => return Ok(ended),
        Ok(None) => (Exit::TimedOut, format!("the timeout has expired; {title} continues")),
        Err(CliError::Interrupted) => (Exit::Interrupted, format!("stopped waiting; {title} continues")),
        Err(error) => (error.exit(), format!("the result of {title} is unknown: {error}")),
    };
    Err(CliError::wait_ended(exit, message, next_steps(&transfer)))
}

fn next_steps(transfer: &Transfer) -> String {
    format!("follow it with: ring volume transfers --watch, or cancel it with: ring volume cancel {}", transfer.name())
}

fn describe_phase(transfer: &Transfer) -> String {
    let phase = match transfer.phase {
        TransferPhase::Stopping => "stopping instances",
        TransferPhase::Final if transfer.kind == TransferKind::Move => "copying the last changes",
        TransferPhase::Final => "finishing",
        other => other.as_str(),
    };
    let cause = if transfer.message.is_empty() { String::new() } else { format!(" ({})", transfer.message) };
    format!("{} {}: {phase}{cause}", transfer.kind, transfer.volumes.join(","))
}

/// Prints the result of an ended transfer. A failure is an error.
pub(super) fn report(transfer: &Transfer) -> Result<(), CliError> {
    let Transfer { kind, from, to, namespace, message, .. } = transfer;
    let subject = transfer_subject(transfer);
    if transfer.phase != TransferPhase::Succeeded {
        let hint = "no volume was changed; remove the cause, then run the command again";
        return Err(CliError::failed(format!("the {kind} of {subject} failed: {message}"), hint));
    }
    let backup = short_backup_id(transfer.backup.as_deref().unwrap_or_default());
    let result = match kind {
        TransferKind::Move => format!("{subject} moved from {from} to {to}"),
        TransferKind::Import => format!("{subject} imported on {to}"),
        TransferKind::Backup => format!("backup {backup} of {subject} stored in {to}"),
        TransferKind::Restore if transfer.backup.is_none() => format!("{subject} now has the data that was on {to}"),
        TransferKind::Restore => format!("{subject} restored on {to} from backup {backup}"),
    };
    let until_end = |start| format_duration(transfer.ended_at.unwrap_or(start).since(start));
    let downtime =
        transfer.stopped_at.map_or_default(|stop| format!(", downtime {} plus the start of the service", until_end(stop)));
    let is_adopted = *kind == TransferKind::Restore && transfer.backup.is_none();
    let size = if is_adopted { String::new() } else { format!("{} ", format_size(transfer.bytes)) };
    print_data(&format!("{result} ({size}in {}{downtime})", until_end(transfer.created_at)))?;
    if *kind == TransferKind::Move {
        print_note(&format!("node {from} keeps its copy for 24 hours"));
    }
    if let Some(kept) = &transfer.kept_as {
        let kept = format!("{namespace}/{kept}");
        print_note(&if transfer.kept_is_lost {
            format!("if the lost data returns, it is in {kept}; otherwise, run: ring volume delete {kept}")
        } else {
            format!(
                "the former volume stays as {kept}; return to it with: ring volume restore {} --undo, or delete it with: ring volume \
                 delete {kept} --delete-data",
                transfer.name()
            )
        });
    }
    if !message.is_empty() {
        print_warning(message);
    }
    Ok(())
}
