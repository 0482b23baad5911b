//! Finds and stops one slot of a worker.

use ring_api::client::{Client, ClientError};
use ring_api::model::{Deployment, Instance};
use ring_api::query::DeploymentQuery;
use ring_types::{InstanceState, Span};

use crate::commands::poll::poll;
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::Named;
use crate::time::format_duration;

async fn versions(client: &Client, worker: &Deployment) -> Result<Vec<Deployment>, ClientError> {
    let (namespaces, name) = (vec![worker.namespace.clone()], Some(worker.name.clone()));
    client.deployments(&DeploymentQuery { namespaces, name, ..DeploymentQuery::default() }).await
}

/// The newest instance of a slot that has started, with its version. During an update, that can be the old one.
pub(super) async fn find(client: &Client, worker: &Deployment, slot: u32) -> Result<(Deployment, Instance), CliError> {
    let versions = versions(client, worker).await?;
    let all = versions.iter().flat_map(|version| version.instances.iter().map(move |instance| (version, instance)));
    let started = all.filter(|(_, instance)| instance.slot == slot && instance.started_at.is_some());
    let found = started.max_by_key(|(_, instance)| (instance.status == InstanceState::Running, instance.created_at));
    found.map(|(version, instance)| (version.clone(), instance.clone())).ok_or_else(|| {
        let message = format!("deployment '{}' has no instance in slot {slot}", worker.full_name());
        CliError::failed(message, "show the slots with: ring ps -a -o wide")
    })
}

/// Waits for the end of the instance, unless `limit` is None.
pub(super) async fn stop(client: &Client, worker: &Deployment, slot: u32, limit: Option<Span>) -> Result<Reply, CliError> {
    client.stop_slot(worker.id, slot).await?;
    let name = format!("slot {slot} of deployment {}", worker.full_name());
    let Some(limit) = limit else { return Ok(Reply::line(format!("{name} is stopping"))) };
    let ended = poll(
        Some(limit),
        async || client.deployment(worker.id).await,
        |now, display| {
            if !now.stands() || !(now.is_stopped() || now.stopped_slots.contains(&slot)) {
                let hint = format!("show the cause with: ring deployment events {}", worker.full_name());
                return Err(CliError::failed(format!("{name} is not stopped: another command has started or replaced it"), hint));
            }
            display.add_row(format!("{name} is stopping"));
            let states: Vec<_> = now.instances.iter().filter(|one| one.slot == slot).map(|one| one.status).collect();
            Ok((!states.iter().any(|state| state.is_live())).then(|| states.contains(&InstanceState::Lost)))
        },
    );
    match ended.await? {
        Some(false) => Ok(Reply::line(format!("{name} stopped"))),
        Some(true) => Err(CliError::failed(
            format!("{name} may still run, because its node is lost"),
            "ring stops it when the node returns, and does not start it again",
        )),
        None => Err(CliError::TimedOut(format!("{name} has not stopped after {}", format_duration(limit)))),
    }
}
