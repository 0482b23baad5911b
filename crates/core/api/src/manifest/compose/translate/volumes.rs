//! Translates the mounts of services. This needs all services, because they share data.

use std::collections::BTreeMap;
use std::path::Path;

use super::context::{Context, Needs, Service};
use super::local_paths::{DataPaths, local_volume_name};
use super::mount::{self, LocalPath, Mount, Storage};
use crate::manifest::compose::model::{Item, Rank, Report, scalars};
use crate::manifest::compose::project::NestedVolume;

pub(super) struct Volumes<'a> {
    cx: &'a Context<'a>,
    /// The services of all profiles, so that a profile does not move data to another volume.
    pub(super) mounts: BTreeMap<&'a str, Vec<Mount>>,
    data: DataPaths,
}

impl<'a> Volumes<'a> {
    pub(super) fn read(cx: &'a Context<'a>) -> Self {
        let mut mounts = BTreeMap::new();
        for (name, _) in cx.merged.root["services"].entries() {
            collect(cx, name, &mut mounts);
        }
        Self { cx, data: DataPaths::new(mounts.values().flatten()), mounts }
    }

    /// Returns the mounts, and sets `tmpfs`.
    pub(super) fn translate(&self, service: &Service<'_>, out: &mut Item, needs: &mut Needs) -> Vec<Item> {
        for item in service["tmpfs"].children() {
            let (path, options) = item.as_str().split_once(':').unwrap_or((item.as_str(), ""));
            *out.entry("tmpfs").entry(path) = item.with(options);
        }
        let own = &self.mounts[service.name];
        let mut found = Vec::new();
        for mount in own {
            if let Storage::Memory = mount.storage {
                *out.entry("tmpfs").entry(&mount.target.to_string_lossy()) = tmpfs_options(mount);
                continue;
            }
            found.push(self.native(service, mount, needs));
            let Storage::Local(parent) = &mount.storage else { continue };
            self.report_path(service, mount, parent);
            for (child, path) in self.data.below(parent) {
                let target = mount.target.join(path);
                let hides = |other: &Path| other != mount.target && other.starts_with(&mount.target) && target.starts_with(other);
                let in_memory = out["tmpfs"].entries().map(|(path, _)| Path::new(path));
                if !own.iter().map(|other| other.target.as_path()).chain(in_memory).any(hides) {
                    found.push(self.native(
                        service,
                        &Mount { storage: Storage::Local(child.clone()), target, ..mount.clone() },
                        needs,
                    ));
                }
                let [parent, child] = [parent, child].map(|one| self.data.volume(one).unwrap_or_default());
                needs.nested.insert(NestedVolume { parent, child, path: path.display().to_string() });
            }
        }
        found
    }

    fn native(&self, service: &Service<'_>, mount: &Mount, needs: &mut Needs) -> Item {
        let mut out = mount.item.with(Item::map([("type", "volume".into())]));
        match &mount.storage {
            Storage::Anonymous | Storage::Memory => {}
            Storage::Unknown => return short_form(mount),
            Storage::Volume { name, is_external } => {
                out.set("source", name);
                needs.volumes.extend(is_external.then(|| name.as_str().to_owned()));
                if let Some(path) = self.data.path_of(name.as_str()) {
                    self.cx.report.reject(&mount.item, format!("the volume of {path} has the same name: rename this volume"));
                }
            }
            Storage::Nfs(export) => {
                out.set("source", export.as_str());
                out.set("driver", "nfs");
            }
            Storage::Host(path) => {
                out.set("type", "bind");
                out.set("source", path);
                if mount.item["type"].as_str() == "bind" && mount.item["bind"]["create_host_path"].is_true() {
                    out.set("create", Item::plain(true));
                }
            }
            Storage::Local(path) => {
                out.set("source", self.data.volume(path).unwrap_or_default());
                out.set("upload", self.upload(path));
            }
        }
        let (written, target) = (&mount.item["target"], mount.target.display().to_string());
        out.set("destination", if written.as_str() == target { written.clone() } else { target.into() });
        let is_named = out["type"].as_str() == "volume" && !out["source"].is_empty();
        if mount.read_only {
            out.set("permission", "ro");
        } else if is_named && service.has_several_instances() && !extension(service.item, mount)["per_replica"].is_true() {
            out.set("shared", Item::plain(true));
        }
        out.set("backup", self.backup(service, mount));
        out
    }

    /// One service gets the policy of a volume, because a dump needs the programs of its writer.
    fn backup(&self, service: &Service<'_>, mount: &Mount) -> Item {
        let key = mount.item["source"].as_str();
        let policy = &self.cx.merged.root["volumes"][key]["x-ring"]["backup"];
        if policy.is_null() {
            return Item::default();
        }
        let all = self.cx.services.iter().flat_map(|user| self.mounts[user.name].iter().map(move |mount| (user, mount)));
        let users = all.filter(|(_, other)| other.item["source"].as_str() == key);
        let first = users.min_by_key(|(user, other)| (user.is_job, other.read_only));
        let is_first = first.is_some_and(|(user, other)| user.name == service.name && other.target == mount.target);
        if is_first { policy.clone() } else { Item::default() }
    }

    /// All mounts of a path get the same upload. Otherwise one service could change files that another one protects.
    fn upload(&self, path: &LocalPath) -> Item {
        let mut upload = Item::map([("path", path.in_manifest.clone())]);
        for (name, mounts) in &self.mounts {
            for mount in
                mounts.iter().filter(|one| matches!(&one.storage, Storage::Local(other) if other.absolute == path.absolute))
            {
                upload.overlay(&extension(&self.cx.merged.root["services"][*name], mount)["upload"]);
            }
        }
        let children = self.data.below(path).map(|(_, child)| Item::from(child.display().to_string()));
        let excluded: Item = upload["exclude"].scalars().into_iter().cloned().chain(children).collect();
        upload.set("exclude", excluded);
        upload
    }

    fn report_path(&self, service: &Service<'_>, mount: &Mount, path: &LocalPath) {
        let warn = |rank, reason| self.cx.report.warn_about(rank, &mount.item, &path.portable, reason);
        let exists = self.cx.project.exists(&path.absolute);
        if !exists && mount.item["bind"]["create_host_path"].is_false() {
            self.cx.report.reject(&mount.item, format!("{} does not exist: create it, or correct the path", path.portable));
        }
        if exists && path.portable.starts_with('~') {
            warn(Rank::Data, "ring copies {} from your home folder to the cluster: write an absolute path for files of the node");
        }
        if service.is_global() && self.data.volume(path).is_some() {
            let reason =
                format!("{} is writable, so only one node has it: add :ro to its mounts, or remove mode: global", path.portable);
            self.cx.report.reject(&mount.item, reason);
        } else if !mount.read_only {
            warn(
                Rank::Data,
                "writes to {} go to volumes of the cluster, not to this computer: add :ro where a service only reads",
            );
        }
    }
}

/// The entry of `x-ring.mounts` for a mount.
fn extension<'a>(service: &'a Item, mount: &Mount) -> &'a Item {
    let all = &service["x-ring"]["mounts"];
    &all[all.entries().map(|(key, _)| key).find(|key| Path::new(key) == mount.target).unwrap_or_default()]
}

/// Reads the mounts of a service, after those of its `volumes_from`.
fn collect<'a>(cx: &Context<'a>, name: &'a str, all: &mut BTreeMap<&'a str, Vec<Mount>>) {
    if all.contains_key(name) {
        return;
    }
    // This entry ends a cycle, which the check of dependencies reports.
    all.insert(name, Vec::new());
    let (service, unreported) = (&cx.merged.root["services"][name], Report::default());
    let report = if cx.service(name).is_some() { cx.report } else { &unreported };
    let mut mounts = Vec::new();
    for item in service["volumes_from"].children() {
        let (owner, access) = item.as_str().split_once(':').unwrap_or((item.as_str(), ""));
        collect(cx, owner, all);
        let shared = all.entry(owner).or_default();
        if shared.is_empty() {
            report.reject(item, "ring shares only the mounts that a service lists: mount a named volume in both services");
        } else {
            report.warn(
                Rank::Data,
                item,
                "a VOLUME that only the image declares is not shared: list it in volumes of its service",
            );
        }
        for mount in shared.iter_mut().filter(|mount| !matches!(mount.storage, Storage::Memory)) {
            if let Storage::Anonymous = mount.storage {
                let name = local_volume_name(&format!("{owner}{}", mount.target.display())).replacen("local", "from", 1);
                mount.storage = Storage::Volume { name: name.into(), is_external: false };
            }
            mounts.push(Mount { read_only: mount.read_only || access == "ro", ..mount.clone() });
        }
    }
    mounts.extend(mount::effective(&service["volumes"]).filter_map(|item| mount::read(&Context { report, ..*cx }, item)));
    let unique = all.entry(name).or_default();
    for mount in mounts {
        match unique.iter_mut().find(|earlier| earlier.target == mount.target) {
            Some(earlier) => *earlier = mount,
            None => unique.push(mount),
        }
    }
}

fn short_form(mount: &Mount) -> Item {
    let [mut text, target] = ["source", "target"].map(|key| mount.item[key].text().cloned().unwrap_or_default());
    for part in [":".into(), target, if mount.read_only { ":ro" } else { "" }.into()] {
        text.append(&part);
    }
    mount.item.with(text)
}

fn tmpfs_options(mount: &Mount) -> Item {
    let (size, mode) = (&mount.item["tmpfs"]["size"], &mount.item["tmpfs"]["mode"]);
    // An invalid value stays, so that the manifest rejects it.
    let values = [
        ("size", size, scalars::bytes(size.as_str()).map(|bytes| bytes.to_string())),
        ("mode", mode, scalars::mode(mode).map(|mode| format!("{mode:o}"))),
    ];
    let written = values.iter().filter(|(_, item, _)| !item.is_empty());
    let options = written.map(|(key, item, value)| format!("{key}={}", value.as_deref().unwrap_or(item.as_str())));
    mount.item.with(options.chain(mount.read_only.then(|| "ro".to_owned())).collect::<Vec<_>>().join(","))
}
