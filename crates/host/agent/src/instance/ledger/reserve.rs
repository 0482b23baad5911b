//! Disk space that the ledger keeps for itself. Without it, a full disk would prevent each stop and each exit status.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::LedgerError;

/// Enough for a compact ledger of about 2,000 instances.
const RESERVE_BYTES: usize = 1024 * 1024;

/// A file that is deleted when a write finds no space.
pub(super) struct Reserve {
    path: PathBuf,
    is_complete: bool,
}

impl Reserve {
    pub(super) fn new(dir: &Path) -> Self {
        let mut reserve = Self { path: dir.join("reserve"), is_complete: false };
        reserve.fill();
        reserve
    }

    /// Runs `write`. On a full disk, runs it again with the reserved space.
    pub(super) fn protect(&mut self, mut write: impl FnMut() -> Result<(), LedgerError>) -> Result<(), LedgerError> {
        let mut result = write();
        if let Err(LedgerError::Io { cause, .. }) = &result
            && matches!(cause.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
            && fs::remove_file(&self.path).is_ok()
        {
            self.is_complete = false;
            result = write();
        }
        if !self.is_complete {
            self.fill();
        }
        result
    }

    /// A failed write still takes the remaining space, before the program that fills the disk does.
    fn fill(&mut self) {
        self.is_complete = fs::write(&self.path, vec![0; RESERVE_BYTES]).is_ok();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn only_a_full_disk_uses_the_reserve_and_it_returns_afterwards() {
        let dir = tempfile::tempdir().unwrap();
        let mut reserve = Reserve::new(dir.path());
        let path = reserve.path.clone();
        for (kind, succeeds) in [(ErrorKind::StorageFull, true), (ErrorKind::StorageFull, true), (ErrorKind::Other, false)] {
            let error = LedgerError::Io { action: "write", path: path.clone(), cause: Arc::new(kind.into()) };
            let result = reserve.protect(|| if path.exists() { Err(error.clone()) } else { Ok(()) });
            assert_eq!(result.is_ok(), succeeds, "{kind}");
            assert_eq!(fs::read(&path).unwrap().len(), RESERVE_BYTES);
        }
    }
}
