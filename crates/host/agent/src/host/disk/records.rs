//! The record of the images that the agent has pulled.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use ring_runtime::StoredImage;
use ring_support::files;
use ring_types::{RuntimeKind, Timestamp};
use serde::{Deserialize, Serialize};

use ring_support::lock;

/// Maximum number of deployments in the record of one image. The oldest one is dropped.
const MAX_DEPLOYMENTS: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Records {
    /// The node has disk pressure. It ends at more free space than it begins, also across a restart.
    pub(super) pressure: bool,
    engines: BTreeMap<RuntimeKind, EngineRecords>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct EngineRecords {
    /// The images of ring by id.
    pub(super) images: BTreeMap<String, ImageRecord>,
    /// Pulls with an unknown result, by reference.
    pub(super) pulls: BTreeMap<String, Pull>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ImageRecord {
    /// The names that ring has pulled.
    pub(super) names: BTreeSet<String>,
    pub(super) last_used: Timestamp,
    /// The time of the last preparation for each `NAMESPACE/NAME`.
    pub(super) deployments: BTreeMap<String, Timestamp>,
}

/// The situation before a pull.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Pull {
    pub(super) at: Timestamp,
    pub(super) deployment: String,
    /// Ids of images that this pull does not make images of ring, because the host already had them.
    pub(super) existing: BTreeSet<String>,
}

impl Pull {
    /// Whether this pull can have created an image that a user could also have built or loaded since.
    pub(super) fn explains(&self, image: &StoredImage) -> bool {
        is_from_cluster(image) || (!image.digests.is_empty() && image.created <= self.at)
    }
}

/// Whether the engine has loaded the image from the control nodes. Such an image has no digest of a registry.
pub(super) fn is_from_cluster(image: &StoredImage) -> bool {
    image.tags.iter().any(|tag| tag.starts_with(ring_types::image::PREFIX))
}

impl Records {
    pub(super) fn of(&mut self, runtime: RuntimeKind) -> &mut EngineRecords {
        self.engines.entry(runtime).or_default()
    }
}

impl EngineRecords {
    /// Records the image that `reference` names after a pull.
    pub(super) fn add(&mut self, reference: &str, pull: &Pull, image: &StoredImage, now: Timestamp) {
        if pull.existing.contains(&image.id) {
            return;
        }
        // Podman completes a short name with a registry.
        let completed = || image.names().find(|name| name.strip_suffix(reference).is_some_and(|start| start.ends_with('/')));
        let name = image.names().find(|name| *name == reference).or_else(completed).map_or(reference, String::as_str);
        self.images.entry(image.id.clone()).or_default().names.insert(name.to_owned());
        self.record_use(&image.id, &pull.deployment, now);
    }

    /// Records that a deployment has prepared an instance. It has no effect on a foreign image.
    pub(super) fn record_use(&mut self, id: &str, deployment: &str, now: Timestamp) {
        let Some(record) = self.images.get_mut(id) else { return };
        record.last_used = now;
        record.deployments.insert(deployment.to_owned(), now);
        if record.deployments.len() > MAX_DEPLOYMENTS
            && let Some(oldest) = record.deployments.iter().min_by_key(|(_, at)| **at).map(|(name, _)| name.clone())
        {
            record.deployments.remove(&oldest);
        }
    }
}

pub(super) struct RecordFile {
    path: PathBuf,
    records: Mutex<Records>,
    /// The content of the file. The lock allows one write at a time.
    saved: Mutex<Records>,
}

impl RecordFile {
    /// An unreadable file counts as empty. Its images are then foreign, so none is deleted by mistake.
    pub(super) fn open(dir: &Path) -> Self {
        let path = dir.join("images.json");
        let records = match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice::<Records>(&bytes)?)) {
            Ok(records) => records,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Records::default(),
            Err(error) => {
                let advice = "delete old images with `ring node prune --all`";
                tracing::warn!(path = %path.display(), %error, "cannot read the record of pulled images; {advice}");
                Records::default()
            }
        };
        Self { path, saved: Mutex::new(records.clone()), records: Mutex::new(records) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Records> {
        lock(&self.records)
    }

    /// Writes changed records to disk. After a failure, such as a full disk, they stay in memory for the next call.
    pub(super) async fn save(self: &Arc<Self>) {
        let file = Arc::clone(self);
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.write()).await {
            tracing::debug!(path = %self.path.display(), %error, "cannot save the record of pulled images");
        }
    }

    fn write(&self) -> io::Result<()> {
        let mut saved = lock(&self.saved);
        let mut records = self.lock().clone();
        records.engines.retain(|_, engine| *engine != EngineRecords::default());
        if records == *saved {
            return Ok(());
        }
        files::replace(&self.path, &serde_json::to_vec(&records)?)?;
        *saved = records;
        Ok(())
    }
}
