//! The result of reading manifest files.

use ring_api::manifest::ParsedManifest;

/// A manifest that has passed all checks of the client.
#[derive(Debug)]
pub(crate) struct LoadedManifest {
    pub(crate) manifest: ParsedManifest,
    /// The body of the request.
    pub(crate) json: serde_json::Value,
    pub(crate) warnings: Vec<String>,
}

impl LoadedManifest {
    /// The labels of the jobs with a concurrency group, in the order of the files.
    pub(crate) fn queue_order(&self) -> Vec<&str> {
        let grouped = self.manifest.deployments.iter().filter(|entry| entry.spec.concurrency.is_some());
        grouped.map(|entry| entry.label.as_str()).collect()
    }
}
