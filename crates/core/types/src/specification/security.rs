//! Security levels: the access to hosts that a namespace allows.
//!
//! The levels follow the Pod Security Standards of Kubernetes. ring is stricter in three cases that give access to the host: NFS
//! exports, registry logins of the host, and disk images of micro-VMs. Kubernetes has no fields for devices, ulimits and tmpfs
//! options, so ring has its own rules for them.

mod container;

use std::fmt;
use std::path::{Component, Path};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::specification::mount::is_export;
use crate::{NetworkMode, Probe, Rule, RuntimeKind, Specification, Violation, VolumeKind};

/// The security level of a namespace, from the most access to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecurityLevel {
    /// All fields of a specification are allowed.
    Privileged,
    /// The same access to the host as a container has by default.
    Baseline,
    /// As [`Self::Baseline`], and no process may run as root.
    Restricted,
}

words!(SecurityLevel { Privileged = "privileged", Baseline = "baseline", Restricted = "restricted" });

/// Host paths and NFS exports that all namespaces may use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostPaths(Vec<String>);

impl HostPaths {
    /// Checks the configured entries. Each is an absolute path or an NFS export `server:/path`.
    ///
    /// # Errors
    /// The first entry that is neither, or that contains `..`.
    pub fn new(entries: Vec<String>) -> Result<Self, String> {
        let usable = |entry: &str| (entry.starts_with('/') || is_export(entry)) && !has_parent(entry);
        match entries.iter().find(|entry| !usable(entry)) {
            Some(entry) => Err(format!("'{entry}' is not an absolute path or an NFS export 'server:/path' without '..'")),
            None => Ok(Self(entries)),
        }
    }

    /// True if there are no entries.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if the path or export is equal to an entry or below it. The function compares only text: resolve symbolic links first
    /// where possible.
    pub fn allow(&self, requested: &str) -> bool {
        !has_parent(requested) && self.0.iter().any(|entry| path_contains(requested, entry))
    }
}

fn has_parent(text: &str) -> bool {
    Path::new(path_of(text).1).components().any(|part| part == Component::ParentDir)
}

fn path_contains(requested: &str, entry: &str) -> bool {
    let ((server, path), (entry_server, entry_path)) = (path_of(requested), path_of(entry));
    server == entry_server && Path::new(path).starts_with(entry_path)
}

/// Splits a path or export into server and absolute path. The server is empty for a host path.
fn path_of(text: &str) -> (&str, &str) {
    match text.find(":/") {
        Some(colon) if !text.starts_with('/') => (&text[..colon], &text[colon + 1..]),
        _ => ("", text),
    }
}

/// All fields of `spec` that the security level of its namespace does not allow. The paths are relative to the deployment.
pub fn security_violations(spec: &Specification, level: SecurityLevel, allowed: &HostPaths) -> Vec<Violation> {
    if level == SecurityLevel::Privileged {
        return Vec::new();
    }
    let mut found = SecurityCheck { spec, level, violations: Vec::new() };
    runtime(&mut found, allowed);
    config(&mut found);
    volumes(&mut found, allowed);
    health_checks(&mut found);
    if let Some(options) = &spec.container {
        container::check(&mut found, options, allowed);
    }
    found.violations
}

/// The violation of a named volume with an NFS export that the level does not allow.
pub fn export_violation(
    spec: &Specification,
    (level, allowed): (SecurityLevel, &HostPaths),
    mount: usize,
    export: &str,
) -> Option<Violation> {
    if level == SecurityLevel::Privileged || allowed.allow(export) {
        return None;
    }
    let mut found = SecurityCheck { spec, level, violations: Vec::new() };
    found.export(mount, export);
    found.violations.pop()
}

struct SecurityCheck<'a> {
    spec: &'a Specification,
    level: SecurityLevel,
    violations: Vec<Violation>,
}

impl SecurityCheck<'_> {
    fn add(&mut self, path: &str, field: &str, what: &str, alternative: &str) {
        let (level, namespace) = (self.level, &self.spec.namespace);
        let message = format!(
            "the security level of namespace '{namespace}' is {level}, which does not allow {what}: {alternative}, or ask an \
             administrator to change the level with `ring namespace security {namespace} LEVEL`"
        );
        self.violations.push(Violation::new(path, &format!("deployment.security.{field}"), Rule::Mismatch, message));
    }

    fn export(&mut self, mount: usize, export: &str) {
        let what = format!("the NFS export '{export}', which the host mounts with its own address");
        self.add(&format!("volumes[{mount}].source"), "export", &what, PATH_ADVICE);
    }
}

const PATH_ADVICE: &str = "use a local volume, or add the path to server.security.allowed_host_paths";

fn runtime(found: &mut SecurityCheck<'_>, allowed: &HostPaths) {
    let spec = found.spec;
    if spec.runtime == RuntimeKind::Process {
        let alternative = "use runtime docker, podman or cloud-hypervisor";
        found.add("runtime", "runtime", "runtime process, which runs commands on the host itself", alternative);
    }
    if spec.network == NetworkMode::Host {
        found.add("network.mode", "network", "the network of the host", "use network mode bridge and publish ports");
    }
    if spec.runtime == RuntimeKind::CloudHypervisor && spec.image.starts_with('/') && !allowed.allow(&spec.image) {
        let what = format!("the file '{}' of the host as a disk image", spec.image);
        found.add("image", "image", &what, "use an OCI image, or add the path to server.security.allowed_host_paths");
    }
}

fn config(found: &mut SecurityCheck<'_>) {
    let (spec, config) = (found.spec, &found.spec.config);
    if config.user.privileged {
        found.add("config.user.privileged", "privileged", "privileged instances", "remove the field");
    }
    if spec.process.host_pid {
        found.add("pid", "pid", "access to the processes of the host", "remove the field");
    }
    for (i, option) in spec.process.weakening_options() {
        found.add(&format!("security_opt[{i}]"), "security_opt", &format!("the option {option}"), "remove it");
    }
    if config.use_host_auth {
        found.add("config.use_host_auth", "host_auth", "the registry logins of the host", "use image_pull_secret");
    }
    // A disk image has its own users. The specification cannot set them.
    let sets_user = !(spec.runtime == RuntimeKind::CloudHypervisor && spec.image.starts_with('/'));
    if found.level < SecurityLevel::Restricted || !sets_user {
        return;
    }
    if spec.process.user.is_some() {
        if spec.process.user_id().is_none_or(|id| id == 0) {
            found.add("user", "user", "root, or a user name, which the image can give to root", "set user to a number above 0");
        }
    } else if config.user.id.is_none_or(|id| id == 0) {
        let what = if config.user.id.is_none() { "the user of the image, which can be root" } else { "root" };
        found.add("config.user.id", "user", what, "set config.user.id to a number above 0");
    }
}

fn volumes(found: &mut SecurityCheck<'_>, allowed: &HostPaths) {
    let spec = found.spec;
    for (i, volume) in spec.volumes.iter().enumerate() {
        if volume.kind == VolumeKind::Bind && !allowed.allow(&volume.source) {
            let what = format!("the path '{}' of the host", volume.source);
            found.add(&format!("volumes[{i}].source"), "bind", &what, PATH_ADVICE);
        }
        if let Some(export) = volume.export().filter(|export| !allowed.allow(export)) {
            found.export(i, export);
        }
    }
}

/// Health checks run from the host. A URL with another address would therefore give access to the network of the host.
fn health_checks(found: &mut SecurityCheck<'_>) {
    let spec = found.spec;
    for (path, check) in spec.checks_with_paths() {
        if let Probe::Http { url } = &check.kind
            && !targets_instance(url)
        {
            found.add(
                &format!("{path}.url"),
                "health_check",
                "health checks of other hosts",
                "use localhost as the host of the URL",
            );
        }
    }
}

fn targets_instance(url: &str) -> bool {
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    let authority = rest.and_then(|rest| rest.split(['/', '?', '#']).next()).unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|b| b.is_ascii_digit()) => host,
        _ => authority,
    };
    host.eq_ignore_ascii_case("localhost") || matches!(host, "127.0.0.1" | "[::1]")
}

#[cfg(test)]
mod tests;
