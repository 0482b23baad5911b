//! Keeps a Compose project working that an earlier release of ring has deployed, or that meets an older cluster.

use std::collections::BTreeSet;

use ring_api::client::{ApplyOptions, Client};
use ring_api::manifest::Defaults;
use ring_api::model::Deployment;
use ring_types::Permission;
use serde_json::Value;

use crate::commands::apply::loaded::{ComposeProject, FullName, LoadedManifest};
use crate::commands::apply::prepare::deployed::{Deployed, current};
use crate::commands::apply::release;
use crate::context::Context;
use crate::error::{CliError, Exit};
use crate::output::print_warning;
use crate::text::first_names;

/// Omits the fields that need cluster version 6, unless the cluster has it.
pub(crate) async fn fit_cluster(client: &Client, loaded: &mut LoadedManifest, options: &ApplyOptions) -> Result<(), CliError> {
    let is_newer =
        loaded.specs().any(|spec| spec.round_robin || spec.health_checks.iter().any(|one| one.start_interval.is_some()));
    if loaded.project.is_none() || !(is_newer || options.partial) {
        return Ok(());
    }
    let complete = loaded.json.clone();
    for deployment in loaded.json["deployments"].as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        remove(deployment.get_mut("network"), "round_robin");
        let checks = deployment.get_mut("health_checks").and_then(Value::as_array_mut).into_iter().flatten();
        checks.for_each(|check| remove(Some(check), "start_interval"));
    }
    if release::plan(client, loaded, options).await?.complete_apply {
        loaded.json = complete;
    } else if options.partial {
        return Err(CliError::failed("this cluster cannot apply single services", "finish its upgrade, or name no service"));
    } else {
        print_warning("this cluster ignores start_interval and endpoint_mode; finish its upgrade, and apply again");
    }
    Ok(())
}

/// Services that run without the group stay without it, because they can have their data on different nodes.
pub(crate) async fn keep_ungrouped(client: &Client, loaded: &mut LoadedManifest, deployed: &Deployed) -> Result<(), CliError> {
    let Some(project) = loaded.project.as_ref().map(|project| &project.loaded) else { return Ok(()) };
    let running: Vec<_> = deployed.deployments.iter().filter(|one| project.grouped_for_ports.contains(&one.name)).collect();
    let mut is_grouped = running.is_empty();
    for one in &running {
        let manifest = client.deployment_details(one.id).await?.manifest.unwrap_or_default();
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
        loaded.edit(&name, |spec, json| {
            spec.node_group = None;
            remove(json.get_mut("placement"), "group");
        });
    }
    Ok(())
}

fn remove(object: Option<&mut Value>, key: &str) {
    if let Some(fields) = object.and_then(Value::as_object_mut) {
        fields.remove(key);
    }
}

/// Earlier releases converted a project without a name into the default namespace.
pub(crate) async fn check_earlier_namespace(
    context: &Context,
    client: &Client,
    project: &ComposeProject,
) -> Result<(), CliError> {
    let (namespace, manifest) = (&project.loaded.namespace, project.loaded.manifest.to_json());
    let has_its_data = |one: &&Deployment| {
        let mut mounts = manifest["deployments"][&one.name]["volumes"].as_array().into_iter().flatten();
        mounts.any(|new| {
            one.volumes.iter().any(|old| old.permission == Permission::ReadWrite && new["destination"] == old.destination)
        })
    };
    for earlier in BTreeSet::from([Defaults::default().namespace, context.namespace(None)]) {
        if let Some(found) = current(client, &earlier).await?.iter().find(has_its_data) {
            return Err(CliError::wait_ended(
                Exit::Conflict,
                format!(
                    "this folder selects the empty namespace '{namespace}', but '{earlier}/{}' may have its data",
                    found.name
                ),
                format!("to use that data, always add: -n {earlier}; for a separate project, add once: -n {namespace}"),
            ));
        }
    }
    Ok(())
}
