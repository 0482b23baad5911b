//! Pushes an image of the engine, and exports as little of it as possible.

use std::sync::Arc;

use hyper::Method;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::process::ChildStdout;
use uuid::Uuid;

use super::inspect::LocalImage;
use super::known_digests;
use super::program::{Engine, failure};
use super::receiver::{self, REPOSITORY, Receiver};
use super::socket::Socket;
use crate::push::archive::{Archive, Selection};
use crate::push::error::{Error, Result, blocking, reason};
use crate::push::parts::Source;
use crate::push::progress::{Progress, Reporter};
use crate::push::section::{BUFFER_BYTES, Section};
use crate::push::target::{Pushed, Target};

/// `docker save` exports a smaller image about as fast as `docker push` compresses its changes.
const LARGE_IMAGE_BYTES: u64 = 24_000_000;

impl Engine {
    pub async fn push(&self, image: &LocalImage, target: Target<'_>) -> Result<Pushed> {
        let digest = known_digests::get(image);
        let missing: Vec<String> = target.missing(&digest, &image.layers).await?.into_iter().map(|blob| blob.digest).collect();
        if missing.is_empty()
            && let Some(stored) = target.commit(&digest).await?.image
        {
            return Ok(target.pushed(stored, image.layers.len()));
        }
        let Some((listener, tag)) = self.prepare_loopback(image).await else { return self.push_saved(image, target).await };
        if missing.contains(&image.layers[0]) {
            // The export has to include the base image. The parallel push lets Docker record all layers for the next time.
            let (recording, saving) = (receive(image, listener, tag, Arc::new(drop)), self.push_saved(image, target));
            return Ok(tokio::try_join!(saving, async { Ok(recording.await) })?.0);
        }
        let receiver = receive(image, listener, tag, target.reporter.clone()).await;
        if let Some(received) = blocking(move || Ok(receiver.finish(&missing))).await? {
            match target.push(Arc::new(received)).await {
                // After a failover, the cluster can lack further layers.
                Err(Error::Interrupted(_)) => {}
                result => return result,
            }
        }
        self.push_saved(image, target).await
    }

    async fn prepare_loopback(&self, image: &LocalImage) -> Option<(TcpListener, TemporaryTag<'_>)> {
        // Docker deletes an image together with its last tag.
        let is_possible = self.can_push_to_loopback && image.has_tag && image.built_digest.is_none();
        if !is_possible || image.size < LARGE_IMAGE_BYTES || image.layers.len() < 2 {
            return None;
        }
        let (socket, listener) = (self.socket.as_ref()?, receiver::listen().await.ok()?);
        let repository = format!("{}/{REPOSITORY}", listener.local_addr().ok()?);
        let tag = TemporaryTag { engine: self, socket, repository, tag: Uuid::new_v4().simple().to_string(), is_removed: false };
        socket.image(Method::POST, &image.id, &format!("/tag?repo={}&tag={}", tag.repository, tag.tag)).await.ok()??;
        Some((listener, tag))
    }

    async fn push_saved(&self, image: &LocalImage, target: Target<'_>) -> Result<Pushed> {
        let saved = self.save(image, target.reporter).await?;
        let selection = Selection { image: None, platform: Some(image.platform.clone()) };
        let origin = format!("the export of {}", image.id);
        let archive = blocking(move || Archive::read(&saved, &selection, origin)).await?;
        let digest = &archive.config().digest;
        if image.built_digest.as_ref().is_some_and(|built| built != digest) {
            return Err(Error::Changed("the tag of the built image".to_owned()));
        }
        known_digests::put(image, digest);
        target.push(Arc::new(archive)).await
    }

    async fn save(&self, image: &LocalImage, reporter: &Reporter) -> Result<Section> {
        // Without a platform, the export fails if the store lacks the layers of its own. The option exists since Docker 28.
        if self.has_containerd_store
            && let Ok(saved) = self.run_save(&["save", "--platform", &image.platform, &image.id], reporter).await
        {
            return Ok(saved);
        }
        self.run_save(&["save", &image.id], reporter).await
    }

    async fn run_save(&self, arguments: &[&str], reporter: &Reporter) -> Result<Section> {
        let failed = |error| self.error(arguments, reason(&error));
        let mut child = self.command().args(arguments).spawn().map_err(failed)?;
        let copying = copy(child.stdout.take(), reporter);
        let (saved, output) = tokio::try_join!(copying, async { child.wait_with_output().await.map_err(failed) })?;
        if output.status.success() { Ok(saved) } else { Err(self.error(arguments, failure(&output))) }
    }
}

/// Ignores the result of the push, because the digests show whether all blobs have arrived.
async fn receive(image: &LocalImage, listener: TcpListener, mut tag: TemporaryTag<'_>, reporter: Reporter) -> Arc<Receiver> {
    let (receiver, push) = (Receiver::new(image.id.clone(), image.size, reporter), format!("/push?tag={}", tag.tag));
    tokio::select! {
        _ = tag.socket.image(Method::POST, &tag.repository, &push) => {}
        () = receiver.serve(listener) => {}
    }
    tag.is_removed = tag.socket.image(Method::DELETE, &tag.name(), "?noprune=1").await.is_ok();
    receiver
}

async fn copy(mut output: Option<ChildStdout>, reporter: &Reporter) -> Result<Section> {
    let (mut file, mut buffer) = (Section::temporary()?, vec![0; BUFFER_BYTES]);
    while let Some(output) = &mut output
        && let count @ 1.. = output.read(&mut buffer).await.map_err(|error| Error::Interrupted(reason(&error)))?
    {
        file.append(&buffer[..count])?;
        reporter(Progress::Reading { bytes: file.size() });
    }
    Ok(file)
}

/// `docker push` takes its destination only from a tag.
struct TemporaryTag<'a> {
    engine: &'a Engine,
    socket: &'a Socket,
    repository: String,
    tag: String,
    is_removed: bool,
}

impl TemporaryTag<'_> {
    fn name(&self) -> String {
        format!("{}:{}", self.repository, self.tag)
    }
}

impl Drop for TemporaryTag<'_> {
    /// Blocks for one short command, so that a cancelled push also removes its tag.
    fn drop(&mut self) {
        if !self.is_removed {
            let _ = self.engine.command().args(["rmi", "--no-prune", &self.name()]).as_std_mut().output();
        }
    }
}
