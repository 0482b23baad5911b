//! `ring scale`: changes the number of instances of workers.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{ApplyOutcome, Deployment, Manner, PlanReply, PlannedDeployment};
use ring_types::Kind;
use serde_json::{Map, json};

use super::lookup::find_in;
use crate::amounts::counted;
use crate::commands::namespaced::NamespaceArg;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::Named;

#[derive(Debug, Args)]
pub(crate) struct Scale {
    /// NAME=REPLICAS, for one or more workers; or NAME and REPLICAS for one worker
    #[arg(required = true, value_name = "NAME=REPLICAS", add = names(NamesOf::Deployments))]
    targets: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
}

/// Scales all given workers with one request.
pub(crate) async fn run(client: &Client, args: Scale) -> Result<Reply, CliError> {
    let (mut lines, mut deployments) = (Vec::new(), Map::new());
    for (name, replicas) in parse_targets(&args.targets)? {
        let worker = find_in(client, args.scope.as_deref(), name).await?;
        let full_name = worker.full_name();
        check_scalable(&worker)?;
        lines.push(match worker.desired_replicas {
            _ if worker.is_stopped() => format!("deployment {full_name} is no longer stopped, and is scaled to {replicas}"),
            same if same == replicas => format!("deployment {full_name} has {} already", counted(replicas, "replica")),
            before => format!("deployment {full_name} scaled from {before} to {replicas}"),
        });
        let mut specification = client.reveal_deployment(worker.id).await?.manifest.unwrap_or_default();
        if specification.insert("replicas".to_owned(), replicas.into()).is_some_and(|before| before == "all") {
            return Err(needs_manifest(&full_name, "replicas: all runs one instance on each matching node"));
        }
        if deployments.insert(full_name.clone(), specification.into()).is_some() {
            return Err(CliError::Usage(format!("deployment '{full_name}' appears twice: name it once")));
        }
    }
    let manifest = json!({ "deployments": deployments });
    if let Some(name) = other_change(&client.plan(&manifest, false).await?) {
        return Err(needs_manifest(&name, "another request has just changed it"));
    }
    let applied = client.apply(&manifest, false).await?.deployments;
    // Only the control node knows whether a new instance can start without its data.
    let warnings = applied.iter().flat_map(|one| one.warnings.iter().map(|warning| format!("{}: {warning}", one.label)));
    Ok(Reply::lines(lines).warn(warnings))
}

/// Parses `NAME=REPLICAS …` or `NAME REPLICAS`.
fn parse_targets(targets: &[String]) -> Result<Vec<(&str, u32)>, CliError> {
    let number = |name: &str, text: &str| {
        let wrong = || CliError::Usage(format!("'{text}' is not a number of replicas: write, for example, ring scale {name}=3"));
        text.parse::<u32>().map_err(|_| wrong())
    };
    if let [name, replicas] = targets
        && !name.contains('=')
        && !replicas.contains('=')
    {
        return Ok(vec![(name, number(name, replicas)?)]);
    }
    let each = targets.iter().map(|target| {
        let missing = || CliError::Usage(format!("the number of replicas is missing: write, for example, ring scale {target}=3"));
        let (name, replicas) = target.split_once('=').ok_or_else(missing)?;
        Ok((name, number(name, replicas)?))
    });
    each.collect()
}

fn check_scalable(deployment: &Deployment) -> Result<(), CliError> {
    let name = deployment.full_name();
    if deployment.options.completions.is_some() || deployment.options.schedule.is_some() {
        return Err(needs_manifest(&name, "the fields completions and parallelism set the instances of a job"));
    }
    if deployment.kind == Kind::Job {
        let message = format!("deployment '{name}' is a job, which always has one instance");
        let hint = format!("run it again with: ring deployment rerun {name}");
        return Err(CliError::Failed { message, details: Vec::new(), hint: Some(hint) });
    }
    if let Some(autoscale) = deployment.autoscale {
        let limits = format!("autoscaling changes its replicas between {} and {}", autoscale.min, autoscale.max);
        return Err(needs_manifest(&name, &limits));
    }
    if deployment.config.username.is_some() {
        return Err(needs_manifest(&name, "only its manifest contains its registry password"));
    }
    Ok(())
}

fn needs_manifest(name: &str, reason: &str) -> CliError {
    CliError::Failed {
        message: format!("deployment '{name}' cannot be scaled alone: {reason}"),
        details: Vec::new(),
        hint: Some("change the manifest, then run: ring apply FILE".to_owned()),
    }
}

/// The name of a deployment that the request would also change in another way. Its instances would be replaced.
fn other_change(plan: &PlanReply) -> Option<String> {
    let is_scaled = |one: &&PlannedDeployment| one.outcome == ApplyOutcome::Unchanged || one.how == Some(Manner::Scale);
    let other = plan.deployments.iter().find(|one| !is_scaled(one));
    other.map(|deployment| format!("{}/{}", deployment.namespace, deployment.name))
}

#[cfg(test)]
mod tests {
    use ring_types::Autoscale;

    use super::*;
    use crate::commands::fixtures::{job, worker};

    fn parse(targets: &[&str]) -> Result<Vec<(String, u32)>, String> {
        let targets: Vec<_> = targets.iter().map(|target| (*target).to_owned()).collect();
        let parsed = parse_targets(&targets).map_err(|error| error.to_string())?;
        Ok(parsed.into_iter().map(|(name, replicas)| (name.to_owned(), replicas)).collect())
    }

    #[test]
    fn both_forms_are_read() {
        assert_eq!(parse(&["web=3"]).unwrap(), [("web".to_owned(), 3)]);
        assert_eq!(parse(&["web", "3"]).unwrap(), [("web".to_owned(), 3)]);
        assert_eq!(parse(&["a/web=3", "api=0"]).unwrap(), [("a/web".to_owned(), 3), ("api".to_owned(), 0)]);
        for wrong in [&["web"][..], &["web=x"], &["web", "many"], &["web=1", "api"], &["web=-1"]] {
            assert!(parse(wrong).unwrap_err().contains("ring scale "), "{wrong:?}");
        }
    }

    #[test]
    fn a_deployment_that_cannot_be_scaled_is_an_error_with_the_next_step() {
        assert!(check_scalable(&worker()).is_ok());
        assert!(check_scalable(&job()).unwrap_err().next_step().unwrap().contains("rerun production/migrate"));
        let automatic = Deployment { autoscale: Some(Autoscale { min: 2, max: 6, target_cpu: 50 }), ..worker() };
        let error = check_scalable(&automatic).unwrap_err();
        assert!(error.to_string().contains("between 2 and 6") && error.next_step().unwrap().contains("ring apply"), "{error}");
    }
}
