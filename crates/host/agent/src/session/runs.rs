//! The runs of the agent in this data directory. The cluster knows the last registered run, and concludes from this list whether
//! the ledger is current or comes from an older copy.

use std::fs::{self};
use std::io;
use std::path::{Path, PathBuf};

use ring_state::{AgentRun, HostFingerprint, limits};
use ring_support::files;
use ring_types::RequestId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Content {
    /// The oldest run first.
    runs: Vec<StoredRun>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rejection: Option<Rejection>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredRun {
    id: RequestId,
    closed: bool,
}

/// The cluster has rejected this directory as a copy.
#[derive(Debug, Serialize, Deserialize)]
struct Rejection {
    /// The rejection ends when the host joins again, because its new key changes this value.
    machine: Option<u64>,
    reason: String,
}

/// The current run and the earlier ones. Dropping it records the end of the run.
#[derive(Debug)]
pub(super) struct Runs {
    path: PathBuf,
    content: Content,
    pub(super) current: RequestId,
    pub(super) fingerprint: Option<HostFingerprint>,
}

impl Runs {
    /// Records a new run. Without a readable file there are no earlier runs, and the cluster distrusts the ledger.
    pub(super) fn begin(dir: &Path, fingerprint: Option<HostFingerprint>) -> Self {
        let (path, current) = (dir.join("runs.json"), RequestId(Uuid::new_v4()));
        let mut content: Content = fs::read(&path).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        content.rejection.take_if(|rejection| rejection.machine != fingerprint.map(|now| now.machine));
        content.runs.drain(..content.runs.len().saturating_sub(limits::EARLIER_RUNS));
        content.runs.push(StoredRun { id: current, closed: false });
        let runs = Self { path, content, current, fingerprint };
        runs.save();
        runs
    }

    pub(super) fn earlier(&self) -> impl Iterator<Item = AgentRun> {
        let earlier = self.content.runs.iter().filter(|run| run.id != self.current);
        earlier.map(|run| AgentRun { id: run.id, closed: run.closed })
    }

    /// Why the cluster has rejected this directory.
    pub(super) fn rejection(&self) -> Option<&str> {
        self.content.rejection.as_ref().map(|rejection| rejection.reason.as_str())
    }

    /// Records that this directory is a copy. Otherwise it could take the node later, while the original reboots.
    pub(super) fn reject(&mut self, reason: &str) {
        self.content.rejection = Some(Rejection { machine: self.fingerprint.map(|now| now.machine), reason: reason.to_owned() });
        self.save();
    }

    /// A failure does not stop the agent, which has to report exit statuses also with a full disk.
    fn save(&self) {
        if let Err(error) = self.write() {
            tracing::warn!(%error, "cannot write {}", self.path.display());
        }
    }

    fn write(&self) -> io::Result<()> {
        files::replace(&self.path, &serde_json::to_vec(&self.content)?)
    }
}

impl Drop for Runs {
    fn drop(&mut self) {
        if let Some(current) = self.content.runs.last_mut() {
            current.closed = true;
        }
        self.save();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: HostFingerprint = HostFingerprint { machine: 1, boot: 2, directory: 3 };

    #[test]
    fn only_a_run_that_ended_is_closed() {
        let dir = tempfile::tempdir().unwrap();
        let ended = Runs::begin(dir.path(), Some(HOST)).current;
        let running = Runs::begin(dir.path(), Some(HOST));
        let earlier: Vec<_> = Runs::begin(dir.path(), Some(HOST)).earlier().collect();
        assert_eq!(earlier, [AgentRun { id: ended, closed: true }, AgentRun { id: running.current, closed: false }]);
    }

    #[test]
    fn a_rejection_survives_a_reboot_and_ends_with_a_new_key() {
        let dir = tempfile::tempdir().unwrap();
        Runs::begin(dir.path(), Some(HOST)).reject("a copy");
        let rebooted = HostFingerprint { boot: 4, directory: 5, ..HOST };
        assert_eq!(Runs::begin(dir.path(), Some(rebooted)).rejection(), Some("a copy"));
        assert_eq!(Runs::begin(dir.path(), Some(HostFingerprint { machine: 6, ..HOST })).rejection(), None);
    }
}
