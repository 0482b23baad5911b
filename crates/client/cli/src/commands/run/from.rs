//! `ring run --from`: a job with the image and the settings of a deployment.

use ring_api::client::{Client, ClientError, ExecSession};
use ring_api::errors::ErrorCode;
use ring_api::exec::TerminalSize;
use ring_api::model::{Deployment, RunFrom};
use ring_types::{DeploymentStatus, Name};
use serde_json::{Value, json};

use super::args::Run;
use super::attached;
use super::uploads::with_uploads;
use crate::commands::deployment::lookup::find_serving;
use crate::commands::exec_session::{self, ExecEnd, OUTPUT_WINDOW};
use crate::commands::job_output::JobOutput;
use crate::commands::poll::poll;
use crate::commands::wait::{Until, Wait, WaitEnd, WaitTarget};
use crate::error::CliError;
use crate::output::{ProgressDisplay, Reply, print_note, print_warning};
use crate::resolve::Named;

pub(super) async fn run(client: &Client, reference: &str, args: &Run) -> Result<Reply, CliError> {
    let terminal = exec_session::terminal_size(args.from.tty)?;
    let source = find_serving(client, args.namespace.as_ref().map(Name::as_str), reference).await.inspect_err(|error| {
        if matches!(error, CliError::NotFound { near: None, .. }) {
            print_note(&format!("hint: to run a Compose service whose profile is not active, use: ring apply {reference}"));
        }
    })?;
    let created = client.run_from(source.id, &request(client, &source, args).await?).await?;
    let job = (created.id, format!("{}/{}", source.namespace, created.name));
    let release = created.release.map_or_default(|number| format!(", release {number}"));
    let announce = |node: Option<&str>| {
        let node = node.map_or_default(|node| format!(" on {node}"));
        print_note(&format!("job {} from {} (version {}{release}){node}", job.1, source.full_name(), source.id));
        created.warnings.iter().for_each(|warning| print_warning(warning));
    };
    if args.detach {
        announce(None);
        return Ok(Reply::line(job.1.clone()).note(format!("show its output with: ring logs -f {}", job.1)));
    }
    // The job must not start later without its user.
    let placed = deleting_on_error(client, &job, wait_for_node(client, &job)).await?;
    announce(placed.as_deref());
    if !args.from.stdin && terminal.is_none() {
        return attached::run(client, &job, source.runtime, args.rm).await;
    }
    let session = deleting_on_error(client, &job, attach(client, &job, terminal)).await?;
    converse(client, &job, session, args).await
}

async fn request(client: &Client, source: &Deployment, args: &Run) -> Result<RunFrom, CliError> {
    let mut body = RunFrom::default();
    body.command = args.image.iter().chain(&args.command).cloned().collect();
    body.entrypoint = args.entrypoint.clone().map(|program| Some(program).into_iter().filter(|one| !one.is_empty()).collect());
    (body.name, body.working_dir) = (args.name.as_ref().map(ToString::to_string), args.workdir.clone());
    (body.environment, body.memory, body.timeout) = (args.environment.iter().cloned().collect(), args.memory, args.timeout);
    (body.with_data, body.stdin, body.tty) = (args.from.with_data, args.from.stdin, args.from.tty);
    body.live_output = !args.detach;
    if !args.volumes.is_empty() {
        let namespace = Name::new(&source.namespace).map_err(|error| CliError::Usage(format!("the namespace {error}")))?;
        let name = format!("{:.40}-run", source.name);
        let mut job = json!({ "kind": "job", "runtime": source.runtime, "image": source.image, "command": ["true"] });
        job["volumes"] = args.volumes.clone().into();
        let mut manifest = with_uploads(client, &json!({ "deployments": { &name: job } }), &namespace).await?;
        if let Value::Array(volumes) = manifest["deployments"][&name]["volumes"].take() {
            body.volumes = volumes;
        }
    }
    Ok(body)
}

async fn deleting_on_error<T>(
    client: &Client,
    job: &WaitTarget,
    step: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    let result = step.await;
    if result.is_err() {
        attached::delete(client, job).await;
    }
    match result {
        // The usual message says that the operation continues.
        Err(CliError::Interrupted) => {
            Err(CliError::wait_ended(crate::error::Exit::Interrupted, "the job was deleted", "run the command again"))
        }
        other => other,
    }
}

fn has_ended(job: &Deployment) -> bool {
    matches!(job.status, DeploymentStatus::Completed | DeploymentStatus::Failed | DeploymentStatus::Deleted)
}

/// Shows why the job waits, and fails if only a user can change that.
fn show_wait(job: &Deployment, display: &mut ProgressDisplay, shown: &mut Option<String>) -> Result<(), CliError> {
    if job.placement_blocked {
        return Err(attached::blocked_error(job));
    }
    let Some(message) = job.message.as_ref().filter(|message| !message.is_empty()) else { return Ok(()) };
    if display.is_visible() {
        display.add_row(format!("{}: {message}", job.full_name()));
    } else if shown.replace(message.clone()).as_ref() != Some(message) {
        print_note(&format!("{}: {message}", job.full_name()));
    }
    Ok(())
}

/// None if the job has ended without a node.
async fn wait_for_node(client: &Client, job: &WaitTarget) -> Result<Option<String>, CliError> {
    let mut shown = None;
    let check = |now: Deployment, display: &mut ProgressDisplay| {
        let node = now.instances.iter().find_map(|one| one.node.clone());
        if node.is_some() || has_ended(&now) { Ok(Some(node)) } else { show_wait(&now, display, &mut shown).map(|()| None) }
    };
    Ok(poll(None, async || client.deployment(job.0).await, check).await?.flatten())
}

/// None if the job has ended before its start.
async fn attach(client: &Client, job: &WaitTarget, terminal: Option<TerminalSize>) -> Result<Option<ExecSession>, CliError> {
    let attempt = async || match client.attach(job.0, terminal, OUTPUT_WINDOW).await {
        Err(ClientError::Problem(problem)) if problem.is(ErrorCode::InstanceNotRunning) => {
            Ok(Err(client.deployment(job.0).await?))
        }
        other => other.map(Ok),
    };
    let mut shown = None;
    let check = |result: Result<ExecSession, Deployment>, display: &mut ProgressDisplay| match result {
        Ok(session) => Ok(Some(Some(session))),
        Err(now) if has_ended(&now) => Ok(Some(None)),
        Err(now) => show_wait(&now, display, &mut shown).map(|()| None),
    };
    Ok(poll(None, attempt, check).await?.flatten())
}

/// Relays the session, and takes the result from the cluster. A job without stored output is deleted after that.
async fn converse(client: &Client, job: &WaitTarget, session: Option<ExecSession>, args: &Run) -> Result<Reply, CliError> {
    let mut lost = None;
    if let Some(mut session) = session {
        let relay = async {
            let started = exec_session::started(&mut session).await?;
            exec_session::relay(session, started.input_window, args.from.stdin, args.from.tty).await
        };
        match relay.await {
            Ok(ExecEnd::Code(_)) => {}
            Ok(end @ ExecEnd::Signal(_)) => {
                attached::delete(client, job).await;
                return Ok(Reply::default().exit(end.exit_code()));
            }
            Err(error) => lost = Some(error),
        }
    }
    let end = Wait { client, until: Until::Done, timeout: None }.observe(vec![job.clone()], JobOutput::shown(), None).await;
    match (end, lost) {
        // The program has ended well, but a part of its output can be missing.
        (Ok(WaitEnd { failure: None, .. }) | Err(_), Some(lost)) => {
            print_note(&format!("the connection to job {0} has ended early; show its result with: ring status {0}", job.1));
            Err(lost)
        }
        (end, _) => attached::finish(client, job, true, WaitEnd { has_all_output: true, ..end? }).await,
    }
}
