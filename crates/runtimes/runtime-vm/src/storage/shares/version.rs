//! Determines the version of `virtiofsd`.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// Path and modification time of a program.
type FileVersion = (PathBuf, Option<SystemTime>);

/// Cached version of the program. It is valid until the file changes.
#[derive(Clone, Debug, Default)]
pub struct VersionCache(Arc<Mutex<Option<(FileVersion, String)>>>);

impl VersionCache {
    /// Returns the version of a program, or the reason why it cannot be used. Errors are not cached.
    pub(crate) async fn get(&self, program: &Path) -> Result<String, String> {
        let changed = std::fs::metadata(program).and_then(|found| found.modified()).ok();
        let cache_key = (program.to_owned(), changed);
        let known = ring_support::lock(&self.0).clone();
        if let Some((_, version)) = known.filter(|(of, _)| *of == cache_key) {
            return Ok(version);
        }
        let version = version(program).await?;
        *ring_support::lock(&self.0) = Some((cache_key, version.clone()));
        Ok(version)
    }
}

/// Determines the version of a program. Rejects the older C program with the same name, because it has other options.
pub(super) async fn version(program: &Path) -> Result<String, String> {
    let display_path = program.display();
    let mut command = tokio::process::Command::new(program);
    let output_future = command.arg("--version").env_clear().stdin(std::process::Stdio::null()).kill_on_drop(true).output();
    let answer = tokio::time::timeout(Duration::from_secs(5), output_future)
        .await
        .map_err(|_| format!("no reply from '{display_path}'"))?;
    let answer = answer.map_err(|error| format!("cannot execute '{display_path}': {error}"))?;
    let text = String::from_utf8_lossy(&answer.stdout);
    let first = text.lines().next().unwrap_or_default().trim();
    match first.strip_prefix("virtiofsd ").filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit())) {
        Some(version) if !text.contains("FUSE library") => Ok(version.to_owned()),
        _ => Err(format!(
            "'{display_path}' is not a supported virtiofsd; it may be the older version in C from QEMU before 8.0; \
             install virtiofsd 1.5 or later, or set server.runtime.cloud_hypervisor.virtiofsd_path"
        )),
    }
}
