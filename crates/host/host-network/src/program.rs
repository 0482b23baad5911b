//! Finds and runs programs of the host.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;

const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/bin";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Searches `PATH`, and then the system directories, because services often have a short `PATH`.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(std::env::split_paths(SYSTEM_PATH));
    directories.map(|directory| directory.join(name)).find(|file| file.is_absolute() && is_program(file))
}

/// Whether the path is an executable file.
pub fn is_program(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
}

/// Returns the output of a successful program.
pub(crate) async fn run(name: &str, arguments: &[&str], input: &str) -> io::Result<String> {
    let output = execute(name, arguments, input).await?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let reason: String =
        String::from_utf8_lossy(&output.stderr).lines().take(2).collect::<Vec<_>>().join(": ").chars().take(300).collect();
    Err(io::Error::other(format!("{name} failed ({}): {reason}", output.status)))
}

/// Runs a program that answers a question with its exit code. An error means that there is no answer.
pub(crate) async fn succeeds(name: &str, arguments: &[&str]) -> io::Result<bool> {
    Ok(execute(name, arguments, "").await?.status.success())
}

async fn execute(name: &str, arguments: &[&str], input: &str) -> io::Result<Output> {
    let missing = || io::Error::new(io::ErrorKind::NotFound, format!("program {name} not found: install it"));
    let mut command = Command::new(find_program(name).ok_or_else(missing)?);
    command.args(arguments).env_clear().env("PATH", SYSTEM_PATH).kill_on_drop(true);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let stdin = child.stdin.take();
    let write = async move {
        if let Some(mut stdin) = stdin {
            // A program that does not read its input reports the reason when it exits.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
    };
    let finished = tokio::time::timeout(TIMEOUT, async { tokio::join!(write, child.wait_with_output()).1 }).await;
    finished.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, format!("{name} did not exit within {TIMEOUT:?}")))?
}
