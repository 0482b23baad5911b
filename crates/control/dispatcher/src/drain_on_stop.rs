//! Drains a node whose agent is about to stop.

use ring_proto::agent::v1::{LeaveReply, LeaveRequest};
use ring_state::{AuditContext, AuditedCommand, Command, Drain, Instance, NodeUpdate, Reply, State};
use ring_types::{NodeId, RequestId, Span};

use super::applied::wait_applied;
use super::session_context::SessionContext;

/// Starts the drain unless the node is already draining. Returns the number of live instances.
pub(super) async fn handle(context: &SessionContext, node: NodeId, request: &LeaveRequest) -> LeaveReply {
    match start_drain(context, node, request).await {
        Ok(state) => {
            let live = || state.instances_on(node).filter(|instance| instance.state.is_live());
            let moving = live().filter(|instance| is_moving(&state, instance)).count();
            LeaveReply { left: live().count() as u32, moving: moving as u32, ..LeaveReply::default() }
        }
        Err(reply) => reply,
    }
}

/// Whether the instance serves, and a replacement on another node can take over before it stops.
fn is_moving(state: &State, instance: &Instance) -> bool {
    state.deployment(instance.deployment).is_some_and(|worker| {
        let can_move = worker.spec.kind == ring_types::Kind::Worker && !worker.spec.every_node && state.may_surge(worker);
        can_move && worker.placement_failure.is_none() && instance.serves(&worker.spec)
    })
}

async fn start_drain(context: &SessionContext, node: NodeId, request: &LeaveRequest) -> Result<State, LeaveReply> {
    let undecided = |error: String| LeaveReply { error, ..LeaveReply::default() };
    let (state, within) = (context.store.local_state(), Span(request.within_ms));
    // The clock of the state stands still without log entries, so only a request without any time shortens a drain.
    let stays = |drain: Drain| !request.shutdown || within > Span::ZERO || drain.deadline <= state.clock();
    if state.node(node).and_then(|known| known.drain).is_some_and(stays) {
        return Ok(state);
    }
    let served_by = state.member(context.store.status().id).map_or_default(|member| member.name.to_string());
    let update = NodeUpdate { drain: Some(within), until_return: true, shutdown: request.shutdown, ..NodeUpdate::new(node) };
    let by = if request.shutdown { "shutdown of the host" } else { "server.agent.drain_on_stop" };
    let note = AuditContext::for_system("node.update", by, served_by);
    let command = Command::Audited(Box::new(AuditedCommand {
        author: None,
        accepted: None,
        note,
        command: Box::new(Command::UpdateNode(update)),
    }));
    let done = context.store.propose(RequestId::NONE, command).await.map_err(|e| undecided(e.to_string()))?;
    if let Reply::Refused(refusal) = done.reply {
        return Err(LeaveReply { refused: refusal.to_string(), ..LeaveReply::default() });
    }
    wait_applied(&context.store, done.revision).await.ok_or_else(|| undecided("this control node is stopping".to_owned()))
}
