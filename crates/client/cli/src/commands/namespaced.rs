//! Shared code of the commands for objects that have a name in a namespace.

use clap::Args;
use ring_api::client::{Client, ClientError};

use super::watch::watch;
use crate::completion::{NamesOf, names};
use crate::error::{CliError, did_you_mean};
use crate::format::{Format, ListArgs};
use crate::output::{ListView, Reply, Row, TerminalInfo, print_data, stdout_info};
use crate::suggest::closest_name;

/// The width of the notes after a table, if the output is not a terminal.
const NOTE_WIDTH: usize = 100;

/// The option `-n` of commands for existing objects.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct NamespaceArg {
    /// Namespace in which ring looks for the name [default: first the namespace of the context]
    #[arg(short, long, value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespace: Option<String>,
}

impl NamespaceArg {
    pub(crate) fn as_deref(&self) -> Option<&str> {
        self.namespace.as_deref()
    }
}

/// The arguments of `list`.
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only objects in this namespace
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    namespace: Option<String>,
    #[command(flatten)]
    output: ListArgs,
}

impl List {
    /// Whether the command prints one table for people.
    pub(super) fn is_single_table(&self) -> bool {
        !self.output.watch && matches!(self.output.format(), Format::Table | Format::Wide)
    }

    pub(super) fn shows_only_names(&self) -> bool {
        self.output.format() == Format::Name
    }

    /// Shows the objects of one or all namespaces. If there are none, a warning names a namespace that does not exist.
    pub(super) async fn show<T: Row + 'static>(
        self,
        client: &Client,
        fetch: impl AsyncFnMut(Option<&str>) -> Result<Vec<T>, ClientError>,
    ) -> Result<Reply, CliError> {
        self.show_with_notes(client, fetch, |_| Vec::new()).await
    }

    /// Like [`Self::show`]. Notes about the objects follow a single table.
    pub(super) async fn show_with_notes<T: Row + 'static>(
        self,
        client: &Client,
        mut fetch: impl AsyncFnMut(Option<&str>) -> Result<Vec<T>, ClientError>,
        notes: impl FnOnce(&[T]) -> Vec<String>,
    ) -> Result<Reply, CliError> {
        let (namespace, format) = (self.namespace.as_deref(), self.output.format());
        if self.output.watch {
            return watch(format, async || fetch(namespace).await.map(|list| Some(ListView(list)))).await;
        }
        let found = fetch(namespace).await?;
        let warnings = namespace_warnings(client, namespace.filter(|_| found.is_empty())).await;
        let notes = if self.is_single_table() { notes(&found) } else { Vec::new() };
        let screen = TerminalInfo { width: stdout_info().width.or(Some(NOTE_WIDTH)), ..TerminalInfo::default() };
        Ok(notes.into_iter().fold(Reply::view(ListView(found), format), Reply::note).wrapped(screen).warn(warnings))
    }
}

/// Returns a warning for each of these namespaces that does not exist. Not every user can list namespaces: then there are no
/// warnings.
pub(super) async fn namespace_warnings<'a>(client: &Client, requested: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let requested: Vec<_> = requested.into_iter().collect();
    if requested.is_empty() {
        return Vec::new();
    }
    let Ok(known) = client.namespaces().await else { return Vec::new() };
    let known: Vec<_> = known.iter().map(|namespace| namespace.name.as_str()).collect();
    let unknown = requested.into_iter().filter(|requested| !known.contains(requested));
    unknown.map(|requested| not_found_message("namespace", requested, known.iter().copied())).collect()
}

/// The message for an object that does not exist, with the closest existing name.
pub(super) fn not_found_message<'a>(kind: &str, requested: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    format!("{kind} '{requested}' does not exist{}", did_you_mean(closest_name(requested, known).as_deref()))
}

/// Runs an action for each id and prints its result. A failure does not stop the other actions.
pub(super) async fn for_each_id(
    ids: &[String],
    mut act: impl AsyncFnMut(&str) -> Result<String, CliError>,
) -> Result<Reply, CliError> {
    let mut failures = Vec::new();
    for id in ids {
        match act(id).await {
            Ok(done) => print_data(&done)?,
            Err(error) => failures.push(error),
        }
    }
    collect_failures(ids.len(), failures)
}

/// The result of several operations.
pub(super) fn collect_failures(total: usize, mut failures: Vec<CliError>) -> Result<Reply, CliError> {
    match failures.pop() {
        None => Ok(Reply::default()),
        Some(only) if total == 1 => Err(only),
        Some(last) => {
            failures.push(last);
            Err(CliError::PartialFailure { total, failures })
        }
    }
}
