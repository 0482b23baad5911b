//! Sends an image of an engine to the leader, which keeps a copy.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};

use futures::TryStreamExt as _;
use prost::Message as _;
use ring_proto::agent::v1::ImagePart;
use ring_proto::agent::v1::volume_stream::SendImage;
use ring_runtime::layer::LayerReader;
use serde_json::Value;
use tokio_util::io::{StreamReader, SyncIoBridge};

use super::job::Job;
use super::{Result, folder};

/// The limit of the image store for one part.
const PART_BYTES: u64 = 2 << 20;

/// A file of the export, as zstd frames in a temporary file. Its digest is known only after its last byte.
struct Spooled {
    digest: String,
    size: u64,
    frames: File,
    lengths: Vec<usize>,
    /// The content, if it is JSON.
    json: Option<Value>,
}

/// Engines name and order the files of an export differently, so only their content decides.
pub(super) fn send(job: &Job, request: &SendImage) -> Result<()> {
    let runtime = folder::usable_runtime(&job.context, request.runtime.parse()?)?;
    let store = runtime.images().ok_or("its runtime cannot export images")?;
    let image = job.wait(store.find_image(&request.reference))??.ok_or("its engine no longer has the image")?;
    let export = StreamReader::new(job.wait(store.export_image(&image))??.map_err(io::Error::other));
    let mut archive = tar::Archive::new(SyncIoBridge::new_with_handle(export, job.tokio.clone()));
    let is_known = |name: &str| request.known.iter().any(|digest| name.contains(digest.trim_start_matches("sha256:")));
    let mut config = None;
    for entry in archive.entries()? {
        let entry = entry?;
        // The config has no name of its own, so each small file is read.
        if !entry.header().entry_type().is_file() || (entry.size() > PART_BYTES && is_known(&entry.path()?.to_string_lossy())) {
            continue;
        }
        let file = spool(job, entry)?;
        match &file.json {
            // An attestation looks like an image for the platform `unknown`.
            Some(json) if json["rootfs"].is_object() && json["os"] != "unknown" => config = Some(file),
            None if !is_known(&file.digest) => send_file(job, file)?,
            _ => {}
        }
    }
    send_file(job, config.ok_or("the export of its engine has no image config")?)
}

fn spool(job: &Job, entry: impl Read) -> Result<Spooled> {
    let mut layer = LayerReader::new(BufReader::with_capacity(1 << 16, entry))?;
    let frames = tempfile::tempfile_in(&job.context.volumes.data_dir)?;
    let mut file = Spooled { digest: String::new(), size: 0, frames, lengths: Vec::new(), json: None };
    let mut part = Vec::new();
    while layer.by_ref().take(PART_BYTES).read_to_end(&mut part)? > 0 {
        file.json = serde_json::from_slice(&part).ok().filter(|_| file.size == 0);
        let frame = zstd::bulk::compress(&part, zstd::DEFAULT_COMPRESSION_LEVEL)?;
        file.frames.write_all(&frame)?;
        file.lengths.push(frame.len());
        file.size += part.len() as u64;
        part.clear();
    }
    file.digest = layer.finish()?;
    Ok(file)
}

fn send_file(mut job: &Job, mut file: Spooled) -> Result<()> {
    file.frames.rewind()?;
    for (length, offset) in file.lengths.into_iter().zip((0..).map(|number| number * PART_BYTES)) {
        let mut frame = vec![0; length];
        file.frames.read_exact(&mut frame)?;
        let part = ImagePart { digest: file.digest.clone(), blob_size: file.size, offset, frame };
        job.write_all(&part.encode_length_delimited_to_vec())?;
    }
    Ok(())
}
