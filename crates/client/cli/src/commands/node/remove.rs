//! `ring node remove`: removes a node from the cluster.

use clap::Args;
use ring_api::client::Client;

use crate::commands::drain::empty_start_commands;
use crate::commands::node_info::find;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::Reply;

/// `ring node remove`
#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// Name or id of the node, or a unique prefix of the id
    #[arg(add = names(NamesOf::Nodes))]
    node: String,
    /// Remove the node although volumes or host folders have their data there; the data stays on the host
    #[arg(long)]
    abandon_data: bool,
}

pub(super) async fn run(client: &Client, args: Remove) -> Result<Reply, CliError> {
    let id = find(client, &args.node).await?.id;
    let details = client.node_details(id).await?;
    if args.abandon_data {
        client.remove_node_and_abandon_data(id).await?;
    } else {
        client.remove_node(id).await?;
    }
    let mut warnings: Vec<_> =
        details.data.iter().map(|data| format!("{} stays on the removed host", data.description)).collect();
    let commands = empty_start_commands(&details.data);
    warnings.extend(commands.iter().map(|command| format!("to continue without this data on another node, run: {command}")));
    warnings.extend(details.control_node.map(|name| {
        format!("the host is still control node '{name}'; before you switch it off, run: ring cluster remove {name}")
    }));
    Ok(Reply::line(format!("node {} removed", details.node.name)).warn(warnings))
}
