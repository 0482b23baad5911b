//! Commands in a container.
//!
//! The API of the engine cannot end a command, and a command keeps running when its client disconnects. See [`end`] for the
//! workaround.

mod attach;
mod end;
mod held_input;
mod input;
mod live_output;
mod output;
mod processes;
mod read_ahead;
mod terminal;

use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bollard::exec::{StartExecOptions, StartExecResults};
use bollard::models::{ContainerInspectResponse, ExecConfig};
use ring_runtime::{ExecRequest, ExecSession, Observed, RuntimeError, RuntimeErrorKind, TerminalSize};
use ring_types::InstanceId;
use tokio::time::{Instant, sleep};

use crate::client::{Client, status};
use crate::containers::Containers;
use crate::state::observed;
pub(crate) use attach::attach;
pub(crate) use end::{Purpose, end};
pub(crate) use live_output::live_output;
pub(crate) use output::exit_code;

use end::EndOnDrop;
use input::{Input, Subject};

/// Time limit for setting the terminal size. Programs read the size early, but the engine rejects it until the command has
/// started.
const RESIZE_TIMEOUT: Duration = Duration::from_secs(2);

/// Extends the script of a probe, so that the driver can end it. After SIGURG, the shell reaps its children and fails, instead of
/// running its next command. If another program has replaced the shell, it ignores this signal.
pub(crate) fn probe_script(script: &str) -> String {
    format!("trap 'wait; exit 124' URG; {script}")
}

/// Runs a command in the container of an instance.
pub(crate) async fn exec(
    containers: &Arc<Containers>,
    instance: InstanceId,
    mut request: ExecRequest,
) -> Result<ExecSession, RuntimeError> {
    let purpose = if request.is_probe { Purpose::Probe } else { Purpose::User };
    if let (Purpose::Probe, [shell, option, script]) = (purpose, request.command.as_mut_slice())
        && matches!((shell.as_str(), option.as_str()), ("sh" | "/bin/sh", "-c"))
    {
        *script = probe_script(script);
    }
    let container = running(containers, instance).await?;
    let exec = create(containers, instance, container.id.unwrap_or_default(), &request).await?;
    // From here on, the command may run and has to be ended.
    let mut ending = EndOnDrop::new(Arc::clone(containers), exec.clone(), purpose);
    let (id, address, has_terminal) = (exec.clone(), containers.client.address(), request.terminal.is_some());
    let response = containers.client.request(|docker| async move {
        if has_terminal {
            let path = format!("/v{}/exec/{id}/start", docker.client_version());
            let (output, input) = terminal::connect(&address, &path, r#"{"Detach":false,"Tty":true}"#).await?;
            return Ok(StartExecResults::Attached { output, input });
        }
        docker.start_exec(&id, Some(StartExecOptions::default())).await
    });
    let (output, input) = match response.await? {
        Ok(StartExecResults::Attached { output, input }) => (output, input),
        Ok(StartExecResults::Detached) => {
            return Err(exec_error(instance, "the engine did not attach to the command; try again"));
        }
        Err(error) => match output::rejection_events(&error) {
            Some(events) => return Ok(ExecSession { events, input: Box::new(Input::none(&containers.client)) }),
            None => return Err(failed(containers, instance, &error)),
        },
    };
    let subject = Subject::Command(exec.clone());
    if let Some(size) = request.terminal {
        resize_when_started(Arc::clone(&containers.client), subject.clone(), size, RESIZE_TIMEOUT);
    }
    let input = Input::new(&containers.client, subject.clone(), request.stdin.then_some(input), request.terminal.is_some());
    let output = read_ahead::start(Arc::clone(&containers.client), subject, output, ending.may_disconnect());
    let events = output::events(Arc::clone(containers), exec, output, ending);
    Ok(ExecSession { events, input: Box::new(input) })
}

async fn create(
    containers: &Containers,
    instance: InstanceId,
    container: String,
    request: &ExecRequest,
) -> Result<String, RuntimeError> {
    if request.command.is_empty() {
        return Err(exec_error(instance, "the command is empty"));
    }
    let config = ExecConfig {
        attach_stdin: Some(request.stdin),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        tty: Some(request.terminal.is_some()),
        cmd: Some(request.command.clone()),
        ..ExecConfig::default()
    };
    let response = containers.client.request(|docker| async move { docker.create_exec(&container, config).await });
    response.await?.map(|created| created.id).map_err(|error| failed(containers, instance, &error))
}

/// The container of a running instance.
pub(crate) async fn running(containers: &Containers, instance: InstanceId) -> Result<ContainerInspectResponse, RuntimeError> {
    let found = containers.inspect(instance).await?.ok_or_else(|| not_running(instance))?;
    match observed(&found, containers.observation_context()) {
        Observed::Running { .. } => Ok(found),
        Observed::Absent | Observed::Created | Observed::Exited { .. } => Err(not_running(instance)),
    }
}

pub(crate) fn not_running(instance: InstanceId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} is not running"))
}

fn failed(containers: &Containers, instance: InstanceId, error: &Error) -> RuntimeError {
    // The container exited between the inspection and the request.
    if matches!(status(error), Some(404 | 409)) {
        return not_running(instance);
    }
    containers.failed(&format!("cannot run a command in instance {instance}"), error)
}

fn exec_error(instance: InstanceId, what: &str) -> RuntimeError {
    RuntimeError::other(format!("cannot run a command in instance {instance}: {what}"))
}

fn resize_when_started(client: Arc<Client>, subject: Subject, size: TerminalSize, limit: Duration) {
    tokio::spawn(async move {
        let deadline = Instant::now() + limit;
        while subject.resize(&client, size).await.is_err() && Instant::now() < deadline {
            sleep(Duration::from_millis(10)).await;
        }
    });
}
