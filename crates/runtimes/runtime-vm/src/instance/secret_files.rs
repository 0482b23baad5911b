//! Keeps the environment and secrets of instances in memory, from prepare until the workload has ended.

use std::collections::BTreeMap;

use ring_runtime::{MountedFile, Workload};
use ring_runtime_host::secret_files::{self, Content};
use serde::{Deserialize, Serialize};

/// Secrets of all instances.
pub(crate) type SecretFiles = secret_files::SecretFiles<SecretContents>;

/// Name of the directory on the tmpfs.
pub(crate) const NAME: &str = "ring-vm-env";

/// Secrets of one instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretContents {
    pub(crate) environment: BTreeMap<String, String>,
    /// The entrypoint and the command with their private words. None if an earlier release has stored all of them in the record.
    pub(crate) program: Option<(Option<Vec<String>>, Vec<String>)>,
    /// Configs and secrets.
    pub(crate) files: Vec<StoredFile>,
}

/// File of a config or secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    pub(crate) destination: String,
    pub(crate) content: Content,
    pub(crate) secret: bool,
}

impl From<StoredFile> for MountedFile {
    fn from(file: StoredFile) -> Self {
        Self { destination: file.destination, content: file.content.0.into(), secret: file.secret }
    }
}

impl SecretContents {
    pub(crate) fn of(workload: &Workload) -> Self {
        let to_stored = |file: &MountedFile| StoredFile {
            destination: file.destination.clone(),
            content: Content(file.content.to_vec()),
            secret: file.secret,
        };
        let files = workload.files.iter().map(to_stored).collect();
        let program = Some((workload.spec.process.entrypoint.clone(), workload.spec.command.clone()));
        Self { environment: workload.environment.clone(), program, files }
    }
}
