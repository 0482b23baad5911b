//! Rules for devices, capabilities and other options of containers.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use crate::specification::spec_limits::{MAX_CONTAINER_ENTRIES as MAX_ENTRIES, MAX_GPUS};
use crate::{ContainerOptions, NetworkMode, Rule, RuntimeKind, Specification, Violation};

/// Maximum length of a path or value in bytes.
const MAX_TEXT: usize = 4096;
const MAX_HOST_NAME: usize = 253;
/// A smaller size usually has no unit. Runtimes store the size as a signed number.
const SHM_BYTES: std::ops::RangeInclusive<u64> = (64 << 10)..=(1 << 50);

const CAPABILITIES: &str = "ALL AUDIT_CONTROL AUDIT_READ AUDIT_WRITE BLOCK_SUSPEND BPF CHECKPOINT_RESTORE CHOWN DAC_OVERRIDE \
    DAC_READ_SEARCH FOWNER FSETID IPC_LOCK IPC_OWNER KILL LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN \
    NET_BIND_SERVICE NET_BROADCAST NET_RAW PERFMON SETFCAP SETGID SETPCAP SETUID SYSLOG SYS_ADMIN SYS_BOOT SYS_CHROOT SYS_MODULE \
    SYS_NICE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG WAKE_ALARM";
const ULIMITS: &str = "core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack";
/// The parameters below `kernel.` that belong to a container.
const KERNEL_SYSCTLS: &str = "domainname msgmax msgmnb msgmni sem shm_rmid_forced shmall shmmax shmmni";
/// Docker also accepts options that change the kind of the mount, such as `bind`. ring rejects them.
const TMPFS_FLAGS: &str = "ro rw exec noexec suid nosuid dev nodev sync async atime noatime nodiratime relatime strictatime";

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let Some(options) = spec.container.as_deref() else { return };
    counts(spec.runtime, options, found);
    devices(options, found);
    capabilities(options, found);
    ulimits(options, found);
    sysctls(spec.network, options, found);
    extra_hosts(options, found);
    tmpfs(spec, options, found);
    if let Some(size) = options.shm_size.filter(|size| !SHM_BYTES.contains(&size.0)) {
        let message = format!("shm_size is {} bytes: write an amount from 64Ki to 1024Ti, such as 256Mi", size.0);
        found.push(violation("shm_size", Rule::Range, message));
    }
}

/// The code contains only the first field of the path, because users choose the keys.
fn violation(path: &str, rule: Rule, message: impl Into<String>) -> Violation {
    let field = path.split(['.', '[']).next().unwrap_or(path);
    Violation::new(excerpt(path), &format!("deployment.{field}"), rule, message)
}

fn excerpt(text: &str) -> String {
    text.escape_debug().take(200).collect()
}

fn is_one_of(word: &str, words: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

fn counts(runtime: RuntimeKind, options: &ContainerOptions, found: &mut Vec<Violation>) {
    for (field, count, limit) in [
        ("gpus", options.gpus as usize, MAX_GPUS as usize),
        ("devices", options.devices.len(), MAX_ENTRIES),
        ("cap_add", options.cap_add.len(), MAX_ENTRIES),
        ("cap_drop", options.cap_drop.len(), MAX_ENTRIES),
        ("ulimits", options.ulimits.len(), MAX_ENTRIES),
        ("shm_size", usize::from(options.shm_size.is_some()), 1),
        ("sysctls", options.sysctls.len(), MAX_ENTRIES),
        ("extra_hosts", options.extra_hosts.len(), MAX_ENTRIES),
        ("tmpfs", options.tmpfs.len(), MAX_ENTRIES),
        ("read_only", usize::from(options.read_only), 1),
    ] {
        if count > 0 && !matches!(runtime, RuntimeKind::Docker | RuntimeKind::Podman) {
            let message = format!("runtime {runtime} does not support {field}: remove it, or use runtime docker or podman");
            found.push(violation(field, Rule::Mismatch, message));
        } else if count > limit {
            found.push(violation(field, Rule::TooMany, format!("{count} are too many for {field}: use at most {limit}")));
        }
    }
}

fn path_violation(field: &str, path: &str) -> Option<Violation> {
    let (rule, problem) = if !path.starts_with('/') {
        (Rule::Absolute, "is not an absolute path: start it with '/'".to_owned())
    } else if path.len() > MAX_TEXT {
        (Rule::Length, format!("is too long: use at most {MAX_TEXT} bytes"))
    } else if Path::new(path) == Path::new("/") || path.split('/').any(|part| part == "..") || path.contains(char::is_control) {
        (Rule::Invalid, "is not allowed: write a path below '/', without '..' and control characters".to_owned())
    } else {
        return None;
    };
    Some(violation(field, rule, format!("'{}' {problem}", excerpt(path))))
}

fn devices(options: &ContainerOptions, found: &mut Vec<Violation>) {
    let mut destinations = BTreeSet::new();
    for (i, device) in options.devices.iter().enumerate().take(MAX_ENTRIES) {
        let path = |field: &str| format!("devices[{i}].{field}");
        found.extend(path_violation(&path("source"), &device.source));
        if device.destination != device.source {
            found.extend(path_violation(&path("destination"), &device.destination));
        }
        if !destinations.insert(Path::new(&device.destination)) {
            let message = format!("'{}' is the destination of two devices: remove one", excerpt(&device.destination));
            found.push(violation(&path("destination"), Rule::Duplicate, message));
        }
        let letters = "rwm".chars().filter(|letter| device.permissions.contains(*letter)).count();
        if letters == 0 || letters != device.permissions.len() {
            let message = format!("'{}' is not a permission: combine the letters r, w and m", excerpt(&device.permissions));
            found.push(violation(&path("permissions"), Rule::Invalid, message));
        }
    }
}

fn capabilities(options: &ContainerOptions, found: &mut Vec<Violation>) {
    for (field, names) in [("cap_add", &options.cap_add), ("cap_drop", &options.cap_drop)] {
        for (i, name) in names.iter().enumerate().take(MAX_ENTRIES) {
            let path = format!("{field}[{i}]");
            if !is_one_of(name, CAPABILITIES) {
                let message = format!("unknown capability '{}': write ALL, or a name from `man capabilities`", excerpt(name));
                found.push(violation(&path, Rule::Unknown, message));
            } else if field == "cap_drop" && options.cap_add.contains(name) {
                found.push(violation(&path, Rule::Ambiguous, format!("{name} is in cap_add and in cap_drop: remove one")));
            }
        }
    }
}

fn ulimits(options: &ContainerOptions, found: &mut Vec<Violation>) {
    for (name, limit) in options.ulimits.iter().take(MAX_ENTRIES) {
        let (path, soft, hard) = (format!("ulimits.{name}"), limit.soft, limit.hard);
        if !is_one_of(name, ULIMITS) {
            let message = format!("unknown ulimit '{}': write one of {}", excerpt(name), ULIMITS.replace(' ', ", "));
            found.push(violation(&path, Rule::Unknown, message));
        } else if soft.min(hard) < -1 {
            found.push(violation(&path, Rule::Range, format!("{name} is negative: write 0 or more, or -1 for no limit")));
        } else if hard != -1 && (soft == -1 || soft > hard) {
            let message = format!("the soft limit of {name} is above the hard limit {hard}: lower soft, or raise hard");
            found.push(violation(&path, Rule::AboveLimit, message));
        }
    }
}

/// True for words that are separated by single dots.
fn is_dotted_name(name: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'));
    name.len() <= MAX_HOST_NAME && name.split('.').all(is_word)
}

fn sysctls(network: NetworkMode, options: &ContainerOptions, found: &mut Vec<Violation>) {
    for (name, value) in options.sysctls.iter().take(MAX_ENTRIES) {
        let path = format!("sysctls.{name}");
        let of_kernel = name.strip_prefix("kernel.").is_some_and(|rest| is_one_of(rest, KERNEL_SYSCTLS));
        let namespaced = of_kernel || name.starts_with("net.") || name.starts_with("fs.mqueue.");
        if !namespaced || !is_dotted_name(name) {
            let valid = "net.*, fs.mqueue.*, kernel.msg*, kernel.sem or kernel.shm*";
            let message = format!("'{}' is not a sysctl of a container: set it on the host, or use {valid}", excerpt(name));
            found.push(violation(&path, Rule::Unknown, message));
        } else if network == NetworkMode::Host && name.starts_with("net.") {
            let message = format!("with network mode host, {name} would change the host: remove it, or use mode bridge");
            found.push(violation(&path, Rule::Mismatch, message));
        } else if value.is_empty() || value.len() > MAX_TEXT || value.contains(['\n', '\0']) {
            found.push(violation(&path, Rule::Invalid, format!("{name} needs a value: write one line of 1 to {MAX_TEXT} bytes")));
        }
    }
}

fn extra_hosts(options: &ContainerOptions, found: &mut Vec<Violation>) {
    for (name, address) in options.extra_hosts.iter().take(MAX_ENTRIES) {
        let path = format!("extra_hosts.{name}");
        if !is_dotted_name(name) {
            let message = format!("'{}' is not a host name: use letters, digits, '-', '_' and '.'", excerpt(name));
            found.push(violation(&path, Rule::Invalid, message));
        } else if address != "host-gateway" && address.parse::<IpAddr>().is_err() {
            let message = format!("'{}' is not an address: write an IP address or host-gateway", excerpt(address));
            found.push(violation(&path, Rule::Invalid, message));
        }
    }
}

fn tmpfs(spec: &Specification, options: &ContainerOptions, found: &mut Vec<Violation>) {
    let mut taken: BTreeSet<_> = spec.volumes.iter().map(|volume| Path::new(&volume.destination)).collect();
    taken.extend(options.devices.iter().map(|device| Path::new(&device.destination)));
    taken.extend(options.shm_size.map(|_| Path::new("/dev/shm")));
    for (destination, flags) in options.tmpfs.iter().take(MAX_ENTRIES) {
        let path = format!("tmpfs.{destination}");
        found.extend(path_violation(&path, destination));
        // Podman would read the rest of the path as options.
        if destination.contains(':') {
            found.push(violation(&path, Rule::Invalid, "the path contains ':': write the options as the value of the key"));
        }
        if !taken.insert(Path::new(destination)) {
            let message = format!("'{}' is already the destination of another mount: remove one", excerpt(destination));
            found.push(violation(&path, Rule::Duplicate, message));
        }
        if flags.len() > MAX_TEXT {
            found.push(violation(&path, Rule::Length, format!("the options are too long: use at most {MAX_TEXT} bytes")));
        } else if let Some(option) = flags.split(',').find(|option| !flags.is_empty() && !is_tmpfs_option(option)) {
            let valid = format!("size=64m, mode=1777, uid=0, gid=0, nr_inodes=1k, {}", TMPFS_FLAGS.replace(' ', ", "));
            let message = format!("'{}' is not an option of tmpfs: write options such as {valid}", excerpt(option));
            found.push(violation(&path, Rule::Invalid, message));
        }
    }
}

fn is_tmpfs_option(option: &str) -> bool {
    let is_amount =
        |value: &str, units: &str| value.strip_suffix(|c: char| units.contains(c)).unwrap_or(value).parse::<u64>().is_ok();
    match option.split_once('=') {
        None => is_one_of(option, TMPFS_FLAGS),
        Some(("size", value)) => is_amount(value, "kKmMgGtT%"),
        Some(("nr_inodes" | "nr_blocks", value)) => is_amount(value, "kKmMgG"),
        Some(("uid" | "gid", value)) => value.parse::<u32>().is_ok(),
        Some(("mode", value)) => u32::from_str_radix(value, 8).is_ok_and(|mode| mode <= 0o7777),
        Some(_) => false,
    }
}
