//! Checks the directories of the runtime.

use std::path::Path;

use rustix::fs::Access;

use super::{Requirement, Severity, current_user};
use crate::config::{MAX_SOCKET_DIR, VmConfig, sockets_fit};

pub(super) async fn directories(config: &VmConfig) -> Requirement {
    let dirs = [config.data_dir.clone(), config.socket_dir.clone()];
    let found = if sockets_fit(&config.socket_dir) {
        // A blocked file system must not block the other checks.
        let tried = tokio::task::spawn_blocking(move || dirs.iter().try_for_each(|dir| check_writable(dir))).await;
        tried.unwrap_or_else(|error| Err(error.to_string())).map(|()| config.data_dir.display().to_string())
    } else {
        let path = config.socket_dir.display();
        Err(format!("the path '{path}' is too long for sockets: it has more than {MAX_SOCKET_DIR} bytes"))
    };
    let remedy = "free disk space, or run the agent as root; to store the sockets in another directory, set \
                  server.runtime.cloud_hypervisor.socket_dir";
    Requirement::new("directories", found, Severity::Required, "micro-VMs cannot store files", remedy)
}

/// Checks whether files can be created in the directory, or whether the directory can be created.
fn check_writable(dir: &Path) -> Result<(), String> {
    let wrong = |error: std::io::Error| format!("cannot write to '{}': {error}", dir.display());
    if dir.exists() {
        let probe = dir.join(format!(".probe-{}", std::process::id()));
        return std::fs::write(&probe, b"ring").and_then(|()| std::fs::remove_file(&probe)).map_err(wrong);
    }
    let Some(above) = dir.ancestors().find(|path| path.exists()) else { return Ok(()) };
    if !above.is_dir() {
        return Err(format!("cannot create '{}': '{}' is not a directory", dir.display(), above.display()));
    }
    let allowed = rustix::fs::access(above, Access::WRITE_OK | Access::EXEC_OK);
    allowed.map_err(|error| format!("{} cannot create '{}' in '{}': {error}", current_user(), dir.display(), above.display()))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    async fn of(data_dir: &Path, socket_dir: PathBuf) -> Option<String> {
        directories(&VmConfig { socket_dir, ..VmConfig::new(data_dir) }).await.problem()
    }

    #[tokio::test]
    async fn unusable_directories_are_reported_with_advice() {
        let dir = tempfile::tempdir().unwrap();
        let sockets = || dir.path().join("s");
        assert_eq!(of(dir.path(), sockets()).await, None);
        assert!(!sockets().exists(), "the check created the directory");
        let deep = of(dir.path(), PathBuf::from(format!("/{}", "x".repeat(MAX_SOCKET_DIR)))).await.unwrap();
        assert!(deep.contains("more than 58 bytes") && deep.contains("socket_dir"), "{deep}");
        std::fs::write(dir.path().join("file"), "").unwrap();
        let file = of(&dir.path().join("file/vm"), sockets()).await.unwrap();
        assert!(file.contains("is not a directory"), "{file}");
        // Even root cannot create a directory there.
        let made = of(Path::new("/proc/self/vm"), sockets()).await;
        assert!(made.is_some_and(|why| why.contains("/proc/self/vm")));
    }
}
