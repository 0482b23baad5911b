//! Selects the Docker of a lab: a current one with the containerd store, or the one in `PATH` with its own defaults.

use std::env;
use std::path::PathBuf;

use crate::command::tool_folder;

/// The folder that `scripts/lib/install-docker` fills. `None` if `RING_LAB_DOCKER=path` selects the programs in `PATH`.
pub(super) fn current() -> Option<PathBuf> {
    env::var_os("RING_LAB_DOCKER").is_none_or(|choice| choice != "path").then(|| tool_folder("docker"))
}

pub(super) fn missing() -> Option<String> {
    let hint = "a current Docker is missing: run scripts/setup --tests, or set RING_LAB_DOCKER=path";
    current().filter(|folder| !folder.join("dockerd").exists()).map(|_| hint.to_owned())
}

/// Returns a `PATH` that begins with the programs of the selected Docker. The daemon finds its containerd and runc there.
pub fn docker_path() -> String {
    let rest = env::var("PATH").unwrap_or_default();
    current().map_or_else(|| rest.clone(), |folder| format!("{}:{rest}", folder.display()))
}
