//! The argument VOLUME. Backups and imports also have names of volumes that do not exist.

use clap::Args;
use ring_api::client::Client;
use ring_api::manifest::Defaults;
use ring_api::model::Volume;
use ring_types::Name;

use super::namespaced::NamespaceArg;
use super::resource::{Purpose, resolve_name};
use crate::completion::{NamesOf, names};
use crate::error::{CliError, Exit};

#[derive(Debug, Args)]
pub(crate) struct VolumeArg {
    /// Name of the volume, NAMESPACE/NAME, its id, or a unique prefix of the id
    #[arg(add = names(NamesOf::resource::<Volume>()))]
    pub(super) volume: String,
    #[command(flatten)]
    pub(super) scope: NamespaceArg,
}

impl VolumeArg {
    pub(super) async fn find(&self, client: &Client, purpose: Purpose) -> Result<Volume, CliError> {
        let all = client.list::<Volume>(self.scope.as_deref()).await?;
        resolve_name(client, &all, self.scope.as_deref(), &self.volume, purpose).cloned()
    }

    /// The namespace and name of the existing volume, or else the written ones.
    pub(super) async fn names(&self, client: &Client, purpose: Purpose) -> Result<(Name, Name), CliError> {
        match self.find(client, purpose).await {
            Ok(volume) => parse_names(&volume.namespace, &volume.name),
            // A token can have the right for the command, but not for the list.
            Err(error) if matches!(error.exit(), Exit::NotFound | Exit::Denied) => {
                written_names(client, self.scope.as_deref(), &self.volume)
            }
            Err(error) => Err(error),
        }
    }
}

/// Reads `NAME` or `NAMESPACE/NAME`. `option` is the value of `-n`.
pub(super) fn written_names(client: &Client, option: Option<&str>, text: &str) -> Result<(Name, Name), CliError> {
    match (text.split_once('/'), option) {
        (Some((namespace, _)), Some(option)) if namespace != option => {
            Err(CliError::Usage(format!("volume '{text}' is not in the namespace '{option}': name only one namespace")))
        }
        (Some((namespace, name)), _) => parse_names(namespace, name),
        (None, Some(namespace)) => parse_names(namespace, text),
        (None, None) => parse_names(client.context_namespace().unwrap_or(&Defaults::default().namespace).as_str(), text),
    }
}

pub(super) fn parse_names(namespace: &str, name: &str) -> Result<(Name, Name), CliError> {
    let parse = |kind, text| Name::new(text).map_err(|error| CliError::Usage(format!("the {kind} name '{text}' {error}")));
    Ok((parse("namespace", namespace)?, parse("volume", name)?))
}
