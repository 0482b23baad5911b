//! The rules for clients and log entries of released versions.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::Timestamp;

use crate::apply::Tx;
use crate::apply::secret_values::CHANGED_LABEL;
use crate::{ApplyDeployment, ApplySecret, Deployment, RefusalReason, Release, Row, Volume};

impl Tx<'_> {
    /// Versions and releases from older clients have no pins. They get the current value, if they were applied with it.
    pub(crate) fn pin_earlier_readers(&mut self, request: &ApplySecret, requests: &[ApplyDeployment]) {
        let Some(secret) = self.state.secret_named(&request.namespace, &request.name).cloned() else { return };
        let (name, number) = (secret.name.to_string(), secret.history.number);
        let has_value = |version: &&Arc<Deployment>| {
            let changed = version.spec.labels.get(CHANGED_LABEL).and_then(|time| time.parse::<Timestamp>().ok());
            changed.is_some_and(|at| at >= secret.updated_at) && !version.membership.secrets.contains_key(&name)
        };
        let readers = requests.iter().map(|one| &one.spec).filter(|spec| spec.namespace == secret.namespace);
        let versions = readers.flat_map(|spec| self.state.deployments_named(&spec.namespace, &spec.name));
        let reads = |version: &&Arc<Deployment>| version.spec.secret_refs().contains(&name.as_str());
        for version in versions.filter(has_value).filter(reads).cloned().collect::<Vec<_>>() {
            self.edit_membership(version.id, |membership| membership.secrets.extend([(name.clone(), number)]));
            let owner = version.membership.release.as_ref();
            let success = owner.and_then(|owner| self.state.last_succeeded_release(&secret.namespace, owner));
            let success = success.filter(|one| one.created_at >= secret.updated_at && !one.secrets.contains_key(&name));
            if let Some(mut release) = success.map(|release| Release::clone(release)) {
                release.secrets.insert(name.clone(), number);
                self.put_release(release);
            }
        }
    }

    /// Below cluster version 6, all named volumes of the slots can be created again. If a working node misses data, they stay there.
    pub(crate) fn forget_volume_data(&mut self, deployment: &Deployment, slots: &[u32]) -> Result<(), RefusalReason> {
        let mut volumes = BTreeMap::new();
        for slot in slots {
            for volume in self.state.slot_volumes(deployment, *slot) {
                volumes.entry(volume.id).or_insert((volume.clone(), true)).1 &=
                    self.state.reports_missing_data(deployment, *slot);
            }
        }
        for (volume, on_same_node) in volumes.into_values() {
            self.state.check_no_transfer(&volume.namespace, &volume.name)?;
            let stays = on_same_node && volume.node.is_some_and(|node| !self.is_leaving(node, deployment));
            if !stays {
                self.check_unshared(deployment, &volume)?;
            }
            // The time stays, so that no failed start appears to have bound the volume.
            let (node, version) = (volume.node.filter(|_| stays), self.revision);
            self.put(Row::Volume(Arc::new(Volume { used: false, node, version, ..Volume::clone(&volume) })));
        }
        Ok(())
    }
}
