//! Uploads the files that the options of a job mount.

use ring_api::client::{ApplyOptions, Client};
use ring_types::Name;
use serde_json::Value;

use crate::commands::apply::load;
use crate::commands::apply::prepare::{self, Builds};
use crate::error::CliError;

pub(super) async fn with_uploads(client: &Client, written: &Value, namespace: &Name) -> Result<Value, CliError> {
    let mut loaded = load::from_options(written, namespace).map_err(|error| {
        let error = CliError::in_file("the options of the job", error);
        CliError::Failed { message: error.to_string(), details: error.details(), hint: Some("see: ring run --help".to_owned()) }
    })?;
    prepare::for_apply(client, &mut loaded, &ApplyOptions::default(), Builds::Run).await?;
    Ok(loaded.manifest.to_json())
}
