//! The access to hosts that a specification has together with its volumes.

use ring_types::{HostPaths, SecurityLevel, Specification, Violation, export_violation, security_violations};

use crate::State;

impl State {
    /// Returns the settings that a security level does not allow. Paths are relative to the deployment.
    pub fn security_violations(&self, spec: &Specification, level: SecurityLevel, allowed: &HostPaths) -> Vec<Violation> {
        let exports = spec.volumes.iter().enumerate().filter_map(|(i, mount)| {
            let volume = mount.object().and_then(|name| self.volume_named(&spec.namespace, &name))?;
            export_violation(spec, (level, allowed), i, volume.source.as_deref()?)
        });
        security_violations(spec, level, allowed).into_iter().chain(exports).collect()
    }
}
