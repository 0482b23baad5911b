//! The cluster incarnation that this agent follows. It never follows an older one. Control nodes that a restore or recovery of
//! the cluster left behind therefore cannot control this node.

use std::fs::{self};
use std::io::{self};
use std::path::{Path, PathBuf};

use ring_support::files;
use ring_types::ClusterIncarnation;

/// The newest known cluster incarnation, stored on disk.
#[derive(Debug)]
pub(super) struct KnownIncarnation {
    path: PathBuf,
    pub(super) known: ClusterIncarnation,
}

impl KnownIncarnation {
    /// Loads the stored incarnation.
    pub(super) fn load(dir: &Path) -> Self {
        let path = dir.join("cluster-generation");
        let known = fs::read_to_string(&path).ok().and_then(|text| text.trim().parse().ok()).unwrap_or_default();
        Self { path, known }
    }

    /// Checks the incarnation of a control node and stores a newer one. Returns the reason when the control node is rejected.
    pub(super) fn accept(&mut self, offered: ClusterIncarnation) -> Result<(), String> {
        if offered == self.known {
            return Ok(());
        }
        self.known.check_control_node(offered)?;
        tracing::warn!(before = %self.known, now = %offered, "the cluster was restored or recovered, following it");
        self.known = offered;
        self.save().map_err(|error| format!("cannot write {}: {error}", self.path.display()))
    }

    fn save(&self) -> io::Result<()> {
        files::replace(&self.path, format!("{}\n", self.known).as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_never_returns_to_an_older_incarnation() {
        let dir = tempfile::tempdir().unwrap();
        let second = ClusterIncarnation::FIRST.after(7);
        let mut followed = KnownIncarnation::load(dir.path());
        followed.accept(ClusterIncarnation::FIRST).unwrap();
        followed.accept(second).unwrap();
        let mut followed = KnownIncarnation::load(dir.path());
        followed.accept(second).unwrap();
        let refused = followed.accept(ClusterIncarnation::FIRST).unwrap_err();
        assert!(refused.contains("has generation 1, but the node follows 2-00000007"), "{refused}");
        followed.accept(ClusterIncarnation::FIRST.after(8)).unwrap_err();
        followed.accept(second.after(1)).unwrap();
    }
}
