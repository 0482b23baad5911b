//! The last output of the first start: the password of `admin` and the commands for other hosts.

use std::time::Duration;

use ring_cli::output::print_note;
use ring_server::node::{AgentHost, ControlNode};
use ring_types::network::AddressPlan;
use ring_types::{NodeId, NodeStatus};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use super::control::warn_exposed;

/// Maximum time to wait for the agent. The password must appear even if the agent does not work.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Time for the log lines of the session, which opens after the registration of the agent.
const SESSION_DELAY: Duration = Duration::from_millis(250);

/// Information that is printed once.
pub(super) struct FirstStart {
    /// None if the user has set it.
    pub(super) admin_password: Option<Zeroizing<String>>,
    /// The login command.
    pub(super) login: String,
    /// True if other hosts cannot reach the cluster.
    pub(super) is_single_host: bool,
}

impl FirstStart {
    /// Prints the information when the agent is ready, so that it follows the log lines of the start. If the node stops earlier, it
    /// is printed immediately.
    pub(super) fn print_when_ready(
        self,
        node: &ControlNode,
        agent: Option<&AgentHost>,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (store, agent) = (node.store().clone(), agent.map(|agent| agent.node));
        let ready = wait_ready(node, agent);
        let notice = node.api_notice().clone();
        async move {
            tokio::select! {
                // A timeout needs no reaction: the information is printed in any case.
                _ = tokio::time::timeout(MAX_WAIT, ready) => {}
                () = stop.cancelled() => {}
            }
            warn_exposed(&notice);
            let state = store.local_state();
            let registered = agent.and_then(|id| state.node(id)).filter(|node| node.info.network.is_some());
            let problem = registered.and_then(|node| state.network_problem(node));
            self.print(&network_note(state.address_plan(), problem));
        }
    }

    fn print(&self, network: &str) {
        // Other threads must not log between these lines.
        let _log = std::io::stderr().lock();
        // An empty line separates the information from the log.
        print_note("");
        if let Some(password) = &self.admin_password {
            print_note(&format!(
                "The password of the user 'admin' is {}\nStore the password: it is not shown again.",
                **password
            ));
        }
        print_note(&format!("To log in: {}", self.login));
        if self.is_single_host {
            print_note("This cluster has one host. For several hosts, create it with:\n  ring cluster init --advertise IP");
        } else {
            print_note(network);
            // This output often ends in a log, where a join token would admit each reader.
            print_note("To add a host, log in and run the following, with `--role control` for a control node:");
            print_note("  ring cluster token create --uses 1");
        }
        print_note("");
    }
}

/// Names the range while a change is still easy. Only the administrator knows the networks behind the gateway.
fn network_note(plan: Option<AddressPlan>, problem: Option<String>) -> String {
    let range = plan.map_or_else(
        || format!("will use the range {}, unless its first node does", AddressPlan::DEFAULT_RANGES[0]),
        |plan| format!("uses the range {}", plan.range),
    );
    let problem = problem.map_or_default(|problem| format!("\n  This node is not in the network: {problem}"));
    format!(
        "The cluster network {range}.\n  If one of your networks overlaps it, run before you deploy: ring network enable --range \
         RANGE{problem}"
    )
}

/// Waits until the agent of this node has registered. Without an agent, there is nothing to wait for.
fn wait_ready(node: &ControlNode, agent: Option<NodeId>) -> impl Future<Output = ()> + Send + use<> {
    let mut watch = node.store().watch();
    async move {
        let Some(agent) = agent else { return };
        let mut state = watch.state;
        while state.node(agent).is_none_or(|node| node.status != NodeStatus::Ready) {
            let Some(update) = watch.changes.next().await else { return };
            state = update.state().clone();
        }
        tokio::time::sleep(SESSION_DELAY).await;
    }
}
