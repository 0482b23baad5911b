//! Deletes the unpacked uploads, the links of single files and the artifacts that no instance needs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_folder_copy::upload::Unpacked;
use ring_support::files::missing_ok;

use super::{Uploads, blocking};
use crate::context::Context;
use crate::instance::instances::Instances;

/// A restart or a quick rollback within this time needs no download.
const KEEP_UNUSED: Duration = Duration::from_mins(10);

/// The time since which each folder is unused.
type Unused = BTreeMap<PathBuf, Instant>;

/// Never returns.
pub(crate) async fn run(context: Arc<Context>, instances: Arc<Instances>) -> String {
    let mut unused = Unused::new();
    loop {
        tokio::time::sleep(context.timing.probe_interval).await;
        let (context, instances) = (Arc::clone(&context), Arc::clone(&instances));
        let sweep = move || {
            context.uploads.delete_links(&instances);
            context.artifacts.delete_unused(|instance| instances.is_removed(instance));
            context.uploads.delete_unused(&instances, &unused, context.disks.keep_unused().min(KEEP_UNUSED))
        };
        unused = blocking(sweep).await.unwrap_or_default();
    }
}

impl Uploads {
    /// Returns the unused folders that stay.
    fn delete_unused(&self, instances: &Instances, unused: &Unused, keep: Duration) -> Unused {
        let (dirs, mut remaining) = (entries(&self.unpacked), Unused::new());
        let Some(needed) = dirs.first().and_then(|_| self.needed(instances)) else { return remaining };
        for dir in dirs.into_iter().filter(|dir| !needed.contains(dir)) {
            let since = unused.get(&dir).copied().unwrap_or_else(Instant::now);
            // A preparation takes the lock after its assignment has arrived, so only a check under the lock is certain.
            if since.elapsed() >= keep
                && let Ok(_lock) = self.locks.get(dir.clone()).try_write_owned()
                && self.needed(instances).is_some_and(|needed| !needed.contains(&dir))
            {
                match Unpacked(dir.clone()).delete() {
                    Ok(()) => tracing::info!(path = %dir.display(), "deleted an unused upload"),
                    Err(error) => tracing::warn!(path = %dir.display(), %error, "cannot delete an unused upload"),
                }
            } else {
                remaining.insert(dir, since);
            }
        }
        remaining
    }

    fn needed(&self, instances: &Instances) -> Option<BTreeSet<PathBuf>> {
        let mut needed = BTreeSet::new();
        for spec in instances.specifications()? {
            let mounts = spec.volumes.iter().filter(|mount| mount.upload.is_some());
            needed.extend(mounts.filter_map(|mount| Some(self.find(&spec.namespace, mount).ok()?.0)));
        }
        Some(needed)
    }

    fn delete_links(&self, instances: &Instances) {
        for record in entries(&self.links) {
            let instance = record.file_stem().and_then(|stem| stem.to_str()?.parse().ok());
            if !instance.is_some_and(|instance| instances.is_removed(instance)) {
                continue;
            }
            let deleted = missing_ok(fs::read_link(&record).and_then(fs::remove_file)).and_then(|()| fs::remove_file(&record));
            if let Err(error) = deleted {
                tracing::debug!(path = %record.display(), %error, "cannot delete the link of an uploaded file");
            }
        }
    }
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
