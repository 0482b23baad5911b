//! Tests images that a workstation pushes to the control nodes.

mod early_fetch;
mod local_tags;
mod losses;
mod relay;
mod uploads;

use anyhow::ensure;
use ring_testkit::lab::IMAGE;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::Workstation;
use ring_testkit::{Outcome, RingCli, wait};
use serde_json::Value;

const MIB: usize = 1 << 20;

/// The image `NAME:1` of the workstation. Its last layer has random bytes, and its command prints their checksum.
struct Built {
    name: &'static str,
    digest: String,
    layer: String,
    checksum: String,
}

impl Built {
    fn new(laptop: &Workstation, name: &'static str, bytes: usize) -> Self {
        let folder = laptop.folder(name).unwrap();
        std::fs::write(folder.join("Dockerfile"), format!("FROM {IMAGE}\nCOPY content /\nCMD md5sum content\n")).unwrap();
        let shell = |script: String| laptop.shell(&folder, &script).unwrap().ok().unwrap();
        let checksum = shell(format!("head -c {bytes} /dev/urandom >content; md5sum content"));
        let digest = shell(format!("docker build -qt {name}:1 ."));
        let layer = shell(format!("docker image inspect --format '{{{{index .RootFS.Layers 1}}}}' {name}:1"));
        Self { name, digest, layer, checksum }
    }

    fn push(&self, ring: &RingCli, namespace: &str) -> Outcome {
        ring.line(&format!("image push {}:1 -n {namespace}", self.name)).unwrap()
    }

    fn assert_runs(&self, ring: &RingCli) {
        assert_eq!(ring.line(&format!("run --rm -n shop ring.internal/{}:1", self.name)).unwrap().ok().unwrap(), self.checksum);
    }

    /// Returns the row of the image in the namespace `shop`.
    fn listed(&self, ring: &RingCli) -> Option<Value> {
        let all = ring.json(["image", "list", "-o", "json"]).unwrap();
        all.as_array().unwrap().iter().find(|one| one["namespace"] == "shop" && one["name"] == self.name).cloned()
    }

    fn wait_copies(&self, ring: &RingCli, copies: usize) {
        wait::eventually(2 * IN_TIME, &format!("{copies} copies of {}", self.name), || {
            let row = self.listed(ring).unwrap();
            ensure!(row["copies"] == copies && row["missing"] == (copies == 0), "{row}");
            Ok(Some(()))
        })
        .unwrap();
    }
}
