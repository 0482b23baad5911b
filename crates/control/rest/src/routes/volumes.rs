//! Requests for volumes.

mod archives;
mod backups;
mod catalogue;
mod choice;
mod deleted_workers;
mod destination;
mod lookup;
pub(super) mod new_volumes;
mod restores;
mod targets;
mod transfers;
pub(super) mod warnings;

use std::time::Duration;

use ring_api::errors::ErrorCode;
use ring_api::model::{self, CreateVolume};
use ring_api::query;
use ring_ca::ids;
use ring_dispatcher::AgentRequestError;
use ring_state::{Command, HostCommand, State, Volume};
use ring_store::Committed;
use ring_types::{Goal, InstanceState, Name, Rule, Violation, VolumeDriver, VolumeId, is_export};
use ring_volume_coordinator::volume_data;
use utoipa_axum::router::UtoipaMethodRouter;

use super::resource::{Change, Served};
use super::resource_openapi::Descriptions;
use super::stopping::reject_while_stopping;
use crate::App;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::view::transfer::node_name;
use lookup::{node, subject};

impl Served for model::Volume {
    type Row = Volume;

    const DESCRIPTIONS: Descriptions = Descriptions {
        list: "Lists the visible named volumes.",
        get: "One named volume.",
        get_flags: &[],
        create: "Creates a named volume. The first instance that mounts it creates its data. With `node`, a deleted volume of the \
                 same name\ncontinues with its id and the data that it left there.",
        create_errors: &[409, 422],
        delete: "Deletes a named volume. Its data remains on the node, except with `delete_data`.",
        delete_flags: &["force", "delete_data"],
        delete_errors: &[409, 503],
    };

    fn view(state: &State, volume: &Volume) -> Self {
        let mut used_by: Vec<_> = state.deployments_mounting(volume).map(|user| user.spec.name.to_string()).collect();
        used_by.sort_unstable();
        used_by.dedup();
        Self {
            id: volume.id,
            namespace: volume.namespace.to_string(),
            name: volume.name.to_string(),
            driver: volume.driver,
            source: volume.source.clone(),
            labels: volume.labels.clone(),
            node: volume.node.map(|node| node_name(state, node)),
            node_id: volume.node,
            stored_by_id: volume.stored_by_id,
            used_by,
            created_at: Some(volume.created_at),
            updated_at: Some(volume.updated_at),
            version: volume.version.0,
        }
    }

    async fn create(change: &Change, namespace: Name, name: Name, body: CreateVolume) -> Result<Committed> {
        let violations = violations(&body);
        if !violations.is_empty() {
            return Err(ApiError::invalid(violations));
        }
        if body.node.is_some() {
            // The node can still have data of a deleted namespace with the same name.
            change.caller.require_all_namespaces()?;
        }
        let node = body.node.as_deref().map(|requested| node(&change.state, requested)).transpose()?;
        let id = VolumeId(ids::derive(change.request.0, "volume"));
        let CreateVolume { driver, source, labels, .. } = body;
        change.commit(Command::CreateVolume(ring_state::CreateVolume { id, namespace, name, driver, source, labels, node })).await
    }

    async fn delete(change: &Change, id: VolumeId, query: &str) -> Result<Committed> {
        let force = query::flag(query, "force")?;
        if !query::flag(query, "delete_data")? {
            if let Some(volume) = change.state.volume(id).filter(|_| !force) {
                reject_while_stopping(&subject(volume), change.state.deployments_mounting(volume))?;
            }
            return change.commit(Command::DeleteVolume { id, force }).await;
        }
        let _ = tokio::time::timeout(REMOVAL_TIME, wait_for_removals(&change.app, id)).await;
        // The commit cannot undo the deletion of data, so the checks before it need the current state.
        let current = StateView::current(&change.app).await?.state;
        // A repeated request can find no volume, because the first attempt deleted it with its data.
        if let Some(volume) = current.volume(id) {
            delete_data(&change.app, &current, volume).await?;
        }
        change.commit(Command::Host(HostCommand::DeleteEmptyVolume { id, force })).await
    }
}

/// The routes for the data of volumes.
pub(super) fn data_routes() -> Vec<UtoipaMethodRouter<App>> {
    [archives::routes(), backups::routes(), deleted_workers::routes(), restores::routes(), targets::routes(), transfers::routes()]
        .into_iter()
        .flatten()
        .collect()
}

fn violations(body: &CreateVolume) -> Vec<Violation> {
    let mut found = Vec::new();
    match (body.driver, &body.source) {
        (VolumeDriver::Nfs, None) => {
            let message = "a volume with the driver nfs needs a source such as server:/path";
            found.push(Violation::new("source", "volume.source", Rule::Required, message));
        }
        (VolumeDriver::Nfs, Some(source)) if !is_export(source) => {
            let message = format!("'{source}' does not have the form server:/path");
            found.push(Violation::new("source", "volume.source", Rule::Invalid, message));
        }
        (VolumeDriver::Local, Some(_)) => {
            let message = "a volume with the driver local cannot have a source; remove source, or use the driver nfs";
            found.push(Violation::new("source", "volume.source", Rule::NotOfType, message));
        }
        _ => {}
    }
    if body.driver == VolumeDriver::Nfs && body.node.is_some() {
        let message = "a volume with the driver nfs cannot have a node; remove node";
        found.push(Violation::new("node", "volume.node", Rule::NotOfType, message));
    }
    found
}

const REMOVAL_TIME: Duration = Duration::from_secs(10);

/// An engine keeps a volume until the agent has also removed its ended containers.
async fn wait_for_removals(app: &App, id: VolumeId) {
    let is_removing = |state: State| {
        let users = state.volume(id).into_iter().flat_map(|volume| state.volume_mounts(&volume.namespace, &volume.name));
        users.flat_map(|user| user.instances(&state)).any(|one| one.state == InstanceState::Exited && one.goal == Goal::Remove)
    };
    while is_removing(app.store.local_state()) {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Deletes the data of a volume on its node.
async fn delete_data(app: &App, state: &State, volume: &Volume) -> Result<()> {
    let name = subject(volume);
    if volume.driver == VolumeDriver::Nfs {
        let message = format!("{name}: ring cannot delete data on a file server; omit --delete-data (API: delete_data)");
        return Err(ApiError::violation("delete_data", "volume.delete_data", Rule::NotOfType, message));
    }
    if let Some(user) = state.deployments_mounting(volume).find(|user| !user.deleting) {
        let message =
            format!("{name}: deployment '{}' mounts the volume; delete the deployment first, then the volume", user.spec.name);
        return Err(ApiError::new(ErrorCode::ObjectConflict, message));
    }
    reject_while_stopping(&name, state.deployments_mounting(volume))?;
    let former = volume.lineage.former_name.as_ref().and_then(|former| state.volume_named(&volume.namespace, former));
    // A volume from migrated data can be stored by its name.
    let has_same_place = |former: &Volume| !former.stored_by_id && !volume.stored_by_id && former.node == volume.node;
    if let Some(former) = former.filter(|former| former.lineage.is_outdated || has_same_place(former)) {
        let message =
            format!("{name} can be the current data; run `ring volume adopt {}/{}` first", former.namespace, former.name);
        return Err(ApiError::new(ErrorCode::ObjectConflict, message));
    }
    // A removed node cannot delete anything, and a restore has already given up the data on it.
    let Some(node) = volume.node.filter(|node| state.node(*node).is_some() || !state.is_replaced(volume)) else { return Ok(()) };
    state.check_no_transfer(&volume.namespace, &volume.name)?;
    let mut open = state.transfers().filter(|one| one.phase.is_open()).flat_map(|one| &one.volumes);
    if let Some(copy) = open.find(|copy| copy.new == volume.id) {
        state.check_no_transfer(&volume.namespace, &copy.name)?;
    }
    let response = app.agents.delete_volume(node, volume_data(volume)).await;
    response.map_err(|error| {
        let code =
            if matches!(error, AgentRequestError::Refused(_)) { ErrorCode::ObjectConflict } else { ErrorCode::NodeUnreachable };
        let node = node_name(state, node);
        let message = format!("{name} was not deleted, because node '{node}' could not delete its data: {error}");
        let without = format!("delete only its record: ring volume delete {}/{}", volume.namespace, volume.name);
        ApiError::new(code, message).hint(&format!("try again when the cause has ended, or {without}"))
    })
}
