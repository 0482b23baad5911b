//! Tests the choice and the copy of a kernel, on file trees like those of Debian and Ubuntu.

use std::process::Command;

use super::*;

const MODULES: &str = "\
kernel/fs/overlay.ko
kernel/fs/virtiofs.ko: kernel/fs/fuse.ko kernel/virtio.ko
kernel/fs/fuse.ko
kernel/virtio.ko
kernel/virtio_blk.ko: kernel/virtio.ko
kernel/virtio_net.ko: kernel/net_failover.ko kernel/failover.ko kernel/virtio.ko
kernel/net_failover.ko: kernel/failover.ko
kernel/failover.ko
kernel/vmw_vsock_virtio_transport.ko: kernel/virtio.ko
kernel/pvpanic-pci.ko
kernel/sound.ko";

fn host() -> (tempfile::TempDir, VmConfig) {
    let dir = tempfile::tempdir().unwrap();
    let config = VmConfig { system_root: dir.path().to_owned(), ..VmConfig::new(dir.path().join("data")) };
    (dir, config)
}

/// Each module contains its own name. `packer` is a command with the suffix that it adds.
fn install(root: &Path, version: &str, packer: Option<(&str, &str)>) -> PathBuf {
    let (dir, mut list) = (root.join("usr/lib/modules").join(version), String::new());
    fs::create_dir_all(dir.join("kernel/fs")).and_then(|()| fs::create_dir_all(root.join("boot"))).unwrap();
    for line in MODULES.lines() {
        let (file, needs) = line.split_once(':').unwrap_or((line, ""));
        fs::write(dir.join(file), modules::module_name(file)).unwrap();
        if let Some((command, _)) = packer {
            assert!(Command::new("sh").args(["-c", &format!("{command} {file}")]).current_dir(&dir).status().unwrap().success());
        }
        list += &format!("{file}:{needs}\n").replace(".ko", &format!(".ko{}", packer.unwrap_or_default().1));
    }
    fs::write(dir.join("modules.dep"), list).unwrap();
    fs::write(dir.join("modules.builtin"), "kernel/fs/ext4/ext4.ko\nkernel/virtio_pci.ko\n").unwrap();
    fs::write(root.join(format!("boot/vmlinuz-{version}")), version).unwrap();
    dir
}

fn boot(config: &VmConfig) -> BootFiles {
    prepare(config, Kernel::find(config).unwrap()).unwrap()
}

#[test]
fn modules_follow_their_dependencies_and_are_decompressed() {
    for packer in [None, Some(("xz --check=crc32", ".xz")), Some(("gzip", ".gz"))] {
        let (dir, config) = host();
        install(dir.path(), "6.12.9-amd64", packer);
        let copy = Kernel::find(&config).unwrap().copy_to(&config.boot_dir()).unwrap();
        let loaded: Vec<_> = copy.modules.iter().map(|path| fs::read_to_string(path).unwrap()).collect();
        let expected =
            "virtio virtio_blk overlay vmw_vsock_virtio_transport failover net_failover virtio_net fuse virtiofs pvpanic_pci";
        assert_eq!(loaded.join(" "), expected, "{packer:?}");
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, zstd::encode_all(&b"module"[..], 0).unwrap()).unwrap();
    assert_eq!(read_uncompressed(file.path()).unwrap(), b"module");
}

#[test]
fn the_running_kernel_precedes_the_newest_and_an_unusable_one_is_skipped() {
    let (dir, config) = host();
    let chosen = || Kernel::find(&config).map(|kernel| kernel.version);
    assert_eq!(chosen().unwrap_err(), "/boot has no kernel");
    fs::remove_file(install(dir.path(), "99.1.0-40-amd64", None).join("kernel/fs/overlay.ko")).unwrap();
    assert!(chosen().is_err_and(|error| error.starts_with("99.1.0-40-amd64: its module") && error.contains("overlay.ko")));
    for version in ["99.1.0-9-amd64", "99.1.0-10-amd64"] {
        install(dir.path(), version, None);
    }
    assert_eq!(chosen().unwrap(), "99.1.0-10-amd64");
    let running = rustix::system::uname().release().to_string_lossy().into_owned();
    install(dir.path(), &running, None);
    assert_eq!(chosen().unwrap(), running);
}

#[test]
fn the_copy_outlives_its_package_and_an_upgrade_replaces_it() {
    let (dir, config) = host();
    install(dir.path(), "6.1.0-1-amd64", Some(("gzip", ".gz")));
    let first = boot(&config);
    ["boot", "usr"].iter().try_for_each(|name| fs::remove_dir_all(dir.path().join(name))).unwrap();
    let again = boot(&config);
    assert_eq!((&again.kernel, &again.initramfs), (&first.kernel, &first.initramfs));
    assert_eq!(fs::read_to_string(&again.kernel).unwrap(), "6.1.0-1-amd64");
    fs::write(install(dir.path(), "6.1.0-2-amd64", None).join("kernel/virtio.ko"), "newer").unwrap();
    assert_eq!(fs::read_to_string(boot(&config).kernel).unwrap(), "6.1.0-2-amd64");
    assert_eq!(fs::read_dir(config.boot_dir()).unwrap().count(), 2, "the earlier files remain");
}

#[test]
fn settings_have_priority() {
    let (dir, config) = host();
    let own = install(dir.path(), "6.1.0-1-amd64", None).join("kernel/sound.ko");
    install(dir.path(), "6.1.0-2-amd64", None);
    let image = dir.path().join("boot/vmlinuz-6.1.0-1-amd64");
    let named = VmConfig { kernel: Some(image.clone()), ..config };
    assert_eq!((boot(&named).kernel, Kernel::find(&named).unwrap().modules.len()), (image, 10));
    assert_eq!(Kernel::find(&VmConfig { modules: vec![own.clone()], ..named }).unwrap().modules, [own]);
}
