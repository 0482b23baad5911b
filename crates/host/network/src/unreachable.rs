//! Publishes the blocks of unreachable peers for the ingress process, which runs as another user.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use ring_support::files::NewFile;
use ring_types::network::Ipv4Net;

pub(crate) struct UnreachableFile {
    dir: PathBuf,
    written: Option<Vec<Ipv4Net>>,
}

impl UnreachableFile {
    pub(crate) fn new(network_dir: &Path) -> Self {
        Self { dir: network_dir.join("shared"), written: None }
    }

    /// Writes only changes. The next call repeats a failed write.
    pub(crate) fn update(&mut self, blocks: &[Ipv4Net]) {
        if self.written.as_deref() != Some(blocks) {
            let result = self.write(blocks).inspect_err(|error| tracing::warn!("cannot write the unreachable peers: {error}"));
            self.written = result.ok().map(|()| blocks.to_vec());
        }
    }

    fn write(&self, blocks: &[Ipv4Net]) -> io::Result<()> {
        if !self.dir.exists() {
            fs::create_dir(&self.dir)?;
        }
        fs::set_permissions(&self.dir, Permissions::from_mode(0o755))?;
        NewFile::create(&self.dir.join("unreachable"))?.fill(&serde_json::to_vec(blocks)?)?.with_mode(0o644)?.commit_volatile()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_process_replaces_the_list_of_its_predecessor() {
        let dir = tempfile::tempdir().unwrap();
        let content = || fs::read_to_string(dir.path().join("shared/unreachable")).unwrap();
        UnreachableFile::new(dir.path()).update(&["10.160.8.0/21".parse().unwrap()]);
        assert_eq!(content(), r#"["10.160.8.0/21"]"#);
        UnreachableFile::new(dir.path()).update(&[]);
        assert_eq!(content(), "[]");
    }
}
