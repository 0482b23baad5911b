//! Runs a Podman service in the network of a host, with its own directories.

use std::path::Path;

use anyhow::{Context, Result};

use super::docker::answers;
use super::host::Host;
use crate::process::Process;
use crate::work::IN_TIME;
use crate::{command, wait};

/// Starts the service with the test image, and waits until it answers.
pub(super) fn start(host: &Host, resolv_conf: &Path) -> Result<Process> {
    let dir = host.dir().join("podman");
    let image_script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../scripts/test-image");
    let mut command = host.command("unshare", ["--mount", "sh", "-euc", include_str!("podman.sh"), "podman"]);
    command.arg(&dir).arg(resolv_conf).arg(image_script);
    let service = host.spawn("podman", command)?;
    wait::until(IN_TIME, "Podman to answer", || answers(&dir.join("podman.sock"))).with_context(|| service.tail())?;
    Ok(service)
}

/// Runs `podman` with the namespaces and directories of a service.
pub(super) fn run(host: &Host, service: &Process, arguments: &str) -> Result<String> {
    let mut podman = command::command("nsenter", ["--mount", "--net", "--target", &service.pid().to_string(), "sh"]);
    podman.arg(host.dir().join("podman/command")).args(arguments.split(' '));
    command::run(podman)?.ok()
}

/// Returns the control groups of all containers of a host. Podman has no setting for their parent.
pub(super) fn cgroups(host_dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(host_dir.join("podman/root/vfs-containers")).into_iter().flatten().flatten();
    let containers = entries.filter(|entry| entry.path().is_dir());
    containers.map(|entry| format!("libpod_parent/libpod-{}", entry.file_name().to_string_lossy())).collect()
}
