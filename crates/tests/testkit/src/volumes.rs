//! Finds the volumes, transfers and backups of a tested cluster. All names are in [`NAMESPACE`].

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::command::{command, run};
use crate::work::{IN_TIME, NAMESPACE};
use crate::{Cluster, RingCli, RingNode, s3, wait};

/// Mounts a named volume. The worker has no routes, so it stops without a delay.
pub fn with_volume(mut worker: Value, volume: &str, destination: &Path) -> Value {
    worker["volumes"] = json!([{ "type": "volume", "source": volume, "destination": destination }]);
    worker["update"] = json!({ "stop_delay": "0s" });
    worker
}

/// Runs restic on the repository of a volume, with the output of `ring backup key`.
pub fn restic(ring: &RingCli, volume: &str, arguments: &str) -> Result<String> {
    let key = ring.line(&format!("backup key {NAMESPACE}/{volume}"))?.ok()?;
    let mut shell = command("sh", ["-ec", &format!("{key}\nexec restic --no-cache --no-lock {arguments}")]);
    shell.env("AWS_ACCESS_KEY_ID", s3::ACCESS_KEY).env("AWS_SECRET_ACCESS_KEY", s3::SECRET_KEY);
    run(shell)?.ok()
}

impl RingNode {
    /// Returns the folder with one folder for each volume of the process runtime.
    pub fn volumes_dir(&self) -> PathBuf {
        self.data_dir().join("agent/volumes/.by-id")
    }

    /// Returns the folders in [`Self::volumes_dir`], including incomplete copies.
    pub fn stored_volumes(&self) -> BTreeSet<PathBuf> {
        fs::read_dir(self.volumes_dir())
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
            .filter(|path| path.is_dir())
            .collect()
    }
}

impl Cluster {
    /// Runs a command that must succeed. See [`RingCli::line`].
    pub fn ring(&self, line: &str) -> Result<String> {
        self.cli().line(line)?.ok()
    }

    /// Returns the agent and the id of a volume.
    pub fn volume(&self, name: &str) -> Result<(&RingNode, String)> {
        let all = self.cli().json(["volume", "list", "-n", NAMESPACE, "-o", "json"])?;
        let find = || {
            let volume = all.as_array()?.iter().find(|volume| volume["name"] == name)?;
            Some((self.agents().iter().find(|agent| volume["node"] == agent.name())?, volume["id"].as_str()?.to_owned()))
        };
        find().with_context(|| format!("no agent has the volume {name}: {all}"))
    }

    /// Returns the folder of a volume of the process runtime.
    pub fn volume_dir(&self, name: &str) -> Result<PathBuf> {
        self.volume(name).map(|(agent, id)| agent.volumes_dir().join(id))
    }

    /// Creates a volume of the process runtime with one file named `file`.
    pub fn import_file(&self, volume: &str, node: &str, content: &[u8]) -> Result<()> {
        let dir = tempfile::tempdir()?;
        fs::write(dir.path().join("file"), content)?;
        let path = dir.path().display();
        run(command("tar", [format!("-C{path}"), format!("-cf{path}/archive"), "file".into()]))?.ok()?;
        self.ring(&format!("volume import {NAMESPACE}/{volume} {path}/archive --node {node} --runtime process")).map(drop)
    }

    /// Returns the ids of the backups of a volume, oldest first.
    pub fn backups(&self, volume: &str) -> Result<Vec<String>> {
        let list = self.cli().line(&format!("backup list {NAMESPACE}/{volume} -o json"))?.json()?;
        let ids = list.as_array().and_then(|list| list.iter().map(|one| one["id"].as_str().map(str::to_owned)).collect());
        ids.with_context(|| format!("no list of backups: {list}"))
    }

    /// Waits until the newest transfer is in one of these phases, and returns it.
    pub fn wait_transfer(&self, phases: &[&str]) -> Result<Value> {
        let is_in = |transfer: &Value, phases: &[&str]| phases.iter().any(|phase| transfer["phase"] == *phase);
        let transfer = wait::eventually(2 * IN_TIME, &format!("a transfer in {phases:?}"), || {
            let transfer = self.get_any("/volumes/transfers")?.get(0).context("no transfer")?.clone();
            ensure!(is_in(&transfer, phases) || is_in(&transfer, &["succeeded", "failed"]), "{transfer}");
            Ok(Some(transfer))
        })?;
        ensure!(is_in(&transfer, phases), "the transfer has ended instead of entering {phases:?}: {transfer}");
        Ok(transfer)
    }
}
