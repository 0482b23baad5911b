//! Checks the kernel, the firmware and the capabilities of the agent.

use std::io::Read;
use std::path::Path;

use ring_types::counted;
use rustix::thread::CapabilitySet;

use super::{Requirement, Severity, current_user};
use crate::boot::kernel::Kernel;
use crate::config::VmConfig;

/// First bytes of bootable kernels: an ELF file, a compressed kernel for x86 ("HdrS" at 0x202), and a kernel for arm64.
const ELF: &[u8] = b"\x7fELF";
const BZIMAGE: (usize, &[u8]) = (0x202, b"HdrS");
const ARM64: (usize, &[u8]) = (0x38, b"ARM\x64");

/// Capability for taps and the packet filter.
const NETWORK: (&str, CapabilitySet) = ("CAP_NET_ADMIN", CapabilitySet::NET_ADMIN);

/// Capability for the mounts of volumes.
const MOUNTS: (&str, CapabilitySet) = ("CAP_SYS_ADMIN", CapabilitySet::SYS_ADMIN);

pub(super) fn kernel(config: &VmConfig) -> Requirement {
    let (found, remedy) = match &config.kernel {
        Some(path) => (
            kernel_format(path).map(|kind| format!("{} ({kind})", path.display())),
            "correct server.runtime.cloud_hypervisor.kernel_path, or remove it to use an installed kernel",
        ),
        None => (
            Kernel::find(config)
                .map(|kernel| format!("{}, with {}", kernel.image.display(), counted(kernel.modules.len(), "module"))),
            "install one with `apt install linux-image-cloud-amd64` on Debian or `apt install linux-image-virtual` on Ubuntu, or \
             set server.runtime.cloud_hypervisor.kernel_path",
        ),
    };
    // A node on which nothing can boot must get no instances.
    let severity = if config.kernel.is_none() && config.firmware.is_none() { Severity::Required } else { Severity::Optional };
    Requirement::new("kernel", found, severity, "OCI images cannot boot", remedy).configured(config.kernel.is_some())
}

pub(super) fn firmware(config: &VmConfig) -> Requirement {
    let found = match &config.firmware {
        None => Err("not configured".to_owned()),
        Some(path) => read_head(path).map(|_| path.display().to_string()),
    };
    let remedy = "download CLOUDHV.fd or hypervisor-fw, and set server.runtime.cloud_hypervisor.firmware_path";
    let without = "disk images boot only with kernel_path";
    Requirement::new("firmware", found, Severity::Optional, without, remedy).configured(config.firmware.is_some())
}

/// Returns None if no modules are configured.
pub(super) fn modules(config: &VmConfig) -> Option<Requirement> {
    let count = config.modules.len();
    let broken = config.modules.iter().find_map(|path| read_head(path).err());
    let found = broken.map_or_else(|| Ok(format!("{count} configured")), Err);
    let remedy = "list existing files in \
                  server.runtime.cloud_hypervisor.kernel_modules";
    let without = "the agent cannot start";
    (count > 0).then(|| Requirement::new("kernel modules", found, Severity::Required, without, remedy))
}

fn kernel_format(path: &Path) -> Result<&'static str, String> {
    let head = read_head(path)?;
    let at = |(offset, magic): (usize, &[u8])| head.get(offset..offset + magic.len()) == Some(magic);
    if head.starts_with(ELF) {
        Ok("vmlinux")
    } else if at(BZIMAGE) {
        Ok("bzImage")
    } else if at(ARM64) {
        Ok("Image")
    } else {
        Err(format!("'{}' is not a kernel: neither an ELF file nor a bzImage", path.display()))
    }
}

fn read_head(path: &Path) -> Result<Vec<u8>, String> {
    let mut head = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(0x210).read_to_end(&mut head));
    match read {
        Ok(0) => Err(format!("'{}' is empty", path.display())),
        Ok(_) => Ok(head),
        Err(error) => Err(format!("cannot read '{}': {error}", path.display())),
    }
}

pub(super) fn capabilities(network: bool) -> Requirement {
    let needed = [network.then_some(NETWORK), Some(MOUNTS)].into_iter().flatten();
    let (names, lacks): (Vec<_>, Vec<_>) = match rustix::thread::capabilities(None) {
        Ok(sets) => needed.partition(|(_, one)| sets.effective.contains(*one)),
        Err(_) => (Vec::new(), needed.collect()),
    };
    let list = |all: Vec<(&str, CapabilitySet)>| all.into_iter().map(|(name, _)| name).collect::<Vec<_>>().join(", ");
    let found = if lacks.is_empty() { Ok(list(names)) } else { Err(format!("{} lacks {}", current_user(), list(lacks))) };
    let without = if network { "micro-VMs have no network and no volumes" } else { "micro-VMs have no volumes" };
    Requirement::new("capabilities", found, Severity::Required, without, "run the agent as root")
}
