//! `ring namespace`: namespaces, their settings and their audit logs.

mod contents;

use std::io::IsTerminal;

use clap::{Args, Subcommand};
use ring_api::client::{Client, ClientError};
use ring_api::model::{JobRetention, Namespace, PruneReply};
use ring_types::{ConsequenceKind, SecurityLevel, Span};

use super::audit::AuditArgs;
use super::resource::StopTimeout;
use super::token::confirm;
use super::watch::show_list;
use crate::amounts::counted;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::format::ListArgs;
use crate::output::{ListView, Reply};
use crate::suggest::closest_name;

/// `ring namespace`
#[derive(Debug, Subcommand)]
pub(crate) enum NamespaceCommand {
    /// Create a namespace
    Create(Name),
    /// List namespaces
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Delete an empty namespace, or one with its contents
    Delete(Delete),
    /// Show or set the security level, which limits the access of instances to hosts
    Security(Security),
    /// Show or set the time after which finished jobs are deleted
    Retention(Retention),
    /// Delete finished jobs and deployments without running instances
    Prune(Prune),
    /// Show the audit log of a namespace: changes, rejected requests, and access to logs and instances
    Audit(Audit),
}

#[derive(Debug, Args)]
pub(crate) struct Name {
    /// Name of the namespace
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Name of the namespace
    #[arg(add = names(NamesOf::Namespaces))]
    name: String,
    /// Also delete its deployments, configs, secrets, and volumes with their data. Backups and host folders stay
    #[arg(long)]
    all: bool,
    /// Delete the contents without confirmation
    #[arg(short, long, requires = "all")]
    yes: bool,
    #[command(flatten)]
    stopping: StopTimeout,
}

#[derive(Debug, Args)]
pub(crate) struct Audit {
    /// Name of the namespace
    #[arg(add = names(NamesOf::Namespaces))]
    namespace: String,
    #[command(flatten)]
    which: AuditArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Security {
    /// Name of the namespace
    #[arg(add = names(NamesOf::Namespaces))]
    namespace: ring_types::Name,
    /// New level: privileged, baseline, restricted, or default to remove it. If omitted, show the level
    level: Option<Level>,
}

/// The security level of a namespace. `None` is the default of the control nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Level(Option<SecurityLevel>);

impl std::str::FromStr for Level {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "default" => Ok(Self(None)),
            _ => text
                .parse()
                .map(|level| Self(Some(level)))
                .map_err(|_| format!("'{text}' is not a security level: write privileged, baseline, restricted or default")),
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Retention {
    /// Name of the namespace
    #[arg(add = names(NamesOf::Namespaces))]
    namespace: ring_types::Name,
    /// New time, such as 12h or 7d, or off to keep finished jobs. If omitted, show the time
    time: Option<RetentionTime>,
}

/// `None` keeps finished jobs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetentionTime(Option<Span>);

impl std::str::FromStr for RetentionTime {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = (text != "off").then(|| text.parse()).transpose();
        time.map(Self).map_err(|_| format!("'{text}' is not a retention: write a duration such as 12h or 7d, or off"))
    }
}

#[derive(Debug, Args)]
pub(crate) struct Prune {
    /// Name of the namespace
    #[arg(add = names(NamesOf::Namespaces))]
    namespace: String,
    /// Delete all deployments, including running ones
    #[arg(short, long)]
    all: bool,
    /// Delete running deployments without confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show what would be deleted, without deleting anything
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(context: &Context, command: NamespaceCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        NamespaceCommand::Create(args) => {
            let created = client.create_namespace(&args.name).await?.object;
            Ok(Reply::line(format!("namespace {} created", created.name)))
        }
        NamespaceCommand::List(args) => show_list(args, async || client.namespaces().await).await,
        NamespaceCommand::Delete(args) => {
            if args.all && !Box::pin(contents::delete(&client, &args.name, args.yes, &args.stopping)).await? {
                return Ok(Reply::default().note("nothing was deleted").exit(1));
            }
            args.stopping.wait(&client, &format!("namespace {}", args.name), &args.name, |_| true).await?;
            let client = client.accepting(args.all.then(|| ConsequenceKind::DataDeleted.into()));
            let mut deleted = client.delete_namespace(&args.name).await;
            if let Err(ClientError::Problem(problem)) = &mut deleted
                && problem.status == 409
            {
                problem.hint = Some(format!("delete it with its contents: ring namespace delete {} --all", args.name));
            }
            with_suggestion(&client, &args.name, deleted).await?;
            Ok(Reply::line(format!("namespace {} deleted", args.name)))
        }
        NamespaceCommand::Audit(Audit { namespace, which }) => {
            let lines = client.namespace_audit(&namespace, &which.query()).await;
            let lines = with_suggestion(&client, &namespace, lines).await?;
            Ok(Reply::view(ListView(lines), which.output.format))
        }
        NamespaceCommand::Security(args) => security(&client, args).await,
        NamespaceCommand::Retention(Retention { namespace, time }) => {
            let found = match time {
                Some(RetentionTime(time)) => client.set_job_retention(&namespace, time).await.map(|reply| reply.object),
                None => client.job_retention(&namespace).await,
            };
            Ok(Reply::lines(retention_lines(namespace.as_str(), &found?)))
        }
        NamespaceCommand::Prune(args) if args.dry_run => {
            let name: ring_types::Name =
                args.namespace.parse().map_err(|error| CliError::Usage(format!("the name of a namespace {error}")))?;
            let pruned = with_suggestion(&client, &args.namespace, client.prune_dry_run(&name, args.all).await).await?;
            Ok(Reply::lines(pruned_lines(&args.namespace, &pruned, "would be deleted")).note("nothing was deleted"))
        }
        NamespaceCommand::Prune(args) => {
            let question = format!("delete all deployments in {}, including running ones?", args.namespace);
            if args.all && !args.yes && std::io::stdin().is_terminal() && !confirm(&question)? {
                return Ok(Reply::default().note("nothing was deleted"));
            }
            let pruned = client.prune(&args.namespace, args.all).await;
            let pruned = with_suggestion(&client, &args.namespace, pruned).await?;
            let note = format!("{} pruned from {}", counted(pruned.deleted.len(), "deployment"), args.namespace);
            Ok(Reply::lines(pruned_lines(&args.namespace, &pruned, "deleted")).note(note))
        }
    }
}

async fn security(client: &Client, args: Security) -> Result<Reply, CliError> {
    let name = args.namespace.as_str();
    let Some(Level(level)) = args.level else {
        let all = client.namespaces().await?;
        let missing = || {
            let near = closest_name(name, all.iter().map(|one| one.name.clone()));
            CliError::NotFound { kind: "namespace", wanted: name.to_owned(), near }
        };
        return Ok(Reply::line(security_line(all.iter().find(|one| one.name == name).ok_or_else(missing)?)));
    };
    let changed = with_suggestion(client, name, client.set_namespace_security(&args.namespace, level).await).await?.object;
    Ok(Reply::line(security_line(&changed)).note("running instances keep their current access until they are replaced"))
}

fn security_line(namespace: &Namespace) -> String {
    let level = match (namespace.security, namespace.effective_security) {
        (Some(level), _) => level.to_string(),
        (None, Some(level)) => format!("none of its own; {level} for callers who are no administrators"),
        (None, None) => "unknown".to_owned(),
    };
    format!("security level of {}: {level}", namespace.name)
}

fn retention_lines(namespace: &str, retention: &JobRetention) -> Vec<String> {
    let jobs = |count: u32| counted(count as usize, "finished job");
    let first = match retention.finished_jobs {
        Some(time) => format!("retention of {namespace}: {time}; it applies to {}", jobs(retention.expiring)),
        None => format!("retention of {namespace}: off; it would apply to {}", jobs(retention.expiring)),
    };
    let kept = retention.kept.iter().map(|(reason, count)| format!("kept with the reason {reason}: {}", jobs(*count)));
    std::iter::once(first).chain(kept).collect()
}

/// Formats a line for each deployment.
fn pruned_lines(namespace: &str, pruned: &PruneReply, what: &str) -> Vec<String> {
    pruned.deleted.iter().zip(&pruned.names).map(|(id, name)| format!("deployment {namespace}/{name} {what} (id {id})")).collect()
}

/// Converts the error for a missing namespace, and adds the closest name that the caller can see.
async fn with_suggestion<T>(client: &Client, requested: &str, done: Result<T, ClientError>) -> Result<T, CliError> {
    match done {
        Err(error) if error.status() == Some(404) => {
            let names = client.namespaces().await.unwrap_or_default().into_iter().map(|namespace| namespace.name);
            Err(CliError::NotFound { kind: "namespace", wanted: requested.to_owned(), near: closest_name(requested, names) })
        }
        other => Ok(other?),
    }
}

#[cfg(test)]
mod tests {
    use ring_types::DeploymentId;

    use super::*;

    #[test]
    fn pruned_deployments_are_listed_by_name() {
        let deleted: Vec<DeploymentId> = vec!["00000000-0000-0000-0000-000000000001".parse().unwrap()];
        let with = |names: &[&str]| {
            let names = names.iter().map(|&name| name.to_owned()).collect();
            pruned_lines("ci", &PruneReply { deleted: deleted.clone(), names, revision: 1 }, "deleted")
        };
        let id = deleted[0];
        assert_eq!(with(&["job"]), [format!("deployment ci/job deleted (id {id})")]);
    }
}
