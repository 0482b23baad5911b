//! Gives a volume other data: that of a backup, or a copy that a host already has.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State as Shared;
use futures::{StreamExt as _, stream};
use ring_api::errors::ErrorCode;
use ring_api::model::{AdoptCopy, RestoreVolume, Transfer, WarningKind, Warnings};
use ring_api::problem::Problem;
use ring_planner::transfers::check_destination;
use ring_state::{Command, HostCommand, State, TransferWork};
use ring_types::{BackupLocation, BackupMode, BackupPolicy, CopyMark, Kind, Name, NodeId, Rule, Span, StoredBackup, VolumeId};
use tokio::time::timeout;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::choice::Choice;
use super::destination::{NewTransfer, select_runtime, transfer_id};
use super::lookup::{VolumeName, cluster, unsuitable};
use super::transfers::find;
use crate::App;
use crate::auth::Caller;
use crate::body::{Body, Json};
use crate::commit::{RequestContext, parse_name};
use crate::error::{ApiError, Result};
use crate::view::transfer::node_name;

/// For this time after an empty start, a user who restores may well mean the data before it.
const DOUBT_TIME: Span = Span::seconds(7 * 24 * 3600);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CONCURRENT: usize = 128;

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(restore_volume), routes!(adopt_copy)]
}

/// Starts to restore a backup into a new volume, which then replaces the current one or gets the name in `to`.
#[utoipa::path(post, path = "/backups/{namespace}/{name}/restore", tag = "backups", request_body = RestoreVolume,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = Transfer), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn restore_volume(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    volume: VolumeName,
    Body(body): Body<RestoreVolume>,
) -> Result<Json<Transfer>> {
    let (state, VolumeName(origin_namespace, origin)) = (app.store.read().await?, &volume);
    if let Ok(started) = find(&state, &caller, transfer_id(&request)) {
        return Ok(started);
    }
    let name = &body.to.as_deref().map_or_else(|| Ok(origin.clone()), |to| parse_name("to", to))?;
    let other_namespace = body.to_namespace.as_deref().map(|text| parse_name("to_namespace", text)).transpose()?;
    let namespace = other_namespace.as_ref().unwrap_or(origin_namespace);
    caller.require_namespace(namespace)?;
    let is_itself = (namespace, name) == (origin_namespace, origin);
    if body.to.is_some() && is_itself && !body.replace {
        let message = format!("'{name}' is the volume itself: choose another name, or remove --to to replace it");
        return Err(ApiError::violation("to", "volume.to", Rule::Duplicate, message));
    }
    check_no_current_copy(&app, &state, namespace, name).await?;
    let choice = Choice::read(&app, &caller, &state, &volume, (body.target.as_deref(), body.node.as_deref())).await?;
    let (listed, backup) = choice.select(&state, body.backup.as_deref())?;
    let target = listed.target;
    if body.backup.is_none() {
        check_newest_is_meant(&app, &state, (&volume, &choice), backup)?;
    }
    // A job can mount the new volume already, to load the dump.
    let mut users = state.volume_mounts(namespace, name).filter(|user| user.is_current());
    if backup.tag("mode") == Some(BackupMode::Dump) && (is_itself || users.any(|user| user.deployment.spec.kind == Kind::Worker))
    {
        return Err(unsuitable(format!(
            "backup {:.8} of volume '{origin_namespace}/{origin}' is a dump, so its program would start without its data; restore it \
             with --to NAME, and load the file '{}' of that volume",
            backup.id,
            BackupPolicy::DUMP_FILE
        )));
    }
    let runtime = select_runtime(&app, &caller, &state, (namespace, name), body.runtime, backup.tag("runtime"))?;
    let work = TransferWork::Restore {
        target: target.name.clone(),
        origin: origin.clone(),
        backup: backup.id.clone(),
        runtime,
        origin_namespace: (namespace != origin_namespace).then(|| origin_namespace.clone()),
        replaces: body.replace && !is_itself,
        content: backup.content(),
        taken_at: Some(backup.time),
    };
    // Other nodes need not have the same folder.
    let holder = |namespace: &Name, name: &Name| state.volume_named(namespace, name).and_then(|current| current.node);
    let preferred = match target.location {
        BackupLocation::Folder { .. } => Some(listed.reader),
        BackupLocation::Bucket { .. } => holder(namespace, name).or_else(|| holder(namespace, origin)),
    };
    let new = NewTransfer { request: &request, namespace, name, work };
    let node = new.select_node(&app.store.local_state(), body.node.as_deref(), preferred, Some(runtime))?;
    let mut view = new.start(&app, node).await?.view();
    view.warnings = Warnings::of(WarningKind::Backup, choice.warnings(&state, backup, body.backup.is_some()));
    Ok(Json(view))
}

fn check_newest_is_meant(
    app: &App,
    state: &State,
    (VolumeName(namespace, name), choice): (&VolumeName, &Choice<'_>),
    newest: &StoredBackup,
) -> Result<()> {
    let Some(volume) = state.volume_named(namespace, name).filter(|volume| volume.lineage.began_empty) else { return Ok(()) };
    let began_at = volume.lineage.reset_at.unwrap_or(volume.created_at);
    let is_recent = app.store.now() < began_at + DOUBT_TIME && newest.content() == volume.lineage.content;
    // A snapshot without a mode is from restic itself.
    let mut own = choice.all().into_iter().filter(|(_, one)| one.tag::<BackupMode>("mode").is_some());
    let Some((_, earlier)) = own.rfind(|(listed, one)| is_recent && listed.is_earlier(state, one)) else { return Ok(()) };
    Err(unsuitable(format!(
        "volume '{namespace}/{name}' started empty at {}; add --backup {:.8} for the data before that, or --backup {:.8} for the \
         newest backup",
        began_at.whole_seconds(),
        earlier.id,
        newest.id
    )))
}

/// Starts to give the name of a volume to a copy on any host. Its former data stays under another name. The reply is null if the
/// request names the outdated copy that the volume has.
#[utoipa::path(post, path = "/copies/{namespace}/{name}/adopt", tag = "volumes", request_body = AdoptCopy,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = Option<Transfer>), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn adopt_copy(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    volume: VolumeName,
    Body(body): Body<AdoptCopy>,
) -> Result<Json<Option<Transfer>>> {
    let (state, VolumeName(namespace, name)) = (app.store.read().await?, &volume);
    if state.past_request(request.0).is_some() {
        return Ok(Json(find(&state, &caller, transfer_id(&request)).ok().map(|started| started.0)));
    }
    let (node, work) = if body.undo {
        let kept = state.replaced_volume(namespace, name).and_then(|kept| kept.node.zip(Some(kept.id)));
        let none =
            || format!("volume '{namespace}/{name}' has no former data; `ring backup list {namespace}/{name}` shows its backups");
        let (node, copy) = kept.ok_or_else(|| ApiError::new(ErrorCode::ObjectNotFound, none()))?;
        // The mark of a copy that was outdated names a successor that the state does not know. The transfer reports a silent node.
        let marks = timeout(SEARCH_TIMEOUT, cluster(&app).marks_on(node))
            .await
            .ok()
            .and_then(std::result::Result::ok)
            .unwrap_or_default();
        let successor = marks.iter().find(|mark| mark.id == copy).and_then(|mark| mark.replaced_by);
        (node, TransferWork::Adopt { copy, content: None, successor })
    } else {
        // A host can still have data of a deleted namespace with the same name.
        caller.require_all_namespaces()?;
        let (node, mark) = Copies::find(&app, &state, &volume).await.select(&state, &volume, body.copy.as_deref())?;
        if state.volume_named(namespace, name).is_some_and(|own| own.id == mark.id) {
            app.commit(&request, Command::Host(HostCommand::AcceptCopy { id: mark.id, successor: mark.replaced_by })).await?;
            return Ok(Json(None));
        }
        // A copy that was replaced has ended before the later backups of its data.
        let content = if mark.replaced_by.is_some() { Some(VolumeId(request.derive_id("content").0)) } else { mark.content };
        (node, TransferWork::Adopt { copy: mark.id, content, successor: mark.replaced_by })
    };
    let new = NewTransfer { request: &request, namespace, name, work };
    // Nothing else checks a removed node.
    let draft = state.draft_transfer(transfer_id(&request), (namespace, name), node, &new.work)?;
    // A service on an outdated volume is down anyway, and the nodes of its other volumes may still have to change.
    if state.volume_named(namespace, name).is_some_and(|own| own.used && !own.lineage.is_outdated && own.node != Some(node)) {
        check_destination(&state, &draft).map_err(unsuitable)?;
    }
    Ok(Json(Some(new.start(&app, node).await?.view())))
}

/// Other data would end the problem of an outdated volume, and then nothing would name its current copy.
pub(super) async fn check_no_current_copy(app: &App, state: &State, namespace: &Name, name: &Name) -> Result<()> {
    let Some(own) = state.volume_named(namespace, name).filter(|own| own.lineage.is_outdated) else { return Ok(()) };
    let copies = Copies::find(app, state, &VolumeName(namespace.clone(), name.clone())).await.found;
    let current = copies.iter().find(|(_, mark)| mark.id != own.id && own.is_outdated_by(state, mark));
    current.map_or(Ok(()), |(node, _)| {
        Err(unsuitable(format!(
            "volume '{namespace}/{name}' is outdated, but its data is not lost, because node '{}' has the current copy; run `ring \
             volume adopt {namespace}/{name}` first",
            node_name(state, *node)
        )))
    })
}

/// The copies of one volume name on all hosts.
pub(super) struct Copies {
    /// The newest first.
    pub(super) found: Vec<(NodeId, CopyMark)>,
    silent: Vec<String>,
}

impl Copies {
    pub(super) async fn find(app: &App, state: &State, VolumeName(namespace, name): &VolumeName) -> Self {
        let (cluster, nodes) = (&cluster(app), state.nodes().filter(|node| node.is_in_service()).map(|node| node.id));
        let asked = stream::iter(nodes.collect::<Vec<_>>()).map(|node| async move { (node, cluster.marks_on(node).await) });
        let answers: Vec<_> =
            asked.buffer_unordered(MAX_CONCURRENT).take_until(tokio::time::sleep(SEARCH_TIMEOUT)).collect().await;
        let answers: BTreeMap<_, _> = answers.into_iter().filter_map(|(node, marks)| Some((node, marks.ok()?))).collect();
        let silent = state.nodes().filter(|node| !answers.contains_key(&node.id)).map(|node| node.name.to_string()).collect();
        let mut found: Vec<_> =
            answers.into_iter().flat_map(|(node, marks)| marks.into_iter().map(move |mark| (node, mark))).collect();
        found.retain(|(_, mark)| (&mark.namespace, &mark.name) == (namespace, name));
        found.sort_by_key(|(_, mark)| Reverse(mark.since));
        Self { found, silent }
    }

    fn select(self, state: &State, VolumeName(namespace, name): &VolumeName, id: Option<&str>) -> Result<(NodeId, CopyMark)> {
        let own = state.volume_named(namespace, name).filter(|own| own.used);
        let is_own = |mark: &CopyMark| own.is_some_and(|own| own.id == mark.id);
        let is_outdated =
            own.is_none_or(|own| self.found.iter().any(|(_, mark)| own.is_outdated_by(state, mark)) || own.lineage.is_outdated);
        let mut matching = self.found.iter().filter(|(_, mark)| match id {
            Some(id) => !id.is_empty() && mark.id.to_string().starts_with(id) && (is_outdated || !is_own(mark)),
            None => {
                is_outdated
                    && mark.replaced_by.is_none()
                    && own.is_none_or(|own| !is_own(mark) && own.is_outdated_by(state, mark))
            }
        });
        let problem = match (matching.next(), matching.next(), id) {
            (Some(one), None, _) | (Some(one), _, None) => return Ok(one.clone()),
            (.., Some(id)) => format!("does not have exactly one other copy that begins with '{id}'"),
            _ if is_outdated => "has no current copy on a node that answers".to_owned(),
            _ => "is not outdated".to_owned(),
        };
        let describe = |(node, mark): &(NodeId, CopyMark)| {
            let since = mark.since.map_or_default(|at| format!(" since {}", at.whole_seconds()));
            format!(
                "{:.8} on {}{since}{}",
                mark.id.to_string(),
                node_name(state, *node),
                if mark.replaced_by.is_some() { ", replaced" } else { "" }
            )
        };
        let copies: Vec<_> = self.found.iter().filter(|(_, mark)| is_outdated || !is_own(mark)).map(describe).collect();
        let steps = [
            (!self.silent.is_empty()).then(|| format!("try again when these nodes are ready: {}", self.silent.join(", "))),
            (!copies.is_empty()).then(|| format!("select a copy with --copy ID: {}", copies.join("; "))),
            Some(format!("restore a backup: ring volume restore {namespace}/{name}")),
        ];
        let hint = steps.into_iter().flatten().collect::<Vec<_>>().join("; or ");
        Err(ApiError::new(ErrorCode::ObjectNotFound, format!("volume '{namespace}/{name}' {problem}")).hint(&hint))
    }
}
