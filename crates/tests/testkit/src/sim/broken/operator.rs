//! Simulates the users of databases. They apply them with three kinds of storage, and accept empty starts.

use ring_state::Command;
use ring_types::{
    DeploymentId, Kind, MountSpec, Name, Obstacle, Permission, RequestId, RestartPolicy, RuntimeKind, Span, Specification,
    VolumeDriver, VolumeKind,
};

use super::super::clients::{NEVER_READY_IMAGE, readiness_check};
use super::super::control::Origin;
use super::super::data::{DESTINATION, IMAGE_WITH_VOLUME};
use super::super::run::Sim;

impl Sim {
    pub(crate) fn some_database(&mut self) -> Option<Specification> {
        let (name, mount, most) = match self.rng.range(0, 3) {
            0 => ("db-named", Some((VolumeKind::Volume, "db")), 1),
            1 => ("db-folder", Some((VolumeKind::Bind, "/srv/db")), 3),
            _ => (IMAGE_WITH_VOLUME, None, 3),
        };
        let image = self.rng.pick(&["image:1", "image:1", "image:1", "image:2", NEVER_READY_IMAGE])?;
        let mut spec = Specification::new(Name::new("ns").ok()?, Name::new(name).ok()?, Kind::Worker, RuntimeKind::Docker, image);
        spec.replicas = if self.rng.chance(15) { 0 } else { self.rng.range(1, most + 1) as u32 };
        spec.restart = RestartPolicy { max: RestartPolicy::UNLIMITED, backoff: Span(200), max_backoff: Span(5000) };
        // The check depends on the image, so that many requests only change the number of replicas.
        spec.health_checks.extend((*image != "image:2").then(readiness_check));
        spec.volumes.extend(mount.map(|(kind, source)| MountSpec {
            kind,
            source: source.to_owned(),
            destination: DESTINATION.to_owned(),
            key: None,
            driver: VolumeDriver::Local,
            permission: Permission::ReadWrite,
            rollout_on_change: false,
            shared: false,
            per_replica: false,
            no_backup: false,
            mode: None,
            upload: None,
            create: false,
            backup: None,
        }));
        spec.update = self.some_update_policy();
        Some(spec)
    }

    /// Requests an empty start of any slot. The cluster must reject this unless the slot waits for its data.
    pub(crate) fn start_some_slot_empty(&mut self) {
        let databases = self.control.tip().deployments().filter(|deployment| deployment.spec.name.as_str().starts_with("db-"));
        let databases: Vec<_> = databases.map(|deployment| deployment.id).collect();
        if let Some(id) = self.rng.pick(&databases).copied() {
            let slot = self.rng.range(0, 3) as u32;
            self.start_empty(id, slot);
        }
    }

    /// Follows the advice of all starts that are blocked because of missing data.
    pub(crate) fn start_blocked_slots_empty(&mut self) {
        let blocked = self.control.tip().instances().filter(|instance| instance.start_obstacle() == Some(Obstacle::DataMissing));
        let blocked: std::collections::BTreeSet<_> = blocked.map(|instance| (instance.deployment, instance.slot)).collect();
        for (id, slot) in blocked {
            self.start_empty(id, slot);
        }
    }

    fn start_empty(&mut self, id: DeploymentId, slot: u32) {
        let request = RequestId(self.rng.uuid());
        self.propose(
            Origin::Client,
            request,
            Command::StartDeployment { id, empty: true, slot: Some(slot), missing: Vec::new(), intact: Vec::new() },
        );
    }
}
