//! `ring dev`: a separate one-node cluster in the background, for development.

mod access;
mod files;
mod process;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use ring_api::client::{Client, ClientTimeouts};
use ring_api::model::Node;
use ring_config::{ApiSection, ContextSection, docker_host_from_env};
use ring_types::NodeStatus;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use self::access::CONTEXT;
use self::files::Files;
use self::process::NodeProcess;
use crate::config::edit;
use crate::context::{Context, Target, single_attempt};
use crate::env::env_var;
use crate::error::{CliError, Exit};
use crate::format::OutputArgs;
use crate::host_checks::HostChecks;
use crate::output::{ObjectView, Reply};
use crate::platform::Platform;

/// Maximum time until the node is ready.
const START_LIMIT: Duration = Duration::from_mins(1);

/// Maximum time until the node has stopped.
const STOP_LIMIT: Duration = Duration::from_secs(30);

/// Pause between two checks of the node.
const PAUSE: Duration = Duration::from_millis(50);

/// Timeouts of a request while the node starts.
const TIMEOUTS: ClientTimeouts = single_attempt(Duration::from_secs(5));

/// `ring dev`
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    #[command(subcommand)]
    command: Option<DevCommand>,
}

#[derive(Debug, Subcommand)]
enum DevCommand {
    /// Start the node, wait until it is ready, and select its context; the same as `ring dev`
    Start,
    /// Stop the node; its instances and its data remain
    Stop,
    /// Show whether the node is running, and the location of its log; the exit code is 3 if it is not running
    Status(OutputArgs),
}

/// `ring dev status`
#[derive(Serialize)]
struct DevStatus {
    running: bool,
    api: Option<String>,
    process_id: Option<u32>,
    context: &'static str,
    log: PathBuf,
    data_dir: PathBuf,
    /// File with the password of `admin`.
    password_file: PathBuf,
}

pub(crate) async fn run(context: &Context, host: Option<&dyn HostChecks>, args: DevArgs) -> Result<Reply, CliError> {
    // The record of the process needs `/proc`.
    if host.is_none() || Platform::CURRENT != Platform::Linux {
        return Err(CliError::ClientOnly("ring dev"));
    }
    let files = Files::of(context);
    match args.command.unwrap_or(DevCommand::Start) {
        DevCommand::Start => start(context, files).await,
        DevCommand::Stop => stop(files).await,
        DevCommand::Status(output) => status(&files, output),
    }
}

async fn start(context: &Context, mut files: Files) -> Result<Reply, CliError> {
    let _lock = files.lock()?;
    let (process, done) = match NodeProcess::load(&files.process())? {
        Some(process) if process.is_running() => (process, "is already running"),
        previous => {
            files.prepare_config(docker_host_from_env())?;
            access::prepare_password(&files.password())?;
            (NodeProcess::start(&files, previous.as_ref())?, "started")
        }
    };
    let target = target(process.api);
    let anonymous = target.client(None)?.with_patience(TIMEOUTS);
    wait(&process, &files, async || anonymous.health().await.ok()).await?;
    let switched = select_context(context, &target)?;
    let client = access::log_in(context, &target, &files.password()).await?.with_patience(TIMEOUTS);
    let node = wait(&process, &files, async || ready_node(&client).await).await?;
    let mut reply = Reply::line(format!("node {done} at http://{}", process.api)).note(runtimes(&node));
    reply = reply.note(format!("log: {}", files.log().display()));
    if let Some(previous) = switched {
        reply = reply.note(format!("context '{CONTEXT}' is now the current one; to return: ring context use {previous}"));
    }
    let has_priority = |name: &&&str| env_var(name).is_some();
    let variables = ["RING_HOST", "RING_TOKEN"];
    let warnings = variables.iter().filter(has_priority).map(|name| format!("{name} has priority over this context: unset it"));
    Ok(reply.warn(warnings).note("next: ring apply -f MANIFEST --wait; to stop the node: ring dev stop"))
}

fn target(api: SocketAddr) -> Target {
    let api_section = ApiSection { scheme: "http".to_owned(), port: api.port(), ..ApiSection::default() };
    Target { context: CONTEXT.to_owned(), hosts: api.ip().to_string(), api: api_section }
}

/// Writes the context and makes it the current one. Returns the name of the previous one if it was another.
fn select_context(context: &Context, target: &Target) -> Result<Option<String>, CliError> {
    let (file, path) = (&context.file, &context.paths.config_file);
    let section = ContextSection::at(target.hosts.clone(), target.api.clone());
    let is_written = file.contexts.get(CONTEXT).is_some_and(|known| known.host == section.host && known.api == section.api);
    if !is_written {
        edit::put_context(path, CONTEXT, &section)?;
    }
    let previous = file.context(None).map(|(name, _)| name.to_owned()).filter(|name| name != CONTEXT);
    if previous.is_some() {
        edit::use_context(path, CONTEXT)?;
    }
    Ok(previous)
}

/// Repeats `check` until it returns a value.
async fn wait<T>(process: &NodeProcess, files: &Files, mut check: impl AsyncFnMut() -> Option<T>) -> Result<T, CliError> {
    let deadline = Instant::now() + START_LIMIT;
    while process.is_running() && Instant::now() < deadline {
        if let Some(value) = check().await {
            return Ok(value);
        }
        sleep(PAUSE).await;
    }
    let message = if process.is_running() {
        format!("the node is not ready after {} seconds", START_LIMIT.as_secs())
    } else {
        "the node has stopped".to_owned()
    };
    let hint = Some(format!("the complete log is in {}", files.log().display()));
    Err(CliError::Failed { message, details: last_lines(&files.log()), hint })
}

/// The last lines of the log.
fn last_lines(log: &Path) -> Vec<String> {
    const COUNT: usize = 10;
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<_> = text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect();
    lines[lines.len().saturating_sub(COUNT)..].to_vec()
}

async fn ready_node(client: &Client) -> Option<Node> {
    client.nodes().await.ok()?.into_iter().find(|node| node.status == NodeStatus::Ready)
}

/// Describes the runtimes of the node.
fn runtimes(node: &Node) -> String {
    let available = node.runtimes.iter().filter(|runtime| runtime.problem.is_none());
    let names: Vec<_> = available.map(|runtime| runtime.kind.as_str()).collect();
    let problems = node.runtimes.iter().filter_map(|one| Some(format!("; {}: {}", one.kind, one.problem.as_ref()?)));
    format!("runtimes: {}{}", names.join(", "), problems.collect::<String>())
}

async fn stop(mut files: Files) -> Result<Reply, CliError> {
    let _lock = files.lock()?;
    let Some(process) = NodeProcess::load(&files.process())?.filter(NodeProcess::is_running) else {
        return Ok(Reply::line("no node is running"));
    };
    process.terminate()?;
    let deadline = Instant::now() + STOP_LIMIT;
    while process.is_running() {
        if Instant::now() > deadline {
            let message = format!("the node (process {}) is still running after {} seconds", process.id, STOP_LIMIT.as_secs());
            let hint = Some(format!("the log is in {}", files.log().display()));
            return Err(CliError::Failed { message, details: Vec::new(), hint });
        }
        sleep(PAUSE).await;
    }
    Ok(Reply::line("node stopped").note("its instances keep running; the next `ring dev` continues with the same data"))
}

fn status(files: &Files, output: OutputArgs) -> Result<Reply, CliError> {
    let process = NodeProcess::load(&files.process())?;
    let running = process.as_ref().filter(|process| process.is_running());
    let status = DevStatus {
        running: running.is_some(),
        api: process.as_ref().map(|process| format!("http://{}", process.api)),
        process_id: running.map(|process| process.id),
        context: CONTEXT,
        log: files.log(),
        data_dir: files.0.clone(),
        password_file: files.password(),
    };
    let exit = if status.running { Exit::Ok } else { Exit::Unreachable };
    Ok(Reply::view(ObjectView(status), output.format).exit(exit as u8))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_ends_with_the_cause() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("node.log");
        assert!(last_lines(&log).is_empty());
        let text: Vec<_> = (1..=12).map(|number| format!("line {number}\n\n")).collect();
        std::fs::write(&log, text.concat()).unwrap();
        let last = last_lines(&log);
        assert_eq!((last.len(), last[0].as_str(), last[9].as_str()), (10, "line 3", "line 12"));
    }

    #[test]
    fn only_a_new_node_gets_the_socket_of_docker() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files(dir.path().to_owned());
        files.prepare_config(Some("unix:///first".into())).unwrap();
        files.prepare_config(Some("unix:///second".into())).unwrap();
        let config = ring_config::ConfigFile::load(&files.config()).unwrap();
        assert_eq!(config.server.runtime.docker.host.as_deref(), Some("unix:///first"));
        std::fs::rename(files.config(), files.process()).unwrap();
        files.prepare_config(Some("unix:///second".into())).unwrap();
        assert!(!files.config().exists());
    }
}
