//! `ring volume list` and `ring volume inspect`.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_api::client::Client;
use ring_api::model::{Volume, VolumeStatus};

use crate::commands::namespaced::List;
use crate::commands::resource::Inspect;
use crate::context::single_attempt;
use crate::error::CliError;
use crate::output::{ObjectView, Reply};
use crate::resolve::Named;
use crate::rows::VolumeRow;

const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn list(client: &Client, args: List) -> Result<Reply, CliError> {
    let only_names = args.shows_only_names();
    let fetch = async |namespace: Option<&str>| {
        let volumes = client.list::<Volume>(namespace).await?;
        let mut statuses = if only_names || volumes.is_empty() { BTreeMap::new() } else { statuses(client, namespace).await };
        Ok(volumes.into_iter().map(|volume| row(volume, &mut statuses)).collect())
    };
    args.show_with_notes(client, fetch, |rows| rows.iter().flat_map(|row: &VolumeRow| row.problems.clone()).collect()).await
}

pub(super) async fn inspect(client: &Client, args: Inspect<Volume>) -> Result<Reply, CliError> {
    let volume = args.find(client).await?;
    let mut statuses = statuses(client, Some(&volume.namespace)).await;
    Ok(Reply::view(ObjectView(row(volume, &mut statuses)), args.output.format))
}

fn row(volume: Volume, statuses: &mut BTreeMap<String, VolumeStatus>) -> VolumeRow {
    let status = statuses.remove(&volume.full_name());
    VolumeRow::new(volume, status)
}

/// By full name. Empty after an error, because the volumes also have to appear without them.
async fn statuses(client: &Client, namespace: Option<&str>) -> BTreeMap<String, VolumeStatus> {
    let found = client.clone().with_patience(single_attempt(STATUS_TIMEOUT)).volume_statuses_with_sizes(namespace).await;
    found.unwrap_or_default().into_iter().map(|status| (format!("{}/{}", status.namespace, status.name), status)).collect()
}
