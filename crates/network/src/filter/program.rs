//! Runs `nft` and `iptables`.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;

const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Searches `PATH`, and then the system directories.
pub(super) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(std::env::split_paths(SYSTEM_PATH));
    directories.map(|directory| directory.join(name)).find(|file| file.is_absolute() && file.is_file())
}

/// Returns the output of a successful program.
pub(super) async fn run(name: &str, arguments: &[&str], input: &str) -> io::Result<String> {
    let program =
        find(name).ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("program {name} not found: install it")))?;
    let mut command = Command::new(program);
    command.args(arguments).env_clear().env("PATH", SYSTEM_PATH).kill_on_drop(true);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let stdin = child.stdin.take();
    let write = async move {
        if let Some(mut stdin) = stdin {
            // A program that does not read its input reports the reason when it exits.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
    };
    let finished = tokio::time::timeout(TIMEOUT, futures::future::join(write, child.wait_with_output())).await;
    let output =
        finished.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, format!("{name} did not exit within {TIMEOUT:?}")))?.1?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let reason: String =
        String::from_utf8_lossy(&output.stderr).lines().take(2).collect::<Vec<_>>().join(": ").chars().take(300).collect();
    Err(io::Error::other(format!("{name} failed ({}): {reason}", output.status)))
}

/// Runs a script as one transaction.
pub(super) async fn nft(script: &str) -> io::Result<()> {
    run("nft", &["-f", "-"], script).await.map(drop)
}

/// Whether the chain `forward` of a table has a drop rule. A deleted or flushed table has none.
pub(super) async fn forward_chain_drops(table: &str) -> bool {
    run("nft", &["list", "chain", "ip", table, "forward"], "").await.is_ok_and(|rules| rules.contains(" drop"))
}
