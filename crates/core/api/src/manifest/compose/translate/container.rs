//! The options of the container and its process.

use std::collections::BTreeSet;

use super::context::{Context, Service};
use crate::manifest::compose::model::{Item, Rank, scalars};

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    for key in ["working_dir", "stop_signal", "hostname", "init", "tty", "stdin_open", "read_only", "ulimits", "sysctls"] {
        out.set(key, &service[key]);
    }
    for key in ["cap_add", "cap_drop", "group_add", "security_opt", "extra_hosts"] {
        let mut seen = BTreeSet::new();
        let unique = service[key].children().filter(|item| !item.is_empty() && seen.insert(item.as_str()));
        out.set(key, service[key].with(unique.collect::<Item>()));
    }
    if scalars::bytes(service["shm_size"].as_str()) != Some(0) {
        out.set("shm_size", &service["shm_size"]);
    }
    out.set("config.user.privileged", &service["privileged"]);
    out.set("user", user(&service["user"]));
    namespaces(cx, service, out);
    logging(cx, &service["logging"]["driver"], out);
    if service["runtime"].as_str() == "cloud-hypervisor" {
        out.set("runtime", &service["runtime"]);
    } else if !matches!(service["runtime"].as_str(), "" | "runc" | "io.containerd.runc.v2" | "nvidia") {
        let reason = "ring uses the default runtime of the engine: make this one the default on the nodes, and remove the key, or write cloud-hypervisor for a micro-VM";
        cx.report.reject(&service["runtime"], reason);
    }
}

/// `${UID}:${GID}` often has no values. The engine reads an empty user as root, and an empty group as that of the user.
fn user(item: &Item) -> Item {
    let (Some(text), Some((user, group))) = (item.text(), item.as_str().split_once(':')) else { return item.clone() };
    if !user.is_empty() {
        return if group.is_empty() { item.with(text.slice(0..user.len())) } else { item.clone() };
    }
    let mut filled = text.slice(0..0).or_default("0");
    filled.append(&":".into());
    filled.append(&text.slice(1..text.as_str().len()).or_default("0"));
    item.with(filled)
}

fn namespaces(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    const SHARED: &str = "two instances cannot share this namespace: run both programs in one service";
    let (pid, ipc) = (&service["pid"], &service["ipc"]);
    match pid.as_str() {
        "" | "host" => out.set("pid", pid),
        _ => cx.report.reject(pid, SHARED),
    }
    match ipc.as_str() {
        "" | "private" | "shareable" => {}
        "host" | "none" if service["runtime"].as_str() == "cloud-hypervisor" => {
            cx.report.warn(Rank::Behaviour, ipc, "the guest has its own shared memory, up to half of its memory limit");
        }
        "host" | "none" => cx.report.warn(Rank::Behaviour, ipc, "the instance has its own shared memory: set shm_size for more"),
        _ => cx.report.reject(ipc, SHARED),
    }
}

fn logging(cx: &Context<'_>, driver: &Item, out: &mut Item) {
    match driver.as_str() {
        "" | "json-file" | "local" => {}
        "none" => out.set("logs", Item::map([("archive", Item::plain(false)), ("export", Item::plain(false))])),
        _ => cx.report.warn(Rank::Tuning, driver, "ring does not use this driver: read the output with ring deployment logs"),
    }
}
