//! Adds and deletes the artifacts of jobs.

use std::sync::Arc;

use ring_types::image::ImageContents;
use ring_types::{DeploymentId, DeploymentStatus, ExitOutcome, InstanceId};

use super::{CommandResult, Tx};
use crate::workloads::artifacts::{image_name, input_prefix};
use crate::{Deployment, Instance, InstanceReport, RefusalReason, Reply, Row, RowKey, StoredImage, Table};

impl Tx<'_> {
    /// A repeated upload changes nothing, because a dependent can already have read the first one.
    pub(super) fn store_artifacts(&mut self, id: InstanceId, contents: &ImageContents) -> CommandResult {
        let found = self.state.instance(id).and_then(|instance| Some((instance, self.state.deployment(instance.deployment)?)));
        let (instance, job) = found.ok_or_else(|| RefusalReason::not_found(Table::Instance, id))?;
        let (namespace, name) = (job.spec.namespace.clone(), image_name(job.id, instance.slot, Some(id)));
        if self.state.images_named(&namespace, &name).next().is_none() {
            let (tags, platform, contents) = (Vec::new(), String::new(), contents.clone());
            let image = StoredImage { namespace, name, tags, platform, contents, pushed_at: self.at, pushed: self.revision };
            self.put(Row::Image(Arc::new(image)));
        }
        Ok(Reply::Done)
    }

    /// Why an attempt that has run has no artifacts. The state decides that, so no fault of a node completes a job without them.
    pub(super) fn lost_artifacts(&self, ended: &Instance, report: &InstanceReport) -> Option<String> {
        let job = self.state.deployment(ended.deployment).filter(|job| job.spec.artifacts.is_some())?;
        let has_run = matches!(ended.exit.as_ref()?.outcome, ExitOutcome::Code(_) | ExitOutcome::Signal { .. });
        let name = image_name(job.id, ended.slot, Some(ended.id));
        let is_lost = has_run && self.state.images_named(&job.spec.namespace, &name).next().is_none();
        is_lost.then(|| report.lost_artifacts.clone().unwrap_or_else(|| "its node no longer has them".to_owned()))
    }

    /// Gives the artifacts of the completed indexes and their inputs to the job that repeats the others.
    pub(super) fn keep_artifacts(&mut self, job: &Deployment, successor: DeploymentId) {
        let completed = (0..job.index_count()).filter(|index| self.state.has_completed_index(job, *index));
        let kept = completed.filter_map(|index| {
            let image = self.state.artifacts_of(job, index)?;
            Some(StoredImage { name: image_name(successor, index, None), ..StoredImage::clone(image) })
        });
        let inputs = self.state.kept_inputs(job).map(|(path, image)| input(successor, path, image));
        for image in kept.chain(inputs).collect::<Vec<_>>() {
            self.put(Row::Image(Arc::new(image)));
        }
    }

    /// Gives all attempts and indexes the same files, even if a dependency is deleted or runs again in between.
    pub(super) fn keep_inputs(&mut self, job: &Deployment) {
        if self.state.kept_inputs(job).next().is_some() {
            return;
        }
        let found = self.state.artifacts_for(job).unwrap_or_default();
        for image in found.into_iter().map(|(path, image)| input(job.id, &path, image)).collect::<Vec<_>>() {
            self.put(Row::Image(Arc::new(image)));
        }
    }

    /// A failed parallel job keeps them for `rerun --failed`.
    pub(super) fn release_inputs(&mut self, job: &Deployment, status: DeploymentStatus) {
        if status == DeploymentStatus::Completed || (status == DeploymentStatus::Failed && job.spec.parallel.is_none()) {
            for key in self.state.kept_inputs(job).map(|(_, image)| image.key()).collect::<Vec<_>>() {
                self.delete(RowKey::Image(key.into()));
            }
        }
    }

    pub(super) fn forget_artifacts(&mut self, job: &Deployment) {
        for key in self.state.all_artifacts_of(job).map(|image| image.key()).collect::<Vec<_>>() {
            self.delete(RowKey::Image(key.into()));
        }
    }
}

fn input(job: DeploymentId, path: &str, image: &StoredImage) -> StoredImage {
    StoredImage { name: format!("{}{path}", input_prefix(job)), ..image.clone() }
}
