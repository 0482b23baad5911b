//! Takes one folder through import, move, backup, restore and export. GNU tar and restic are the independent readers.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ring_testkit::lab::has_programs;
use ring_testkit::volumes::{restic, with_volume};
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::json;

use super::tree;

const TAR: &str = "tar --xattrs --numeric-owner";

/// The worker and its volume have the name of the runtime.
struct Case<'a> {
    lab: &'a Lab,
    cluster: &'a Cluster,
    runtime: &'a str,
}

#[test]
fn files_keep_all_properties_in_each_transfer_and_runtime() {
    if !has_programs(&["restic"]) {
        return;
    }
    let Some(lab) = Lab::builder("fidelity").hosts(["c1"]).docker_hosts(["a1", "a2"]).with_podman().start_or_skip() else {
        return;
    };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1", "a2"]).unwrap();
    tree::create(&lab.dir().join("original")).unwrap();
    // The cut is at the end of a block, where a careless reader sees the end of the archive.
    let script = format!("mkdir target; {TAR} --sparse --format posix -C original -cf full.tar .; head -c 1M full.tar >cut.tar");
    tree::shell(lab.dir(), &script).unwrap();
    cluster.ring(&format!("backup target create folder --path {}/target", lab.dir().display())).unwrap();
    let failures = ["process", "docker", "podman"].into_iter().filter_map(|runtime| {
        let case = Case { lab: &lab, cluster: &cluster, runtime };
        let result = case.import_truncated().and_then(|()| case.transfer()).and_then(|()| case.read_without_ring());
        result.err().map(|error| format!("{runtime}: {error:?}"))
    });
    let failures: Vec<String> = failures.collect();
    assert!(failures.is_empty(), "{}\n{}", failures.join("\n"), cluster.log_tails());
}

impl Case<'_> {
    fn import_truncated(&self) -> Result<()> {
        let refused = self.cluster.cli().line(&self.import("cut.tar"))?;
        ensure!(refused.error()?.contains("archive") && refused.code == Some(5), "{refused:?}");
        ensure!(self.cluster.cli().line(&format!("volume inspect test/{}", self.runtime))?.code == Some(4));
        wait::until(IN_TIME, "the deletion of the incomplete volume", || {
            !fs::read_dir(self.storage("a1")).into_iter().flatten().flatten().any(|entry| entry.path().is_dir())
        })
    }

    fn transfer(&self) -> Result<()> {
        let &Self { lab, cluster, runtime } = self;
        cluster.ring(&self.import("full.tar"))?;
        let kind = if runtime == "process" { Runtime::Process } else { Runtime::Docker };
        let mut worker =
            with_volume(worker(runtime, kind, "trap exit TERM; sleep 100000 & wait"), runtime, &lab.dir().join("mount"));
        worker["runtime"] = runtime.into();
        worker["volumes"][0]["backup"] = json!({ "target": "folder", "mode": "pause" });
        cluster.apply_one(worker)?;
        self.check("a1").context("import")?;
        let transfers = self.cluster.get_any("/volumes/transfers")?;
        let is_import = |one: &&serde_json::Value| one["kind"] == "import" && one["phase"] == "succeeded";
        let mut imports = transfers.as_array().into_iter().flatten().filter(is_import).peekable();
        ensure!(imports.peek().is_some() && imports.all(|one| one["bytes"].as_u64() > Some(0)), "{transfers}");
        cluster.ring(&format!("volume move test/{runtime} a2"))?;
        self.check("a2").context("move")?;
        cluster.ring(&format!("backup create test/{runtime}"))?;
        self.exec("echo later >text")?;
        cluster.ring(&format!("volume restore test/{runtime}"))?;
        self.check("a2").context("restore")?;
        let restore = cluster.wait_transfer(&["succeeded"])?;
        let kept = self.folder(restore["kept_as"].as_str().context("the former data has no name")?, "a2")?;
        ensure!(fs::read_to_string(kept.join("text"))? == "later\n");
        Ok(())
    }

    fn read_without_ring(&self) -> Result<()> {
        let (runtime, original) = (self.runtime, self.lab.dir().join("original"));
        let [exported, restored] = ["exported", "restored"].map(|name| self.lab.dir().join(format!("{runtime}-{name}")));
        self.cluster.ring(&format!("volume export test/{runtime} {}.tgz", exported.display()))?;
        tree::shell(&exported, &format!("{TAR} -xzpf {}.tgz", exported.display()))?;
        tree::compare(&original, &exported).context("export")?;
        restic(self.cluster.cli(), runtime, "check --read-data")?;
        restic(self.cluster.cli(), runtime, &format!("restore latest --target {}", restored.display()))?;
        // restic 0.14 fills holes.
        tree::compare_entries(&original, &restored.join("data")).context("restic restore")
    }

    fn import(&self, file: &str) -> String {
        format!("volume import test/{0} {1}/{file} --node a1 --runtime {0}", self.runtime, self.lab.dir().display())
    }

    /// An engine can change a volume at its first mount, so the comparison follows the start of the instance.
    fn check(&self, node: &str) -> Result<()> {
        let text = wait::eventually(IN_TIME, "a running instance", || self.exec("cat text").map(Some))?;
        ensure!(text == "original");
        tree::compare(&self.lab.dir().join("original"), &self.folder(self.runtime, node)?)
    }

    fn exec(&self, script: &str) -> Result<String> {
        let script = format!("cd {}/mount && {script}", self.lab.dir().display());
        self.cluster.cli().ok(["deployment", "exec", &format!("test/{}", self.runtime), "--", "sh", "-c", &script])
    }

    fn folder(&self, volume: &str, node: &str) -> Result<PathBuf> {
        let (agent, id) = self.cluster.volume(volume)?;
        ensure!(agent.name() == node);
        Ok(self.storage(node).join(if self.runtime == "process" { id } else { format!("ring_{id}/_data") }))
    }

    fn storage(&self, node: &str) -> PathBuf {
        self.lab.host(node).dir().join(match self.runtime {
            "docker" => "docker/data/volumes",
            "podman" => "podman/root/volumes",
            _ => "data/agent/volumes/.by-id",
        })
    }
}
