//! Reads the entries of `volumes`, and determines where their data is.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::context::{Context, Definition};
use crate::manifest::compose::model::paths::{clean, relative, resolve};
use crate::manifest::compose::model::{Item, Rank, mentions};

#[derive(Clone)]
pub(super) struct Mount {
    /// The long form.
    pub(super) item: Item,
    pub(super) storage: Storage,
    pub(super) target: PathBuf,
    pub(super) read_only: bool,
}

#[derive(Clone)]
pub(super) enum Storage {
    Anonymous,
    Volume {
        name: Item,
        is_external: bool,
    },
    Nfs(String),
    /// A path of the node.
    Host(Item),
    /// A path on the computer of the user.
    Local(LocalPath),
    Memory,
    /// A variable has no value, so only a stored manifest can determine the kind.
    Unknown,
}

#[derive(Clone)]
pub(super) struct LocalPath {
    pub(super) absolute: PathBuf,
    /// Relative to the project, or below `~`, so that it is the same for all users.
    pub(super) portable: String,
    pub(super) in_manifest: Item,
}

pub(super) fn read(cx: &Context<'_>, written: &Item) -> Option<Mount> {
    let Some(item) = long_form(written).filter(|item| !item["target"].is_empty() || item["target"].has_unset_variable()) else {
        cx.report.reject(written, "the mount is invalid: write SOURCE:TARGET or SOURCE:TARGET:ro, with paths of Linux");
        return None;
    };
    let (source, target) = (&item["source"], clean(&Path::new("/").join(item["target"].as_str())));
    let storage = match item["type"].as_str() {
        _ if (source.is_empty() && source.has_unset_variable()) || item["target"].is_empty() => {
            cx.report.reject(written, "a part of the mount is empty: set its variable in .env");
            Storage::Unknown
        }
        "bind" if source.is_empty() => {
            cx.report.reject(written, "the source of the mount is empty: write a path");
            return None;
        }
        "bind" => path(cx, source),
        "volume" | "" if source.is_empty() => Storage::Anonymous,
        "volume" | "" => volume(cx, cx.definition("volumes", source)),
        "tmpfs" => Storage::Memory,
        _ => {
            cx.report.reject(&item["type"], "ring does not have this type of mount: write bind, volume or tmpfs");
            return None;
        }
    };
    if !written.is_map() && matches!(source.as_str().as_bytes(), [letter] if letter.is_ascii_alphabetic()) {
        cx.report.warn(
            Rank::Data,
            written,
            "Compose reads one letter as a Windows drive, and ring as a volume: use a longer name",
        );
    }
    check_options(cx, &item, &storage);
    Some(Mount { read_only: item["read_only"].is_true(), storage, target, item })
}

/// Omits each entry whose target a later one has. Compose drops it in the merge, so its mistakes do not count.
pub(super) fn effective(entries: &Item) -> impl Iterator<Item = &Item> {
    let target = |item: &Item| long_form(item).map(|long| PathBuf::from(long["target"].as_str())).filter(|path| path.has_root());
    let last: BTreeMap<_, _> = entries.children().filter_map(|item| Some((target(item)?, item))).collect();
    // The replacement takes the position of the first entry.
    let mut seen = BTreeSet::new();
    entries
        .children()
        .filter_map(move |item| target(item).map_or(Some(item), |path| seen.insert(path.clone()).then(|| last[&path])))
}

fn long_form(written: &Item) -> Option<Item> {
    let Some(text) = written.text() else { return Some(written.clone()) };
    let mut long = written.with(Item::map([("target", written.clone())]));
    let (source, target, options) = match text.as_str().split(':').collect::<Vec<_>>()[..] {
        [_] => return Some(long),
        [source, target] => (source, target, ""),
        [source, target, options] if !options.contains('/') => (source, target, options),
        _ => return None,
    };
    *long.entry("source") = written.with(text.slice(0..source.len()));
    *long.entry("target") = written.with(text.slice(source.len() + 1..source.len() + 1 + target.len()));
    long.set("type", if source.is_empty() || source.starts_with(['.', '/', '~']) { "bind" } else { "volume" });
    long.set("bind.create_host_path", Item::plain(true));
    for option in options.split(',') {
        match option {
            "ro" | "rw" => long.set("read_only", Item::plain(option == "ro")),
            "nocopy" => long.set("volume.nocopy", Item::plain(true)),
            "z" | "Z" => long.set("bind.selinux", option),
            "shared" | "rshared" | "slave" | "rslave" => long.set("bind.propagation", option),
            // Compose ignores other options too.
            _ => {}
        }
    }
    Some(long)
}

fn check_options(cx: &Context<'_>, item: &Item, storage: &Storage) {
    let warn = |reason: &str| cx.report.warn(Rank::Tuning, item, reason);
    match item["bind"]["propagation"].as_str() {
        "shared" | "rshared" => cx.report.reject(item, "mounts of the instance cannot reach the node: remove the propagation"),
        "slave" | "rslave" => warn("the instance may not see later mounts of the node: restart it after such a mount"),
        _ => {}
    }
    if item["volume"]["nocopy"].is_true() {
        warn("ring ignores nocopy, so an empty volume gets the files of the image: mount it at an empty folder");
    }
    if matches!(storage, Storage::Host(_)) && !item["bind"]["selinux"].is_empty() {
        warn("ring does not change SELinux labels: on a node with SELinux, label the path with chcon");
    }
}

fn path(cx: &Context<'_>, source: &Item) -> Storage {
    let absolute = resolve(source);
    let variable = source.text().and_then(|text| text.expression_at(0));
    let home = source.variable("HOME").map(|home| PathBuf::from(home.as_str()));
    let from_home = source.as_str().starts_with('~') || variable.is_some_and(|text| mentions(text, "HOME"));
    // Any other absolute path belongs to the node, so that its meaning does not depend on the location of the project.
    let from_pwd = variable.is_some_and(|text| mentions(text, "PWD") || cx.merged.derives_from_pwd);
    let portable = match home.filter(|home| from_home && absolute.starts_with(home)) {
        Some(home) => format!("~/{}", relative(&home, &absolute).display()),
        None if source.as_str().starts_with('~') => {
            cx.report.reject(source, "the home folder is unknown: set HOME, or write a relative path");
            return Storage::Host(source.clone());
        }
        // `${PWD}/data` means the same as `./data`.
        None if !source.as_str().starts_with('/') || (from_pwd && is_in_project(cx, source)) => cx.project.spell(&absolute),
        None => return Storage::Host(source.clone()),
    };
    let written = source.with(portable.as_str());
    let in_manifest = if portable.starts_with('~') { cx.project.manifest_path(&written) } else { written };
    Storage::Local(LocalPath { absolute, portable, in_manifest })
}

fn is_in_project(cx: &Context<'_>, source: &Item) -> bool {
    let folder = clean(cx.project.folder);
    folder.parent().is_some() && Path::new(source.as_str()).starts_with(folder)
}

fn volume(cx: &Context<'_>, Definition { item, name, is_external }: Definition<'_>) -> Storage {
    let options = &item["driver_opts"];
    let (device, flags) = (&options["device"], options["o"].as_str().split(',').map(str::trim));
    let unsupported = "ring has only local and NFS volumes: mount the storage on the nodes, and write its absolute path";
    match options["type"].as_str() {
        _ if is_external => {}
        _ if !matches!(item["driver"].as_str(), "" | "local") => cx.report.reject(&item["driver"], unsupported),
        _ if options.children().all(Item::is_empty) => {}
        _ if !device.is_empty() && flags.clone().any(|flag| matches!(flag, "bind" | "rbind")) => return path(cx, device),
        "nfs" | "nfs4" => {
            let (server, export) = device.as_str().split_once(':').unwrap_or(("", device.as_str()));
            let server = flags.clone().find_map(|flag| flag.strip_prefix("addr=")).unwrap_or(server);
            for flag in flags.filter(|flag| !flag.starts_with("addr=") && !matches!(*flag, "" | "rw")) {
                cx.report.warn_about(Rank::Data, options, flag, "ring mounts NFS without {}: check that the export allows that");
            }
            return Storage::Nfs(format!("{server}:{export}"));
        }
        "tmpfs" => cx.report.warn(Rank::Data, options, "this volume is on disk and keeps its files: write tmpfs in the service"),
        _ => cx.report.reject(options, unsupported),
    }
    Storage::Volume { name, is_external }
}
