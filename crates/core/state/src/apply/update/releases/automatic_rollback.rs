//! The rollback that follows a failed release. No user can accept a loss, so a member that would have one stays as it is.

use std::collections::BTreeMap;

use ring_types::{ConsequenceKind, DeploymentId, Name, OnReleaseFailure, ReleaseStatus};

use crate::apply::Tx;
use crate::commands::refusal::full_name;
use crate::consequences::of_deployments;
use crate::{EndRelease, Release};

/// The members that a rollback does not touch, each with the loss that its return would cause.
pub(super) type KeptMembers = BTreeMap<Name, ConsequenceKind>;

impl Tx<'_> {
    /// Ends a release as failed, and starts the rollback that its `on_failure` requests. A rollback starts no other.
    pub(super) fn fail_with_policy(&mut self, release: &Release, request: &EndRelease, seed: DeploymentId) {
        let message = &request.message;
        if release.on_failure == OnReleaseFailure::Keep || release.rollback_to.is_some() {
            return self.end_release(release, ReleaseStatus::Failed, message.clone());
        }
        let Some(target) = self.state.success_before(release).cloned() else {
            let message = format!("{message}; no rollback follows, because no earlier release has succeeded");
            return self.end_release(release, ReleaseStatus::Failed, message);
        };
        let command = format!("ring release rollback {} {}", full_name(&release.namespace, &release.name), target.number);
        let (before, mut kept) = ((self.state.clone(), self.changed.clone()), KeptMembers::new());
        // Each round keeps at least one more member, so the loop ends.
        loop {
            let remark = describe(&kept, &command);
            self.end_release(release, ReleaseStatus::Failed, format!("{message}{remark}"));
            let note = format!("release {} has failed{remark}", release.number);
            let is_applied = self.undo(release, (&target, &kept), seed, ("", note)).is_ok();
            let mut harmed = of_deployments(&before.0, self.state);
            harmed.retain(|one| one.harmful && !request.accepts_losses);
            if is_applied && harmed.is_empty() {
                return;
            }
            (*self.state, self.changed) = before.clone();
            let count = kept.len();
            for name in target.members.iter().chain(&release.members).map(|member| &member.spec.name) {
                if let Some(loss) = harmed.iter().find(|one| one.object == full_name(&release.namespace, name)) {
                    kept.entry(name.clone()).or_insert(loss.kind);
                }
            }
            if !is_applied || kept.len() == count {
                // The release must end in any case. The text of the refusal can change, so it must not enter the state.
                let message = format!("{message}; the rollback was refused, and `{command}` shows why");
                return self.end_release(release, ReleaseStatus::Failed, message);
            }
        }
    }
}

fn describe(kept: &KeptMembers, command: &str) -> String {
    if kept.is_empty() {
        return String::new();
    }
    let names: Vec<_> = kept.iter().map(|(name, loss)| format!("'{name}' ({loss})")).collect();
    format!("; the rollback leaves {} as it is, to lose nothing; `{command} --dry-run` shows the loss", names.join(" and "))
}
