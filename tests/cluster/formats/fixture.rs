//! Finds and unpacks the archives in `tests/formats`.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_testkit::command::{command, run};
use ring_testkit::{cleanup, report, wait};
use serde_json::Value;
use tempfile::TempDir;

/// The longest wait for another run of the tests that uses the same fixture.
const LOCK_DEADLINE: Duration = Duration::from_mins(5);

/// The file `FORMAT-CASE.tar.gz`.
pub(super) struct Archive {
    pub(super) format: u64,
    pub(super) case: String,
    pub(super) path: PathBuf,
}

/// Returns all archives, with the newest format first.
pub(super) fn archives() -> Vec<Archive> {
    let mut found = Vec::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("formats")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        let Some(stem) = name.strip_suffix(".tar.gz") else { continue };
        let (format, case) = stem.split_once('-').unwrap();
        found.push(Archive { format: format.parse().unwrap(), case: case.to_owned(), path: path.clone() });
    }
    found.sort_by_key(|archive| std::cmp::Reverse(archive.format));
    found
}

/// An unpacked archive. Dropping it ends all processes that use its files.
pub(super) struct Fixture {
    pub(super) format: u64,
    /// The content of `fixture.json`.
    pub(super) shown: Value,
    dir: TempDir,
    /// The data contains the ports of its control nodes. This listener keeps other runs of the tests away from them.
    _lock: TcpListener,
}

impl Fixture {
    pub(super) fn unpack(archive: &Archive) -> Self {
        let dir = tempfile::Builder::new().prefix("ring-format-").tempdir().unwrap();
        let mut tar = command("tar", ["--extract", "--gzip", "--no-same-owner", "--same-permissions", "--file"]);
        tar.arg(&archive.path).current_dir(dir.path());
        run(tar).unwrap().ok().unwrap();
        let shown: Value = serde_json::from_slice(&fs::read(dir.path().join("fixture.json")).unwrap()).unwrap();
        assert_eq!(shown["format"], archive.format);
        let address = (Ipv4Addr::LOCALHOST, port(&shown["lock_port"]));
        let lock = wait::eventually(LOCK_DEADLINE, "the ports of the fixture", || Ok(Some(TcpListener::bind(address)?)));
        Self { format: archive.format, shown, dir, _lock: lock.unwrap() }
    }

    pub(super) fn path(&self, relative: &str) -> PathBuf {
        self.dir.path().join(relative)
    }

    /// Returns a text of `fixture.json`.
    pub(super) fn text(&self, key: &str) -> &str {
        self.shown[key].as_str().unwrap()
    }

    /// Returns a list of `fixture.json`, which must not be empty.
    pub(super) fn items(&self, key: &str) -> &[Value] {
        let items = self.shown[key].as_array().unwrap();
        assert!(!items.is_empty(), "the fixture has no {key}");
        items
    }

    /// Returns each `KIND` for which the fixture has the output of `ring KIND list`.
    pub(super) fn listed_kinds(&self) -> Vec<&str> {
        self.shown["lists"].as_object().unwrap().keys().map(String::as_str).collect()
    }
}

pub(super) fn port(number: &Value) -> u16 {
    number.as_u64().unwrap().try_into().unwrap()
}

impl Drop for Fixture {
    fn drop(&mut self) {
        if let Err(error) = cleanup::kill_all(|pid| cleanup::uses(pid, self.dir.path())) {
            report::line(&format!("cannot stop the workloads of a fixture: {error:#}"));
        }
        if std::thread::panicking() {
            self.dir.disable_cleanup(true);
            report::line(&format!("data and logs of the failed fixture: {}", self.dir.path().display()));
        }
    }
}
