//! Runs the PostgreSQL of Debian's packages in containers, and checks that it keeps each acknowledged transaction.
//!
//! Like common database images, the image declares its data folder as a `VOLUME` and creates a database if the folder is empty.

mod bank;
mod client;
mod connection;

use std::path::{Path, PathBuf};
use std::thread;

use anyhow::{Context, Result, anyhow};
use serde_json::{Value, json};

pub use bank::Bank;
pub use client::{Client, Server};

use crate::command::{command, run};
use crate::lab::{Docker, Lab};
use crate::work::NAMESPACE;

/// The image that [`load_image`] creates.
pub const IMAGE: &str = "ring-test/postgres:1";
/// The data folder in the container.
pub const DATA: &str = "/var/lib/postgresql/data";
const PORT: u16 = 5432;
/// The label with the name of the worker. A [`Client`] finds the containers by it, without asking ring.
const LABEL: &str = "database";

/// Returns true if PostgreSQL is installed. Otherwise, reports the test as skipped.
pub fn is_installed() -> bool {
    let installed = programs().is_some();
    if !installed {
        ring_guard::skip("PostgreSQL is missing (scripts/setup --tests installs it)");
    }
    installed
}

/// Creates [`IMAGE`] in all Docker daemons of a lab.
pub fn load_image(lab: &Lab) -> Result<()> {
    import_image(lab.hosts().iter().filter_map(|host| lab.docker_of(host.name())))
}

/// Creates [`IMAGE`] in these Docker daemons.
pub fn import_image<'a>(daemons: impl IntoIterator<Item = &'a Docker>) -> Result<()> {
    let archive = image_archive()?;
    let import = |docker: &Docker| docker.ok(["load", "--input", &archive]).map(drop);
    thread::scope(|scope| {
        let imports: Vec<_> = daemons.into_iter().map(|docker| scope.spawn(move || import(docker))).collect();
        imports.into_iter().try_for_each(|one| one.join().map_err(|_| anyhow!("the import of the image panicked"))?)
    })
}

/// The path of the image as an archive for `docker load`.
pub fn image_archive() -> Result<String> {
    let programs = programs().context("PostgreSQL is not installed")?;
    let mut script = command("bash", ["-euc", include_str!("postgres/image.sh"), "image"]);
    script.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../scripts/test-image")).arg(&programs);
    let config = json!({
        "Env": [format!("PATH=/bin:{}", programs.display()), format!("PGDATA={DATA}")],
        "Volumes": { DATA: {} }, "Entrypoint": ["entry"], "Cmd": ["postgres"],
    });
    script.arg(IMAGE).arg(config.to_string());
    run(script)?.ok().context("cannot create the files of the PostgreSQL image")
}

/// Returns a worker with one server and a readiness check. It mounts nothing, so its data is in the volume of the image.
pub fn worker(name: &str) -> Value {
    json!({
        "name": name,
        "namespace": NAMESPACE,
        "image": IMAGE,
        "config": { "image_pull_policy": "IfNotPresent" },
        "labels": { LABEL: name },
        "health_checks": [{
            "type": "tcp", "port": PORT, "interval": "500ms", "timeout": "5s", "on_failure": "alert",
            "readiness": true, "min_healthy_time": "0s",
        }],
    })
}

/// Returns a worker with its data in the named volume `volume`. See [`worker`].
pub fn worker_with_volume(name: &str, volume: &str) -> Value {
    let mut worker = worker(name);
    worker["volumes"] = json!([{ "type": "volume", "source": volume, "destination": DATA }]);
    worker
}

/// Returns the folder with the programs of PostgreSQL.
fn programs() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("initdb").is_file()).max()
}
