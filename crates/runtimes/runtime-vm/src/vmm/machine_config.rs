//! Creates the configuration of a VM for the VMM.

use std::path::{Path, PathBuf};

use ring_types::Memory;
use serde_json::{Value, json};

use crate::boot::BootFiles;
use crate::config::VmConfig;
use crate::instance::layout::InstanceDir;
use crate::instance::record::{BootSource, InstanceRecord};

/// Context id of the guest. All guests can have the same id, because each VMM has its own vsock.
const CID: u32 = 3;

/// Kernel parameters for OCI images. The VMM writes the serial console to its standard output. After a panic, the guest restarts,
/// and the VMM records this. Otherwise, a guest without pvpanic would hang unnoticed. The self-tests of the ciphers only delay the boot.
pub const INIT_CMDLINE: &str = "console=ttyS0 panic=1 quiet cryptomgr.notests";

/// Kernel parameters for disk images without firmware. The first partition is the root.
const DISK_CMDLINE: &str = "console=ttyS0 panic=1 root=/dev/vda1 rw";

/// Size of a virtiofs queue.
const FS_QUEUE: u16 = 1024;

/// Devices of a VM.
#[derive(Clone, Debug, Default)]
pub(crate) struct Devices {
    /// Path of each disk, and whether it is read-only.
    pub(crate) disks: Vec<(PathBuf, bool)>,
    /// Tag and socket of each virtiofs share.
    pub(crate) shares: Vec<(String, PathBuf)>,
    /// Name of each tap, and the hardware address in the guest.
    pub(crate) nets: Vec<(String, String)>,
}

/// Returns the boot configuration of an OCI image.
pub(crate) fn image_payload(config: &VmConfig, files: &BootFiles) -> Value {
    json!({ "kernel": files.kernel, "initramfs": files.initramfs, "cmdline": cmdline(INIT_CMDLINE, config) })
}

/// Returns the boot configuration of a disk image, or an error with the missing setting. An installed kernel cannot mount the
/// disk without its modules.
pub(crate) fn disk_payload(config: &VmConfig) -> Result<Value, String> {
    match (&config.firmware, &config.kernel) {
        (Some(firmware), _) => Ok(json!({ "firmware": firmware })),
        (None, Some(kernel)) => Ok(json!({ "kernel": kernel, "cmdline": cmdline(DISK_CMDLINE, config) })),
        (None, None) => {
            let keys = "server.runtime.cloud_hypervisor.firmware_path or kernel_path";
            Err(format!("no firmware or kernel for disk images: set {keys} on this node"))
        }
    }
}

fn cmdline(own: &str, config: &VmConfig) -> String {
    format!("{own} {}", config.cmdline).trim_end().to_owned()
}

/// Returns the body of `vm.create`.
pub(crate) fn vm_config(payload: Value, record: &InstanceRecord, devices: &Devices, dir: &InstanceDir) -> Value {
    let disk = |(path, read_only): &(PathBuf, bool)| json!({ "path": path, "readonly": read_only, "image_type": "Raw" });
    let share =
        |(tag, socket): &(String, PathBuf)| json!({ "tag": tag, "socket": socket, "num_queues": 1, "queue_size": FS_QUEUE });
    let mut body = json!({
        "payload": payload,
        "cpus": { "boot_vcpus": record.cpus, "max_vcpus": record.cpus },
        "memory": memory(record.memory),
        "disks": devices.disks.iter().map(disk).collect::<Vec<_>>(),
        "serial": { "mode": "Tty" },
        "console": { "mode": "Off" },
        "pvpanic": true,
    });
    if !devices.shares.is_empty() {
        body["fs"] = devices.shares.iter().map(share).collect();
    }
    if !devices.nets.is_empty() {
        body["net"] = devices.nets.iter().map(|(tap, mac)| json!({ "tap": tap, "mac": mac })).collect();
    }
    if matches!(record.boot, BootSource::Image(_)) {
        body["vsock"] = vsock(&dir.vsock());
    }
    body
}

/// The memory is shared, because virtiofsd accesses it.
fn memory(size: Memory) -> Value {
    json!({ "size": size.0, "shared": true })
}

fn vsock(socket: &Path) -> Value {
    json!({ "cid": CID, "socket": socket })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_boot_configuration_depends_on_image_and_host() {
        let bare = VmConfig::new("/data");
        let refused = disk_payload(&bare).unwrap_err();
        assert!(refused.contains("firmware_path or kernel_path"), "{refused}");
        let kernel = VmConfig { kernel: Some(PathBuf::from("/boot/vmlinux")), ..bare };
        let told = disk_payload(&kernel).unwrap();
        assert_eq!((&told["kernel"], &told["cmdline"]), (&json!("/boot/vmlinux"), &json!(DISK_CMDLINE)));
        let kernel = VmConfig { cmdline: "nosmt".to_owned(), ..kernel };
        assert_eq!(disk_payload(&kernel).unwrap()["cmdline"], format!("{DISK_CMDLINE} nosmt"));
        let both = VmConfig { firmware: Some(PathBuf::from("/fw/CLOUDHV.fd")), ..kernel };
        let told = disk_payload(&both).unwrap();
        assert_eq!(told, json!({ "firmware": "/fw/CLOUDHV.fd" }));
    }
}
