//! The secret data of instances, kept from the preparation until the removal.

use std::collections::BTreeMap;

use ring_runtime::Workload;
use ring_runtime_host::secret_files;
pub(crate) use ring_runtime_host::secret_files::Content;
use serde::{Deserialize, Serialize};

/// The secret data of all instances.
pub(crate) type SecretFiles = secret_files::SecretFiles<SecretContents>;

/// Name of its directory on tmpfs.
pub(crate) const NAME: &str = "ring-env";

/// The secret data of one instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretContents {
    pub(crate) environment: BTreeMap<String, String>,
    /// The command with its private words. None if an earlier release has stored all of it in the record.
    pub(crate) command: Option<Vec<String>>,
    /// Contents, in the order of the workload's files.
    #[serde(default)]
    pub(crate) files: Vec<Content>,
}

impl SecretContents {
    pub(crate) fn of(workload: &Workload) -> Self {
        let files = workload.files.iter().map(|file| Content(file.content.to_vec())).collect();
        Self { environment: workload.environment.clone(), command: Some(workload.spec.command.clone()), files }
    }
}
