//! A lock for each image name. Preparations share it, and a deletion needs it alone.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

/// The last part of a normalised name, such as `app:1`. Podman completes a short name with a registry, and this part stays equal.
pub(super) fn last_part(name: &str) -> &str {
    name.rsplit_once('/').map_or(name, |(_, last)| last)
}

#[derive(Default)]
pub(super) struct ImageLocks(watch::Sender<Holders>);

#[derive(Default)]
struct Holders {
    preparing: BTreeMap<String, usize>,
    deleting: BTreeSet<String>,
}

/// Releases its names when it is dropped.
pub(super) struct Guard<'a> {
    locks: &'a ImageLocks,
    names: BTreeSet<String>,
}

impl ImageLocks {
    /// Waits until no deletion has one of the names.
    pub(super) async fn for_preparation<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> Guard<'_> {
        let (names, mut changes) = (keys(names), self.0.subscribe());
        let acquire = |holders: &mut Holders| {
            let is_free = holders.deleting.is_disjoint(&names);
            for name in names.iter().filter(|_| is_free) {
                *holders.preparing.entry(name.clone()).or_default() += 1;
            }
            is_free
        };
        while !self.0.send_if_modified(acquire) {
            // `self` has the sender, so the channel stays open.
            let _ = changes.changed().await;
        }
        Guard { locks: self, names }
    }

    /// None if a preparation has one of the names. A deletion never waits, because a preparation can take minutes.
    pub(super) fn for_deletion<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> Option<Guard<'_>> {
        let names = keys(names);
        let acquired = self.0.send_if_modified(|holders| {
            let is_free = holders.deleting.is_disjoint(&names) && !names.iter().any(|name| holders.preparing.contains_key(name));
            holders.deleting.extend(names.iter().filter(|_| is_free).cloned());
            is_free
        });
        acquired.then(|| Guard { locks: self, names })
    }
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        self.locks.0.send_modify(|holders| {
            // A name is never in both collections.
            for name in &self.names {
                holders.deleting.remove(name);
                if let Some(count) = holders.preparing.remove(name).filter(|count| *count > 1) {
                    holders.preparing.insert(name.clone(), count - 1);
                }
            }
        });
    }
}

fn keys<'n>(names: impl IntoIterator<Item = &'n String>) -> BTreeSet<String> {
    names.into_iter().map(|name| last_part(name).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn preparations_share_a_name_and_exclude_its_deletion() {
        let (locks, short, long, other) =
            (ImageLocks::default(), ["app:1".to_owned()], ["quay.io/app:1".to_owned()], ["app:2".to_owned()]);
        let first = locks.for_preparation(&short).now_or_never().unwrap();
        let second = locks.for_preparation(&short).now_or_never().unwrap();
        assert!(locks.for_deletion(&other).is_some());
        drop(first);
        assert!(locks.for_deletion(&long).is_none());
        drop(second);
        let deletion = locks.for_deletion(&long).unwrap();
        let mut waiting = Box::pin(locks.for_preparation(&short));
        assert!((&mut waiting).now_or_never().is_none());
        drop(deletion);
        assert!(waiting.now_or_never().is_some());
    }
}
