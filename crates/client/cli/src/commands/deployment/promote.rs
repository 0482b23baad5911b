//! `ring deployment promote`: ends the observation of a canary.

use ring_api::client::Client;

use super::replacement::{ReplacementArgs, wait_on_request};
use crate::error::CliError;
use crate::output::{Reply, print_data};

pub(crate) async fn run(client: &Client, args: ReplacementArgs) -> Result<Reply, CliError> {
    let deployment = args.deployment.find(client).await?;
    let reply = client.promote_deployment(deployment.id).await?;
    let watched: Vec<_> = reply.deployments.iter().map(|one| (one.id, format!("{}/{}", one.namespace, one.name))).collect();
    for (id, name) in &watched {
        print_data(&format!("deployment {name} promoted (id {id})"))?;
    }
    wait_on_request(client, &args, watched).await
}
