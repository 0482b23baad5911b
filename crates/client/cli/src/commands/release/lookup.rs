//! Finds the history that a command line names.

use std::collections::BTreeSet;

use clap::Args;
use ring_api::client::Client;
use ring_api::model::Release;

use crate::commands::namespaced::NamespaceArg;
use crate::commands::resource::{Purpose, resolve_name};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::resolve::{Named, suggest_name};

/// A release name on the command line.
#[derive(Clone, Debug, Args)]
pub(super) struct ReleaseArg {
    /// Name of the release, or NAMESPACE/NAME
    #[arg(value_name = "NAME", add = names(NamesOf::Releases))]
    name: String,
    #[command(flatten)]
    scope: NamespaceArg,
}

impl ReleaseArg {
    pub(super) async fn find(&self, client: &Client, purpose: Purpose) -> Result<History, CliError> {
        find(client, self.scope.as_deref(), &self.name, purpose).await
    }
}

/// The kept releases of one name.
pub(super) struct History {
    pub(super) newest: Release,
    /// All of them, the newest first.
    pub(super) kept: Vec<Release>,
}

pub(super) async fn find(client: &Client, option: Option<&str>, reference: &str, purpose: Purpose) -> Result<History, CliError> {
    let (namespace, name) = reference.split_once('/').map_or((option, reference), |(namespace, name)| (Some(namespace), name));
    if option.is_some_and(|option| Some(option) != namespace) {
        return Err(CliError::Usage(format!("-n and '{reference}' name different namespaces: omit -n")));
    }
    let mut kept = client.releases(namespace, Some(name)).await?;
    kept.retain(|one| one.name == name);
    if kept.is_empty() {
        let others = client.releases(None, None).await.unwrap_or_default();
        let wanted = namespace.map_or_else(|| name.to_owned(), |namespace| format!("{namespace}/{name}"));
        return Err(CliError::NotFound { kind: Release::KIND, near: suggest_name(&others, &wanted), wanted });
    }
    let newest = resolve_name(client, &newest_of_each(kept.clone()), option, reference, purpose)?.clone();
    kept.retain(|one| one.namespace == newest.namespace);
    Ok(History { newest, kept })
}

/// Keeps the first release of each name. Control nodes list the newest one first.
pub(super) fn newest_of_each(mut releases: Vec<Release>) -> Vec<Release> {
    let mut seen = BTreeSet::new();
    releases.retain(|one| seen.insert(one.full_name()));
    releases
}
