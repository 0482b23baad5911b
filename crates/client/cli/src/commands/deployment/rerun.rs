//! `ring deployment rerun`: runs a finished job again.

use clap::Args;
use ring_api::client::{Client, ClientError};
use ring_api::errors::ErrorCode;
use ring_api::manifest::reply_to_manifest;
use ring_api::model::{ApplyReply, Deployment};
use ring_types::{DeploymentStatus, Kind, Span};
use serde_json::{Map, Value};

use super::indexes::check_parallel;
use super::lookup::DeploymentArg;
use crate::commands::apply::image_tags::has_tag;
use crate::commands::scheduled::start_hint;
use crate::commands::wait::{WaitTarget, wait_for_jobs};
use crate::error::CliError;
use crate::output::{Reply, print_data, print_warning};
use crate::resolve::Named;
use crate::time::parse_duration;

#[derive(Debug, Args)]
pub(crate) struct Rerun {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Repeat only the indexes of a parallel job that did not complete; the earlier output of all indexes is archived
    #[arg(long)]
    failed: bool,
    /// Wait until the job has completed; fail if it fails
    #[arg(long)]
    wait: bool,
    /// Print the output of the job while waiting
    #[arg(long, requires = "wait")]
    logs: bool,
    /// Maximum waiting time, such as 10m; the job continues (exit code 124) [default: 10m without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "wait")]
    timeout: Option<Span>,
}

pub(crate) async fn run(client: &Client, args: Rerun) -> Result<Reply, CliError> {
    let job = args.deployment.find(client).await?;
    if job.options.schedule.is_some() {
        let message = format!("job '{}' has a schedule: only its runs can run again", job.full_name());
        let hint = format!("list them with: ring schedule runs {}; or {}", job.full_name(), start_hint(&job));
        return Err(CliError::Failed { message, details: Vec::new(), hint: Some(hint) });
    }
    let reply = if args.failed {
        check_parallel(&job, "omit --failed")?;
        let reply = client.rerun_failed(job.id).await?;
        mixed_builds(&job).inspect(|warning| print_warning(warning));
        reply
    } else {
        rerun_job(client, &job).await?
    };
    let watched: Vec<WaitTarget> = reply.deployments.iter().map(|one| (one.id, job.full_name())).collect();
    for (id, name) in &watched {
        print_data(&format!("deployment {name} runs again (id {id})"))?;
    }
    if !args.wait {
        return Ok(Reply::default());
    }
    wait_for_jobs(client, watched, args.logs, args.timeout).await
}

/// Only a node resolves the tag, so the client cannot know whether it has moved.
fn mixed_builds(job: &Deployment) -> Option<String> {
    let (name, image) = (job.full_name(), &job.image);
    (!image.is_empty() && has_tag(image)).then(|| {
        format!(
            "if {image} has moved, these indexes and the dependents of {name} get a build that the completed indexes have not run\n\
             hint: afterwards, run all indexes with: ring deployment rerun {name}"
        )
    })
}

/// Runs a finished job again, with the same specification.
pub(crate) async fn rerun_job(client: &Client, job: &Deployment) -> Result<ApplyReply, CliError> {
    let name = job.full_name();
    let rejected = |message: String, hint: String| CliError::Failed { message, details: Vec::new(), hint: Some(hint) };
    if job.kind == Kind::Worker {
        let hint = format!("restart it with: ring deployment restart {name}");
        return Err(rejected(format!("deployment '{name}' is a worker, not a job"), hint));
    }
    if !matches!(job.status, DeploymentStatus::Completed | DeploymentStatus::Failed) {
        let hint = format!("wait for it with: ring deployment wait {name}; or stop it with: ring deployment delete {name}");
        return Err(rejected(format!("job '{name}' has not finished: it is {}", job.status), hint));
    }
    match client.restart_deployment(job.id).await {
        // Older control nodes can only restart workers.
        Err(ClientError::Problem(problem)) if problem.is(ErrorCode::ObjectState) && job.run.is_none() => {}
        other => return Ok(other?),
    }
    if job.config.username.is_some() {
        let hint = "run it again with: ring apply -f FILE --force".to_owned();
        return Err(rejected(format!("job '{name}' has a registry password, which this older control node cannot reuse"), hint));
    }
    Ok(client.apply(&manifest(job), true).await?)
}

/// Creates a manifest with only this job.
fn manifest(job: &Deployment) -> Value {
    let mut deployments = Map::new();
    deployments.insert(job.name.clone(), reply_to_manifest(job).into());
    serde_json::json!({ "deployments": deployments })
}

#[cfg(test)]
mod tests {
    use ring_api::manifest::Manifest;
    use ring_types::{EnvValue, OnNodeLoss, RuntimeKind};

    use super::*;
    use crate::commands::fixtures;

    #[test]
    fn a_job_converts_to_an_equivalent_manifest() {
        let job = Deployment {
            timeout: Some(Span::seconds(90)),
            retries: 2,
            stop_grace: Some(Span::seconds(3)),
            on_node_loss: Some(OnNodeLoss::Reschedule),
            ..fixtures::job()
        };
        let read = Manifest::from_json(manifest(&job).to_string().as_bytes()).unwrap();
        let spec = &read.deployments[0].spec;
        assert_eq!((spec.namespace.as_str(), spec.name.as_str(), spec.kind), ("production", "migrate", Kind::Job));
        assert_eq!((&spec.command, &spec.labels, &spec.resources), (&job.command, &job.labels, &job.resources));
        assert_eq!(spec.environment["DATABASE_URL"], EnvValue::Secret("database-url".into()));
        assert_eq!((spec.timeout, spec.retries, spec.stop_grace), (job.timeout, 2, Span::seconds(3)));
        assert_eq!((spec.on_node_loss, spec.restart, &spec.placement), (OnNodeLoss::Reschedule, job.restart, &job.placement));
    }

    #[test]
    fn only_a_tag_can_give_the_failed_indexes_another_build() {
        let warning = |image: &str| mixed_builds(&Deployment { image: image.to_owned(), ..fixtures::job() });
        assert!(warning("app:1").unwrap().ends_with("ring deployment rerun production/migrate"));
        assert_eq!((warning("app@sha256:ab"), warning("")), (None, None));
    }

    #[test]
    fn allowed_namespaces_are_kept() {
        let mut job = fixtures::job();
        job.allow_from = vec!["shop".to_owned()];
        let read = Manifest::from_json(manifest(&job).to_string().as_bytes()).unwrap();
        assert_eq!(read.deployments[0].spec.allow_from, ["shop"]);
    }

    #[test]
    fn routes_are_kept() {
        let read = |json: &str| Manifest::from_json(json.as_bytes()).unwrap().deployments.remove(0).spec;
        let before = read(r#"{"deployments": {"w": {"image": "i", "routes": [{"host": "a.test", "port": 80, "tls": false}]}}}"#);
        let worker = Deployment { options: (&before).into(), ..fixtures::worker() };
        assert_eq!(read(&manifest(&worker).to_string()).routes, before.routes);
    }

    #[test]
    fn a_process_has_no_image() {
        let job = Deployment { runtime: RuntimeKind::Process, image: String::new(), ..fixtures::job() };
        assert!(Manifest::from_json(manifest(&job).to_string().as_bytes()).is_ok());
    }

    #[test]
    fn options_of_jobs_and_containers_are_kept() {
        let original = serde_json::json!({ "deployments": { "migrate": {
            "name": "migrate", "namespace": "production", "kind": "job", "image": "a:1", "schedule": "0 2 * * *",
            "completions": 9, "parallelism": 2, "max_failed": 0, "concurrency": "db", "gpus": 1, "devices": ["/dev/a:/dev/b:r"],
            "cap_add": ["NET_ADMIN"], "cap_drop": ["ALL"], "ulimits": { "memlock": -1 }, "shm_size": "64Mi", "read_only": true,
            "sysctls": { "net.core.somaxconn": "9" }, "extra_hosts": { "db": "::1" }, "tmpfs": ["/a", "/b:size=1m"],
        } } });
        let read = |json: &Value| Manifest::from_json(json.to_string().as_bytes()).unwrap().deployments.remove(0).spec;
        let before = read(&original);
        let after = read(&manifest(&Deployment { options: (&before).into(), ..fixtures::job() }));
        assert_eq!((after.schedule, after.parallel), (before.schedule, before.parallel));
        assert_eq!((after.concurrency, after.container), (before.concurrency, before.container));
    }
}
