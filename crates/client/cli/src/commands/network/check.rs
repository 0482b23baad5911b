//! `ring network check`: the tests of the tunnels, and of the traffic of instances.

use clap::Args;
use ring_api::client::Client;
use ring_types::network::CheckTargets;

use super::node_test::{NodeTest, firewall_steps, omissions, test_nodes, untested};
use crate::commands::node_info::{find, has_tunnel};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::{ListView, Reply};

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Name or id of the node, or a unique prefix of the id [default: all nodes with a tunnel]
    #[arg(add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Server for the test of outgoing traffic [default: the name servers of the host and the control nodes]
    #[arg(long, value_name = "HOST:PORT", value_parser = CheckTargets::parse_target)]
    target: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(client: Client, args: CheckArgs) -> Result<Reply, CliError> {
    let (nodes, outside): (Vec<_>, Vec<_>) = match &args.node {
        Some(reference) => (vec![find(&client, reference).await?], Vec::new()),
        None => client.nodes().await?.into_iter().partition(has_tunnel),
    };
    let tests = test_nodes(client, &nodes, args.target.as_deref()).await?;
    let failures: Vec<_> = tests.iter().flat_map(NodeTest::problems).chain(firewall_steps(&tests)).collect();
    let omitted = omissions(&tests);
    let reply = Reply::view(ListView(tests), args.output.format).warn(untested(&outside)).exit(u8::from(!failures.is_empty()));
    Ok(omitted.into_iter().chain(failures).fold(reply, Reply::note))
}
