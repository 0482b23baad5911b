//! Devices and GPUs of a service.

use super::build::{Object, field, text, texts};
use super::converter::Converter;
use crate::manifest::syntax::{Node, Value};

/// Keeps the devices that are paths.
pub(super) fn convert(work: &mut Converter<'_>, path: &str, node: &Node, out: &mut Object) {
    let mut found = Vec::new();
    for device in items(node) {
        let source = text(device).or_else(|| field(device, "source")).unwrap_or_default();
        if source.starts_with(['/', '$']) {
            found.push(device.value.clone());
        } else {
            work.note(path, device.line, format!("'{source}' is not an absolute path: for GPUs, write gpus"));
        }
    }
    out.set_filled("devices", found);
}

/// Converts `gpus` or reserved devices to a number of GPUs.
pub(super) fn gpus(work: &mut Converter<'_>, path: &str, node: &Node, out: &mut Object) {
    let requests = items(node);
    let mut total: usize = 0;
    for request in requests {
        let is_gpu = field(request, "driver") == Some("nvidia")
            || request.get("capabilities").is_none_or(|all| texts(all).iter().any(|one| one == "gpu"));
        if !is_gpu {
            work.note(path, request.line, "ring reserves only GPUs: write the path of the device into devices");
            continue;
        }
        if let Some(variable) = field(request, "count").filter(|count| requests.len() == 1 && count.contains('$')) {
            out.set("gpus", variable);
            return;
        }
        total = total.saturating_add(count(work, path, request));
    }
    if total > 0 {
        out.set("gpus", Value::Number(total.to_string()));
    }
}

fn count(work: &mut Converter<'_>, path: &str, request: &Node) -> usize {
    if let Some(ids) = request.get("device_ids") {
        work.note(path, request.line, "ring selects the GPUs: limit them with server.agent.gpus of the node");
        return texts(ids).len();
    }
    let written = text(request).or_else(|| field(request, "count")).unwrap_or_default();
    written.parse().unwrap_or_else(|_| {
        work.note(path, request.line, "ring needs a number of GPUs, so this request counts as one: check gpus");
        1
    })
}

fn items(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(items) => items,
        Value::Null => &[],
        _ => std::slice::from_ref(node),
    }
}
