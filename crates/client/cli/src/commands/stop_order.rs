//! Stops the services of a project before their dependencies, so that a last write still reaches its database.

use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentStatus, Span};

use super::apply::loaded::FullName;
use super::poll::poll;
use crate::error::CliError;
use crate::output::{print_note, print_warning};
use crate::text::first_names;

/// Added to the grace period. An instance on an unreachable node must not block the deletion.
const MARGIN: Span = Span::seconds(30);

/// Each group has the services that no later group depends on.
pub(super) fn groups(names: &[FullName], existing: &[Deployment]) -> Vec<Vec<FullName>> {
    let (mut left, mut groups) = (names.to_vec(), Vec::new());
    while !left.is_empty() {
        let needed: Vec<_> =
            versions(&left, existing).flat_map(|one| &one.depends_on).map(|one| one.deployment.clone()).collect();
        let (mut later, now): (Vec<_>, Vec<_>) =
            left.into_iter().partition(|one| needed.iter().any(|name| name == one.name.as_str()));
        // The two versions of an update can form a cycle.
        groups.push(if now.is_empty() { std::mem::take(&mut later) } else { now });
        left = later;
    }
    groups
}

fn versions<'a>(names: &'a [FullName], all: &'a [Deployment]) -> impl Iterator<Item = &'a Deployment> {
    all.iter().filter(|one| names.iter().any(|name| name.is(&one.namespace, &one.name)))
}

/// Waits until the instances of a deleted group have ended.
pub(super) async fn wait_ended(client: &Client, group: &[FullName], existing: &[Deployment]) -> Result<(), CliError> {
    let Some(slowest) = versions(group, existing).max_by_key(|one| one.stop_grace) else { return Ok(()) };
    let names = first_names(group.iter().map(|one| one.name.as_str()));
    print_note(&format!("waiting for the end of {names}, before the dependencies stop"));
    let (namespaces, statuses) = (vec![slowest.namespace.clone()], DeploymentStatus::ALL.to_vec());
    let query = DeploymentQuery { namespaces, statuses, ..DeploymentQuery::default() };
    let limit = Span(slowest.stop_grace.unwrap_or_default().0.saturating_add(MARGIN.0));
    let ended = poll(
        Some(limit),
        async || client.deployments(&query).await,
        |all, _| Ok(versions(group, &all).next().is_none().then_some(())),
    );
    if ended.await?.is_none() {
        print_warning(&format!("not all instances of {names} have ended within {limit}, so the deletion continues"));
    }
    Ok(())
}
