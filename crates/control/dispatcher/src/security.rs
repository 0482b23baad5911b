//! The security levels of namespaces and the exceptions in the configuration.

use ring_state::State;
use ring_types::{HostPaths, Name, SecurityLevel, Specification, Violation};

/// The `[server.security]` section of the configuration. All control nodes of a cluster need the same values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityPolicy {
    /// The level of namespaces without an own level. None lets the [`Clearance`] decide.
    pub default_level: Option<SecurityLevel>,
    /// Host paths and NFS exports that all namespaces may use.
    pub allowed_host_paths: HostPaths,
}

/// What a caller may do in a namespace for which no one has set a level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clearance {
    /// A caller with unrestricted rights.
    Administrator,
    /// Each other user or token.
    Ordinary,
}

impl Clearance {
    /// The level of such a namespace for this caller.
    pub const fn level(self) -> SecurityLevel {
        match self {
            Self::Administrator => SecurityLevel::Privileged,
            Self::Ordinary => SecurityLevel::Baseline,
        }
    }
}

impl SecurityPolicy {
    /// The level that holds for all callers. The namespace need not exist yet.
    pub fn common_level(&self, state: &State, namespace: &Name) -> Option<SecurityLevel> {
        let found = state.namespace(namespace);
        let kept = found.filter(|found| found.keeps_host_access).map(|_| SecurityLevel::Privileged);
        found.and_then(|found| found.security).or(self.default_level).or(kept)
    }

    /// The level of a namespace for one caller.
    pub fn level(&self, state: &State, namespace: &Name, clearance: Clearance) -> SecurityLevel {
        self.common_level(state, namespace).unwrap_or(clearance.level())
    }

    /// Returns the settings that the security level of the namespace does not allow. Paths are relative to the deployment.
    pub fn violations(&self, state: &State, spec: &Specification, clearance: Clearance) -> Vec<Violation> {
        state.security_violations(spec, self.level(state, &spec.namespace, clearance), &self.allowed_host_paths)
    }

    /// Checks a specification again before the start of an instance. The level or a volume may have changed since the
    /// deployment was applied. The request has checked the rights of its caller, so only the common level counts.
    ///
    /// # Errors
    /// The violations, separated by semicolons.
    pub(super) fn check(&self, state: &State, spec: &Specification) -> Result<(), String> {
        let violations = self.violations(state, spec, Clearance::Administrator);
        let messages: Vec<_> = violations.into_iter().map(|one| format!("{}: {}", one.property_path, one.message)).collect();
        if messages.is_empty() { Ok(()) } else { Err(messages.join("; ")) }
    }
}
