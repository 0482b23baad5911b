//! Follows the job of `ring run` as if it ran in this terminal.

use std::io::{self, IsTerminal};

use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_types::{DeploymentStatus, RuntimeKind};

use crate::commands::wait::{Until, Wait, WaitEnd, WaitTarget};
use crate::error::CliError;
use crate::output::{Reply, print_note, print_warning};
use crate::signals::{SignalEvent, Signals};

/// Prints the output of the job until it ends. The first Ctrl-C stops the job, and the second one ends this command.
pub(super) async fn run(client: &Client, job: &WaitTarget, runtime: RuntimeKind, rm: bool) -> Result<Reply, CliError> {
    let mut signals = Signals::listen().map_err(CliError::Runtime)?;
    let has_warned = warn_about_input();
    let wait = Wait { client, until: Until::Done, timeout: None };
    let mut waiting = Box::pin(wait.attach(job, runtime));
    let mut stopped_by = None;
    loop {
        let signal = tokio::select! {
            end = &mut waiting => {
                let end = end.inspect_err(|_| print_note(&format!("job {0} stays; wait for its result with: ring deployment wait {0}", job.1)))?;
                if stopped_by.is_some() {
                    break;
                }
                // The writer of a pipe can be slower than the start of the job.
                if !has_warned {
                    warn_about_input();
                }
                return finish(client, job, rm, end).await;
            }
            signal = signals.next() => signal,
        };
        let SignalEvent::Stop(number) = signal else { continue };
        if stopped_by.replace(number).is_some() {
            break;
        }
        print_note(&format!("stopping job {}; press Ctrl-C again to stop waiting", job.1));
        stop(client, job).await?;
    }
    if rm {
        delete(client, job).await;
    }
    Ok(Reply::default().exit(128 + stopped_by.unwrap_or_default()))
}

/// Returns true if a file or a pipe has input. That is no error, because the input can belong to the script around this command.
fn warn_about_input() -> bool {
    let input = io::stdin();
    let has_input = !input.is_terminal() && rustix::io::ioctl_fionread(&input).is_ok_and(|bytes| bytes > 0);
    if has_input {
        print_warning(
            "the job does not get the standard input of ring run; pass a file with: -v ./FILE:/FILE:ro, or use --from with -i",
        );
    }
    has_input
}

/// A stopped job keeps its exit status and its output.
async fn stop(client: &Client, job: &WaitTarget) -> Result<(), CliError> {
    client.stop_deployment(job.0).await?;
    Ok(())
}

/// Returns the exit code of the job, else the reason why it has none.
pub(super) async fn finish(client: &Client, job: &WaitTarget, rm: bool, mut end: WaitEnd) -> Result<Reply, CliError> {
    if let Some(blocked) = end.deployments.first().filter(|state| state.placement_blocked) {
        // The job must not start later without its user.
        delete(client, job).await;
        return Err(blocked_error(blocked));
    }
    let ended =
        end.deployments.into_iter().find(|state| matches!(state.status, DeploymentStatus::Completed | DeploymentStatus::Failed));
    match (rm && ended.is_some(), end.has_all_output) {
        (true, true) => {
            delete(client, job).await;
            // The usual hints name the job and its stored output, which no longer exist.
            if let Some(CliError::WaitFailed { hint, .. }) = &mut end.failure {
                *hint = "check what the program has changed before you run it again".to_owned().into();
            }
        }
        // The node can have the only copy of the missing output.
        (true, false) => print_note(&format!("the job is kept with its stored output; delete it with: ring rm {}", job.1)),
        (false, _) => {}
    }
    match (ended.and_then(|state| state.exit_status?.code), end.failure) {
        // A job can fail although its last process returned 0.
        (None | Some(0), Some(failure)) => Err(failure),
        (None | Some(0), None) if !end.has_all_output => Err(CliError::failed(
            format!("job '{}' has completed, but its output is incomplete", job.1),
            format!("show the stored output with: ring logs {}", job.1),
        )),
        // No output explains a program that has not run or was killed.
        (Some(code @ (126 | 127 | 137 | 143)), Some(failure)) => {
            Ok(Reply::default().note(failure.to_string()).exit(u8::try_from(code).unwrap_or(u8::MAX)))
        }
        (code, _) => Ok(Reply::default().exit(u8::try_from(code.unwrap_or_default()).unwrap_or(u8::MAX))),
    }
}

pub(super) async fn delete(client: &Client, job: &WaitTarget) {
    match client.delete_deployment(job.0).await {
        Err(error) if error.status() != Some(404) => print_warning(&format!("job {} is not deleted: {error}", job.1)),
        _ => {}
    }
}

/// The error for a job that no node can run.
pub(super) fn blocked_error(job: &Deployment) -> CliError {
    CliError::Failed {
        message: format!("no node can run job '{}/{}'", job.namespace, job.name),
        details: job.message.iter().cloned().collect(),
        hint: Some(format!("check {} on a node with: ring doctor, or select another --runtime", job.runtime)),
    }
}
