//! Completes a release that changes only some deployments, so that a rollback to it restores all of them.

use ring_types::ReleaseStatus;

use crate::apply::Tx;
use crate::commands::refusal::reason;
use crate::update::release::mounted_by;
use crate::{RefusalReason, Release, ReleaseMember};

impl Tx<'_> {
    /// Adds the existing members of `newest` that the request lacks. Their deployments stay untouched.
    pub(super) fn keep_other_members(&self, release: &mut Release, newest: &Release) -> Result<(), RefusalReason> {
        let success = self.state.last_succeeded_release(&newest.namespace, &newest.name);
        for member in &newest.members {
            let name = &member.spec.name;
            if release.member(name).is_some() || self.state.deployment_named(&release.namespace, name).is_none() {
                continue;
            }
            // The success of this release must not turn a failed version into the target of a rollback.
            let is_valid = member.finished || matches!(newest.status, ReleaseStatus::Progressing | ReleaseStatus::Succeeded);
            let origin = if is_valid { Some(newest) } else { success.map(|success| &**success) };
            let Some((origin, member)) = origin.and_then(|origin| Some((origin, origin.member(name)?))) else { continue };
            for (config, number) in mounted_by(&member.spec, &origin.configs) {
                if *release.configs.entry(config.clone()).or_insert(number) != number {
                    return Err(reason!(SharedWithOmitted, kind = "config", name = config, service = name));
                }
            }
            let secrets = member.spec.secret_refs().into_iter().filter_map(|name| origin.secrets.get_key_value(name));
            for (secret, number) in secrets {
                if release.secrets.entry(secret.clone()).or_insert(*number) != number {
                    return Err(reason!(SharedWithOmitted, kind = "secret", name = secret, service = name));
                }
            }
            // Without its version, a finished member that crashes cannot delay or fail the release.
            let deployment = member.deployment.filter(|_| !member.finished);
            release.members.push(ReleaseMember { deployment, ..member.clone() });
        }
        Ok(())
    }
}
