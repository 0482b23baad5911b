//! The status of the cluster and its control nodes.

use std::time::Duration;

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, ClusterStatus, NodeCounts, RevisionReply, TransferLeader};
use ring_dispatcher::current_members;
use ring_state::{Command, MemberState, State};
use ring_store::StoreStatus;
use ring_types::{DataFormat, MemberId, NodeStatus, SecurityLevel};
use tokio::time::timeout;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::{App, audit, view};

/// A leader that was confirmed by a quorum within this time counts as able to commit.
const QUORUM_MAX_AGE: Duration = Duration::from_secs(3);
/// Longest wait for the formats of the other control nodes. One that is down must not delay the status.
const FORMATS_TIMEOUT: Duration = Duration::from_millis(300);

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(get_cluster_status),
        routes!(list_members),
        routes!(promote_member),
        routes!(remove_member),
        routes!(transfer_leader),
    ]
}

/// Cluster status: leader, quorum, and the log position of each control node.
#[utoipa::path(get, path = "/cluster", tag = "cluster", responses((status = 200, body = ClusterStatus)))]
async fn get_cluster_status(Shared(app): Shared<App>, caller: Caller, view: StateView) -> Result<Json<ClusterStatus>> {
    let status = app.store.status();
    let count = |predicate: fn(NodeStatus) -> bool| {
        u32::try_from(view.state.nodes().filter(|n| predicate(n.status)).count()).unwrap_or(u32::MAX)
    };
    let digest = app.store.digest(view.state.clone()).await.map_err(ApiError::internal)?;
    let (authority, authority_rotation) = super::authority::rotation_status(&view.state)?;
    let members = members_of(&view.state, &status);
    let lagging = lagging(&app, &members).await;
    Ok(Json(ClusterStatus {
        id: app.cluster,
        generation: view.state.incarnation().to_string(),
        member: app.member,
        leader: status.leader,
        members,
        quorum: has_quorum(&app, &status),
        nodes: NodeCounts { total: count(|_| true), ready: count(|s| s == NodeStatus::Ready) },
        revision: view.state.revision().0,
        state_digest: hex::encode(digest),
        server_version: env!("CARGO_PKG_VERSION").to_owned(),
        level: DataFormat::CURRENT.0,
        level_of_release: DataFormat::CURRENT.0,
        lagging,
        authority,
        authority_rotation,
        privileged_namespaces: privileged_namespaces(&app, &caller, &view.state),
    }))
}

fn privileged_namespaces(app: &App, caller: &Caller, state: &State) -> Vec<String> {
    let visible = state.namespaces().map(|one| &one.name).filter(|name| caller.may_access_namespace(name));
    let open = visible.filter(|name| app.security.common_level(state, name) == Some(SecurityLevel::Privileged));
    open.map(ToString::to_string).collect()
}

/// The names of the control nodes that report another data format. One that follows the leader has the same format.
async fn lagging(app: &App, members: &[model::Member]) -> Vec<String> {
    if members.iter().all(|member| member.reachable == Some(true)) {
        return Vec::new();
    }
    let answers = timeout(FORMATS_TIMEOUT, app.store.member_versions()).await.unwrap_or_default();
    let others = answers.into_iter().filter(|member| member.supported.is_some_and(|format| format != DataFormat::CURRENT));
    others.map(|member| member.name).collect()
}

fn has_quorum(app: &App, status: &StoreStatus) -> bool {
    match status.quorum_ack_age {
        Some(age) => age < QUORUM_MAX_AGE,
        None => status.leader.is_some() && !app.heartbeats.lost_leader(),
    }
}

fn members_of(state: &State, status: &StoreStatus) -> Vec<model::Member> {
    current_members(state).map(|m| view::member(m, status)).collect()
}

/// Lists the control nodes.
#[utoipa::path(get, path = "/cluster/members", tag = "cluster", responses((status = 200, body = Vec<model::Member>)))]
async fn list_members(Shared(app): Shared<App>, view: StateView) -> Json<Vec<model::Member>> {
    let mut members = members_of(&view.state, &app.store.status());
    // A follower has no regular contact with the other followers, so it asks them.
    if members.iter().any(|member| member.reachable.is_none()) {
        let answers = app.store.member_versions().await;
        for member in &mut members {
            member.reachable = answers.iter().find(|answer| answer.id == member.id).map(|answer| answer.supported.is_some());
        }
    }
    Json(members)
}

/// Makes a learner a voter, after it has received the log.
#[utoipa::path(post, path = "/cluster/members/{id}/promote", tag = "cluster", params(("id" = u64, Path)),
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem)))]
async fn promote_member(Shared(app): Shared<App>, request: RequestContext, Id(id): Id<u64>) -> Result<Json<RevisionReply>> {
    let id = find_active(&app, MemberId(id)).await?;
    app.store.promote(id).await?;
    let done = app.commit(&request, Command::ActivateMember { id }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// Removes a control node from the cluster permanently.
#[utoipa::path(delete, path = "/cluster/members/{id}", tag = "cluster", params(("id" = u64, Path)),
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem)))]
async fn remove_member(Shared(app): Shared<App>, request: RequestContext, Id(id): Id<u64>) -> Result<Json<RevisionReply>> {
    let id = find_active(&app, MemberId(id)).await?;
    app.blobs.evacuate(id).await?;
    // The Raft group shrinks first. If the next step fails, the remaining record of the member is harmless.
    match app.store.remove(id).await {
        Ok(()) | Err(ring_store::MemberError::NotMember(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let done = app.commit(&request, Command::RemoveMember { id }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

async fn find_active(app: &App, id: MemberId) -> Result<MemberId> {
    let state = app.store.read().await?;
    let member =
        state.member(id).ok_or_else(|| ApiError::new(ErrorCode::MemberNotFound, format!("control node {id} not found")))?;
    if member.state == MemberState::Removed {
        return Err(ApiError::new(ErrorCode::MemberNotFound, format!("control node {id} was removed")));
    }
    Ok(id)
}

/// Transfers the leadership to another control node.
#[utoipa::path(post, path = "/cluster/transfer-leader", tag = "cluster", request_body = TransferLeader,
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem)))]
async fn transfer_leader(
    Shared(app): Shared<App>,
    request: RequestContext,
    Body(body): Body<TransferLeader>,
) -> Result<Json<RevisionReply>> {
    let to = body.to.or_else(|| app.store.status().successor().map(|peer| peer.id));
    let to = to.ok_or_else(|| ApiError::new(ErrorCode::MemberAlone, "there is no other voter that can become leader"))?;
    app.record_audit(audit::allowed_record(&request.1, None, None)).await?;
    app.store.transfer_leader(to).await?;
    Ok(Json(RevisionReply { revision: app.store.local_state().revision().0 }))
}
