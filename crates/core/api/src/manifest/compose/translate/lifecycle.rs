//! The kind of a deployment, and its replicas, restarts and updates.

use ring_types::spec_limits::MAX_RETRIES;

use super::context::{Context, Service};
use crate::manifest::compose::model::{Item, Rank};

/// The services of all profiles count, so that a profile does not change the kind of another service.
pub(super) fn is_job(services: &Item, name: &str) -> bool {
    let (service, native) = (&services[name], &services[name]["x-ring"]);
    if !native["kind"].is_empty() {
        return native["kind"].as_str() == "job";
    }
    let awaits_end = |other: &Item| other["depends_on"][name]["condition"].as_str() == "service_completed_successfully";
    !native["schedule"].is_empty()
        || service["deploy"]["mode"].as_str() == "replicated-job"
        || services.children().any(awaits_end)
}

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let mode = &service["deploy"]["mode"];
    if !matches!(mode.as_str(), "" | "replicated" | "replicated-job" | "global") {
        cx.report.reject(mode, "ring does not have this mode: write replicated, replicated-job or global");
    }
    out.set("stop_grace", cx.duration(&service["stop_grace_period"]));
    restart(cx, service, out);
    if service.is_global() {
        out.set("replicas", mode.with("all"));
    } else if !service.is_job {
        out.set("replicas", service.replicas());
    } else if !matches!(service.replicas().as_str(), "" | "1") {
        out.set("completions", service.replicas());
        out.set("parallelism", service.replicas());
    }
    if service.is_job {
        out.set("kind", "job");
    } else {
        update(service, out);
    }
}

fn restart(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let policy = &service["deploy"]["restart_policy"];
    let written =
        if policy.is_empty() { service["restart"].clone() } else { policy["condition"].or(&policy.with("any")).clone() };
    let (condition, limit) = match written.as_str().split_once(':') {
        Some((condition, limit)) => (condition, written.with(Item::plain(limit))),
        None => (written.as_str(), policy["max_attempts"].clone()),
    };
    let on = match condition {
        "" | "no" | "none" | "false" => "never",
        "on-failure" => "failure",
        "always" | "unless-stopped" | "any" => "always",
        _ => return cx.report.reject(&written, "the policy is unknown: write \"no\", always, on-failure or unless-stopped"),
    };
    // For the engine, zero means no limit.
    let limit = if limit.as_str() == "0" || on == "never" { Item::default() } else { limit };
    out.set("restart.backoff", cx.duration(&policy["delay"]));
    if !service.is_job {
        out.set("restart.on", on);
        out.set("restart.max", limit);
    } else if on != "never" {
        out.set("retries", limit.or(&Item::plain(MAX_RETRIES)));
        if on == "always" {
            cx.report.warn(
                Rank::Behaviour,
                &written,
                "the service is a job, so it restarts only after a failure: write on-failure",
            );
        }
    }
}

/// Compose never runs two versions together, and many programs rely on that. Routes show that the user wants no interruption.
fn update(service: &Service<'_>, out: &mut Item) {
    let (written, native) = (&service["deploy"]["update_config"], &service["x-ring"]);
    let order = match written["order"].as_str() {
        "" if native["routes"].is_empty() && native["update"]["canary"].is_null() => "stop_first".to_owned(),
        "" => "start_first".to_owned(),
        order => order.replace('-', "_"),
    };
    out.set("update.order", written["order"].with(order));
    match written["parallelism"].as_str() {
        "0" => out.set("update.parallelism", "100%"),
        _ => out.set("update.parallelism", &written["parallelism"]),
    }
}
