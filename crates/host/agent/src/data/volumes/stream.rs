//! Starts the work that a volume stream requests.

use std::sync::Arc;

use ring_proto::agent::v1::VolumeStream;
use ring_proto::agent::v1::volume_stream::Work;
use ring_runtime::{ExecSession, RuntimeError, StoredVolume};

use super::job::Job;
use super::pipe::Input;
use super::{INCOMPLETE, Result, backup, copy, fetch, image, job, key, stored};
use crate::context::Context;
use crate::instance::instances::Instances;

/// Starts the work. Dropping the session cancels it.
pub(crate) fn open(context: Arc<Context>, instances: Arc<Instances>, request: VolumeStream) -> Result<ExecSession, RuntimeError> {
    let has_progress = matches!(request.work, Some(Work::Backup(_) | Work::Restore(_)));
    Job::start(context, instances, has_progress.then_some(job::PROGRESS_INTERVAL), |job, input| run(job, input, request))
}

pub(super) fn run(job: &Job, input: Input, request: VolumeStream) -> Result<()> {
    let (mut lock, data) = (None, &request.volume.unwrap_or_default());
    let mut volume = || -> Result<StoredVolume> {
        let volume = stored(data)?;
        lock = Some(job.wait(job.context.volumes.storage.get(key(&volume)).read_owned())?);
        Ok(volume)
    };
    match request.work.ok_or(INCOMPLETE)? {
        Work::Export(_) => copy::export(job, &volume()?),
        Work::Import(data) => copy::import(job, &volume()?, &data, input),
        Work::Send(_) => copy::send(job, (&volume()?, data), input),
        Work::Receive(data) => copy::receive(job, &volume()?, &data, input),
        Work::Backup(backup) => backup::create(job, (&volume()?, data), backup, input),
        Work::Restore(restore) => backup::restore(job, &volume()?, restore),
        Work::List(repository) => backup::list(job, &repository),
        Work::Forget(forget) => backup::forget(job, forget),
        Work::Fetch(fetch) => job.wait(fetch::run(&job.context, fetch))?,
        Work::SendImage(request) => image::send(job, &request),
    }
}
