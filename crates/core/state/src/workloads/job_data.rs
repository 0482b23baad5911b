//! The data of finished work. A migration has prepared only the data that it has seen, so its result says nothing about other data.

use std::collections::BTreeMap;

use ring_types::{Kind, Name, VolumeId};

use crate::{Deployment, State};

/// The identity of the data at each place. A place is `DEPLOYMENT:DESTINATION`, so it survives the exchange of a volume. The
/// anonymous volumes of a worker are one place, without a destination.
pub type DataIdentities = BTreeMap<String, VolumeId>;

impl State {
    /// The data that a job or a step works on: its own, and that of its dependencies. Without any, it can reach a database by
    /// its name alone, so the data of its release counts.
    pub fn data_of(&self, job: &Deployment) -> DataIdentities {
        // No apply repeats these.
        if job.run.is_some() || job.spec.one_off.is_some() {
            return DataIdentities::new();
        }
        let dependencies = self.all_dependencies(job).into_iter().map(|one| one.version);
        let near: DataIdentities = dependencies.chain([job]).flat_map(|one| self.places_of(one, job)).collect();
        let release = job.membership.release.as_ref().and_then(|name| self.newest_release(&job.spec.namespace, name));
        let Some(release) = release.filter(|_| near.is_empty()) else { return near };
        let members = release.members.iter().filter_map(|member| self.deployment_named(&release.namespace, &member.spec.name));
        members.flat_map(|one| self.places_of(one, job)).collect()
    }

    fn places_of(&self, owner: &Deployment, job: &Deployment) -> DataIdentities {
        let name = &owner.spec.name;
        let named = self.slot_mounts(&owner.spec, 0).filter(|(mount, _)| mount.holds_data());
        let mut places: DataIdentities = named
            .filter_map(|(mount, volume)| {
                // A move keeps the content, but not the id.
                let identity = volume?.lineage.content.unwrap_or(VolumeId(uuid::Uuid::nil()));
                Some((format!("{name}:{}", mount.destination), identity))
            })
            .collect();
        if owner.id != job.id && !owner.anonymous_volumes.is_empty() && owner.spec.keep_anonymous && !owner.is_finished_work() {
            places.insert(format!("{name}:"), VolumeId(owner.volume_owner().0));
        }
        places
    }

    /// The deployment that has other data than `seen`, which is the record of this job.
    pub(crate) fn owner_of_other_data(&self, job: &Deployment, seen: &DataIdentities) -> Option<Name> {
        let present = self.data_of(job);
        seen.iter().find_map(|(place, identity)| {
            let (name, destination) = place.split_once(':')?;
            let name = Name::new(name).ok()?;
            let now = if destination.is_empty() {
                // A new worker has not reported its anonymous volumes yet, so `present` lacks them.
                let worker = self.deployment_named(&job.spec.namespace, &name).filter(|one| one.spec.kind == Kind::Worker)?;
                VolumeId(worker.volume_owner().0)
            } else {
                *present.get(place)?
            };
            (now != *identity).then_some(name)
        })
    }
}
