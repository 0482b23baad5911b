//! Decides which images can be deleted, and in which order. It is pure.

use std::collections::{BTreeMap, BTreeSet};

use ring_runtime::StoredImage;
use ring_types::{Span, Timestamp};

use super::locks::last_part;
use super::records::{EngineRecords, ImageRecord, is_from_cluster};

/// The newest image of a deployment stays this long without an instance, so that a restart on a full disk needs no pull.
const RESTART_TIME: Span = Span::seconds(120);
/// Number of images of each deployment that stay for a rollback.
const KEPT_VERSIONS: usize = 2;

/// Why an image without a container and an assignment is still on the host. Images are deleted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    /// Its last use is longer ago than `keep_unused`.
    Expired,
    /// It was used more recently.
    Unused,
    /// It is one of the last versions of a deployment.
    Rollback,
    /// It is the newest version of a deployment whose instance has just ended.
    Restart,
    /// It has no record, but is in a repository that ring pulls from.
    Unrecorded,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) class: Class,
    pub(super) last_used: Option<Timestamp>,
    pub(super) image: StoredImage,
}

/// The images of an engine, and their users.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    pub(super) images: Vec<StoredImage>,
    /// Ids of the images of containers.
    pub(super) used: BTreeSet<String>,
    /// Normalised references of the assignments.
    pub(super) assigned: BTreeSet<String>,
    /// Those of them that the agent may pull.
    pub(super) pullable: BTreeSet<String>,
}

impl Inventory {
    /// Ids of the images of containers and assignments.
    pub(super) fn needed(&self) -> BTreeSet<&str> {
        let assigned: BTreeSet<_> = self.assigned.iter().map(|name| last_part(name)).collect();
        let is_needed =
            |image: &&StoredImage| self.used.contains(&image.id) || image.names().any(|name| assigned.contains(last_part(name)));
        self.images.iter().filter(is_needed).map(|image| image.id.as_str()).collect()
    }
}

/// The images that nothing needs, by class and then the least recently used first.
pub(super) fn candidates(records: &EngineRecords, inventory: &Inventory, keep_unused: Span, now: Timestamp) -> Vec<Candidate> {
    let (needed, kept) = (inventory.needed(), kept_versions(records, keep_unused, now));
    let pulled = records.images.values().flat_map(|record| &record.names).chain(&inventory.pullable);
    let repositories: BTreeSet<_> = pulled.map(|name| repository(name)).collect();
    let classify = |image: &StoredImage| {
        let record = records.images.get(&image.id);
        let class = match record {
            Some(record) if has_foreign_name(record, image) => return None,
            Some(record) => {
                let by_age = if now.since(record.last_used) > keep_unused { Class::Expired } else { Class::Unused };
                kept.get(image.id.as_str()).copied().unwrap_or(by_age)
            }
            None if (!image.digests.is_empty() || is_from_cluster(image))
                && image.names().all(|name| repositories.contains(repository(name))) =>
            {
                Class::Unrecorded
            }
            None => return None,
        };
        Some(Candidate { class, last_used: record.map(|record| record.last_used), image: image.clone() })
    };
    let mut found: Vec<_> =
        inventory.images.iter().filter(|image| !needed.contains(image.id.as_str())).filter_map(classify).collect();
    found.sort_by_key(|candidate| (candidate.class, candidate.last_used, candidate.image.created));
    found
}

/// The last versions of each deployment, by image id.
fn kept_versions(records: &EngineRecords, keep_unused: Span, now: Timestamp) -> BTreeMap<&str, Class> {
    let mut versions: BTreeMap<&str, Vec<(Timestamp, &str, Span)>> = BTreeMap::new();
    for (id, record) in &records.images {
        for (deployment, prepared) in &record.deployments {
            versions.entry(deployment).or_default().push((*prepared, id, now.since(record.last_used)));
        }
    }
    let mut kept = BTreeMap::new();
    for mut newest in versions.into_values() {
        newest.sort_unstable_by(|a, b| b.cmp(a));
        newest.truncate(KEPT_VERSIONS);
        // The agent does not learn that a deployment was deleted. Its images would otherwise stay forever.
        if newest.iter().all(|(_, _, unused)| *unused > keep_unused.max(RESTART_TIME)) {
            continue;
        }
        for (index, (_, id, unused)) in newest.into_iter().enumerate() {
            let class = if index == 0 && unused <= RESTART_TIME { Class::Restart } else { Class::Rollback };
            kept.entry(id).and_modify(|other: &mut Class| *other = class.max(*other)).or_insert(class);
        }
    }
    kept
}

/// Whether another program has tagged or pulled the image too. Engines add digests to the repository of a tag themselves.
fn has_foreign_name(record: &ImageRecord, image: &StoredImage) -> bool {
    let is_own_digest = |digest: &String| record.names.iter().any(|name| repository(name) == repository(digest));
    !image.tags.is_subset(&record.names) || !image.digests.iter().all(is_own_digest)
}

/// A normalised name without its tag or digest.
fn repository(name: &str) -> &str {
    name.split_once('@').or_else(|| name.rsplit_once(':')).map_or(name, |(repository, _)| repository)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;
    const NOW: Timestamp = Timestamp(100 * DAY);

    #[derive(Default)]
    struct Host(EngineRecords, Inventory);

    impl Host {
        fn foreign(&mut self, tag: &str) -> &mut StoredImage {
            let digests = [format!("{}@sha256:{}", repository(tag), self.1.images.len())].into();
            self.1.images.push(StoredImage { id: tag.into(), tags: [tag.into()].into(), digests, ..StoredImage::default() });
            self.1.images.last_mut().unwrap()
        }

        fn pulled(&mut self, tag: &str, deployment: &str, days_ago: i64) -> &mut StoredImage {
            self.0.images.entry(tag.into()).or_default().names.insert(tag.into());
            self.0.record_use(tag, deployment, Timestamp(NOW.0 - days_ago * DAY));
            self.foreign(tag)
        }

        fn candidates(&self) -> Vec<String> {
            let found = candidates(&self.0, &self.1, Span::seconds(7 * 86_400), NOW);
            found.iter().map(|candidate| format!("{:?} {}", candidate.class, candidate.image.id)).collect()
        }
    }

    #[test]
    fn the_last_two_versions_of_a_deployment_come_last() {
        let mut host = Host::default();
        for (tag, days_ago) in [("web:5", 0), ("web:4", 1), ("web:3", 2), ("web:2", 3), ("web:1", 8)] {
            host.pulled(tag, "shop/web", days_ago);
        }
        assert_eq!(host.candidates(), ["Expired web:1", "Unused web:2", "Unused web:3", "Rollback web:4", "Restart web:5"]);
    }

    #[test]
    fn an_old_previous_version_stays_only_while_its_deployment_is_in_use() {
        let mut host = Host::default();
        for (tag, deployment, days_ago) in [("db:1", "db", 90), ("db:2", "db", 1), ("pr:1", "pr", 9), ("pr:2", "pr", 8)] {
            host.pulled(tag, deployment, days_ago);
        }
        assert_eq!(host.candidates(), ["Expired pr:1", "Expired pr:2", "Rollback db:1", "Rollback db:2"]);
    }

    #[test]
    fn images_of_containers_assignments_and_other_programs_stay() {
        let mut host = Host::default();
        host.pulled("used:1", "a", 30);
        host.pulled("quay.io/assigned:1", "b", 30);
        host.pulled("tagged:1", "c", 30).tags.insert("tagged:mine".into());
        host.pulled("mirrored:1", "d", 30).digests.insert("other@sha256:aa".into());
        host.foreign("foreign:1");
        host.1.used.insert("used:1".into());
        host.1.assigned.insert("assigned:1".into());
        assert_eq!(host.candidates(), Vec::<String>::new());
    }

    #[test]
    fn an_unrecorded_image_needs_a_digest_in_a_repository_of_ring() {
        let mut host = Host::default();
        host.1.pullable.insert("r:5000/web@sha256:ff".into());
        host.foreign("r:5000/web:old");
        host.foreign("r:5000/web:built").digests.clear();
        host.foreign("r:5000/web:kept").tags.insert("backup:1".into());
        host.foreign("r:5000/other:1");
        assert_eq!(host.candidates(), ["Unrecorded r:5000/web:old"]);
    }
}
