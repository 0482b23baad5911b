//! Runs the agent of a control node that waits for a new data format, so that its node is not lost meanwhile.

use anyhow::Context as _;
use ring_cli::NodeSettings;
use ring_server::node::{ControlNode, StartingNode};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::signals::Stop;
use super::{agent, systemd};

/// Starts the control node when a majority runs this program. None after a stop. The agent continues in `tasks`.
pub(super) async fn start_node(
    settings: &NodeSettings,
    starting: StartingNode,
    with_agent: bool,
    stop: &Stop,
    tasks: &mut JoinSet<anyhow::Result<()>>,
) -> anyhow::Result<Option<ControlNode>> {
    let agent_started = CancellationToken::new();
    match starting.agent_host() {
        Some(host) if with_agent => {
            tasks.spawn(agent::run_with_control_node(settings.clone(), host, false, stop.clone(), agent_started.clone()));
        }
        _ => {
            systemd::set_ready();
            agent_started.cancel();
        }
    }
    // There is no way back after the upgrade, so an agent that cannot start has to fail before it.
    let upgrade = async {
        agent_started.cancelled().await;
        systemd::set_status("waits until a majority of the control nodes runs this program");
        starting.start().await
    };
    let has_agent = !tasks.is_empty();
    let started = tokio::select! {
        started = Box::pin(upgrade) => started,
        () = stop.requested.cancelled(), if !has_agent => return Ok(None),
        Some(ended) = tasks.join_next() => return ended.context("the agent has crashed")?.map(|()| None),
    };
    if started.is_ok() {
        systemd::set_ready();
    } else {
        stop.requested.cancel();
        while tasks.join_next().await.is_some() {}
    }
    Ok(Some(started?))
}
