//! Decides whether the services of a Compose project that publish ports on 127.0.0.1 share a node.

use std::collections::BTreeSet;

use ring_api::client::Client;

use super::deployed::Deployed;
use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::error::CliError;
use crate::output::print_warning;
use crate::text::first_names;

/// Services that run without the group stay without it, because they can have their data on different nodes.
pub(super) async fn keep_ungrouped(client: &Client, loaded: &mut LoadedManifest, deployed: &Deployed) -> Result<(), CliError> {
    let Some(project) = loaded.project.as_ref().map(|project| &project.loaded) else { return Ok(()) };
    let running: Vec<_> = deployed.deployments.iter().filter(|one| project.grouped_for_ports.contains(&one.name)).collect();
    let mut is_grouped = running.is_empty();
    for one in &running {
        let manifest = client.deployment(one.id).await?.manifest.unwrap_or_default();
        is_grouped |= manifest.get("placement").is_some_and(|placement| !placement["group"].is_null());
    }
    // A single service takes the new ones to its node.
    if is_grouped || running.len() == 1 {
        return Ok(());
    }
    if running.iter().flat_map(|one| one.nodes()).collect::<BTreeSet<_>>().len() > 1 {
        let names = first_names(running.iter().map(|one| one.name.as_str()));
        print_warning(&format!(
            "{names} publish ports on 127.0.0.1 of different nodes; for one node, add x-ring.placement.group"
        ));
    }
    let members = loaded.specs().filter(|spec| project.grouped_for_ports.contains(&spec.name.to_string()));
    for name in members.map(FullName::of).collect::<Vec<_>>() {
        if let Some(spec) = loaded.spec_mut(&name) {
            spec.node_group = None;
        }
    }
    Ok(())
}
