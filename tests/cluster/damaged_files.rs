//! Tests damaged files of a stopped control node. It must report the damage, or start with the correct state.

use std::fs;
use std::path::{Path, PathBuf};

use ring_testkit::flags::{self, Role};
use ring_testkit::work::{IN_TIME, new_key};
use ring_testkit::{Cluster, RingNode, report, wait};
use serde_json::json;

/// The number of positions in each file that the test damages.
const POSITIONS: u64 = 3;

/// Removes all files in the data directory of a node.
fn clear_data_dir(node: &RingNode) {
    fs::remove_dir_all(node.data_dir()).unwrap();
    fs::create_dir(node.data_dir()).unwrap();
}

/// Copies a directory, and overwrites existing files.
fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn restore_data(node: &RingNode, whole: &Path) {
    clear_data_dir(node);
    copy_dir(whole, node.data_dir());
}

/// Writes until all kinds of files contain data, and stops all control nodes. Copies the data of the last one to `kept`.
fn prepare_data(cluster: &Cluster, kept: &Path) {
    let node = cluster.control(2);
    for n in 0..60 {
        let body = json!({ "namespace": "test", "name": format!("c{n}"), "data": { "k": format!("{n:02000}") } });
        let answer = cluster.post(n % 3, "/configs", &body, &new_key()).unwrap();
        assert!(answer.status < 300, "{}", answer.body);
        if n == 30 {
            // At each start, the database moves the entries of its log to tables.
            node.stop().unwrap();
            node.start().unwrap();
            node.wait_ready().unwrap();
        }
    }
    cluster.wait_same_state().unwrap();
    for node in cluster.controls() {
        node.stop().unwrap();
    }
    copy_dir(node.data_dir(), kept);
}

/// Returns all files with `kind` in their names, the largest first.
fn files(dir: &Path, kind: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, kind));
        } else if path.file_name().is_some_and(|name| name.to_string_lossy().contains(kind)) {
            found.push(path);
        }
    }
    found.sort_by_key(|path| std::cmp::Reverse(path.metadata().unwrap().len()));
    found
}

/// Starts only the last control node, and stops it again. Returns the revision and the digest of its state, or its log if it has
/// rejected its data.
fn start_alone(cluster: &Cluster, what: &str) -> Result<(u64, String), String> {
    let node = cluster.control(2);
    node.start().unwrap();
    let came_up = wait::eventually(IN_TIME, what, || {
        if let Some(status) = node.exited()? {
            return Ok(Some(Err(status)));
        }
        Ok(cluster.status_of(2).ok().map(Ok))
    });
    match came_up.unwrap_or_else(|error| panic!("{what}: {error:#}\n{}", node.tail())) {
        Err(status) => {
            let said = node.tail();
            assert!(!status.success() && status.code().is_some(), "{what}: the node stopped with {status}\n{said}");
            let advice = said.contains("is damaged") && said.contains("join it again");
            assert!(advice || said.contains("belongs to member"), "{what}: the error must name problem and next step: {said}");
            Err(said)
        }
        Ok(status) => {
            let (revision, digest) = flags::digest_in(&status).unwrap();
            let served = (revision, digest.to_owned());
            node.kill9().unwrap();
            Ok(served)
        }
    }
}

/// Damages files of one kind at several positions. Returns how often the control node rejected its data, and the number of tests.
fn damage_files(cluster: &Cluster, whole: &Path, had: &(u64, String), (kind, most): (&str, usize)) -> (usize, usize) {
    let node = cluster.control(2);
    let (mut refused, mut tried) = (0, 0);
    for file in files(&whole.join("store"), kind).into_iter().take(most) {
        let (length, inside) = (file.metadata().unwrap().len(), file.strip_prefix(whole).unwrap());
        let places = (0..POSITIONS).map(|n| length * (2 * n + 1) / (2 * POSITIONS));
        for (place, cut) in places.flat_map(|place| [(place, false), (place, true)]) {
            restore_data(node, whole);
            let mut bytes = fs::read(&file).unwrap();
            if cut {
                bytes.truncate(place as usize);
            } else {
                bytes[place as usize] ^= 0x10;
            }
            fs::write(node.data_dir().join(inside), bytes).unwrap();
            let how = if cut { "truncated at" } else { "flipped bit in" };
            let what = format!("{} of {length} bytes, {how} byte {place}", inside.display());
            tried += 1;
            match start_alone(cluster, &what) {
                Err(_) => refused += 1,
                Ok(served) => assert_eq!(served, *had, "{what}: the node serves other data\n{}", node.tail()),
            }
        }
    }
    (refused, tried)
}

#[test]
fn damaged_data_is_refused_or_harmless_and_never_served() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let kept = tempfile::tempdir().unwrap();
    let whole = kept.path().join("whole");
    prepare_data(&cluster, &whole);
    let node = cluster.control(2);
    let had = start_alone(&cluster, "undamaged").unwrap();
    let mut told = Vec::new();
    for kind in [(".log", 1), (".sst", 3), ("MANIFEST", 1), ("CURRENT", 1), ("identity", 1)] {
        let (refused, tried) = damage_files(&cluster, &whole, &had, kind);
        told.push(format!("{}: {refused} of {tried} rejected", kind.0));
        assert!(refused > 0, "{}: the node detected none of {tried} damages", kind.0);
    }
    report::line(&format!("damaged files of a control node: {}; all others had no effect", told.join(", ")));

    // The control node joins again as a new member, without its old data.
    clear_data_dir(node);
    for other in [0, 1] {
        cluster.control(other).start().unwrap();
    }
    cluster.control(0).wait_ready().unwrap();
    cluster.cli_to(0).ok(["cluster", "remove", node.name()]).unwrap();
    let members = [0, 1].map(|index| cluster.control(index).cluster_address());
    node.join(&members, &cluster.join_token(Role::Control).unwrap()).unwrap();
    node.wait_ready().unwrap();
    cluster.wait_voters().unwrap();
    cluster.wait_same_state().unwrap();
}

#[test]
fn a_voter_never_starts_with_an_empty_store() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let node = cluster.control(2);
    node.stop().unwrap();
    for name in ["store/db", "store"] {
        let (path, kept) = (node.data_dir().join(name), node.data_dir().join("kept"));
        fs::rename(&path, &kept).unwrap();
        assert!(start_alone(&cluster, name).unwrap_err().contains("is missing"));
        fs::create_dir(&path).unwrap();
        assert!(start_alone(&cluster, name).unwrap_err().contains("is missing"));
        fs::rename(&kept, &path).unwrap();
    }
    node.start().unwrap();
    cluster.wait_same_state().unwrap();
}
