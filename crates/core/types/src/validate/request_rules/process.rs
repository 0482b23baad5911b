//! Rules for the options of the main process.

use super::network::is_host_name;
use crate::specification::spec_limits::MAX_CONTAINER_ENTRIES;
use crate::{ProcessOptions, Rule, RuntimeKind, Specification, Violation, signal};

/// The limit of the kernel.
const MAX_HOSTNAME: usize = 64;

type Fail<'a> = &'a mut dyn FnMut(&str, Rule, &str);

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let mut fail = |field: &str, rule: Rule, message: &str| {
        found.push(Violation::new(field, &format!("deployment.{field}"), rule, message));
    };
    runtime(spec, &mut fail);
    values(&spec.process, &mut fail);
    let (options, ids) = (&spec.process, spec.config.user);
    if options.user.is_some() && (ids.id.is_some() || ids.group.is_some()) {
        fail("user", Rule::Ambiguous, "config.user sets the user too: remove its id and group");
    }
    if options.hostname.is_some() && spec.has_replica_volumes() {
        fail("hostname", Rule::Ambiguous, "with per_replica, each slot has its own host name: remove hostname");
    }
}

/// A micro-VM with a path as its image boots a disk with its own init system.
pub(super) fn has_oci_image(spec: &Specification) -> bool {
    match spec.runtime {
        RuntimeKind::Docker | RuntimeKind::Podman => true,
        RuntimeKind::CloudHypervisor => !spec.image.starts_with('/'),
        RuntimeKind::Process => false,
    }
}

fn runtime(spec: &Specification, fail: Fail<'_>) {
    let ProcessOptions {
        entrypoint,
        working_dir,
        stop_signal,
        init,
        hostname,
        user,
        group_add,
        tty,
        stdin_open,
        host_pid,
        pids_limit,
        security_opt,
    } = &spec.process;
    let (image, process) = (has_oci_image(spec), spec.runtime == RuntimeKind::Process);
    let container = matches!(spec.runtime, RuntimeKind::Docker | RuntimeKind::Podman);
    let subject = if image || process { format!("runtime {}", spec.runtime) } else { "a micro-VM with a disk image".to_owned() };
    for (field, is_set, is_supported) in [
        ("entrypoint", entrypoint.is_some(), image),
        ("working_dir", working_dir.is_some(), image || process),
        ("stop_signal", stop_signal.is_some(), image || process),
        ("init", *init, image),
        ("hostname", hostname.is_some(), image),
        ("user", user.is_some(), image || process),
        ("group_add", !group_add.is_empty(), container),
        ("tty", *tty, container),
        ("stdin_open", *stdin_open, container),
        ("pid", *host_pid, container || process),
        ("pids_limit", pids_limit.is_some(), container),
        ("security_opt", !security_opt.is_empty(), container),
    ] {
        if is_set && !is_supported {
            fail(
                field,
                Rule::Mismatch,
                &format!("{subject} does not support {field}: remove it, or use runtime docker or podman"),
            );
        }
    }
}

fn values(options: &ProcessOptions, fail: Fail<'_>) {
    if options.entrypoint.iter().flatten().any(|word| word.contains('\0')) {
        fail("entrypoint", Rule::Invalid, "an argument contains a NUL byte: remove it");
    }
    if options.working_dir.as_ref().is_some_and(|path| !path.starts_with('/') || path.contains('\0')) {
        fail("working_dir", Rule::Absolute, "working_dir must be an absolute path, such as /app");
    }
    if options.stop_signal.as_ref().is_some_and(|name| signal(name).is_none()) {
        fail("stop_signal", Rule::Unknown, "the signal is unknown: write a name such as SIGQUIT, or its number");
    }
    if options.hostname.as_ref().is_some_and(|name| name.len() > MAX_HOSTNAME || !is_host_name(name)) {
        fail(
            "hostname",
            Rule::Invalid,
            &format!("the host name is invalid: write at most {MAX_HOSTNAME} letters, digits, '-', '_' and '.'"),
        );
    }
    if options.user.as_ref().is_some_and(|user| !user.splitn(2, ':').all(is_account)) {
        fail("user", Rule::Invalid, "the user is invalid: write USER or USER:GROUP, with names or numbers");
    }
    if !options.group_add.iter().all(|group| is_account(group)) {
        fail("group_add", Rule::Invalid, "a group is invalid: write a name or a number");
    }
    if options.pids_limit == Some(0) {
        fail("pids_limit", Rule::Zero, "pids_limit must be above zero: remove it for no limit");
    }
    if !options.security_opt.iter().all(|option| is_security_option(option)) {
        let known = "no-new-privileges, seccomp=unconfined, systempaths=unconfined, apparmor=PROFILE or label=VALUE";
        fail("security_opt", Rule::Unknown, &format!("an option is unknown, or needs a file: write {known}"));
    }
    for (field, list) in [("group_add", &options.group_add), ("security_opt", &options.security_opt)] {
        if list.len() > MAX_CONTAINER_ENTRIES {
            fail(field, Rule::TooMany, &format!("{field} has {} entries: write at most {MAX_CONTAINER_ENTRIES}", list.len()));
        }
    }
}

fn is_account(name: &str) -> bool {
    (1..=255).contains(&name.len())
        && !name.starts_with('-')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@".contains(c))
}

fn is_security_option(option: &str) -> bool {
    match option.split_once('=') {
        Some(("no-new-privileges", "true" | "false") | ("seccomp" | "systempaths", "unconfined")) => true,
        Some(("apparmor" | "label", value)) => (1..=255).contains(&value.len()) && value.chars().all(|c| c.is_ascii_graphic()),
        _ => false,
    }
}
