//! `ring deployment`: deployments and their instances.

pub(crate) mod delete;
mod events;
pub(crate) mod exec;
mod health_checks;
mod indexes;
mod line_prefix;
mod list;
pub(crate) mod logs;
mod metrics;
pub(crate) mod ps;
mod replacement;
pub(crate) mod rerun;
mod restart;
mod rollback;
pub(crate) mod scale;
pub(crate) mod start;
pub(crate) mod stop;
mod wait_for;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::DeploymentId;

use super::namespaced::NamespaceArg;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::Reply;
use crate::resolve::{resolve, suggest_name};
use crate::rows::DeploymentView;

/// `ring deployment`
#[derive(Debug, Subcommand)]
pub(crate) enum DeploymentCommand {
    /// List deployments
    #[command(visible_alias = "ls")]
    List(list::List),
    /// Show the specification, status and instances of a deployment
    Inspect(Inspect),
    /// Stop and delete deployments
    Delete(delete::Delete),
    /// Print the output of a deployment from all its nodes
    Logs(logs::Logs),
    /// Run a command in a running instance, and return its exit code
    Exec(exec::Exec),
    /// Show the events of a deployment
    Events(events::Events),
    /// Show the current resource usage of the instances
    Metrics(metrics::Metrics),
    /// Show the results of the health checks from all nodes
    HealthChecks(health_checks::HealthChecks),
    /// List the indexes of a parallel job with their results
    Indexes(indexes::Indexes),
    /// Stop workers or cancel jobs, and keep their data and output
    Stop(stop::Stop),
    /// Start stopped workers, or slots that wait for their data
    Start(start::Start),
    /// Restart a worker, one instance at a time where possible
    Restart(replacement::ReplacementArgs),
    /// Run a finished job again, with the same specification
    Rerun(rerun::Rerun),
    /// Cancel a running update, or return to the previous version
    Rollback(replacement::ReplacementArgs),
    /// Wait until a job has completed, or all replicas of a worker are ready
    Wait(wait_for::WaitFor),
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    #[command(flatten)]
    deployment: DeploymentArg,
    #[command(flatten)]
    output: OutputArgs,
}

/// A deployment on the command line.
#[derive(Clone, Debug, Args)]
pub(crate) struct DeploymentArg {
    /// Name of the deployment, NAMESPACE/NAME, its id, or a unique prefix of the id
    #[arg(value_name = "NAME", add = names(NamesOf::Deployments))]
    id: String,
    #[command(flatten)]
    scope: NamespaceArg,
}

impl DeploymentArg {
    /// Finds the deployment.
    pub(crate) async fn find(&self, client: &Client) -> Result<Deployment, CliError> {
        find_in(client, self.scope.as_deref(), &self.id).await
    }
}

pub(crate) async fn run(context: &Context, command: DeploymentCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        DeploymentCommand::List(args) => list::run(&client, args).await,
        DeploymentCommand::Inspect(args) => {
            let found = args.deployment.find(&client).await?;
            Ok(Reply::view(DeploymentView(found), args.output.format))
        }
        DeploymentCommand::Delete(args) => delete::run(&client, args).await,
        DeploymentCommand::Logs(args) => logs::run(&client, args).await,
        DeploymentCommand::Exec(args) => exec::run(&client, args).await,
        DeploymentCommand::Events(args) => events::run(&client, args).await,
        DeploymentCommand::Metrics(args) => metrics::run(&client, args).await,
        DeploymentCommand::HealthChecks(args) => health_checks::run(&client, args).await,
        DeploymentCommand::Indexes(args) => indexes::run(&client, args).await,
        DeploymentCommand::Stop(args) => stop::run(&client, args).await,
        DeploymentCommand::Start(args) => start::run(&client, args).await,
        DeploymentCommand::Restart(args) => restart::run(&client, args).await,
        DeploymentCommand::Rerun(args) => rerun::run(&client, args).await,
        DeploymentCommand::Rollback(args) => rollback::run(&client, args).await,
        DeploymentCommand::Wait(args) => wait_for::run(&client, args).await,
    }
}

/// Finds a deployment in all namespaces.
pub(super) async fn find(client: &Client, reference: &str) -> Result<Deployment, CliError> {
    find_in(client, None, reference).await
}

/// Finds a deployment: an id directly, a full name in its namespace, and anything else among the deployments of one or all
/// namespaces.
pub(super) async fn find_in(client: &Client, namespace: Option<&str>, reference: &str) -> Result<Deployment, CliError> {
    if let Ok(id) = reference.parse::<DeploymentId>() {
        return match client.deployment(id).await {
            Err(error) if error.status() == Some(404) => {
                Err(CliError::NotFound { kind: "deployment", wanted: reference.to_owned(), near: None })
            }
            other => Ok(other?),
        };
    }
    let mut query = DeploymentQuery { namespaces: namespace.map(str::to_owned).into_iter().collect(), ..Default::default() };
    if let (None, Some((namespace, name))) = (namespace, reference.split_once('/')) {
        (query.namespaces, query.name) = (vec![namespace.to_owned()], Some(name.to_owned()));
    }
    let all = client.deployments(&query).await?;
    let id = match resolve(&all, reference) {
        Ok(found) => found.id,
        // The namespace has no similar name. Perhaps the namespace itself is wrong.
        Err(CliError::NotFound { kind, wanted: reference, near: None }) if !query.namespaces.is_empty() => {
            let reference = match namespace {
                Some(namespace) if !reference.contains('/') => format!("{namespace}/{reference}"),
                _ => reference,
            };
            let all = client.deployments(&DeploymentQuery::default()).await?;
            return Err(CliError::NotFound { kind, near: suggest_name(&all, &reference), wanted: reference });
        }
        Err(error) => return Err(error),
    };
    Ok(client.deployment(id).await?)
}
