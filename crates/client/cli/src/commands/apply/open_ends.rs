//! Warns about workers that a wait has counted as servers, although they can be tasks that still have to end.

use ring_api::model::Deployment;
use ring_types::{DeploymentStatus, Specification};

use super::loaded::{FullName, LoadedManifest};
use crate::output::print_warning;

/// `ended` has the state at the end of a successful wait.
pub(super) fn warn(loaded: &LoadedManifest, ended: &[Deployment]) {
    let runs = |spec: &&Specification| {
        let name = FullName::of(spec);
        ended.iter().any(|one| name.is(&one.namespace, &one.name) && one.status == DeploymentStatus::Running && one.replicas > 0)
    };
    let names: Vec<_> = loaded.specs().filter(|spec| spec.may_be_step()).filter(runs).map(|spec| spec.name.as_str()).collect();
    if names.is_empty() {
        return;
    }
    let (job, server) = if loaded.project.is_some() {
        ("x-ring: {kind: job}", "restart: unless-stopped")
    } else {
        ("kind: job", "restart: always")
    };
    print_warning(&format!(
        "still running, so the exit code of this command lacks the result of: {}\nhint: for a task such as a migration, write \
         `{job}`; for a server, write `{server}`",
        names.join(", ")
    ));
}
