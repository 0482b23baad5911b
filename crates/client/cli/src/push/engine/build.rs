//! Runs a build.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::pipe;
use tokio::process::Command;

use super::build_options::Build;
use super::inspect::LocalImage;
use super::program::{Builder, Engine};
use crate::push::error::{Error, Result, blocking, reason};
use crate::push::progress::{Progress, Reporter};
use crate::push::section::temporary_error;

const LINES_IN_ERROR: usize = 25;
/// A longer line arrives in pieces.
const MAX_LINE_BYTES: u64 = 16 << 10;

impl Engine {
    pub async fn build(&self, build: &Build, reporter: &Reporter) -> Result<LocalImage> {
        build.check()?;
        // The id identifies the result, because a parallel build can move the tags.
        let folder = tempfile::tempdir().map_err(|error| temporary_error(&error))?;
        let id_file = folder.path().join("id");
        self.run_build(&self.with_layouts(build, folder.path()).await?, &["--iidfile".as_ref(), id_file.as_ref()], reporter)
            .await?;
        let id = std::fs::read_to_string(id_file).map_err(|_| self.error(&["build"], "it reported no image id".to_owned()))?;
        let lost = || self.error(&["build"], format!("the engine does not have the built image {id}"));
        let image = self.find_built(id.trim(), build).await?.ok_or_else(lost)?;
        Ok(match &build.platform {
            // The containerd store can omit the details of an image for another platform.
            Some(platform) if image.platform == "/" => LocalImage { platform: platform.clone(), ..image },
            _ => image,
        })
    }

    /// Writes the steps of a finished build to its `cache_to`. It repeats the build from the local cache, because many builders
    /// cannot export, and would otherwise fail the build itself.
    pub async fn export_cache(&self, build: &Build, reporter: &Reporter) -> Result<()> {
        let flags = build.export_flags(self.builder().await);
        if flags.is_empty() {
            return Ok(());
        }
        if self.builder().await == Builder::Classic {
            return Err(Error::InvalidBuild {
                field: "cache_to",
                reason: "needs the buildx plug-in of Docker, or Podman".to_owned(),
            });
        }
        let folder = tempfile::tempdir().map_err(|error| temporary_error(&error))?;
        let again = Build { no_cache: false, ..self.with_layouts(build, folder.path()).await? };
        self.run_build(&again, &flags.iter().map(OsStr::new).collect::<Vec<_>>(), reporter).await
    }

    /// The containerd store of Docker can delete a parent snapshot while it unpacks the new image. The next attempt has all
    /// steps in its cache, and unpacks them again.
    async fn run_build(&self, build: &Build, arguments: &[&OsStr], reporter: &Reporter) -> Result<()> {
        match self.attempt_build(build, arguments, reporter).await {
            Err(Error::Build { output }) if output.contains("failed to prepare extraction snapshot") => {
                self.attempt_build(build, arguments, reporter).await
            }
            result => result,
        }
    }

    async fn attempt_build(&self, build: &Build, arguments: &[&OsStr], reporter: &Reporter) -> Result<()> {
        let mut command = self.command();
        build.configure(self.builder().await, &mut command)?;
        command.args(arguments).arg("--").arg(&build.context);
        let input = build.dockerfile_inline.as_deref().unwrap_or_default();
        let (status, output) = run(command, input, reporter).await.map_err(|error| self.error(&["build"], reason(&error)))?;
        if status.success() {
            Ok(())
        } else {
            Err(Error::Build { output: if output.is_empty() { status.to_string() } else { output } })
        }
    }

    /// With `pull`, BuildKit asks a registry for each image name. So the local contexts become OCI layouts in `folder`.
    async fn with_layouts(&self, build: &Build, folder: &Path) -> Result<Build> {
        let mut build = build.clone();
        if !build.pull || self.builder().await != Builder::Buildx {
            return Ok(build);
        }
        for (index, (name, tag)) in std::mem::take(&mut build.local_contexts).into_iter().enumerate() {
            let (archive, layout) = (folder.join(format!("{index}.tar")), folder.join(index.to_string()));
            self.run(&["save", "--output", &archive.to_string_lossy(), "--", &tag]).await?;
            build.additional_contexts.insert(name, blocking(move || unpack_layout(&archive, &layout)).await?);
        }
        Ok(build)
    }

    async fn find_built(&self, id: &str, build: &Build) -> Result<Option<LocalImage>> {
        match (self.find(id).await?, build.tags.first()) {
            // Some versions of buildx report the digest of the config, which the containerd store cannot look up.
            (None, Some(tag)) => Ok(self.find(tag).await?.map(|image| LocalImage { built_digest: Some(id.to_owned()), ..image })),
            (found, _) => Ok(found),
        }
    }
}

/// Returns the context for the image of an export.
fn unpack_layout(archive: &Path, folder: &Path) -> Result<String> {
    File::open(archive).and_then(|file| tar::Archive::new(file).unpack(folder)).map_err(|error| temporary_error(&error))?;
    let index: Value = serde_json::from_slice(&std::fs::read(folder.join("index.json")).unwrap_or_default()).unwrap_or_default();
    let digest = index["manifests"][0]["digest"].as_str().ok_or_else(|| Error::InvalidBuild {
        field: "pull",
        reason: "needs Docker 25 or later together with a context `service:`; remove it".to_owned(),
    })?;
    Ok(format!("oci-layout://{}@{digest}", folder.display()))
}

/// Returns the exit status and the last lines. Both outputs use one pipe, so their lines stay in order.
async fn run(mut command: Command, input: &str, reporter: &Reporter) -> io::Result<(ExitStatus, String)> {
    let (reader, writer) = io::pipe()?;
    let mut child = command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // The command holds the writing ends, so the output would never end.
    drop(command);
    let (stdin, reader) = (child.stdin.take(), pipe::Receiver::from_owned_fd(reader.into())?);
    // If the builder ends without reading, its output has the reason.
    let (_, lines) = tokio::join!(async { stdin?.write_all(input.as_bytes()).await.ok() }, report_lines(reader, reporter));
    Ok((child.wait().await?, lines?))
}

async fn report_lines(output: pipe::Receiver, reporter: &Reporter) -> io::Result<String> {
    let (mut output, mut last, mut bytes) = (BufReader::new(output), VecDeque::new(), Vec::new());
    while (&mut output).take(MAX_LINE_BYTES).read_until(b'\n', &mut bytes).await? > 0 {
        let line = visible_text(&String::from_utf8_lossy(&bytes));
        bytes.clear();
        if !line.is_empty() {
            reporter(Progress::BuildOutput(line.clone()));
            last.push_back(line);
            last.drain(..last.len().saturating_sub(LINES_IN_ERROR));
        }
    }
    Ok(Vec::from(last).join("\n"))
}

/// Removes overwritten text and colours. The classic builder writes both, also into a pipe.
fn visible_text(line: &str) -> String {
    let mut pieces = line.trim_end().rsplit('\r').next().unwrap_or_default().split("\x1b[");
    let first = pieces.next();
    let others = pieces.filter_map(|piece| Some(piece.split_once(|c: char| c.is_ascii_alphabetic())?.1));
    first.into_iter().chain(others).flat_map(str::chars).filter(|c| *c == '\t' || !c.is_control()).collect()
}
