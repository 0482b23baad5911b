//! Assembles the manifest from the parts of all services.

use std::collections::BTreeSet;

use super::context::{Context, Needs, Service};
use super::files::Files;
use super::volumes::Volumes;
use super::{
    command, container, dependencies, environment, health, image, lifecycle, network, placement, ports, resources, selection,
    separation,
};
use crate::manifest::ENV_FILE;
use crate::manifest::compose::loader::Merged;
use crate::manifest::compose::model::{Data, Item, Report};
use crate::manifest::compose::project::{Options, Project};
use crate::manifest::fields::DEPLOYMENT;

/// Each part sets its own fields of the deployment.
const PARTS: [fn(&Context<'_>, &Service<'_>, &mut Item); 10] = [
    image::translate,
    command::translate,
    container::translate,
    ports::translate,
    network::translate,
    health::translate,
    lifecycle::translate,
    dependencies::translate,
    resources::translate,
    placement::translate,
];

pub(crate) fn translate(project: &Project<'_>, options: &Options, merged: &Merged, report: &Report) -> (Item, Needs) {
    let service = |(name, item)| Service { name, item, is_job: lifecycle::is_job(&merged.root["services"], name) };
    let services: Vec<_> = merged.active().map(service).collect();
    let cx = Context { project, merged, report, services: &services, keep_variables: options.keep_variables };
    let volumes = Volumes::read(&cx);
    let (grouped, proxied) = (placement::services_of_one_host(&cx, &volumes.mounts), placement::services_of_one_proxy(&cx));
    let is_separated = separation::is_needed(&cx);
    let (mut needs, mut files, mut deployments) = (Needs::default(), Files::default(), Item::map([]));
    needs.grouped_for_ports = proxied.difference(&grouped).map(|name| (*name).to_owned()).collect();
    // Volumes, groups and aliases follow from the whole project, so that a service is the same in each selection.
    let selected = selection::with_dependencies(&cx, &options.services);
    for service in services.iter().filter(|service| selected.contains(service.name)) {
        let mut out = service.item.with(Item::map([("namespace", merged.namespace.as_str().into())]));
        let unset_names = environment::translate(&cx, service, &mut out);
        needs.unset.extend(unset_fields(service, unset_names).map(|field| (service.name.to_owned(), field)));
        if service["env_file"].children().any(|file| environment::is_skipped(&cx, file)) {
            needs.unset.push((service.name.to_owned(), ENV_FILE.to_owned()));
        }
        for part in PARTS {
            part(&cx, service, &mut out);
        }
        if is_separated {
            separation::translate(&cx, service, &mut out);
        }
        let mut mounts = volumes.translate(service, &mut out, &mut needs);
        mounts.extend(files.mounts(&cx, service, &mut needs));
        if grouped.contains(service.name) || proxied.contains(service.name) {
            out.set("placement.group", placement::GROUP);
        }
        extend(&cx, service, mounts, &mut out);
        sort_fields(&mut out);
        *deployments.entry(service.name) = out;
    }
    let mut manifest = Item::map([("release", Item::map([("name", merged.name.as_str().into())]))]);
    manifest.overlay(&merged.root["x-ring"]);
    if cx.keep_variables {
        manifest.set("env_file", merged.env_files.iter().cloned().collect::<Item>());
    }
    manifest.set("secrets", files.secrets);
    manifest.set("configs", files.configs);
    *manifest.entry("deployments") = deployments;
    (manifest, needs)
}

/// The fields of the deployment that were made with a variable without a value. `names` are those of its environment.
fn unset_fields(service: &Service<'_>, mut names: BTreeSet<String>) -> impl Iterator<Item = String> {
    let native = &service["x-ring"];
    names.retain(|name| native["environment"].find(name).is_none());
    names.extend(native["environment"].entries().filter(|(_, value)| value.lacks_value()).map(|(name, _)| name.to_owned()));
    let sources = [("command", "command"), ("entrypoint", "entrypoint"), ("health_checks", "healthcheck")];
    let fields = sources.into_iter().filter(|(field, key)| native.find(field).unwrap_or(&service[key]).lacks_value());
    fields.map(|(field, _)| field.to_owned()).chain(names.into_iter().map(|name| format!("environment.{name}")))
}

/// Sets the mounts, and merges `x-ring` over the deployment.
fn extend(cx: &Context<'_>, service: &Service<'_>, mut mounts: Vec<Item>, out: &mut Item) {
    let mut native = service["x-ring"].clone();
    let (changes, added) = (native.remove("mounts"), native.remove("volumes"));
    for item in [&native, &changes].into_iter().chain(changes.children()).filter(|item| !item.is_map() && !item.is_null()) {
        cx.report.reject(item, "the value has the wrong form: write a map");
    }
    for item in [native.remove("name"), native.remove("namespace")].iter().filter(|item| !item.is_null()) {
        cx.report.reject(item, "the other services would not find this one: rename the service, or select the namespace with -n");
    }
    for (destination, change) in changes.entries() {
        match mounts.iter_mut().find(|mount| mount["destination"].as_str() == destination.trim_end_matches('/')) {
            Some(mount) => {
                let mut change = change.clone();
                // The upload of a local path already has the options of all services.
                if mount["upload"].is_map() && change["upload"].is_map() {
                    change.remove("upload");
                }
                mount.overlay(&change);
            }
            None => {
                cx.report.reject(change, format!("the service mounts nothing at {destination}: write a path in the container"));
            }
        }
    }
    // A replaced list would start the program without its data.
    match added.data {
        Data::List(items) => mounts.extend(items),
        Data::Null => {}
        _ => cx.report.reject(&added, "the value has the wrong form: write a list, or use mounts to change a mount"),
    }
    out.set("volumes", Item::from_iter(mounts));
    if !native["environment"].is_map() && !native["environment"].is_null() {
        cx.report.reject(&native["environment"], "the value has the wrong form: write a map");
    }
    out.overlay(&native);
}

fn sort_fields(deployment: &mut Item) {
    let order = DEPLOYMENT.layout.section.names();
    if let Data::Map(fields) = &mut deployment.data {
        fields.sort_by_key(|(key, _)| order.iter().position(|name| name == key));
    }
}
