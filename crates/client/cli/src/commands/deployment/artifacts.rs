//! `ring deployment artifacts`: downloads the artifacts of a job.

use std::fs::{self, File};
use std::io::{self, BufReader, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use ring_api::client::Client;
use ring_types::DeploymentId;
use ring_types::image::Blob;
use sha2::{Digest as _, Sha256};

use super::lookup::DeploymentArg;
use crate::commands::scheduled::latest_run_or_self;
use crate::error::CliError;
use crate::output::{DownloadProgress, Reply, print_warning};
use crate::resolve::Named;

#[derive(Debug, Args)]
pub(crate) struct Artifacts {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// A new or empty folder for the files; each index of a parallel job gets a folder in it
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(crate) async fn run(client: &Client, args: Artifacts) -> Result<Reply, CliError> {
    let job = latest_run_or_self(client, args.deployment.find(client).await?).await?;
    let all = client.artifacts(job.id).await?;
    // Files of an earlier job would pass for those of this one.
    if fs::read_dir(&args.directory).is_ok_and(|mut files| files.next().is_some()) {
        return Err(CliError::failed(format!("the folder {} is not empty", args.directory.display()), "name a new folder"));
    }
    let (mut missing, mut has_files) = (Vec::new(), false);
    for one in all {
        let index = job.indexes.is_some().then_some(one.index);
        if let Some(archive) = &one.archive {
            let dir = index.map_or_else(|| args.directory.clone(), |index| args.directory.join(index.to_string()));
            fetch(client, (job.id, one.index), archive, &dir).await?;
            has_files |= fs::read_dir(&dir).is_ok_and(|mut files| files.next().is_some());
        } else {
            missing.push(index.map_or_default(|index| format!("index {index}: ")) + &one.message.unwrap_or_default());
        }
    }
    if missing.is_empty() && !has_files {
        print_warning(&format!("job '{}' has left no files in the folder that its field artifacts names", job.full_name()));
        return Ok(Reply::default());
    }
    if missing.is_empty() {
        return Ok(Reply::default().note(format!("the artifacts of {} are in {}", job.full_name(), args.directory.display())));
    }
    let hint = Some(format!("show the result of the job with: ring status {}", job.full_name()));
    Err(CliError::Failed { message: format!("artifacts of job '{}' are missing", job.full_name()), details: missing, hint })
}

/// Unpacks only a complete archive.
async fn fetch(client: &Client, (job, index): (DeploymentId, u32), archive: &Blob, dir: &Path) -> Result<(), CliError> {
    let failed = |error: io::Error| {
        CliError::failed(format!("cannot write the artifacts to {}: {error}", dir.display()), "check the folder and its disk")
    };
    let mut file: File = fs::create_dir_all(dir).and_then(|()| tempfile::tempfile_in(dir)).map_err(failed)?;
    let (mut download, mut hasher, mut bytes) = (client.download_artifacts(job, index).await?, Sha256::new(), 0);
    let progress = DownloadProgress::start();
    while let Some(piece) = download.piece().await? {
        hasher.update(&piece);
        file.write_all(&piece).map_err(failed)?;
        bytes += piece.len() as u64;
        progress.set_received(bytes);
    }
    if format!("sha256:{}", hex::encode(hasher.finalize())) != archive.digest {
        return Err(CliError::failed("the download of the artifacts is incomplete or damaged", "run the command again"));
    }
    file.rewind().map_err(failed)?;
    tar::Archive::new(BufReader::new(file)).unpack(dir).map_err(failed)
}
