//! Tests the results of the checks for different hosts.

use std::os::unix::fs::PermissionsExt;

use super::*;

fn wanted(dir: &Path) -> VmConfig {
    let mut wanted = VmConfig { binary: dir.join("cloud-hypervisor"), system_root: dir.to_owned(), ..VmConfig::new(dir) };
    wanted.shares.program = Some(dir.join("none"));
    wanted
}

fn program_that_says(path: &Path, words: &str) {
    std::fs::write(path, format!("#!/bin/sh\necho '{words}'\n")).expect("a script");
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("a program");
}

fn of<'a>(all: &'a [Requirement], name: &str) -> &'a Requirement {
    all.iter().find(|one| one.name == name).expect("the requirement is missing in the results")
}

#[tokio::test]
async fn missing_requirements_are_reported_with_advice() {
    let dir = tempfile::tempdir().unwrap();
    let all = requirements(&wanted(dir.path())).await;
    let obstacle = blocking_problem(&all).unwrap();
    assert!(obstacle.contains("cloud-hypervisor") && obstacle.contains("binary_path"), "{obstacle}");
    for name in ["kernel", "firmware", "virtiofsd"] {
        let problem = of(&all, name).problem().unwrap();
        assert!(problem.starts_with(name), "{problem}");
        assert_eq!(missing(&all).contains(&format!("no {name}")), name != "kernel");
    }
    assert_eq!(of(&all, "kernel").severity, Severity::Required, "nothing can boot");
    assert!(of(&all, "kernel").solution.contains("kernel_path"));
    assert!(of(&all, "firmware").solution.contains("firmware_path"));
}

#[tokio::test]
async fn a_program_is_checked_by_its_output() {
    let dir = tempfile::tempdir().unwrap();
    let wanted = wanted(dir.path());
    program_that_says(&wanted.binary, "cloud-hypervisor v53.0-3-gabcdef");
    let all = requirements(&wanted).await;
    assert_eq!(of(&all, "cloud-hypervisor").found, Ok("53.0-3-gabcdef".to_owned()));
    program_that_says(&wanted.binary, "something else");
    assert!(of(&requirements(&wanted).await, "cloud-hypervisor").problem().unwrap().contains("something else"));
}

#[tokio::test]
async fn a_kernel_is_identified_by_its_header() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vmlinuz");
    let wanted = VmConfig { kernel: Some(path.clone()), ..wanted(dir.path()) };
    let found = |content: &[u8]| {
        std::fs::write(&path, content).expect("a file");
        kernel::kernel(&wanted).found
    };
    assert!(found(b"\x7fELF\x02").unwrap().contains("vmlinux"));
    let mut compressed = vec![0; 0x300];
    compressed[0x202..0x206].copy_from_slice(b"HdrS");
    assert!(found(&compressed).unwrap().contains("bzImage"));
    assert!(found(b"no kernel").unwrap_err().contains("not a kernel"));
    assert!(found(b"").unwrap_err().contains("empty"));
    std::fs::remove_file(&path).unwrap();
    assert!(kernel::kernel(&wanted).found.is_err());
}

#[tokio::test]
async fn a_missing_configured_path_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let nowhere = dir.path().join("nowhere");
    let bare = VmConfig { shares: SharesConfig::new(nowhere.clone()), ..wanted(dir.path()) };
    let all = requirements(&bare).await;
    assert!(all.iter().all(|one| !one.configured), "no requirement is configured: {all:?}");
    assert!(!all.iter().any(|one| one.name == "kernel modules"));
    let named = VmConfig {
        kernel: Some(nowhere.clone()),
        firmware: Some(nowhere.clone()),
        modules: vec![nowhere.clone()],
        ..wanted(dir.path())
    };
    let all = requirements(&named).await;
    for name in ["kernel", "firmware", "virtiofsd"] {
        assert!(of(&all, name).configured && of(&all, name).found.is_err(), "{name}");
    }
    let modules = of(&all, "kernel modules").problem().unwrap();
    assert!(modules.contains("nowhere") && modules.contains("kernel_modules"), "{modules}");
}

#[tokio::test]
async fn guests_without_a_network_have_no_network_requirements() {
    let dir = tempfile::tempdir().unwrap();
    let named = |all: &[Requirement]| all.iter().map(|one| one.name).collect::<Vec<_>>();
    let with = named(&requirements(&wanted(dir.path())).await);
    let without = named(&requirements(&VmConfig { network: None, ..wanted(dir.path()) }).await);
    let gone: Vec<_> = with.iter().filter(|name| !without.contains(name)).copied().collect();
    assert_eq!(gone, ["/dev/net/tun", "packet filter", "ip_forward"]);
}
