//! The order of starts: `depends_on`, and the keys that imply it.

use super::context::{Context, Service};
use crate::manifest::compose::model::{Item, Rank};

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let mut all: Vec<_> = service["depends_on"].entries().collect();
    for item in service["links"].children().chain(service["volumes_from"].children()) {
        let name = item.as_str().split(':').next().unwrap_or_default();
        if name != "container" && all.iter().all(|(known, _)| *known != name) {
            all.push((name, item));
        }
    }
    let found = all.into_iter().filter_map(|(name, written)| {
        let mut dependency = Item::map([("deployment", name.into()), ("condition", condition(cx, name, written)?.into())]);
        if written["restart"].is_true() {
            dependency.set("restart", Item::plain(true));
        }
        Some(written.with(dependency))
    });
    out.set("depends_on", service["depends_on"].with(found.collect::<Item>()));
}

/// `None` if the service does not wait.
fn condition(cx: &Context<'_>, name: &str, written: &Item) -> Option<&'static str> {
    let is_optional = written["required"].is_false();
    let Some(other) = cx.service(name) else {
        match cx.merged.root["services"][name]["profiles"].items().first().map(Item::as_str) {
            _ if is_optional => {}
            Some(profile) => cx.report.reject(written, format!("the service '{name}' is not active: add --profile {profile}")),
            None => cx.report.reject(written, format!("the service '{name}' does not exist: correct the name")),
        }
        return None;
    };
    let condition = match written["condition"].as_str() {
        _ if other.replicas().as_str() == "0" => return None,
        "" | "service_started" => "started",
        "service_healthy" if !other.is_job => "running",
        "service_healthy" | "service_completed_successfully" => "completed",
        _ => {
            let reason = "the condition is unknown: write service_started, service_healthy or service_completed_successfully";
            cx.report.reject(&written["condition"], reason);
            return None;
        }
    };
    if is_optional && condition != "started" {
        let reason = "the service also waits if this optional dependency fails: write service_started to prevent that";
        cx.report.warn(Rank::Tuning, written, reason);
    }
    Some(condition)
}
