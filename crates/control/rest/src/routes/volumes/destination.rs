//! Selects the node and the runtime of a new volume, and starts its transfer.

use std::sync::Arc;

use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_planner::transfers::{check_destination, destination_rank, has_runtime};
use ring_state::{Command, Node, State, Transfer, TransferCommand, TransferWork};
use ring_types::{Consequence, ConsequenceKind, Kind, Name, NodeId, NodeStatus, RuntimeKind, Specification, TransferId};

use super::lookup::{node, unsuitable};
use crate::auth::{Caller, Resource, Verb};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::{App, view};

/// A transfer without a node.
pub(super) struct NewTransfer<'a> {
    pub(super) request: &'a RequestContext,
    pub(super) namespace: &'a Name,
    pub(super) name: &'a Name,
    pub(super) work: TransferWork,
}

/// A repeated request has the same id, so it finds the transfer of its first attempt.
pub(super) fn transfer_id(request: &RequestContext) -> TransferId {
    TransferId(request.derive_id("transfer").0)
}

impl NewTransfer<'_> {
    /// Checks the requested node, or finds the best one. `preferred` counts only if it is suitable.
    pub(super) fn select_node(
        &self,
        state: &State,
        requested: Option<&str>,
        preferred: Option<NodeId>,
        runtime: Option<RuntimeKind>,
    ) -> Result<NodeId> {
        let check = |node: &Node| {
            let draft = state.draft_transfer(transfer_id(self.request), (self.namespace, self.name), node.id, &self.work)?;
            if let Some(runtime) = runtime.filter(|runtime| !has_runtime(node, *runtime)) {
                return Err(unsuitable(format!("node '{}' lacks the runtime {runtime}; set --runtime or --node", node.name)));
            }
            check_destination(state, &draft).map_err(unsuitable)?;
            Ok((preferred != Some(node.id), destination_rank(state, &draft), node.id))
        };
        let requested = requested.map(|requested| node(state, requested)).transpose()?;
        let is_source = |node: &Node| matches!(self.work, TransferWork::Move { source, .. } if source == node.id);
        let is_open = |node: &Node| {
            node.status == NodeStatus::Ready && (node.schedulable || preferred == Some(node.id)) && !is_source(node)
        };
        let candidates = state.nodes().filter(|node| requested.map_or_else(|| is_open(node), |id| id == node.id));
        let (suitable, rejected): (Vec<Result<_>>, Vec<_>) = candidates.map(|node| check(node)).partition(Result::is_ok);
        let none = || unsuitable(format!("no node can take volume '{}/{}'; add or uncordon one", self.namespace, self.name));
        suitable
            .into_iter()
            .flatten()
            .min()
            .map(|(.., node)| node)
            .ok_or_else(|| rejected.into_iter().find_map(Result::err).unwrap_or_else(none))
    }

    /// The purpose of a restore is to replace the present data, and that data stays under another name.
    pub(super) async fn start(self, app: &App, node: NodeId) -> Result<StartedTransfer> {
        let (id, namespace, name) = (transfer_id(self.request), self.namespace.clone(), self.name.clone());
        let command = Command::from(TransferCommand::Start { id, namespace, name, node, work: self.work });
        let consequences = app.store.local_state().consequences_of(command.clone(), app.store.now());
        let (_, state) = app.commit_and_read(&self.request.clone().accepting(ConsequenceKind::DataHidden), command).await?;
        let transfer = state.transfer(id).cloned().ok_or_else(|| transfer_not_found(id))?;
        Ok(StartedTransfer { state, transfer, consequences })
    }
}

/// A new transfer, and the state that contains it.
pub(super) struct StartedTransfer {
    pub(super) state: State,
    pub(super) transfer: Arc<Transfer>,
    consequences: Vec<Consequence>,
}

impl StartedTransfer {
    pub(super) fn view(&self) -> model::Transfer {
        let mut view = view::transfer::transfer(&self.state, &self.transfer);
        view.consequences.clone_from(&self.consequences);
        view
    }
}

pub(super) fn transfer_not_found(id: TransferId) -> ApiError {
    ApiError::new(ErrorCode::ObjectNotFound, format!("transfer '{id}' not found; see `ring volume transfers`"))
}

/// Each runtime has its own storage, so the runtime of a deployment that mounts the name decides before `fallback`.
pub(super) fn select_runtime(
    app: &App,
    caller: &Caller,
    state: &State,
    (namespace, name): (&Name, &Name),
    requested: Option<RuntimeKind>,
    fallback: Option<RuntimeKind>,
) -> Result<RuntimeKind> {
    if state.namespace(namespace).is_none() {
        caller.require(Verb::Write, Resource::Namespaces)?;
    }
    let user = state.volume_mounts(namespace, name).find(|user| user.is_current()).map(|user| &user.deployment.spec);
    if let Some(user) = user.filter(|user| requested.is_some_and(|runtime| runtime != user.runtime)) {
        let (deployment, runtime) = (&user.name, user.runtime);
        return Err(unsuitable(format!(
            "deployment '{deployment}' mounts '{name}' with the runtime {runtime}; remove --runtime"
        )));
    }
    let available = || RuntimeKind::ALL.iter().copied().find(|runtime| state.nodes().any(|node| has_runtime(node, *runtime)));
    let runtime = requested.or(user.map(|user| user.runtime)).or(fallback).or_else(available).unwrap_or(RuntimeKind::Docker);
    // An archive can contain setuid programs, so only a namespace that may run this runtime may fill its folders.
    let job = Specification::new(namespace.clone(), name.clone(), Kind::Job, runtime, "image");
    let violations = app.security.violations(state, &job, caller.clearance());
    if violations.is_empty() { Ok(runtime) } else { Err(ApiError::invalid(violations)) }
}
