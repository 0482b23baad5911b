//! The last upload that a volume has received, and the deployments that have started with uploads.

use serde::{Deserialize, Serialize};

use super::entry::Files;

/// Number of remembered versions. A forgotten one counts as an update at its next start.
const MAX_VERSIONS: usize = 256;

/// A version of a deployment with its upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// All versions of a deployment have the same name.
    pub name: String,
    pub id: String,
    /// Digest of the upload.
    pub digest: String,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Base {
    /// None if the files are not those of one upload.
    pub(super) digest: Option<String>,
    pub(super) files: Files,
    /// The latest start is last.
    pub(super) versions: Vec<Version>,
}

impl Base {
    /// Whether this start repeats an upload that the volume has had. An update or a rollback is a new version with another upload
    /// than its predecessor.
    pub(super) fn is_repeated(&self, version: &Version) -> bool {
        match self.latest(&version.name) {
            Some(latest) => latest.digest == version.digest || self.versions.contains(version),
            // Each run of a schedule has a new name.
            None => self.versions.iter().any(|known| known.digest == version.digest),
        }
    }

    /// Returns false if nothing has changed.
    pub(super) fn record(&mut self, version: &Version) -> bool {
        if self.latest(&version.name) == Some(version) {
            return false;
        }
        self.versions.retain(|known| known != version);
        self.versions.push(version.clone());
        if self.versions.len() > MAX_VERSIONS {
            // The many runs of a schedule must not displace the only version with an older upload.
            let same = self.versions[..MAX_VERSIONS].iter().position(|known| known.digest == version.digest);
            self.versions.remove(same.unwrap_or(0));
        }
        true
    }

    fn latest(&self, name: &str) -> Option<&Version> {
        self.versions.iter().rfind(|known| known.name == name)
    }
}
