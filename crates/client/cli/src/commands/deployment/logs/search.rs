//! Searches the output of several deployments, and deletes archived output.

use std::collections::BTreeMap;

use ring_api::client::{Client, ClientError};
use ring_api::errors::ErrorCode;
use ring_api::manifest::Defaults;
use ring_api::model::{Deployment, LogSearchGap};
use ring_api::query::LogSearchQuery;
use ring_types::Name;

use super::super::line_prefix::LinePrefix;
use super::super::lookup::{find_for, find_in};
use super::printer::Printer;
use crate::amounts::{counted, format_bytes};
use crate::commands::resource::Purpose;
use crate::commands::scheduled::latest_run_or_self;
use crate::error::CliError;
use crate::output::{Reply, print_note, print_warning, stdout_info};
use crate::resolve::Named;

/// The deployments that a command line names.
#[derive(Default)]
pub(super) struct Targets {
    namespace: Option<Name>,
    /// Names and ids for the request. Empty: the whole namespace.
    deployments: Vec<String>,
    /// The deployments of a search without the archive.
    current: Vec<Deployment>,
    /// The errors for deployments that do not exist. They count if the archives do not know them either.
    missing: Vec<CliError>,
}

impl Targets {
    pub(super) async fn for_search(
        client: &Client,
        namespace: Option<&str>,
        references: &[String],
        all: bool,
    ) -> Result<Self, CliError> {
        let mut targets = Self::of_namespace(namespace, references)?;
        for reference in references {
            if all {
                targets.add_with_history(client, namespace, reference, Purpose::Use).await?;
            } else {
                let deployment = latest_run_or_self(client, find_in(client, namespace, reference).await?).await?;
                targets.add(&deployment.namespace, deployment.id.to_string())?;
                targets.current.push(deployment);
            }
        }
        Ok(targets)
    }

    pub(super) async fn for_deletion(client: &Client, namespace: Option<&str>, references: &[String]) -> Result<Self, CliError> {
        let mut targets = Self::of_namespace(namespace, references)?;
        for reference in references {
            targets.add_with_history(client, namespace, reference, Purpose::Delete).await?;
        }
        Ok(targets)
    }

    fn of_namespace(namespace: Option<&str>, references: &[String]) -> Result<Self, CliError> {
        let namespace = namespace.filter(|_| references.is_empty()).map(parse_namespace).transpose()?;
        Ok(Self { namespace, ..Self::default() })
    }

    /// A name selects all versions of a deployment, also of a deleted one. An id selects one version.
    async fn add_with_history(
        &mut self,
        client: &Client,
        option: Option<&str>,
        reference: &str,
        purpose: Purpose,
    ) -> Result<(), CliError> {
        let error = match find_for(client, option, reference, purpose).await {
            Ok(found) if reference == found.full_name() || reference == found.name => {
                return self.add(&found.namespace, found.name.clone());
            }
            Ok(found) => return self.add(&found.namespace, found.id.to_string()),
            Err(error @ CliError::NotFound { .. }) => error,
            Err(error) => return Err(error),
        };
        let selected = client.context_namespace().cloned().unwrap_or_else(|| Defaults::default().namespace);
        let (namespace, name) = reference.split_once('/').unwrap_or((option.unwrap_or(selected.as_str()), reference));
        if option.is_some_and(|option| option != namespace) {
            return Err(error);
        }
        print_note(&format!("deployment '{namespace}/{name}' does not exist, so only the archives can have its output"));
        self.missing.push(error);
        self.add(namespace, name.to_owned())
    }

    fn add(&mut self, namespace: &str, deployment: String) -> Result<(), CliError> {
        let namespace = parse_namespace(namespace)?;
        if let Some(first) = self.namespace.as_ref().filter(|first| **first != namespace) {
            return Err(CliError::Usage(format!("the deployments must be in one namespace, not in '{first}' and '{namespace}'")));
        }
        self.namespace = Some(namespace);
        self.deployments.push(deployment);
        Ok(())
    }

    /// The deployment, if the search has only one and omits the archive.
    pub(super) fn only(&self) -> Option<&Deployment> {
        self.current.first().filter(|_| self.current.len() == 1)
    }

    fn namespace(&self) -> Result<Name, CliError> {
        self.namespace.clone().ok_or_else(|| CliError::Usage("name a deployment, or a namespace with -n".to_owned()))
    }

    /// Prints the lines. `several` tells whether they have labels from the first line on. None: they never have labels.
    pub(super) async fn search(
        mut self,
        client: &Client,
        mut query: LogSearchQuery,
        several: Option<bool>,
        printer: &mut Printer,
    ) -> Result<Reply, CliError> {
        query.deployments.clone_from(&self.deployments);
        let mut events = client.search_logs(&self.namespace()?, &query);
        let (mut prefixes, colour) = (BTreeMap::<String, LinePrefix>::new(), stdout_info().colour);
        let end = loop {
            let event = printer.flush_while_waiting(events.next()).await?.map_err(|error| self.explain(error))?;
            let Some(event) = event else { break None };
            if let Some(line) = &event.line {
                let label = several.map(|several| {
                    let prefix = prefixes.entry(event.deployment.clone().unwrap_or_default());
                    prefix.or_insert_with_key(|name| LinePrefix::new(name, several, colour)).for_line(line)
                });
                printer.labelled_line(&label.unwrap_or_default(), line)?;
            }
            if let Some(gap) = &event.gap {
                print_warning(&gap_message(gap));
            }
            if event.end.is_some() {
                break event.end;
            }
        };
        match end {
            Some(end) if end.complete && end.instances > 0 => Ok(Reply::default()),
            Some(end) if end.complete => {
                let instance = query.container.map(|wanted| CliError::NotFound { kind: "instance", wanted, near: None });
                self.missing.pop().or(instance).map_or_else(|| Ok(Reply::default()), Err)
            }
            Some(_) => Err(failure("the result is incomplete: some output was not searched", Vec::new(), NODE_HINT)),
            None => Err(failure("the search was interrupted, so its result is incomplete", Vec::new(), "start the search again")),
        }
    }

    pub(super) async fn delete(mut self, client: &Client) -> Result<Reply, CliError> {
        let namespace = self.namespace()?;
        let deleted = client.delete_logs(&namespace, &self.deployments).await;
        let deleted = deleted.map_err(|error| self.explain(error))?;
        let (instances, size) = (counted(deleted.instances, "instance"), format_bytes(deleted.bytes));
        let done = format!("deleted the archived output of {instances} ({size})");
        if !deleted.gaps.is_empty() {
            let details = deleted.gaps.iter().map(|gap| format!("node '{}': {}", gap.node, gap.reason)).collect();
            let message = format!("{done}, but {} may still have some", counted(deleted.gaps.len() as u32, "node"));
            return Err(failure(&message, details, "repeat the command when these nodes are ready: ring node list"));
        }
        match self.missing.pop() {
            Some(error) if deleted.instances == 0 => Err(error),
            _ => Ok(Reply::line(done)),
        }
    }

    fn explain(&mut self, error: ClientError) -> CliError {
        let is = |code| matches!(&error, ClientError::Problem(problem) if problem.is(code));
        // The namespace of a missing deployment can be a guess.
        let missing = if is(ErrorCode::NamespaceNotFound) { self.missing.pop() } else { None };
        missing.unwrap_or_else(|| error.into())
    }
}

const NODE_HINT: &str = "the warnings name the reasons; show the status of the nodes with: ring node list";

fn failure(message: &str, details: Vec<String>, hint: &str) -> CliError {
    CliError::Failed { message: message.to_owned(), details, hint: Some(hint.to_owned()) }
}

fn parse_namespace(text: &str) -> Result<Name, CliError> {
    Name::new(text).map_err(|_| CliError::NotFound { kind: "namespace", wanted: text.to_owned(), near: None })
}

fn gap_message(gap: &LogSearchGap) -> String {
    let instance = gap.instance.map_or_default(|id| format!(" of instance {id}"));
    format!("output{instance} on node '{}' is missing: {}", gap.node, gap.reason)
}
