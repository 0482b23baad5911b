//! Runs the clean-ups, one at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use ring_proto::agent::v1::{PruneProgress, PrunedImage};
use ring_runtime::{ImageStore, RuntimeError, RuntimeErrorKind, local_reference, now};
use ring_types::{PullPolicy, RuntimeKind, Span};
use tokio::sync::watch;
use tokio::time::timeout;

use super::candidates::{Candidate, Class, Inventory, candidates};
use super::records::EngineRecords;
use super::request::{Assigned, Request};
use super::{Disks, MAX_REQUESTS};

/// Longest time between two clean-ups.
const INTERVAL: Duration = Duration::from_mins(1);
/// An engine can finish a pull after its client has left. The record of such a pull stays for this time.
const PULL_TIME: Span = Span::seconds(600);

/// One clean-up of all engines.
struct Round<'a> {
    /// Images up to this class are deleted regardless of the free space. None: the clean-up only updates the records.
    up_to: Option<Class>,
    /// More images are deleted while the free space is low.
    by_space: bool,
    dry_run: bool,
    progress: &'a watch::Sender<PruneProgress>,
}

impl Disks {
    /// Cleans up periodically and on request. Never returns.
    pub(super) async fn clean_periodically(&self, assigned: impl Fn() -> Assigned + Sync) -> String {
        let mut queue = self.queue.lock().await;
        loop {
            let mut requests = Vec::new();
            if timeout(INTERVAL, queue.recv_many(&mut requests, MAX_REQUESTS)).await.is_err() {
                requests.push(Request::routine());
            }
            // One round serves all preparations that wait.
            let (mut is_full, mut waiting) = (None, Vec::new());
            for request in requests {
                match request {
                    Request::Room { full, done } => {
                        is_full = is_full.max(Some(full));
                        waiting.extend(done);
                    }
                    Request::Prune { all, dry_run, progress } => {
                        let up_to = Some(if all { Class::Unrecorded } else { Class::Unused });
                        self.clean(&Round { up_to, by_space: false, dry_run, progress: &progress }, &assigned).await;
                    }
                }
            }
            let Some(full) = is_full else { continue };
            self.shrink_archive().await;
            let (progress, by_space) = (watch::Sender::default(), self.rules.clean_up);
            let up_to = by_space.then_some(if full { Class::Rollback } else { Class::Expired });
            self.clean(&Round { up_to, by_space, dry_run: false, progress: &progress }, &assigned).await;
            let deleted = progress.borrow().images.len();
            for done in waiting {
                // This fails only when the preparation was cancelled.
                let _ = done.send(deleted);
            }
        }
    }

    /// Deletes archived output while its disk has pressure. It precedes the images, because a rollback can need those.
    async fn shrink_archive(&self) {
        let Some(space) = self.space_of(&self.data_dir).await else { return };
        let (limits, had_pressure) = (self.rules.thresholds(space.total), *self.pressure.borrow());
        if limits.has_pressure(space.free, had_pressure) {
            self.archive.free(limits.pressure_until.saturating_sub(space.free)).await;
        }
    }

    async fn clean(&self, round: &Round<'_>, assigned: &(impl Fn() -> Assigned + Sync)) {
        for runtime in &self.runtimes {
            let (kind, Some(store)) = (runtime.kind(), runtime.images()) else { continue };
            // An engine that ring does not use has no image to delete, and may not even be installed.
            let has_records = *self.records.lock().of(kind) != EngineRecords::default();
            let has_repositories =
                round.up_to == Some(Class::Unrecorded) && assigned().iter().any(|(spec, _)| spec.runtime == kind);
            if !has_records && !has_repositories {
                continue;
            }
            if let Err(error) = self.clean_engine(kind, store, round, assigned).await {
                tracing::debug!(runtime = %kind, %error, "cannot clean up the images");
                round.progress.send_modify(|progress| progress.errors.push(error.message));
            }
        }
        self.records.save().await;
        self.measure().await;
        round.progress.send_modify(|progress| progress.done = true);
    }

    async fn clean_engine(
        &self,
        kind: RuntimeKind,
        store: &dyn ImageStore,
        round: &Round<'_>,
        assigned: &(impl Fn() -> Assigned + Sync),
    ) -> Result<(), RuntimeError> {
        self.resolve_pulls(kind, store).await?;
        let inventory = self.take_inventory(kind, store, assigned).await?;
        let found = candidates(self.records.lock().of(kind), &inventory, self.rules.keep_unused, now());
        let first = self.image_space(kind).await;
        let limits = first.filter(|_| round.by_space).map(|space| self.rules.thresholds(space.total));
        let (mut free, had_pressure) = (first.map_or(0, |space| space.free), *self.pressure.borrow());
        let clean_until = limits.filter(|limits| free < limits.clean_below).map_or(0, |limits| limits.clean_until);
        let pressure_until = limits.filter(|limits| limits.has_pressure(free, had_pressure)).map_or(0, |at| at.pressure_until);
        for candidate in found {
            let needs_space = match candidate.class {
                Class::Expired | Class::Unused => free < clean_until,
                Class::Rollback => free < pressure_until,
                Class::Restart | Class::Unrecorded => false,
            };
            if !needs_space && Some(candidate.class) > round.up_to {
                continue;
            }
            if !round.dry_run && !self.delete(kind, store, &candidate, round).await? {
                continue;
            }
            // Images share layers, so only a measurement shows the effect of a deletion.
            let before = free;
            if !round.dry_run {
                free = self.image_space(kind).await.map_or(free, |space| space.free);
            }
            round.progress.send_modify(|progress| {
                progress.freed_bytes += free.saturating_sub(before);
                progress.images.push(describe(kind, &candidate));
            });
        }
        Ok(())
    }

    /// Returns whether the image is gone. An image that cannot be deleted does not end the round, but a silent engine does.
    async fn delete(
        &self,
        kind: RuntimeKind,
        store: &dyn ImageStore,
        candidate: &Candidate,
        round: &Round<'_>,
    ) -> Result<bool, RuntimeError> {
        let image = &candidate.image;
        let Some(_lock) = self.locks.for_deletion(image.names()) else { return Ok(false) };
        // A preparation may have used the image since the inventory.
        if self.records.lock().of(kind).images.get(&image.id).map(|record| record.last_used) != candidate.last_used {
            return Ok(false);
        }
        let name = display_name(candidate);
        match store.delete_image(image).await {
            Ok(true) => {
                tracing::info!(runtime = %kind, image = name, class = ?candidate.class, "deleted an unused image");
                self.records.lock().of(kind).images.remove(&image.id);
                Ok(true)
            }
            Ok(false) => Ok(false),
            Err(error) if error.kind == RuntimeErrorKind::Unavailable => Err(error),
            Err(error) => {
                tracing::warn!(runtime = %kind, image = name, %error, "cannot delete an unused image");
                round.progress.send_modify(|progress| progress.errors.push(error.message));
                Ok(false)
            }
        }
    }

    /// Finds the images of pulls that a cancelled preparation or a crash of the agent has left.
    async fn resolve_pulls(&self, kind: RuntimeKind, store: &dyn ImageStore) -> Result<(), RuntimeError> {
        let pulls = self.records.lock().of(kind).pulls.clone();
        for (reference, pull) in pulls {
            let Some(_lock) = self.locks.for_deletion([&reference]) else { continue };
            let found = store.find_image(&reference).await?;
            let found = found.filter(|image| pull.explains(image) && !pull.existing.contains(&image.id));
            let mut records = self.records.lock();
            if let Some(image) = &found {
                records.of(kind).add(&reference, &pull, image, now());
            }
            if found.is_some() || now().since(pull.at) > PULL_TIME {
                records.of(kind).pulls.remove(&reference);
            }
        }
        Ok(())
    }

    /// Lists the images and their users, and updates the records from them.
    async fn take_inventory(
        &self,
        kind: RuntimeKind,
        store: &dyn ImageStore,
        assigned: &(impl Fn() -> Assigned + Sync),
    ) -> Result<Inventory, RuntimeError> {
        let known = self.records.lock().of(kind).images.clone();
        let mut inventory = Inventory { images: store.images().await?, used: store.used_images().await?, ..Inventory::default() };
        for (spec, digest) in assigned().into_iter().filter(|(spec, _)| spec.runtime == kind) {
            let name = store.normalize(&local_reference(&spec, digest.as_deref()));
            if spec.config.image_pull_policy != PullPolicy::Never {
                inventory.pullable.insert(name.clone());
            }
            inventory.assigned.insert(name);
        }
        let listed: BTreeSet<_> = inventory.images.iter().map(|image| &image.id).collect();
        let mut records = self.records.lock();
        let images = &mut records.of(kind).images;
        // An image that was pulled during the listing can be missing in it.
        images.retain(|id, record| listed.contains(id) || known.get(id) != Some(&*record));
        for id in inventory.needed() {
            images.entry(id.to_owned()).and_modify(|record| record.last_used = now());
        }
        Ok(inventory)
    }
}

fn display_name(candidate: &Candidate) -> &str {
    candidate.image.names().next().unwrap_or(&candidate.image.id)
}

fn describe(kind: RuntimeKind, candidate: &Candidate) -> PrunedImage {
    PrunedImage {
        runtime: kind.as_str().to_owned(),
        name: display_name(candidate).to_owned(),
        size_bytes: candidate.image.size,
        last_used_ms: candidate.last_used.map(|at| at.0),
    }
}
