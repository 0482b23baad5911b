//! Runs a Podman service in the network of a host, with its own directories.

use std::path::Path;

use anyhow::{Context, Result};

use super::docker::answers;
use super::host::Host;
use crate::process::Process;
use crate::wait;
use crate::work::IN_TIME;

/// Starts the service with the test image, and waits until it answers.
pub(super) fn start(host: &Host, resolv_conf: &Path) -> Result<Process> {
    let dir = host.dir().join("podman");
    let image_script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/test-image");
    let mut command = host.command("unshare", ["--mount", "sh", "-euc", include_str!("podman.sh"), "podman"]);
    command.arg(&dir).arg(resolv_conf).arg(image_script);
    let service = host.spawn("podman", command)?;
    wait::until(IN_TIME, "Podman to answer", || answers(&dir.join("podman.sock"))).with_context(|| service.tail())?;
    Ok(service)
}

/// Returns the control groups of all containers of a host. Podman has no setting for their parent.
pub(super) fn cgroups(host_dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(host_dir.join("podman/root/vfs-containers")).into_iter().flatten().flatten();
    let containers = entries.filter(|entry| entry.path().is_dir());
    containers.map(|entry| format!("libpod_parent/libpod-{}", entry.file_name().to_string_lossy())).collect()
}
