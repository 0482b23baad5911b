//! Tests of the blob files of one control node.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_image_store::{BlobKey, BlobOptions, Disk, Error, Origin, Part, Result};
use ring_store::Cipher;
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

/// The parts between these borders of `DATA`, as format 6 has stored them.
fn format_6(borders: &[usize]) -> Vec<u8> {
    let mut file = Vec::new();
    for &[start, end] in borders.array_windows() {
        let Part { blob_size, offset, frame } = part(DATA, start, end);
        let fields = [0x28_184D_2A50, blob_size, (end - start) as u64, frame.len() as u64, crc32fast::hash(&frame).into()];
        let fields = fields.map(u64::to_le_bytes).concat();
        let checksum = crc32fast::hash(&[key(DATA).digest().as_bytes(), &offset.to_le_bytes(), &fields].concat());
        file.extend([fields, u64::from(checksum).to_le_bytes().to_vec(), frame].concat());
    }
    file
}

/// zstd leaves so short a text as it is.
fn shows_data(path: &Path) -> bool {
    fs::read(path).unwrap().windows(5).any(|bytes| bytes == b"layer")
}

impl Host {
    fn with_file(extension: &str, content: &[u8], min_free: u64) -> Self {
        let host = Self::new();
        fs::create_dir_all(host.dir.path().join("blobs/shop")).unwrap();
        fs::write(host.path(DATA, extension), content).unwrap();
        Self::open(host.dir, min_free)
    }

    fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap(), 0)
    }

    /// The quota has room for two small blobs.
    fn open(dir: TempDir, min_free: u64) -> Self {
        let options = BlobOptions { quota: 8192, min_free, ..BlobOptions::default() };
        let disk = Disk::open(dir.path(), Cipher::new(&[7; 32]), options).unwrap();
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
    assert!(!shows_data(&host.path(DATA, "blob")));
}

#[test]
fn a_blob_of_format_6_is_readable_before_during_and_after_its_encryption() {
    let host = Host::with_file("blob", &format_6(&[0, 10, DATA.len()]), 0);
    let leftover = host.dir.path().join("blobs/.encrypting");
    fs::write(&leftover, "from a crash").unwrap();
    assert!(shows_data(&host.path(DATA, "blob")));
    assert_eq!(host.read(0).unwrap(), DATA);
    let reader = host.disk.read(&key(DATA), 0).unwrap();

    assert_eq!(host.disk.keys(), [key(DATA)]);
    host.disk.encrypt(&key(DATA)).unwrap();
    assert!(!shows_data(&host.path(DATA, "blob")) && !leftover.exists());
    assert_eq!(reader.map(|part| part.unwrap().1).collect::<Vec<_>>(), [10, 21]);
    assert_eq!(host.read(0).unwrap(), DATA);
    assert_eq!(Host::open(host.dir, 0).read(0).unwrap(), DATA);
}

#[test]
fn an_upload_of_format_6_continues_before_or_after_its_encryption() {
    for continues_first in [true, false] {
        let host = Host::with_file("part", &format_6(&[0, 10]), 0);
        if continues_first {
            assert_eq!(host.send(10, 20), 20);
        }
        host.disk.encrypt(&key(DATA)).unwrap();
        host.send(10, DATA.len());
        assert!(!shows_data(&host.path(DATA, "blob")));
        assert_eq!(host.read(0).unwrap(), DATA);
    }
}

#[test]
fn the_encryption_waits_for_space_and_hides_no_damage() {
    let mut file = format_6(&[0, 10, DATA.len()]);
    let full = Host::with_file("blob", &file, u64::MAX);
    assert!(matches!(full.disk.encrypt(&key(DATA)), Err(Error::NoSpace(_))));
    assert_eq!(full.read(0).unwrap(), DATA);

    *file.last_mut().unwrap() ^= 1;
    let damaged = Host::with_file("blob", &file, 0);
    damaged.disk.encrypt(&key(DATA)).unwrap();
    assert_eq!((damaged.has(DATA), damaged.disk.damaged_count()), (false, 1));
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
