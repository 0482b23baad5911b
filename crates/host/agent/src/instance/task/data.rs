//! The data of an instance: its workload, the checks before the start, and the anonymous volumes that outlive it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_runtime::{AnonymousVolumes, ExistingData, Prepared, Runtime, RuntimeError, RuntimeErrorKind, Workload};
use ring_types::{EnvValue, Kind, MountSpec, Specification, VolumeDriver};

use super::InstanceTask;
use crate::context::Context;
use crate::data::blobs::StoredImages;
use crate::data::create_folders;
use crate::data::uploads::provide::provide;
use crate::data::uploads::volume::{Moment, update_volumes};
use crate::instance::desired::{Assignment, Desired};
use crate::instance::record::Phase;
use crate::short_id::short_id;

impl InstanceTask {
    pub(super) fn workload(&self, assignment: &Assignment) -> Workload {
        let plain = assignment.spec.environment.iter().filter_map(|(name, value)| match value {
            EnvValue::Plain(text) => Some((name.clone(), text.clone())),
            EnvValue::Secret(_) => None,
        });
        let mut environment: BTreeMap<_, _> = plain.collect();
        environment.extend(self.grant.environment.clone());
        let node = self.context.connection.borrow().node_name.clone();
        environment.extend(assignment.variables(&node));
        Workload {
            instance: self.instance,
            deployment: assignment.deployment,
            generation: assignment.generation,
            spec: with_exports(&for_slot(&assignment.spec, assignment.slot), &self.grant.exports),
            environment,
            files: self.grant.files.clone(),
            registry: self.grant.registry.clone(),
            image_digest: assignment.image_digest.clone(),
            stored_image: self.context.blobs.image(&assignment.spec.namespace, &assignment.spec.image, &self.grant.images),
            image_copy: self.context.blobs.image(&assignment.spec.namespace, ring_types::image::COPY_KEY, &self.grant.images),
            exact_image: assignment.exact_image,
            volume_ids: self.grant.volume_ids.clone(),
            data: ExistingData {
                slot_volumes: self.grant.slot_volumes.clone(),
                used: self.grant.used_data.clone(),
                paths: self.grant.data_paths.clone(),
                known_successors: self.grant.known_successors.clone(),
                node,
            },
            gpus: assignment.gpus.clone(),
            network: None,
            hostname: assignment.host_name(),
        }
    }

    /// The references of the uploads that deployments still have. The claim can be older than the other assignments.
    pub(super) fn current_uploads(&self, assignment: &Assignment) -> BTreeSet<String> {
        let all = self.instances.upgrade().filter(|_| assignment.spec.volumes.iter().any(|mount| mount.upload.is_some()));
        &all.map_or_default(|all| all.current_uploads(&assignment.spec.namespace)) | &self.grant.other_uploads
    }

    pub(super) fn needs_volume_update(&self) -> bool {
        !self.volumes_updated && self.record.as_ref().is_some_and(|record| record.phase == Phase::Claimed)
    }

    /// Merges the uploads into the volumes. A stop waits for it, because a move must not copy a volume that still changes.
    pub(super) async fn update_volumes(&mut self) -> Result<(), RuntimeError> {
        if let Desired::Assigned(assignment) = &self.desired {
            let (workload, current, runtime) = (self.workload(assignment), self.current_uploads(assignment), self.runtime()?);
            match update_volumes(&self.context, &*runtime, (&workload, &current), Moment::Start).await {
                Err(RuntimeError { kind: RuntimeErrorKind::Start(cause), message, obstacle, .. }) => {
                    (self.run_state.failure, self.run_state.obstacle) = (Some((cause, message)), obstacle);
                }
                result => result?,
            }
        }
        self.volumes_updated = true;
        Ok(())
    }

    /// False for workers, and while neither the ledger nor an assignment names the kind.
    pub(super) fn is_job(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.job) || self.desired.kind() == Some(Kind::Job)
    }

    pub(super) fn set_volumes(&mut self, volumes: AnonymousVolumes) {
        if let Some(kind) = self.kind() {
            self.context.storage.add(self.instance, kind, &volumes);
        }
        self.run_state.volumes = Some(volumes);
    }

    /// The specification of an instance with data, if this run has not read its data paths yet.
    pub(super) fn spec_without_data_paths(&self) -> Option<Arc<Specification>> {
        let Desired::Assigned(assignment) = &self.desired else { return None };
        let volumes = self.run_state.volumes.as_ref().or(self.record.as_ref().map(|record| &record.volumes));
        let has_data = volumes.is_some_and(|all| !all.is_empty()) || assignment.spec.volumes.iter().any(MountSpec::holds_data);
        (has_data && self.run_state.data_paths.is_none()).then(|| Arc::clone(&assignment.spec))
    }

    /// Finds out whether a prepared instance has to wait for another writer of its data.
    pub(super) fn check_writers(&mut self) {
        let may_start = self.record.as_ref().is_some_and(|record| matches!(record.phase, Phase::Claimed | Phase::Starting));
        let other_writer = match (&self.desired, self.instances.upgrade()) {
            (Desired::Assigned(assignment), Some(all)) if may_start => {
                all.has_other_writer(self.instance, &assignment.spec, &self.grant.slot_volumes)
                    || assignment.file_sources.iter().any(|source| all.may_run(*source))
            }
            _ => false,
        };
        if other_writer && !self.run_state.other_writer {
            tracing::info!(instance = short_id(self.instance), "the start waits until no earlier instance can write to the data");
        }
        self.run_state.other_writer = other_writer;
    }

    /// Remembers the folders of a worker that an earlier release has started, or that has changed its slot.
    pub(super) fn adopt_folders(&mut self) {
        let Desired::Assigned(assignment) = &self.desired else { return };
        let has_folders =
            assignment.spec.kind == Kind::Worker && assignment.spec.volumes.iter().any(crate::data::folders::is_watched);
        if has_folders && self.folders_slot.replace(assignment.slot) != Some(assignment.slot) {
            let (context, spec, slot) = (Arc::clone(&self.context), Arc::clone(&assignment.spec), assignment.slot);
            // Each path has a timeout, so this task ends by itself.
            tokio::spawn(async move { context.folders.adopt(&spec, slot).await });
        }
    }

    /// Removes the instance. If a slot may keep its anonymous volumes, they stay for [`crate::data::storage::cleaner::clean_up`].
    pub(super) async fn remove(&mut self) -> Result<(), RuntimeError> {
        let runtime = self.runtime()?;
        if !self.is_job() {
            let volumes = runtime.anonymous_volumes(self.instance).await?;
            if !volumes.is_empty() {
                self.context.storage.add(self.instance, runtime.kind(), &volumes);
                return runtime.remove_keeping_volumes(self.instance).await;
            }
        }
        runtime.remove(self.instance).await
    }
}

/// Checks a workload against the rules and the data of this host, and creates its instance.
pub(super) async fn prepare(
    context: &Context,
    runtime: &dyn Runtime,
    assigned: &Workload,
    assignment: &Assignment,
    (images, current_uploads): (&StoredImages, &BTreeSet<String>),
) -> Result<(Prepared, AnonymousVolumes), RuntimeError> {
    context.folders.check_disks(assigned, assignment.slot).await?;
    create_folders(context, assigned).await?;
    let checked = context.rules.check_workload(assigned.clone(), &context.path_resolver).await?;
    context.folders.check(assigned, assignment.slot).await?;
    crate::data::volumes::marks::check_workload(runtime, assigned).await?;
    let mut workload = provide(context, runtime, &checked, images).await?;
    crate::data::artifacts::provide::provide(context, &mut workload, images).await?;
    update_volumes(context, runtime, (&checked, current_uploads), Moment::Preparation).await?;
    if let Some(address) = assignment.network_address {
        workload.network = Some(context.attach(workload.instance, address).await?);
    }
    let prepared = match context.disks.prepare(runtime, &workload).await {
        Ok(prepared) => prepared,
        Err(error) => {
            return Err(crate::data::volumes::folder::explain_missing(context, &workload, context.uploads.explain(error)).await);
        }
    };
    if workload.spec.kind == Kind::Job {
        return Ok((prepared, AnonymousVolumes::new()));
    }
    if assigned.has_paths_to_check() {
        assigned.check_data_paths(&runtime.image_settings(workload.instance).await?)?;
    }
    Ok((prepared, runtime.anonymous_volumes(workload.instance).await?))
}

/// The specification with ordinary mounts for the volumes of one slot, and without backup policies.
fn for_slot(spec: &Arc<Specification>, slot: u32) -> Arc<Specification> {
    if !spec.volumes.iter().any(|mount| mount.per_replica || mount.backup.is_some()) {
        return Arc::clone(spec);
    }
    let mut spec = Specification::clone(spec);
    for mount in &mut spec.volumes {
        if let Some(name) = mount.volume_of_slot(slot) {
            mount.source = name.to_string();
        }
        (mount.per_replica, mount.backup) = (false, None);
    }
    Arc::new(spec)
}

/// The specification with the exports of volumes on a file server, because drivers do not know these volumes by name.
fn with_exports(spec: &Arc<Specification>, exports: &BTreeMap<String, String>) -> Arc<Specification> {
    if exports.is_empty() {
        return Arc::clone(spec);
    }
    let mut spec = Specification::clone(spec);
    for volume in spec.volumes.iter_mut().filter(|volume| volume.object().is_some()) {
        if let Some(export) = exports.get(&volume.source) {
            volume.source.clone_from(export);
            volume.driver = VolumeDriver::Nfs;
        }
    }
    Arc::new(spec)
}
