//! State of the fake runtime.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use ring_types::{DeploymentId, ExitOutcome, InstanceId, MountSpec, Permission, Timestamp, VolumeKind};

use super::script::{FakeCall, FakeScript};
use crate::{AnonymousVolumes, LogLine, Observed, Prepared, RuntimeError, RuntimeErrorKind, Workload};

pub(super) struct FakeInstance {
    pub(super) deployment: DeploymentId,
    pub(super) observed: Observed,
    pub(super) lines: Vec<LogLine>,
    /// Result of its preparation.
    pub(super) prepared: Prepared,
    pub(super) volumes: AnonymousVolumes,
}

/// The state behind the lock.
#[derive(Default)]
pub(super) struct World {
    pub(super) instances: BTreeMap<InstanceId, FakeInstance>,
    pub(super) scripts: BTreeMap<InstanceId, FakeScript>,
    pub(super) default_script: FakeScript,
    pub(super) released: BTreeSet<InstanceId>,
    pub(super) starts: BTreeMap<InstanceId, u32>,
    pub(super) workloads: BTreeMap<InstanceId, Workload>,
    pub(super) calls: Vec<FakeCall>,
    pub(super) problem: Option<String>,
    pub(super) clock: Option<Timestamp>,
    pub(super) hangs: bool,
    pub(super) absent: bool,
    /// Storage names of the anonymous volumes.
    pub(super) storage: BTreeSet<String>,
    /// Named volumes as `NAMESPACE/NAME`.
    pub(super) named_volumes: BTreeSet<String>,
    pub(super) volumes_dir: Option<PathBuf>,
    pub(super) frozen: BTreeSet<InstanceId>,
}

impl World {
    pub(super) fn now(&self) -> Timestamp {
        self.clock.unwrap_or_else(crate::now)
    }

    /// Records a call. Fails while the runtime is unavailable.
    pub(super) fn record_call(&mut self, call: FakeCall) -> Result<(), RuntimeError> {
        self.calls.push(call);
        self.check_available()
    }

    pub(super) fn check_available(&self) -> Result<(), RuntimeError> {
        match &self.problem {
            Some(problem) => Err(RuntimeError::new(RuntimeErrorKind::Unavailable, problem.clone())),
            None => Ok(()),
        }
    }

    pub(super) fn script(&self, instance: InstanceId) -> &FakeScript {
        self.scripts.get(&instance).unwrap_or(&self.default_script)
    }

    /// The next scripted error for `prepare`.
    pub(super) fn next_prepare_error(&mut self, instance: InstanceId) -> Option<RuntimeError> {
        let script = self.scripts.get_mut(&instance).unwrap_or(&mut self.default_script);
        (!script.prepare_errors.is_empty()).then(|| script.prepare_errors.remove(0))
    }

    /// Creates an instance if it does not exist. A tag resolves to the digest of the script, and a digest to itself.
    pub(super) fn create(&mut self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        if let Some(existing) = self.instances.get(&workload.instance) {
            self.workloads.insert(workload.instance, workload.clone());
            return Ok(existing.prepared.clone());
        }
        let volumes = self.create_volumes(workload)?;
        let resolved = self.script(workload.instance).image_digest.clone();
        let from_registry = resolved.is_some();
        let image_digest = workload.image_digest.clone().filter(|_| from_registry).or(resolved);
        let prepared = Prepared { image_digest, from_registry };
        let (deployment, observed) = (workload.deployment, Observed::Created);
        let created = FakeInstance { deployment, observed, lines: Vec::new(), prepared, volumes };
        self.workloads.insert(workload.instance, workload.clone());
        Ok(self.instances.entry(workload.instance).or_insert(created).prepared.clone())
    }

    fn create_volumes(&mut self, workload: &Workload) -> Result<AnonymousVolumes, RuntimeError> {
        let full_name = |volume: &MountSpec| format!("{}/{}", workload.spec.namespace, volume.source);
        if let Some(volume) = workload.used_volumes().find(|volume| !self.named_volumes.contains(&full_name(volume))) {
            return Err(workload.missing_volume(volume, "it was pruned"));
        }
        let mut volumes = workload.data.slot_volumes.clone();
        if let Some((destination, name)) = volumes.iter().find(|(_, name)| !self.storage.contains(*name)) {
            return Err(workload.missing_slot_volume(destination, name, "it was pruned"));
        }
        let mut destinations = self.script(workload.instance).image_volumes.clone();
        for volume in workload.spec.volumes.iter().filter(|volume| volume.kind == VolumeKind::Volume) {
            if !volume.source.is_empty() {
                self.named_volumes.insert(full_name(volume));
            } else if volume.permission == Permission::ReadWrite {
                destinations.push(volume.destination.clone());
            }
        }
        for (number, destination) in destinations.into_iter().enumerate() {
            volumes.entry(destination).or_insert_with(|| format!("{}-{number}", workload.instance));
        }
        self.storage.extend(volumes.values().cloned());
        Ok(volumes)
    }

    pub(super) fn observed(&self, instance: InstanceId) -> Observed {
        self.instances.get(&instance).map_or(Observed::Absent, |found| found.observed.clone())
    }

    pub(super) fn volumes(&self, instance: InstanceId) -> AnonymousVolumes {
        self.instances.get(&instance).map_or_default(|found| found.volumes.clone())
    }

    /// Starts an instance.
    pub(super) fn run(&mut self, instance: InstanceId) {
        let running = Observed::Running { started_at: self.now(), address: self.script(instance).address.clone() };
        if let Some(found) = self.instances.get_mut(&instance) {
            found.observed = running;
            *self.starts.entry(instance).or_default() += 1;
        }
    }

    /// Ends a running instance. Returns false when it was not running.
    pub(super) fn end(&mut self, instance: InstanceId, outcome: ExitOutcome) -> bool {
        let finished_at = self.now();
        let Some(found) = self.instances.get_mut(&instance) else { return false };
        let Observed::Running { started_at, .. } = found.observed else { return false };
        found.observed = Observed::Exited { outcome, started_at: Some(started_at), finished_at };
        true
    }
}
