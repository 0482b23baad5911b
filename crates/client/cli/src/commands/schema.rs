//! `ring schema`: the JSON schema of a manifest, for editors.

use clap::Args;
use ring_api::manifest::schema;

use crate::error::CliError;
use crate::output::Reply;

/// `ring schema`
#[derive(Debug, Args)]
pub(crate) struct SchemaArgs {}

pub(crate) fn run(_: &SchemaArgs) -> Result<Reply, CliError> {
    let text = serde_json::to_string_pretty(&schema()).map_err(|error| CliError::Format("JSON", error.to_string()))?;
    Ok(Reply::line(text))
}
