//! Checks whether this machine can run a lab.

use std::path::Path;

/// Returns the reason why this machine cannot run a lab, or `None`.
pub fn unsupported(with_docker: bool) -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("needs root (network namespaces)".to_owned());
    }
    let mut programs = vec!["ip", "iptables", "nsenter", "mount", "curl"];
    if with_docker {
        programs.extend(["dockerd", "containerd", "runc", "docker", "busybox"]);
    }
    if let Some(missing) = programs.into_iter().find(|program| !in_path(program)) {
        return Some(format!("`{missing}` is missing (scripts/setup --tests installs it)"));
    }
    let cgroups = Path::new("/sys/fs/cgroup");
    let mounted = cgroups.join("cgroup.procs").exists() || cgroups.join("memory").exists();
    (with_docker && !mounted).then(|| "no cgroups are mounted (scripts/setup --tests mounts them)".to_owned())
}

/// Returns true if all programs are installed. Otherwise, reports the test as skipped.
pub fn has_programs(test: &str, programs: &[&str]) -> bool {
    let Some(missing) = programs.iter().find(|program| !in_path(program)) else { return true };
    crate::report::skipped(test, &format!("`{missing}` is missing (scripts/setup --tests installs it)"));
    false
}

pub(super) fn in_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}
