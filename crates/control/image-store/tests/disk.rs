//! Tests of the blob files of one control node.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_image_store::{BlobKey, BlobOptions, Disk, Error, Origin, Part, Result};
use ring_types::Name;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

const DATA: &[u8] = b"the layer of an image, in parts";

struct Host {
    dir: TempDir,
    disk: Arc<Disk>,
}

fn key(data: &[u8]) -> BlobKey {
    BlobKey::new(&Name::new("shop").unwrap(), &format!("sha256:{}", hex::encode(Sha256::digest(data)))).unwrap()
}

fn part(data: &[u8], start: usize, end: usize) -> Part {
    Part { blob_size: data.len() as u64, offset: start as u64, frame: zstd::bulk::compress(&data[start..end], 1).unwrap() }
}

impl Host {
    fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap(), 0)
    }

    /// The quota has room for two small blobs.
    fn open(dir: TempDir, min_free: u64) -> Self {
        let disk = Disk::open(dir.path(), BlobOptions { quota: 8192, min_free, ..BlobOptions::default() }).unwrap();
        Self { dir, disk: Arc::new(disk) }
    }

    fn send(&self, start: usize, end: usize) -> u64 {
        self.disk.append(&key(DATA), &part(DATA, start, end), Origin::Client).unwrap().offset
    }

    fn store(&self, data: &[u8]) -> Result<()> {
        self.disk.append(&key(data), &part(data, 0, data.len()), Origin::Client).map(drop)
    }

    fn has(&self, data: &[u8]) -> bool {
        self.disk.progress(&key(data)).unwrap().is_complete()
    }

    fn read(&self, offset: u64) -> Result<Vec<u8>> {
        let unpack = |(part, size): (Part, u32)| zstd::bulk::decompress(&part.frame, size as usize).unwrap();
        Ok(self.disk.read(&key(DATA), offset)?.map(|part| part.map(unpack)).collect::<Result<Vec<_>>>()?.concat())
    }

    fn path(&self, data: &[u8], extension: &str) -> PathBuf {
        self.dir.path().join("blobs/shop").join(hex::encode(Sha256::digest(data))).with_extension(extension)
    }
}

#[test]
fn repeated_overlapping_and_early_parts_give_the_same_blob() {
    let host = Host::new();
    assert_eq!([(0, 10), (0, 10), (20, 25), (5, 20)].map(|(start, end)| host.send(start, end)), [10, 10, 10, 20]);
    assert!(!host.has(DATA));
    host.send(20, DATA.len());
    for offset in 0..=DATA.len() {
        assert_eq!(host.read(offset as u64).unwrap(), DATA[offset..]);
    }
    assert_eq!(zstd::decode_all(fs::File::open(host.path(DATA, "blob")).unwrap()).unwrap(), DATA);
}

#[test]
fn an_upload_continues_after_a_crash_at_any_byte() {
    let mut host = Host::new();
    host.send(0, 10);
    let first = fs::read(host.path(DATA, "part")).unwrap().len();
    host.send(10, DATA.len());
    let file = fs::read(host.path(DATA, "blob")).unwrap();
    for written in 0..=file.len() {
        fs::remove_file(host.path(DATA, "blob")).unwrap();
        fs::write(host.path(DATA, "part"), &file[..written]).unwrap();
        host = Host::open(host.dir, 0);
        let offset = host.disk.progress(&key(DATA)).unwrap().offset;
        assert_eq!(offset, if written < first { 0 } else { 10 });
        host.send(offset as usize, DATA.len());
        assert_eq!(host.read(0).unwrap(), DATA);
    }
}

#[test]
fn no_damaged_byte_is_served_and_an_upload_repairs_the_blob() {
    let mut host = Host::new();
    host.store(b"other").unwrap();
    host.send(0, 10);
    host.send(10, DATA.len());
    let file = fs::read(host.path(DATA, "blob")).unwrap();
    let changes = (0..file.len()).flat_map(|at| [[&file[..at], &[!file[at]], &file[at + 1..]].concat(), file[..at].to_vec()]);
    for damaged in changes.chain([fs::read(host.path(b"other", "blob")).unwrap()]) {
        fs::write(host.path(DATA, "blob"), damaged).unwrap();
        host = Host::open(host.dir, 0);
        assert!(matches!(host.read(0), Err(Error::Missing(_))));
        assert_eq!((host.has(DATA), host.disk.damaged_count(), host.disk.used_bytes()), (false, 1, 4096));
    }
    host.store(DATA).unwrap();
    assert_eq!(host.read(0).unwrap(), DATA);
}

#[test]
fn invalid_parts_store_nothing() {
    let (host, valid) = (Host::new(), part(DATA, 0, DATA.len()));
    for (part, cause) in [
        (part(b"other", 0, 5), "does not have the digest"),
        (part(&vec![0; Part::MAX_BYTES + 1], 0, Part::MAX_BYTES + 1), "one zstd frame"),
        (part(DATA, 0, 0), "one zstd frame"),
        (Part { frame: DATA.to_vec(), ..valid }, "one zstd frame"),
        (Part { frame: valid.frame.repeat(2), ..valid }, "one zstd frame"),
        (Part { offset: u64::MAX, ..valid.clone() }, "ends after the size"),
        (Part { blob_size: u64::MAX, ..valid }, "split the layer"),
    ] {
        let error = host.disk.append(&key(DATA), &part, Origin::Client).unwrap_err();
        assert!(error.to_string().contains(cause) && host.disk.used_bytes() == 0, "{error}");
    }
}

#[test]
fn the_quota_and_the_reserve_reject_a_part() {
    let host = Host::new();
    host.store(b"a").and_then(|()| host.store(b"b")).unwrap();
    let host = Host::open(host.dir, 0);
    assert!(host.store(b"c").unwrap_err().to_string().contains("quota of 8Ki"));
    assert!(Host::open(tempfile::tempdir().unwrap(), u64::MAX).store(b"c").unwrap_err().to_string().contains("min_free"));
}

#[test]
fn a_sweep_with_a_state_from_before_a_commit_keeps_its_blobs() {
    let (host, none) = (Host::new(), BTreeSet::new());
    host.store(DATA).unwrap();
    host.disk.hold(1, vec![key(DATA)]);
    host.disk.abandon(&Name::new("shop").unwrap());
    let before_commit = Instant::now();
    host.disk.sweep(&none, before_commit);
    host.disk.release(1, &[key(DATA)]);
    let later = Instant::now() + Duration::from_secs(1);
    host.disk.sweep(&[key(DATA)].into(), later);
    host.disk.sweep(&none, before_commit);
    assert!(host.has(DATA));
    host.disk.hold(1, vec![key(DATA)]);
    host.disk.sweep(&none, later);
    assert!(!host.path(DATA, "blob").exists() && host.disk.used_bytes() == 0, "a late hold must not count");
}

#[test]
fn a_blob_without_an_image_stays_for_a_day_unless_space_is_short() {
    for (minutes, is_short, stays) in [(1, true, true), (11, true, false), (23 * 60, false, true), (25 * 60, false, false)] {
        let host = Host::new();
        host.store(DATA).unwrap();
        fs::write(host.path(DATA, "tar"), "foreign").unwrap();
        let (host, now) = (Host::open(host.dir, 0), Instant::now() + Duration::from_mins(minutes));
        if is_short {
            host.disk.abandon_idle(now);
        }
        host.disk.sweep(&BTreeSet::new(), now);
        assert_eq!((host.has(DATA), host.path(DATA, "tar").exists()), (stays, true), "after {minutes} minutes");
    }
}
