//! The data of finished work. A migration has prepared only the data that it has seen, so its result says nothing about other data.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::{Kind, Name, VolumeId};

use crate::{Deployment, State};

/// The identity of the data at each place. A place is `DEPLOYMENT:DESTINATION`, so it survives the exchange of a volume. The
/// anonymous volumes of a worker are one place, without a destination.
pub type DataIdentities = BTreeMap<String, VolumeId>;

impl State {
    /// The data that a job or a step works on: its own, and that of its dependencies. Without any, it can reach a database by
    /// its name alone, so the data of the workers in its release counts. Without a release, `manifest` has these workers.
    pub fn data_of(&self, job: &Deployment, manifest: &[Arc<Deployment>]) -> DataIdentities {
        // No apply repeats these.
        if job.run.is_some() || job.spec.one_off.is_some() {
            return DataIdentities::new();
        }
        let dependencies = self.all_dependencies(job).into_iter().map(|one| one.version);
        let near: DataIdentities = dependencies.chain([job]).flat_map(|one| self.places_of(one, job)).collect();
        if !near.is_empty() {
            return near;
        }
        let release = job.membership.release.as_ref().and_then(|name| self.newest_release(&job.spec.namespace, name));
        let members = release.iter().flat_map(|release| &release.members).filter(|member| member.spec.kind == Kind::Worker);
        let members = members.filter_map(|member| self.deployment_named(&job.spec.namespace, &member.spec.name));
        let others = manifest.iter().filter(|one| release.is_none() && one.spec.namespace == job.spec.namespace);
        members.chain(others).flat_map(|one| self.places_of(one, job)).collect()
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

    /// The deployment that has other data than `seen`, which is the former record of this job.
    pub(crate) fn owner_of_other_data(&self, job: &Deployment, seen: &DataIdentities) -> Option<Name> {
        let present = &job.membership.data;
        if seen.is_empty() {
            return self.owner_of_reset_data(job);
        }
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
            (now != *identity && !job.membership.earlier_data.contains(&now)).then_some(name)
        })
    }

    /// Only an apply shows the data of a job without a release and dependencies. Until then, the time of a reset decides.
    fn owner_of_reset_data(&self, job: &Deployment) -> Option<Name> {
        let ended_at = Some(job.exit.as_ref()?.finished_at);
        let mut reset = self.volumes_in(&job.spec.namespace).filter(|volume| volume.lineage.reset_at > ended_at);
        let (place, _) =
            reset.find_map(|volume| job.membership.data.iter().find(|(_, one)| Some(**one) == volume.lineage.content))?;
        Name::new(place.split_once(':')?.0).ok()
    }
}
