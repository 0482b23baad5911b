//! Processors, memory, devices and GPUs.

use std::collections::BTreeMap;

use ring_types::Memory;

use super::context::{Context, Service};
use crate::manifest::compose::model::{Item, Rank, scalars};

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let resources = &service["deploy"]["resources"];
    let (limits, reservations) = (&resources["limits"], &resources["reservations"]);
    let amounts = [
        ("cpu", positive(limits["cpus"].or(&service["cpus"])), positive(&reservations["cpus"])),
        (
            "memory",
            memory(limits["memory"].or(&service["mem_limit"])),
            memory(reservations["memory"].or(&service["mem_reservation"])),
        ),
    ];
    for (key, limit, request) in amounts {
        // ring would reserve the limit, but the limits of a project often exceed its host. Autoscaling needs the amount.
        let reserves_nothing = request.is_empty() && !limit.is_empty() && service["x-ring"]["autoscale"].is_null();
        let request = if reserves_nothing { Item::plain(0) } else { request };
        out.set(&format!("resources.limits.{key}"), limit);
        out.set(&format!("resources.requests.{key}"), request);
    }
    out.set("pids_limit", positive(limits["pids"].or(&service["pids_limit"])));
    out.set("devices", devices(cx, &service["devices"]));
    let requests: Vec<_> = service["gpus"].children().chain(reservations["devices"].children()).collect();
    out.set("gpus", gpus(cx, &requests, &service["runtime"]));
}

/// Zero and -1 mean no limit.
fn positive(item: &Item) -> Item {
    match item.as_str().parse::<f64>() {
        Ok(number) if number <= 0.0 => Item::default(),
        // A manifest needs a digit before the point, and counts thousandths of a processor.
        Ok(number) if item.as_str().split_once('.').is_some_and(|(whole, part)| whole.is_empty() || part.len() > 3) => {
            item.with(format!("{number:.3}"))
        }
        _ => item.clone(),
    }
}

fn memory(item: &Item) -> Item {
    match scalars::bytes(item.as_str()) {
        Some(0) => Item::default(),
        Some(bytes) => item.with(Memory(bytes).to_string()),
        None => item.clone(),
    }
}

fn devices(cx: &Context<'_>, written: &Item) -> Item {
    let mut by_target = BTreeMap::new();
    for device in written.children() {
        let source = device["source"].or(device);
        if source.as_str().starts_with('/') || source.has_unset_variable() {
            by_target.insert(device["target"].or(source).as_str().rsplit(':').find(|part| part.starts_with('/')), device);
        } else {
            cx.report.reject(device, "the device is not an absolute path: write its path, or gpus for a GPU");
        }
    }
    written.with(by_target.into_values().collect::<Item>())
}

fn gpus(cx: &Context<'_>, requests: &[&Item], runtime: &Item) -> Item {
    const ONE: &str = "the instance gets one GPU, and shares it with no other service: write a count for more";
    if requests.is_empty() && runtime.as_str() == "nvidia" {
        cx.report.warn(Rank::Behaviour, runtime, ONE);
        return Item::plain(1);
    }
    let mut total = 0usize;
    for request in requests {
        let (capabilities, ids) = (&request["capabilities"], &request["device_ids"]);
        let is_gpu = capabilities.is_empty() || capabilities.children().any(|one| one.as_str() == "gpu");
        if !is_gpu && request["driver"].as_str() != "nvidia" {
            cx.report.reject(request, "ring reserves only GPUs: write the path of the device into devices");
            continue;
        }
        total = total.saturating_add(match request["count"].as_str().parse() {
            Ok(_) if requests.len() == 1 => return request["count"].clone(),
            Ok(count) => count,
            Err(_) if ids.is_empty() => {
                cx.report.warn(Rank::Behaviour, request, ONE);
                1
            }
            Err(_) => {
                cx.report.warn(Rank::Behaviour, ids, "ring selects the GPUs: limit them with server.agent.gpus of the node");
                ids.items().len()
            }
        });
    }
    positive(&Item::plain(total))
}
