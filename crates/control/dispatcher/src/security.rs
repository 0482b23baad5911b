//! The security levels of namespaces and the exceptions in the configuration.

use ring_state::State;
use ring_types::{HostPaths, Name, SecurityLevel, Specification, Violation, export_violation, security_violations};

/// The `[server.security]` section of the configuration. All control nodes of a cluster need the same values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityPolicy {
    /// The level of namespaces without an own level.
    pub default_level: SecurityLevel,
    /// Host paths and NFS exports that all namespaces may use.
    pub allowed_host_paths: HostPaths,
}

impl SecurityPolicy {
    /// Returns the security level of a namespace, which need not exist yet.
    fn level(&self, state: &State, namespace: &Name) -> SecurityLevel {
        state.namespace(namespace).and_then(|namespace| namespace.security).unwrap_or(self.default_level)
    }

    /// Returns the settings that the security level of the namespace does not allow. Paths are relative to the deployment.
    pub fn violations(&self, state: &State, spec: &Specification) -> Vec<Violation> {
        let (level, allowed) = (self.level(state, &spec.namespace), &self.allowed_host_paths);
        let exports = spec.volumes.iter().enumerate().filter_map(|(i, mount)| {
            let volume = mount.object().and_then(|name| state.volume_named(&spec.namespace, &name))?;
            export_violation(spec, (level, allowed), i, volume.source.as_deref()?)
        });
        security_violations(spec, level, allowed).into_iter().chain(exports).collect()
    }

    /// Checks a specification again before the start of an instance. The level or a volume may have changed since the
    /// deployment was applied.
    ///
    /// # Errors
    /// The violations, separated by semicolons.
    pub(super) fn check(&self, state: &State, spec: &Specification) -> Result<(), String> {
        let messages: Vec<_> =
            self.violations(state, spec).into_iter().map(|one| format!("{}: {}", one.property_path, one.message)).collect();
        if messages.is_empty() { Ok(()) } else { Err(messages.join("; ")) }
    }
}
