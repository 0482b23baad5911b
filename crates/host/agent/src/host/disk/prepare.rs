//! Surrounds the preparation of an instance: makes room, locks the image, and records it before its pull.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::OptionFuture;
use ring_runtime::{ImageStore, Prepared, Runtime, RuntimeError, RuntimeErrorKind, StoredImage, Workload, now};
use ring_types::StartFailure::{ImageNotFound, ImagePull};
use ring_types::{PullPolicy, RuntimeKind};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Disks;
use super::records::Pull;
use super::request::Request;

/// A preparation waits at most this time for a clean-up.
const CLEAN_UP_TIMEOUT: Duration = Duration::from_mins(1);

/// An operation that can pull an image.
#[derive(Clone, Copy)]
enum Call {
    Prepare,
    FetchImage,
}

impl Call {
    async fn run(self, runtime: &dyn Runtime, workload: &Workload) -> Result<Prepared, RuntimeError> {
        match self {
            Self::Prepare => runtime.prepare(workload).await,
            Self::FetchImage => runtime.fetch_image(workload).await,
        }
    }
}

impl Disks {
    /// Calls [`Runtime::prepare`]. If the disk is full, it deletes unused images and tries once more.
    pub(crate) async fn prepare(&self, runtime: &dyn Runtime, workload: &Workload) -> Result<Prepared, RuntimeError> {
        self.with_image_or_copy(Call::Prepare, runtime, workload).await
    }

    /// The same for [`Runtime::fetch_image`].
    pub(crate) async fn fetch_image(&self, runtime: &dyn Runtime, workload: &Workload) -> Result<Prepared, RuntimeError> {
        self.with_image_or_copy(Call::FetchImage, runtime, workload).await
    }

    async fn with_image_or_copy(&self, call: Call, runtime: &dyn Runtime, workload: &Workload) -> Result<Prepared, RuntimeError> {
        let refused = match self.with_image(call, runtime, workload).await {
            Err(error) if matches!(error.kind, RuntimeErrorKind::Start(ImagePull | ImageNotFound)) => error,
            result => return result,
        };
        let Some(copy) = workload.image_copy.clone() else { return Err(refused) };
        tracing::warn!(error = %refused, "cannot pull the image, using the copy of the control nodes");
        let with_copy = Workload { stored_image: Some(copy), ..workload.clone() };
        let result = Box::pin(self.with_image(call, runtime, &with_copy)).await;
        result
            .map_err(|error| RuntimeError::new(error.kind, format!("{}; its copy fails too: {}", refused.message, error.message)))
    }

    async fn with_image(&self, call: Call, runtime: &dyn Runtime, workload: &Workload) -> Result<Prepared, RuntimeError> {
        let Some(store) = runtime.images() else {
            return call.run(runtime, workload).await.map_err(RuntimeError::explain_full_disk);
        };
        let names = [store.normalize(&workload.image()), store.normalize(&workload.spec.image)];
        let _lock = self.locks.for_preparation(&names).await;
        let mut result = self.prepare_recorded(call, runtime, store, workload).await;
        if result.as_ref().is_err_and(RuntimeError::is_full_disk) && self.make_room(true).await > 0 {
            result = self.prepare_recorded(call, runtime, store, workload).await;
        }
        result.map_err(RuntimeError::explain_full_disk)
    }

    async fn prepare_recorded(
        &self,
        call: Call,
        runtime: &dyn Runtime,
        store: &dyn ImageStore,
        workload: &Workload,
    ) -> Result<Prepared, RuntimeError> {
        let (kind, spec, image) = (runtime.kind(), &workload.spec, workload.image());
        let deployment = format!("{}/{}", spec.namespace, spec.name);
        let local = match store.find_image(&image).await {
            Ok(local) => local,
            Err(error) if error.kind == RuntimeErrorKind::Unavailable => return Err(error),
            // The driver explains an invalid reference.
            Err(_) => return call.run(runtime, workload).await,
        };
        if let Some(local) = &local {
            self.records.lock().of(kind).record_use(&local.id, &deployment, now());
        }
        if !may_pull(workload, local.as_ref()) {
            return call.run(runtime, workload).await;
        }
        if local.is_none() && self.is_low(kind).await {
            self.make_room(false).await;
        }
        let reference = store.normalize(&image);
        let pull = match self.record_pull(kind, store, &reference, &deployment, local).await {
            Ok(pull) => pull,
            Err(error) if error.kind == RuntimeErrorKind::Unavailable => return Err(error),
            Err(error) => {
                tracing::warn!(image = reference, %error, "cannot record the pull, so the image will not be deleted");
                return call.run(runtime, workload).await;
            }
        };
        self.records.save().await;
        let result = call.run(runtime, workload).await;
        // Without an answer of the engine, the record of the pull stays, and a later clean-up resolves it.
        if !result.as_ref().is_err_and(|error| error.kind == RuntimeErrorKind::Unavailable)
            && let Ok(found) = store.find_image(&image).await
        {
            let from_registry = result.as_ref().is_ok_and(|prepared| prepared.from_registry);
            let mut records = self.records.lock();
            let records = records.of(kind);
            records.pulls.remove(&reference);
            if let Some(found) = found.filter(|found| from_registry || pull.explains(found)) {
                records.add(&reference, &pull, &found, now());
                records.record_use(&found.id, &deployment, now());
            }
        }
        result
    }

    /// Records which images exist before a pull. `local` is the image that the reference names now.
    async fn record_pull(
        &self,
        kind: RuntimeKind,
        store: &dyn ImageStore,
        reference: &str,
        deployment: &str,
        local: Option<StoredImage>,
    ) -> Result<Pull, RuntimeError> {
        // Concurrent preparations share one record, because only the first one is certain to list the images before the pull.
        let _turn = OptionFuture::from(self.recording.get(&kind).map(tokio::sync::Mutex::lock)).await;
        if let Some(pull) = self.records.lock().of(kind).pulls.get(reference) {
            return Ok(pull.clone());
        }
        let existing = if let Some(local) = local {
            BTreeSet::from([local.id])
        } else {
            // The pull can add a name to an image of another program.
            let ids = store.images().await?.into_iter().map(|image| image.id);
            let mut records = self.records.lock();
            let own = &records.of(kind).images;
            ids.filter(|id| !own.contains_key(id)).collect()
        };
        let pull = Pull { at: now(), deployment: deployment.to_owned(), existing };
        self.records.lock().of(kind).pulls.insert(reference.to_owned(), pull.clone());
        Ok(pull)
    }

    async fn is_low(&self, kind: RuntimeKind) -> bool {
        self.image_space(kind).await.is_some_and(|space| space.free < self.rules.thresholds(space.total).clean_below)
    }

    /// Waits for a clean-up, and returns the number of deleted images. `full`: a write has failed for lack of space.
    async fn make_room(&self, full: bool) -> usize {
        let (done, deleted) = oneshot::channel();
        if self.requests.try_send(Request::Room { full, done: Some(done) }).is_err() {
            return 0;
        }
        timeout(CLEAN_UP_TIMEOUT, deleted).await.ok().and_then(Result::ok).unwrap_or(0)
    }
}

fn may_pull(workload: &Workload, local: Option<&StoredImage>) -> bool {
    match workload.spec.config.image_pull_policy {
        _ if workload.stored_image.is_some() => local.is_none(),
        PullPolicy::Always => local.is_none() || !workload.image().contains('@'),
        PullPolicy::IfNotPresent => local.is_none(),
        PullPolicy::Never => false,
    }
}
