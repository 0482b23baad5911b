//! Addresses of the control nodes, and the order of connection attempts. Updated by control nodes and stored on disk.

use std::path::{Path, PathBuf};
use std::{fs, io};

use rand::seq::SliceRandom as _;
use ring_support::files;

#[derive(Debug)]
pub(crate) struct Addresses {
    path: PathBuf,
    /// Addresses from the configuration. They are always tried too.
    configured: Vec<String>,
    discovered: Vec<String>,
    /// Remaining addresses of the current round.
    round: Vec<String>,
    last: Option<String>,
}

impl Addresses {
    /// Loads the stored addresses and adds the configured ones.
    pub(crate) fn load(dir: &Path, configured: &[String]) -> Self {
        let path = dir.join("control-nodes.json");
        let discovered = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let mut addresses = Self { path, configured: configured.to_vec(), discovered, round: Vec::new(), last: None };
        // The first attempt uses the first configured address, which is usually the control node on the same host.
        addresses.round = addresses.all();
        addresses.round.reverse();
        addresses
    }

    /// The next address to try. Each address is used once in random order before any is used again.
    pub(super) fn next(&mut self) -> Option<String> {
        if self.round.is_empty() {
            self.round = self.all();
            self.round.shuffle(&mut rand::rng());
            // The control node that has just failed comes last, because a host without power costs a whole timeout.
            self.round.sort_by_key(|address| self.last.as_ref() != Some(address));
        }
        self.last = self.round.pop();
        self.last.clone()
    }

    /// Stores the addresses from a control node. The next round uses them.
    pub(super) fn learn(&mut self, addresses: &[String]) {
        self.round.clear();
        if addresses.is_empty() || self.discovered == addresses {
            return;
        }
        self.discovered = addresses.to_vec();
        if let Err(error) = self.save() {
            tracing::warn!(path = %self.path.display(), %error, "cannot store the addresses of the control nodes");
        }
    }

    pub(crate) fn all(&self) -> Vec<String> {
        let mut all = self.configured.clone();
        all.extend(self.discovered.iter().filter(|address| !self.configured.contains(address)).cloned());
        all
    }

    fn save(&self) -> io::Result<()> {
        files::replace(&self.path, &serde_json::to_vec(&self.discovered)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(of: &[&str]) -> Vec<String> {
        of.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn every_node_is_dialled_before_any_is_dialled_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut addresses = Addresses::load(dir.path(), &texts(&["a:1", "b:1"]));
        assert_eq!(addresses.next().unwrap(), "a:1");
        addresses.learn(&texts(&["b:1", "c:1"]));
        let mut round: Vec<_> = (0..3).map(|_| addresses.next().unwrap()).collect();
        round[..2].sort();
        assert_eq!(round, ["b:1", "c:1", "a:1"], "the address of the ended session is the last one");
    }

    #[test]
    fn discovered_addresses_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        Addresses::load(dir.path(), &texts(&["a:1"])).learn(&texts(&["z:1"]));
        let mut addresses = Addresses::load(dir.path(), &texts(&["a:1"]));
        assert_eq!([addresses.next().unwrap(), addresses.next().unwrap()], ["a:1", "z:1"]);
    }
}
