//! Returns a folder of a node to an earlier time, as the restore of a disk does.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::command::{command, run};
use crate::work::IN_TIME;
use crate::{Cluster, RingNode, cleanup, wait};

/// One folder of a data directory at one moment. The key of the host stays in its file, as on a restored disk.
pub struct OldCopy<'a> {
    node: &'a RingNode,
    folder: PathBuf,
    files: TempDir,
}

impl<'a> OldCopy<'a> {
    /// A node that runs is paused for the copy.
    pub fn take(node: &'a RingNode, folder: &str) -> Result<Self> {
        let copy = Self { node, folder: node.data_dir().join(folder), files: tempfile::tempdir()? };
        copy_at_one_moment(node, &copy.folder, copy.files.path()).map(|()| copy)
    }

    /// Kills the node, and does not start it.
    pub fn restore(&self) -> Result<()> {
        if is_running(self.node)? {
            self.node.kill9()?;
        }
        std::fs::remove_dir_all(&self.folder)?;
        // A later power loss must not take the restored files.
        let script = r#"cp -rT "$1" "$2" && find "$2" \( -type f -o -type d \) -exec sync "$2/.." {} +"#;
        run(command("sh", [Path::new("-c"), Path::new(script), Path::new("sh"), self.files.path(), &self.folder]))?.ok().map(drop)
    }
}

fn is_running(node: &RingNode) -> Result<bool> {
    Ok(node.pid().is_some() && node.exited()?.is_none())
}

/// Copies files of a node, like the snapshot of a disk.
pub fn copy_at_one_moment(node: &RingNode, from: &Path, to: &Path) -> Result<()> {
    let copy = || run(command("cp", [Path::new("-aT"), from, to]))?.ok().map(drop);
    if !is_running(node)? {
        return copy();
    }
    let pid = node.pid().context("the node has ended")?;
    node.pause()?;
    let copied = wait::until(IN_TIME, "the node to pause", || cleanup::state(pid) == Some('T')).and_then(|()| copy());
    node.resume()?;
    copied
}

/// The open problem of this kind.
pub fn problem(cluster: &Cluster, kind: &str) -> Result<Option<Value>> {
    let status = cluster.get_any("/problems")?;
    Ok(status.as_array().context("no list of problems")?.iter().find(|one| one["kind"] == kind).cloned())
}

/// Runs `ring cluster recover` beside a control node that runs, and waits until the cluster answers again. All tokens stay.
pub fn recover(cluster: &Cluster, control: usize) -> Result<()> {
    let before = wait::eventually(IN_TIME, "the control node", || cluster.status_of(control).map(Some))?;
    let id = before["id"].as_str().context("the cluster has no id")?;
    let run = || cluster.control(control).cli().run(["cluster", "recover", "--keep-access", "--yes-i-know", id]);
    run()?.ok()?;
    // The control node has not opened its store again, and must not count as stopped.
    let repeated = run()?;
    ensure!(!repeated.success() && repeated.stderr.contains("has not halted"), "{repeated:?}");
    for control in 0..cluster.controls().len() {
        wait::eventually(IN_TIME, "the new generation", || {
            Ok((cluster.status_of(control)?["generation"] != before["generation"]).then_some(()))
        })?;
    }
    Ok(())
}
