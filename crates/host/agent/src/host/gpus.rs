//! The GPUs that this node offers.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use ring_runtime::GpuKind;

/// Valid and distinct ids of the GPUs of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gpus(Vec<String>);

impl Gpus {
    /// Checks configured ids.
    ///
    /// # Errors
    /// The first id that is invalid or repeated.
    pub fn new(ids: Vec<String>) -> Result<Self, String> {
        for (i, id) in ids.iter().enumerate() {
            if GpuKind::of(id).is_none() {
                return Err(format!("'{id}' does not name one GPU: use an NVIDIA UUID or index, a CDI name or an absolute path"));
            }
            if ids[..i].contains(id) {
                return Err(format!("'{id}' is listed twice: remove one entry"));
            }
        }
        Ok(Self(ids))
    }

    /// Finds the GPUs of the NVIDIA driver. `root` is the directory that contains `proc`.
    pub fn detect(root: &Path) -> Self {
        let Ok(entries) = fs::read_dir(root.join("proc/driver/nvidia/gpus")) else { return Self::default() };
        let sorted: BTreeSet<_> = entries.flatten().filter_map(|entry| read_uuid(&entry.path().join("information"))).collect();
        Self(sorted.into_iter().collect())
    }

    pub(crate) fn ids(&self) -> &[String] {
        &self.0
    }
}

/// The driver can print question marks instead of the UUID of a GPU that it has not initialized.
fn read_uuid(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).map(|value| value.trim().to_owned());
    if field("GPU Excluded:").as_deref() == Some("Yes") {
        return None;
    }
    let uuid = field("GPU UUID:").filter(|id| GpuKind::of(id) == Some(GpuKind::Nvidia));
    if uuid.is_none() {
        tracing::warn!(path = %path.display(), "cannot read the UUID of a GPU; list the GPUs in server.agent.gpus");
    }
    uuid
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_usable_gpus_are_detected() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(Gpus::detect(root.path()), Gpus::default());
        for (bus, uuid, excluded) in [(1, "GPU-b2", "No"), (2, "GPU-a1", "No"), (3, "GPU-??", "No"), (4, "GPU-c3", "Yes")] {
            let dir = root.path().join(format!("proc/driver/nvidia/gpus/0000:0{bus}:00.0"));
            fs::create_dir_all(&dir).unwrap();
            let text = format!("Model: \t\t Tesla T4\nGPU UUID: \t {uuid}\nGPU Excluded:\t {excluded}\n");
            fs::write(dir.join("information"), text).unwrap();
        }
        assert_eq!(Gpus::detect(root.path()).ids(), ["GPU-a1", "GPU-b2"]);
    }

    #[test]
    fn invalid_and_repeated_ids_are_rejected() {
        let with = |id: &str| Gpus::new(vec!["1".to_owned(), id.to_owned()]);
        assert_eq!(with("0").unwrap().ids(), ["1", "0"]);
        assert!(with("1").unwrap_err().contains("twice"));
        assert!(with("all").unwrap_err().starts_with("'all' does not name one GPU"));
    }
}
