//! Shared parts of the commands that read the past. Their names can belong to deleted objects, so they need no lookup.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::MissingNode;
use ring_api::query::HistoryQuery;
use ring_types::Timestamp;

use super::deployment::lookup::find_in;
use crate::completion::{NamesOf, names};
use crate::error::{CliError, Exit};
use crate::time::parse_since;

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Name of a deployment or NAMESPACE/NAME, also of a deleted one [default: all]
    #[arg(value_name = "NAME", add = names(NamesOf::Deployments))]
    pub(super) name: Option<String>,
    /// Omit the other namespaces
    #[arg(short, long, value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespace: Option<String>,
    /// Start: a duration such as 12h, a local time such as 03:00 or '2026-12-18 15:15:18', or an RFC 3339 time
    #[arg(long, value_name = "WHEN", value_parser = parse_since)]
    since: Option<Timestamp>,
    /// End, in the formats of --since
    #[arg(long, value_name = "WHEN", value_parser = parse_since, requires = "since")]
    until: Option<Timestamp>,
}

impl Selection {
    pub(super) fn query(&self) -> Result<HistoryQuery, CliError> {
        let mut query = period(self.since, self.until)?;
        (query.namespace, query.names) = split_names(self.namespace.as_deref(), self.name.as_slice())?;
        Ok(query)
    }
}

pub(super) fn period(since: Option<Timestamp>, until: Option<Timestamp>) -> Result<HistoryQuery, CliError> {
    if since.zip(until).is_some_and(|(since, until)| until <= since) {
        return Err(CliError::Usage("--until must be later than --since, as in: --since 2d --until 1d".to_owned()));
    }
    let mut query = HistoryQuery::default();
    (query.since, query.until) = (since, until);
    Ok(query)
}

/// Returns the one namespace of `-n` and all references, and the bare names.
pub(super) fn split_names(option: Option<&str>, references: &[String]) -> Result<(Option<String>, Vec<String>), CliError> {
    let (mut namespace, mut bare) = (option, Vec::new());
    for reference in references {
        let (own, name) = reference.split_once('/').map_or((None, reference.as_str()), |(own, name)| (Some(own), name));
        if let Some((first, second)) = namespace.zip(own).filter(|(first, second)| first != second) {
            return Err(CliError::Usage(format!("'{first}' and '{second}' are different namespaces: name only one")));
        }
        namespace = namespace.or(own);
        bare.push(name.to_owned());
    }
    Ok((namespace.map(str::to_owned), bare))
}

/// A mistyped namespace has no problems and no past.
pub(super) async fn namespace_warnings(client: &Client, namespace: Option<&str>) -> Vec<String> {
    let Some(wanted) = namespace else { return Vec::new() };
    let is_unknown = client.namespaces().await.is_ok_and(|all| all.iter().all(|one| one.name != wanted));
    is_unknown.then(|| format!("namespace '{wanted}' does not exist")).into_iter().collect()
}

/// Explains an empty result by a mistyped name. A deleted object can have a past, so an unknown name is no error.
pub(super) async fn unknown_names(client: &Client, query: &HistoryQuery) -> Vec<String> {
    let mut warnings = namespace_warnings(client, query.namespace.as_deref()).await;
    if let (Some("node"), [name], false) = (query.namespace.as_deref(), query.names.as_slice(), warnings.is_empty()) {
        return vec![format!("'node/{name}' names a deployment here; for the node, run: ring events --node {name}")];
    }
    for name in query.names.iter().take(if warnings.is_empty() { usize::MAX } else { 0 }) {
        if find_in(client, query.namespace.as_deref(), name).await.is_err_and(|error| error.exit() == Exit::NotFound) {
            let routes = client.routes(query.namespace.as_deref()).await.unwrap_or_default();
            warnings.push(match routes.iter().find(|one| one.host.as_ref() == Some(name)) {
                Some(one) => format!("'{name}' is a route: name its deployment, {}/{}", one.namespace, one.deployment),
                None => format!("no deployment has the name '{name}' now; see: ring deployment list"),
            });
        }
    }
    if let Some(node) = &query.node
        && client.nodes().await.is_ok_and(|all| all.iter().all(|one| one.name != *node))
    {
        warnings.push(format!("no node has the name '{node}' now; see: ring node list"));
    }
    warnings
}

pub(super) fn incomplete(missing: &[MissingNode]) -> Vec<String> {
    missing
        .iter()
        .map(|gap| format!("the result is incomplete, because node '{}' is missing: {}", gap.node, gap.reason))
        .collect()
}
