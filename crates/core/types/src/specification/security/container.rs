//! The options of containers that the levels `baseline` and `restricted` allow.

use std::path::Path;

use super::{HostPaths, SecurityCheck, SecurityLevel};
use crate::ContainerOptions;

/// The default capabilities of Docker without `NET_RAW`, as in the Pod Security Standards.
const BASELINE_CAPABILITIES: &[&str] = &[
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];
const RESTRICTED_CAPABILITIES: &[&str] = &["NET_BIND_SERVICE"];

/// These parameters have no effect on other containers.
const SAFE_SYSCTLS: &[&str] = &[
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_syncookies",
];

/// The highest values of ulimits that take processor time or memory from other containers. `memlock` needs a bound, because a
/// large number has the same effect as no limit.
const MAX_ULIMITS: [(&str, i64); 3] = [("memlock", 64 << 20), ("nice", 0), ("rtprio", 0)];

pub(super) fn check(found: &mut SecurityCheck<'_>, options: &ContainerOptions, allowed: &HostPaths) {
    devices(found, options, allowed);
    let capabilities = if found.level >= SecurityLevel::Restricted { RESTRICTED_CAPABILITIES } else { BASELINE_CAPABILITIES };
    for (i, name) in options.cap_add.iter().enumerate().filter(|(_, name)| !capabilities.contains(&name.as_str())) {
        found.add(&format!("cap_add[{i}]"), "capability", &format!("the capability {name}"), "remove it from cap_add");
    }
    for name in options.sysctls.keys().filter(|name| !SAFE_SYSCTLS.contains(&name.as_str())) {
        found.add(&format!("sysctls.{name}"), "sysctl", &format!("the sysctl {name}"), "remove it");
    }
    for (name, max) in MAX_ULIMITS {
        let exceeds = |value: i64| !(0..=max).contains(&value);
        if options.ulimits.get(name).is_some_and(|limit| exceeds(limit.soft) || exceeds(limit.hard)) {
            found.add(&format!("ulimits.{name}"), "ulimit", &format!("the ulimit {name} above {max}"), "lower or remove it");
        }
    }
    for (path, flags) in &options.tmpfs {
        if let Some(flag) = flags.split(',').find(|flag| matches!(*flag, "dev" | "suid")) {
            found.add(&format!("tmpfs.{path}"), "tmpfs", &format!("the tmpfs option {flag}"), "remove the option");
        }
    }
}

/// An allowed data directory allows no devices. A container with `MKNOD` could create the file of any disk there.
fn devices(found: &mut SecurityCheck<'_>, options: &ContainerOptions, allowed: &HostPaths) {
    for (i, device) in options.devices.iter().enumerate() {
        let source = Path::new(&device.source);
        let alternative = if !source.starts_with("/dev") || source.starts_with("/dev/shm") {
            "use a device below /dev and outside of /dev/shm"
        } else if allowed.allow(&device.source) {
            continue;
        } else {
            "add the path to server.security.allowed_host_paths"
        };
        found.add(&format!("devices[{i}].source"), "device", &format!("the device '{}' of the host", device.source), alternative);
    }
}
