//! `ring status`: the problems and the health of the cluster, or the state of one deployment.

use clap::Args;
use ring_api::client::{Client, ClientError};
use ring_api::model::{Deployment, ListedRoute, OpenProblem, Subject};
use ring_types::{SubjectKind, VolumeKind};

use super::deployment::{inspect, lookup};
use super::namespaced::NamespaceArg;
use super::{cluster, past};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::output::{ListView, Reply, TerminalInfo, View};
use crate::resolve::Named;
use crate::rows::{InstanceRow, deployment_summary, problem_list};

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Name of a deployment, NAMESPACE/NAME, its id, or a unique prefix of the id [default: the whole cluster]
    #[arg(value_name = "NAME", add = names(NamesOf::Deployments))]
    deployment: Option<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Exit with 1 if the cluster has a critical problem or no quorum; -n omits the problems of other namespaces, and NAME
    /// also those of nodes
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, args: StatusArgs) -> Result<Reply, CliError> {
    let (namespace, format) = (args.scope.as_deref(), args.output.format);
    let Some(name) = &args.deployment else {
        let warnings = past::namespace_warnings(client, namespace).await;
        if args.check
            && let Some(unknown) = warnings.first()
        {
            return Err(CliError::failed(unknown, "see: ring namespace list"));
        }
        return Ok(cluster::status(client, format, namespace, args.check).await?.warn(warnings));
    };
    let deployment = lookup::find_in(client, namespace, name).await?;
    if format != Format::Table && !args.check {
        return inspect::show(client, deployment, format).await;
    }
    let mut problems = match own_problems(client, &deployment).await {
        Err(error) if args.check => return Err(error.into()),
        found => found.unwrap_or_default(),
    };
    let exit = u8::from(args.check && problems.iter().any(|one| one.critical));
    if format != Format::Table {
        return Ok(inspect::show(client, deployment, format).await?.exit(exit));
    }
    let (own, name) = (format!("ring status {}", deployment.full_name()), deployment.full_name());
    for problem in problems.iter_mut().filter(|one| one.next_step == own) {
        problem.next_step = format!("ring deployment events {name}");
    }
    let (canary, warnings) = inspect::canary_and_warnings(client, &deployment).await;
    Ok(Reply::view(ShortView { deployment, canary, problems }, format).warn(warnings).exit(exit))
}

async fn own_problems(client: &Client, deployment: &Deployment) -> Result<Vec<OpenProblem>, ClientError> {
    let mut problems = client.problems(Some(&deployment.namespace)).await?;
    let routes = if problems.is_empty() { Vec::new() } else { client.routes(Some(&deployment.namespace)).await? };
    problems.retain(|one| concerns(&one.subject, deployment, &routes));
    Ok(problems)
}

/// The subject is the deployment, or one of its routes, certificates or volumes.
fn concerns(subject: &Subject, deployment: &Deployment, routes: &[ListedRoute]) -> bool {
    let mut own = routes.iter().filter(|route| route.deployment == deployment.name);
    match subject.kind.parse().ok() {
        Some(SubjectKind::Deployment) => subject.name == deployment.name,
        Some(SubjectKind::Route) => own.any(|route| route.route == subject.name),
        Some(SubjectKind::Certificate) => own.any(|route| route.host.as_ref() == Some(&subject.name)),
        Some(SubjectKind::Volume) => {
            deployment.volumes.iter().any(|mount| mount.kind == VolumeKind::Volume && mount.source == subject.name)
        }
        _ => false,
    }
}

struct ShortView {
    deployment: Deployment,
    canary: Option<ring_api::model::Canary>,
    problems: Vec<OpenProblem>,
}

impl View for ShortView {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        let deployment = &self.deployment;
        let mut parts = vec![deployment_summary(&self.deployment, self.canary.as_ref())];
        if !self.problems.is_empty() {
            parts.push(problem_list(&self.problems));
        }
        let rows: Vec<_> = deployment.instances.iter().rev().map(|one| InstanceRow { deployment, instance: Some(one) }).collect();
        if !rows.is_empty() {
            parts.push(ListView(rows).render(format, terminal)?);
        }
        parts.push(crate::output::with_options(&format!("all fields: ring deployment inspect {}", deployment.full_name())));
        Ok(parts.join("\n\n"))
    }
}
