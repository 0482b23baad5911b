//! Finds the modules that a guest needs, in the lists that `depmod` writes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

const REQUIRED: [&str; 6] = ["virtio_pci", "virtio_blk", "ext4", "overlay", "vmw_vsock_virtio_transport", "virtio_net"];
/// ext4 asks for its checksum by an alias, which is no dependency. The others serve volumes, entropy and reports of panics.
const OPTIONAL: [&str; 4] = ["crc32c_generic", "virtiofs", "virtio_rng", "pvpanic_pci"];

/// Returns the files below `dir`, each after its dependencies. The error says why this kernel cannot run a guest.
pub(super) fn resolve(dir: &Path) -> Result<Vec<PathBuf>, String> {
    let list = dir.join("modules.dep");
    let list = fs::read_to_string(&list).map_err(|error| format!("cannot read {}: {}", list.display(), error.kind()))?;
    let built_in = fs::read_to_string(dir.join("modules.builtin")).unwrap_or_default();
    let built_in: BTreeSet<String> = built_in.lines().map(module_name).collect();
    let lines = list.lines().filter_map(|line| line.split_once(':'));
    let loadable: BTreeMap<String, _> = lines.map(|(file, needs)| (module_name(file), (file, needs))).collect();
    if let Some(name) = REQUIRED.iter().find(|name| !built_in.contains(**name) && !loadable.contains_key(**name)) {
        return Err(format!("it lacks the module {name}"));
    }
    let mut files = Vec::new();
    for (file, needs) in REQUIRED.iter().chain(&OPTIONAL).filter_map(|name| loadable.get(*name)) {
        // A line also has the indirect dependencies, and the last one loads first.
        for path in needs.split_whitespace().rev().chain([*file]).map(|file| dir.join(file)) {
            if !path.is_file() {
                return Err(format!("its module {} is missing", path.display()));
            }
            if !files.contains(&path) {
                files.push(path);
            }
        }
    }
    Ok(files)
}

/// `kernel/drivers/char/hw_random/virtio-rng.ko.xz` is `virtio_rng`.
pub(super) fn module_name(path: &str) -> String {
    let file = path.rsplit('/').next().unwrap_or(path);
    file.split('.').next().unwrap_or(file).replace('-', "_")
}
