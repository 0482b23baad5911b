//! Rules that compare the mounts of a manifest with existing volumes, backup targets and other deployments.

use ring_types::{Kind, MountSpec, Name, Permission, Specification, VolumeDriver, VolumeKind};

use super::Tx;
use crate::commands::refusal::{name_of, reason};
use crate::{ApplyDeployment, RefusalReason};

impl Tx<'_> {
    pub(super) fn check_mounts(&self, requests: &[ApplyDeployment]) -> Result<(), RefusalReason> {
        let requested = || requests.iter().map(|one| &*one.spec);
        for spec in requested().filter(|spec| volumes(spec).next().is_some()) {
            // The old version of a requested name counts too, because it can run on after a failed update.
            let stored =
                self.state.deployments_in(&spec.namespace).filter(|d| !d.deleting || self.state.startable_count(d.id) > 0);
            let others = stored.map(|d| &*d.spec).chain(requested().filter(|other| other.namespace == spec.namespace));
            for other in others.filter(|other| other.name != spec.name) {
                check_pair(spec, other)?;
            }
            volumes(spec).try_for_each(|mount| self.check_mount(spec, mount))?;
        }
        Ok(())
    }

    fn check_mount(&self, spec: &Specification, mount: &MountSpec) -> Result<(), RefusalReason> {
        let (state, deployment) = (&*self.state, name_of(spec));
        if let Some(policy) = mount.backup.as_ref().filter(|policy| state.backup_target(&policy.target).is_none()) {
            return Err(reason!(MountWithoutTarget, deployment, target = policy.target));
        }
        if (mount.per_replica || mount.backup.is_some())
            && let Some(remote) =
                state.volumes_in(&spec.namespace).find(|v| v.driver != VolumeDriver::Local && mount.names(&v.name))
        {
            return Err(reason!(MountOfRemoteVolume, deployment, volume = remote.name));
        }
        let mounted = mount.volume_of_slot(0).and_then(|name| state.volume_named(&spec.namespace, &name));
        mounted.map_or(Ok(()), |volume| volume.check_own_place())?;
        let is_switched = |old: &&MountSpec| old.source == mount.source && old.per_replica != mount.per_replica;
        let current = state.deployment_named(&spec.namespace, &spec.name);
        let old = current.and_then(|current| volumes(&current.spec).find(is_switched)).and_then(|old| old.volume_of_slot(0));
        match old.zip(mount.volume_of_slot(0)) {
            Some((old, new))
                if state.volume_named(&spec.namespace, &old).is_some_and(|volume| volume.used)
                    && state.volume_named(&spec.namespace, &new).is_none() =>
            {
                Err(reason!(PerReplicaLeavesData, deployment, namespace = spec.namespace, old, new))
            }
            _ => Ok(()),
        }
    }
}

fn volumes(spec: &Specification) -> impl Iterator<Item = &MountSpec> {
    spec.volumes.iter().filter(|mount| mount.kind == VolumeKind::Volume && !mount.source.is_empty())
}

/// A job may write to the volume of a member, because users repair data in this way.
fn check_pair(spec: &Specification, other: &Specification) -> Result<(), RefusalReason> {
    let writes = |of: &Specification, mount: &MountSpec| of.kind == Kind::Worker && mount.permission == Permission::ReadWrite;
    for own in volumes(spec).filter(|own| writes(spec, own)) {
        for theirs in volumes(other).filter(|theirs| writes(other, theirs) && (own.per_replica || theirs.per_replica)) {
            if let Some(volume) = common_volume(own, theirs).or_else(|| common_volume(theirs, own)) {
                return Err(reason!(ReplicaVolumeTaken, deployment = name_of(spec), volume, other = other.name));
            }
        }
    }
    Ok(())
}

fn common_volume(one: &MountSpec, other: &MountSpec) -> Option<Name> {
    one.volume_of_slot(0).filter(|name| other.names(name))
}
