//! `ring apply`: applies manifests and waits for their deployments.

pub(crate) mod compose;
pub(crate) mod files;
pub(super) mod image_tags;
pub(crate) mod input;
pub(crate) mod load;
pub(crate) mod loaded;
mod local_files;
mod merge;
mod open_ends;
mod ports;
pub(crate) mod prepare;
pub(crate) mod project;
pub(crate) mod release;
mod result;
mod routes;
mod sources;
mod unchanged;

use std::collections::BTreeSet;

use clap::Args;
use ring_api::client::{ApplyOptions, Client};
use ring_api::manifest::Manifest;
use ring_api::model::{AppliedRelease, ApplyReply, Deployment, Outdated, Warning};
use ring_types::{ConsequenceKind, Kind, Span};

use files::ManifestArgs;
use load::Needs;
use loaded::LoadedManifest;
use prepare::Builds;
use release::ReleaseArgs;
use result::{PrintLine, full_name, has_result, line_printer, print_result};
use unchanged::DeploymentGroups;

use super::explain::{SCALED_TO_ZERO, overtaken, start_warnings, succeeded, summary};
use super::image_progress::until_interrupt;
use super::job_output::JobOutput;
use super::plan::{PlanView, outcome_summary, warnings};
use super::scheduled::next_run_line;
use super::wait::{ReleaseId, START_TIMEOUT, Until, Wait, WaitEnd, WaitTarget};
use crate::context::Context;
use crate::error::{CliError, Exit};
use crate::format::{Format, ListFormat};
use crate::losses::print_consequences;
use crate::output::{Reply, print_note, print_warning};
use crate::resolve::Named;
use crate::time::parse_duration;

/// `ring apply`
#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    #[command(flatten)]
    manifests: ManifestArgs,
    /// Show the changes and the placement of new instances, without applying them
    #[arg(short, long)]
    dry_run: bool,
    /// With --dry-run: only check the manifest, without a server
    #[arg(long, requires = "dry_run")]
    offline: bool,
    /// Output format of the result, including the deployments at the end of --wait; with --dry-run, of the changes
    #[arg(short = 'o', long = "output", value_enum, value_name = "FORMAT", conflicts_with = "offline")]
    output: Option<ListFormat>,
    /// Show the manifest as it is sent, with variables replaced
    #[arg(long)]
    verbose: bool,
    /// Keep the deployed images instead of building new ones
    #[arg(long, conflicts_with = "images_from")]
    no_build: bool,
    /// Replace deployments immediately: without a rolling update, and without waiting for a running job
    #[arg(long)]
    force: bool,
    /// Run unchanged jobs again if they have finished, and workers that have completed
    #[arg(long, conflicts_with = "dry_run")]
    rerun: bool,
    #[command(flatten)]
    release: ReleaseArgs,
    /// Accept that a file of the last release is missing; the same as --accept file-omitted
    #[arg(short, long)]
    yes: bool,
    /// Text for the history of the release, such as a commit
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Fail with exit code 5 unless the newest release has this number; 0 stands for none
    #[arg(long, value_name = "NUMBER")]
    if_release: Option<u64>,
    /// Wait until all jobs have completed and all replicas of all workers are ready. Exit code 1: a deployment has failed for
    /// good, or the release has not succeeded. Exit code 7: a canary waits for its promotion
    #[arg(long, conflicts_with = "detach")]
    wait: bool,
    /// Print the output of the jobs while waiting; standard output and standard error stay separate
    #[arg(long, requires = "wait")]
    logs: bool,
    /// Do not wait
    #[arg(long)]
    detach: bool,
    /// Maximum waiting time, such as 10m; the deployments continue (exit code 124) [default: 10m without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Span>,
}

pub(crate) async fn run(context: &Context, args: ApplyArgs) -> Result<Reply, CliError> {
    let format = args.output.map(Format::from);
    if args.logs && !args.dry_run && has_result(format) {
        return Err(CliError::Usage("--logs and -o both write to standard output: omit one of them".to_owned()));
    }
    let builds = if args.no_build { Builds::KeepDeployed } else { Builds::Run };
    let needs = if args.no_build || args.release.promotes() { Needs::NoBuilds } else { Needs::Everything };
    let mut loaded = load::load(context, &args.manifests, needs)?;
    for line in &loaded.warnings {
        print_warning(line);
    }
    let mut options = ApplyOptions::default();
    (options.force, options.note, options.if_release) = (args.force, args.note.clone(), args.if_release);
    let mut options = args.release.prepare(&mut loaded, options)?;
    if args.offline {
        prepare::offline(&mut loaded).await?;
        print_request(&args, &loaded)?;
        return Ok(offline_reply(&loaded.manifest));
    }
    let client = context.client()?.accepting(args.yes.then(|| ConsequenceKind::FileOmitted.into()));
    if let Some(project) = &loaded.project {
        project::check_namespace(context, &client, project).await?;
    }
    if args.dry_run {
        prepare::for_plan(&client, &mut loaded, &options, builds).await?;
        print_request(&args, &loaded)?;
        return dry_run(&client, &loaded, &options, format.unwrap_or_default()).await;
    }
    // The plan of the preparation must know that the jobs run again.
    options.rerun = args.rerun;
    prepare::for_apply(&client, &mut loaded, &options, builds).await?;
    // The preparation has taken over Ctrl-C, so the signal no longer ends the process.
    let handles_interrupt = prepare::has_local_work(&loaded);
    let sending = Box::pin(send(&client, &args, &mut loaded, &options));
    let reply = if handles_interrupt { until_interrupt("the manifest may be applied", sending).await } else { sending.await }?;
    loaded.project.iter().try_for_each(|project| project::remember(context, project))?;
    let (reply, print_line) = (&reply, line_printer(format));
    print_applied(&loaded.manifest, reply, print_line)?;
    let repeated = reply.reruns.as_deref().filter(|_| reply.release.is_none()).unwrap_or_default();
    for job in reply.deployments.iter().filter(|one| repeated.contains(&one.id)) {
        print_line(&format!("deployment {} runs again (id {})", full_name(job), job.id))?;
    }
    print_secrets(&loaded, reply, print_line)?;
    reply.release.iter().flat_map(release::applied_lines).try_for_each(|line| print_line(&line))?;
    print_next_runs(&client, &loaded.manifest, reply, print_line).await?;
    routes::print_routes(&client, &loaded.manifest, print_line).await?;
    let (end, result) = wait(&client, &args, &loaded, reply).await?;
    if args.wait && result.is_ok() {
        open_ends::warn(&loaded, &end.deployments);
    }
    if loaded.project.is_some() {
        ports::print_ports(&client, &end.deployments, print_line).await?;
    }
    print_result(format, reply, &end)?;
    result
}

fn print_request(args: &ApplyArgs, loaded: &LoadedManifest) -> Result<(), CliError> {
    if args.verbose {
        crate::output::print_stderr(&load::redacted_yaml(&loaded.manifest)?);
    }
    Ok(())
}

/// Makes all changes that affect deployments.
async fn send(
    client: &Client,
    args: &ApplyArgs,
    loaded: &mut LoadedManifest,
    options: &ApplyOptions,
) -> Result<ApplyReply, CliError> {
    prepare::secrets::add(client, loaded, options).await?;
    print_request(args, loaded)?;
    let reply = release::apply(client, loaded, options).await;
    // Later plans need no values.
    loaded.manifest.secret_values.clear();
    reply
}

/// The end of the wait, and the result of the command.
type Waited = (WaitEnd, Result<Reply, CliError>);

/// Waits as requested.
async fn wait(
    client: &Client,
    args: &ApplyArgs,
    LoadedManifest { manifest, project, .. }: &LoadedManifest,
    reply: &ApplyReply,
) -> Result<Waited, CliError> {
    let groups = if args.detach { DeploymentGroups::default() } else { unchanged::group(client, &reply.deployments).await? };
    // The tags of a project are already compared.
    if let Some(note) =
        image_tags::note(manifest, &reply.deployments, &groups.unstarted, args.rerun).filter(|_| project.is_none())
    {
        print_note(&note);
    }
    match (args.wait, args.detach) {
        (true, _) => {
            let output = if args.logs { JobOutput::follow(client, &jobs(manifest, &groups.active)) } else { JobOutput::none() };
            wait_done(client, manifest, reply.release.as_ref(), groups, output, args.timeout).await
        }
        (_, true) => Ok((WaitEnd::default(), Ok(Reply::default()))),
        _ => wait_started(client, groups, args.timeout).await,
    }
}

/// Another request can scale a worker to zero before the wait has seen its replicas. The worker is then done, but untested.
fn check_replicas(manifest: &Manifest, done: &[Deployment]) -> Result<(), CliError> {
    let wants_replicas = |worker: &&Deployment| {
        let mut specs = manifest.deployments.iter().map(|entry| &entry.spec).filter(|spec| spec.autoscale.is_none());
        specs.any(|spec| spec.namespace.as_str() == worker.namespace && spec.name.as_str() == worker.name && spec.wanted() > 0)
    };
    let idle = done.iter().filter(|one| one.kind == Kind::Worker && one.desired_replicas == 0).find(wants_replicas);
    idle.map_or(Ok(()), |worker| Err(overtaken(&worker.full_name(), SCALED_TO_ZERO)))
}

/// Waits for the verdicts of the deployments, and for the status of their release.
async fn wait_done(
    client: &Client,
    manifest: &Manifest,
    release: Option<&AppliedRelease>,
    groups: DeploymentGroups,
    output: JobOutput,
    limit: Option<Span>,
) -> Result<Waited, CliError> {
    let wait = Wait { client, until: Until::Done, timeout: limit.map(Span::duration) };
    let release = release.map(|one| ReleaseId::new(&one.namespace, &one.name, one.number));
    let mut end = wait.observe(all_watched(&groups), output, release).await?;
    let result = match (end.failure.take(), &end.release, end.deployments.as_slice()) {
        (Some(error), ..) => Err(error),
        (None, Some(release), _) => Ok(Reply::default().note(succeeded(release))),
        (None, None, all) => check_replicas(manifest, all).map(|()| match all {
            [] => Reply::default(),
            [one] => Reply::default().note(format!("deployment {} {}", one.full_name(), summary(one))),
            // Their results are already printed.
            _ => Reply::default().note(format!("all {} deployments are done", all.len())),
        }),
    };
    end.deployments.extend(groups.finished);
    Ok((end, result))
}

/// The deployments that decide the result of `--wait`. Workers that ring does not restart get a warning.
fn all_watched(groups: &DeploymentGroups) -> Vec<WaitTarget> {
    if !groups.stopped.is_empty() {
        let failure = unchanged::not_restarted_error(&groups.stopped).report();
        print_warning(&format!("{}\nhint: {}", failure.message, failure.hint.unwrap_or_default()));
    }
    let stopped = groups.stopped.iter().map(|deployment| (deployment.id, deployment.full_name()));
    groups.active.iter().chain(&groups.failed_jobs).cloned().chain(stopped).collect()
}

/// The jobs among the active deployments. Scheduled jobs have no output of their own.
fn jobs(manifest: &Manifest, active: &[WaitTarget]) -> Vec<WaitTarget> {
    let is_job = |name: &str| {
        let mut entries = manifest.deployments.iter().map(|entry| &entry.spec);
        entries
            .any(|spec| spec.kind == Kind::Job && spec.schedule.is_none() && format!("{}/{}", spec.namespace, spec.name) == name)
    };
    active.iter().filter(|(_, name)| is_job(name)).cloned().collect()
}

/// Shows the changes that the server would make.
async fn dry_run(client: &Client, loaded: &LoadedManifest, options: &ApplyOptions, format: Format) -> Result<Reply, CliError> {
    let details = release::plan(client, loaded, options).await?;
    let (warning_lines, counts) = (warnings(&details), outcome_summary(&details));
    let reply = Reply::view(PlanView(details), format).warn(warning_lines);
    Ok(reply.note(format!("{counts} (dry run: nothing was changed)")))
}

fn offline_reply(manifest: &Manifest) -> Reply {
    let line = |entry: &ring_api::manifest::DeploymentEntry| {
        format!("deployment {}/{} valid (not sent)", entry.spec.namespace, entry.spec.name)
    };
    let warnings = manifest.deployments.iter().flat_map(|entry| local_warnings(&entry.label, &entry.warnings));
    let config = |entry: &ring_api::manifest::ConfigEntry| format!("config {}/{} valid (not sent)", entry.namespace, entry.name);
    let configs = manifest.configs.iter().filter(|_| manifest.deployments.is_empty()).map(config);
    Reply::lines(manifest.deployments.iter().map(line).chain(configs).collect()).warn(warnings.collect::<Vec<_>>())
}

fn local_warnings<'a>(label: &'a str, warnings: &'a [Warning]) -> impl Iterator<Item = String> + 'a {
    warnings.iter().map(move |warning| format!("{label}: {warning}"))
}

/// Prints a line for each object, and the warnings without duplicates.
fn print_applied(manifest: &Manifest, reply: &ApplyReply, print_line: PrintLine) -> Result<(), CliError> {
    let warnings = reply.deployments.iter().flat_map(|applied| local_warnings(&applied.label, &applied.warnings));
    for line in warnings.collect::<BTreeSet<_>>() {
        print_warning(&line);
    }
    print_consequences(&reply.consequences);
    for applied in &reply.deployments {
        print_line(&format!("deployment {} {} (id {})", full_name(applied), applied.outcome, applied.id))?;
    }
    // These lines come last, because scripts take the id from the first line. The reply has no outcomes for them.
    let namespaces = manifest.namespaces.iter().map(|entry| format!("namespace {} applied", entry.name));
    let configs = manifest.configs.iter().map(|entry| format!("config {}/{} applied", entry.namespace, entry.name));
    namespaces.chain(configs).try_for_each(|line| print_line(&line))?;
    reply.outdated.iter().for_each(|outdated| print_warning(&outdated_warning(outdated)));
    Ok(())
}

/// Large secrets have requests of their own, whose replies do not show a change.
fn print_secrets(loaded: &LoadedManifest, details: &ApplyReply, print_line: PrintLine) -> Result<(), CliError> {
    for name in loaded.secret_names() {
        let applied = details.secrets.iter().find(|one| name.is(&one.namespace, &one.name));
        let change = applied.map_or("", |one| if one.changed { " (new value)" } else { " (unchanged)" });
        print_line(&format!("secret {name} applied{change}"))?;
    }
    Ok(())
}

/// Prints the next run of each scheduled job. A failed request is only a warning, because the manifest is applied.
async fn print_next_runs(
    client: &Client,
    manifest: &Manifest,
    reply: &ApplyReply,
    print_line: PrintLine,
) -> Result<(), CliError> {
    for entry in manifest.deployments.iter().filter(|entry| entry.spec.schedule.is_some()) {
        let Some(applied) = reply.deployments.iter().find(|applied| applied.label == entry.label) else { continue };
        match client.schedule(applied.id).await {
            Ok(schedule) => print_line(&next_run_line(&schedule))?,
            Err(error) => print_warning(&format!("the next run of {} is unknown: {error}", full_name(applied))),
        }
    }
    Ok(())
}

fn outdated_warning(outdated: &Outdated) -> String {
    let name = format!("{}/{}", outdated.namespace, outdated.deployment);
    let configs = outdated.configs.join(", ");
    format!("{name} still uses the previous content of config {configs}; restart it with: ring deployment restart {name}")
}

/// Waits until each deployment has started, has crashed or needs an action of the user. Problems are only warnings, because the manifest is
/// applied.
async fn wait_started(client: &Client, groups: DeploymentGroups, limit: Option<Span>) -> Result<Waited, CliError> {
    let timeout = limit.map_or(START_TIMEOUT, Span::duration);
    let wait = Wait { client, until: Until::Started, timeout: Some(timeout) };
    let WaitEnd { deployments: started, failure, .. } = if limit.is_some() {
        wait.observe(groups.active, JobOutput::none(), None).await?
    } else {
        observe_queued(&wait, groups.active).await?
    };
    let deployments = started.iter().chain(&groups.stopped).chain(&groups.finished).cloned().collect();
    let end = WaitEnd { deployments, ..WaitEnd::default() };
    match failure {
        None => {}
        Some(CliError::WaitFailed { message, details, exit: Exit::TimedOut, .. }) if limit.is_none() => {
            let lines = [vec![format!("{message}; ring keeps trying")], details].concat();
            return Ok((end, Ok(Reply::default().warn([lines.join("\n  ")]))));
        }
        Some(error) => return Ok((end, Err(error))),
    }
    let warning_lines = start_warnings(client, &started).await;
    if !groups.stopped.is_empty() {
        for text in &warning_lines {
            print_warning(text);
        }
        return Ok((end, Err(unchanged::not_restarted_error(&groups.stopped))));
    }
    Ok((end, Ok(Reply::default().warn(warning_lines))))
}

/// Repeats a wait while a job is queued. Otherwise, a loop that polls for `running` would take the job for finished.
async fn observe_queued(wait: &Wait<'_>, watched: Vec<WaitTarget>) -> Result<WaitEnd, CliError> {
    let mut may_have_been_queued = true;
    loop {
        let end = wait.observe(watched.clone(), JobOutput::none(), None).await?;
        let is_queued = end.deployments.iter().any(Deployment::is_queued);
        // A job that has just left its queue gets the full time for its start.
        let needs_time = may_have_been_queued && end.deployments.iter().any(|job| job.options.concurrency.is_some());
        if end.failure.is_none() || !(is_queued || needs_time) {
            return Ok(end);
        }
        may_have_been_queued = is_queued;
    }
}
