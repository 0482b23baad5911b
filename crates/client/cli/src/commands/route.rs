//! `ring route`: the routes of all deployments.

use std::collections::BTreeMap;

use clap::Subcommand;
use ring_api::client::Client;
use ring_api::model::ListedRoute;

use super::namespaced::List;
use crate::error::CliError;
use crate::output::Reply;

/// `ring route`
#[derive(Debug, Subcommand)]
pub(crate) enum RouteCommand {
    /// List routes with their deployments, ready instances and problems
    #[command(visible_alias = "ls")]
    List(List),
}

pub(crate) async fn run(client: Client, RouteCommand::List(args): RouteCommand) -> Result<Reply, CliError> {
    args.show_with_notes(&client, async |namespace| client.routes(namespace).await, notes).await
}

/// Each problem appears once, because a missing ingress node affects all routes.
fn notes(routes: &[ListedRoute]) -> Vec<String> {
    if routes.is_empty() {
        return vec!["no routes; to publish a worker, add to its manifest: routes: [{host: NAME, port: PORT}]".to_owned()];
    }
    let mut affected: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for route in routes {
        let deployment = format!("{}/{}", route.namespace, route.deployment);
        let problem = match &route.problem {
            Some(problem) => problem.clone(),
            None if route.ready > 0 || route.redirect.is_some() => continue,
            None => format!("no instance is ready; see: ring deployment inspect {deployment}"),
        };
        affected.entry(problem).or_default().push(format!("{} ({deployment})", route.route));
    }
    affected.iter().flat_map(|(problem, names)| [String::new(), names.join(", "), format!("  {problem}")]).collect()
}
