//! Asks all ingress nodes for their status.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ring_dispatcher::AgentRequestError;
use ring_state::{Node, State};
use ring_types::ingress::IngressStatus;
use tokio::time::timeout;

use crate::App;

/// Longer than an agent waits for its ingress process, and much shorter than the default timeout of Prometheus.
const DEADLINE: Duration = Duration::from_secs(3);

/// The answer of one ingress node, or the reason for its absence.
pub(crate) struct IngressReport {
    pub(crate) node: Arc<Node>,
    pub(crate) status: Result<IngressStatus, String>,
    /// Without an answer of the agent, the ingress process may well serve.
    pub(crate) is_known: bool,
}

/// Asks the nodes concurrently. The reports are sorted by node name.
pub(crate) async fn collect(app: &App, state: &State) -> Vec<IngressReport> {
    let mut nodes: Vec<_> = state.ingress_nodes().cloned().collect();
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    join_all(nodes.into_iter().map(|node| ask(app, node))).await
}

async fn ask(app: &App, node: Arc<Node>) -> IngressReport {
    let answer = timeout(DEADLINE, app.agents.ingress(node.id)).await;
    let is_known = matches!(answer, Ok(Ok(_) | Err(AgentRequestError::Refused(_))));
    let status = match answer {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err(format!("the node did not answer within {} seconds", DEADLINE.as_secs())),
    };
    IngressReport { node, status, is_known }
}
