//! Downloads and unpacks each upload once for a namespace.

use std::cell::Cell;
use std::io::{self, Read};

use bytes::{Buf as _, Bytes};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use ring_folder_copy::upload::Unpacked;
use ring_runtime::{BlobStream, ImageSource, RuntimeError};
use ring_support::threads;
use ring_types::image::{Blob, StoredRef};
use ring_types::{MountSpec, Name};
use serde::Deserialize;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::{Uploads, failed};

/// Bytes in the config of an upload.
const MAX_CONFIG: u64 = 8 << 20;

#[derive(Deserialize)]
struct Config {
    #[serde(default)]
    exclude: Vec<String>,
}

/// The hexadecimal digest in the reference of an upload.
pub(super) fn digest(reference: &str) -> Option<String> {
    Some(StoredRef::parse(reference)?.digest?.split_once(':')?.1.to_owned())
}

impl Uploads {
    /// The place for the upload of a mount. Namespaces share no files, so that a digest gives no access to a foreign upload.
    pub(super) fn find(&self, namespace: &Name, mount: &MountSpec) -> Result<Unpacked, RuntimeError> {
        let digest = mount.upload.as_ref().and_then(|upload| digest(&upload.image));
        let digest = digest.ok_or_else(|| failed(mount, "its image has no digest: apply the manifest with `upload: PATH`"))?;
        Ok(Unpacked(self.unpacked.join(format!("{namespace}.{digest}"))))
    }

    pub(super) async fn download(&self, unpacked: &Unpacked, image: ImageSource, mount: &MountSpec) -> Result<(), RuntimeError> {
        let lock = self.locks.get(unpacked.0.clone()).write_owned().await;
        if unpacked.is_complete() {
            return Ok(());
        }
        // The files keep their owners, so only this folder protects them from the users of the host.
        let created = tokio::fs::DirBuilder::new().mode(0o700).recursive(true).create(&self.unpacked).await;
        created.map_err(|error| failed(mount, format_args!("cannot create {}: {error}", self.unpacked.display())))?;
        let (unpacked, mount) = (unpacked.clone(), mount.clone());
        Transfer::run(image, move |transfer| {
            // The thread keeps the lock, because it outlives a cancelled preparation.
            let _lock = lock;
            transfer.fill(&unpacked).map_err(|cause| {
                // The cleaner repeats a failed deletion.
                let _ = unpacked.delete();
                failed(&mount, cause)
            })
        })
        .await
    }
}

/// Carries the blobs of an image to a thread.
pub(crate) struct Transfer {
    image: ImageSource,
    tokio: Handle,
    cancelled: CancellationToken,
    /// The error of a download. It decides about a retry, so it must keep its kind.
    error: Cell<Option<RuntimeError>>,
}

impl Transfer {
    /// The download needs the pool for each part, so `work` gets a thread of its own.
    pub(crate) async fn run(
        image: ImageSource,
        work: impl FnOnce(&Self) -> Result<(), RuntimeError> + Send + 'static,
    ) -> Result<(), RuntimeError> {
        let transfer = Self { image, tokio: Handle::current(), cancelled: CancellationToken::new(), error: Cell::new(None) };
        let _cancel = transfer.cancelled.clone().drop_guard();
        let thread = threads::start("upload", move || work(&transfer).map_err(|error| transfer.error.take().unwrap_or(error)));
        let thread = thread.map_err(|error| RuntimeError::other(format!("cannot start a thread: {}", error.kind())))?;
        thread.await.map_err(|_| RuntimeError::other("internal error of the agent: see its log"))?
    }

    pub(crate) fn layers(&self) -> &[Blob] {
        &self.image.contents.layers
    }

    fn fill(&self, unpacked: &Unpacked) -> Result<(), String> {
        let contents = &self.image.contents;
        let config = serde_json::from_reader(self.open(&contents.config).take(MAX_CONFIG));
        let config: Config = config.map_err(|error| format!("the config of its image is invalid: {error}"))?;
        let layers = contents.layers.iter().map(|layer| (self.open(layer), layer.size));
        unpacked.fill(layers, &config.exclude).map_err(|error| error.to_string())
    }

    pub(crate) fn open(&self, blob: &Blob) -> impl Read + use<'_> {
        let (blobs, blob) = (self.image.blobs.clone(), blob.clone());
        let parts = stream::once(async move { blobs.open(&blob).await }).try_flatten().fuse().boxed();
        Reader { transfer: self, parts, unread: Bytes::new() }
    }
}

struct Reader<'a> {
    transfer: &'a Transfer,
    parts: BlobStream,
    unread: Bytes,
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            match self.transfer.tokio.block_on(self.transfer.cancelled.run_until_cancelled(self.parts.try_next())) {
                Some(Ok(Some(bytes))) => self.unread = bytes,
                Some(Ok(None)) => break,
                ended => {
                    self.transfer.error.set(ended.and_then(Result::err));
                    return Err(io::Error::other("the download has ended early"));
                }
            }
        }
        (&mut self.unread).reader().read(buffer)
    }
}
