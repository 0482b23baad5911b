//! Exports, imports and both ends of a move.

use std::io::{self, Read as _};
use std::path::Path;

use ring_folder_copy::{Receiver, Sender};
use ring_proto::agent::v1::{NewData, VolumeData};
use ring_runtime::StoredVolume;
use ring_types::{FINAL_PASS, LIVE_PASS, RuntimeKind, VolumeNote};

use super::job::Job;
use super::pipe::Input;
use super::{INCOMPLETE, Result, folder, marks};
use crate::short_id::short_id;

pub(super) fn export(job: &Job, volume: &StoredVolume) -> Result<()> {
    let (runtime, folder) = job.wait(folder::find(&job.context, volume))??;
    note_size(job, runtime.kind(), &folder.path)?;
    let exported = ring_folder_copy::export(&folder.path, job)?;
    job.note(&VolumeNote::Exported { changed: exported.changed })
}

pub(super) fn import(job: &Job, volume: &StoredVolume, data: &NewData, mut input: Input) -> Result<()> {
    ring_folder_copy::import(&folder::create(job, volume, data)?, &mut input)?;
    // The client can still fail after the end of the archive, for example at the checksum of gzip.
    io::copy(&mut input, &mut io::sink())?;
    Ok(())
}

pub(super) fn send(job: &Job, (volume, data): (&StoredVolume, &VolumeData), input: Input) -> Result<()> {
    let (runtime, folder) = job.wait(folder::find(&job.context, volume))??;
    if folder.is_external {
        return Err("the volume is in external_volumes of the node: export it, and import it under another name".into());
    }
    marks::check_current(&folder.path, data)?;
    let mut sender = Sender::new(&folder.path)?;
    note_size(job, runtime.kind(), &folder.path)?;
    for request in input.bytes() {
        match request? {
            LIVE_PASS => sender.pass(job, false)?,
            FINAL_PASS => {
                job.settle(async || check_no_writer(job, volume, runtime.kind()))?;
                sender.pass(job, true)?;
                return Ok(());
            }
            _ => return Err(INCOMPLETE.into()),
        };
    }
    Err("the move ended before its last pass: start it again".into())
}

pub(super) fn receive(job: &Job, volume: &StoredVolume, data: &NewData, mut input: Input) -> Result<()> {
    let mut receiver = Receiver::new(&folder::create(job, volume, data)?)?;
    loop {
        let is_final = receiver.pass(&mut input)?;
        job.note(&VolumeNote::Applied)?;
        if is_final {
            return Ok(());
        }
    }
}

fn check_no_writer(job: &Job, volume: &StoredVolume, runtime: RuntimeKind) -> Result<()> {
    let Some(writer) = job.instances.writers_of(volume, runtime)?.pop_first() else { return Ok(()) };
    Err(format!("instance {} may still write: try again after its stop", short_id(writer)).into())
}

fn note_size(job: &Job, runtime: RuntimeKind, dir: &Path) -> Result<()> {
    let size = ring_folder_copy::measure(dir)?;
    job.note(&VolumeNote::Size { runtime, bytes: size.bytes, disk: size.disk })
}
