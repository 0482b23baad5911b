//! Reads the blobs of stored images from any control node, on other connections than the session.

mod download;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _};
use ring_runtime::{BlobSource, BlobStream, ImageSource, RuntimeError};
use ring_types::image::{Blob, ImageContents};
use ring_types::{Name, PullProgress};
use tokio::sync::{Semaphore, watch};
use tonic::transport::Channel;

use crate::config::{AgentConfig, AgentTiming, ControlConnector};
use crate::session::{Addresses, Connection};

/// Further downloads of this node wait.
const MAX_DOWNLOADS: usize = 8;

/// By their reference in the specification.
pub(crate) type StoredImages = BTreeMap<String, ImageContents>;

pub(crate) struct Blobs {
    connector: Arc<dyn ControlConnector>,
    data_dir: PathBuf,
    configured: Vec<String>,
    session: watch::Receiver<Connection>,
    timing: AgentTiming,
    downloads: Arc<Semaphore>,
}

/// The blobs of one image.
#[derive(Clone)]
struct Source {
    blobs: Arc<Blobs>,
    namespace: Name,
    reference: String,
    /// The address and the connection that have delivered the previous blob.
    idle: Arc<Mutex<Option<(String, Channel)>>>,
    progress: Arc<Mutex<Option<PullProgress>>>,
}

impl Blobs {
    pub(crate) fn new(config: &AgentConfig, session: watch::Receiver<Connection>) -> Arc<Self> {
        Arc::new(Self {
            connector: Arc::clone(&config.connector),
            data_dir: config.data_dir.clone(),
            configured: config.control_addresses.clone(),
            session,
            timing: config.timing,
            downloads: Arc::new(Semaphore::new(MAX_DOWNLOADS)),
        })
    }

    /// None if the reference is not one of `images`.
    pub(crate) fn image(self: &Arc<Self>, namespace: &Name, reference: &str, images: &StoredImages) -> Option<ImageSource> {
        let contents = images.get(reference)?.clone();
        let source = Source {
            blobs: Arc::clone(self),
            namespace: namespace.clone(),
            reference: reference.into(),
            idle: Arc::default(),
            progress: Arc::default(),
        };
        Some(ImageSource { contents, blobs: Arc::new(source) })
    }

    /// The control node of the session is last, and gets the first request. It is reachable, and knows the assignments.
    fn addresses(&self) -> Vec<String> {
        let session = self.session.borrow().control_node.clone();
        let mut all = Addresses::load(&self.data_dir, &self.configured).all();
        all.retain(|address| Some(address) != session.as_ref());
        all.extend(session);
        all
    }
}

#[async_trait]
impl BlobSource for Source {
    async fn open(&self, blob: &Blob) -> Result<BlobStream, RuntimeError> {
        let progress = Arc::clone(&self.progress);
        let count = move |bytes: u64, total: u64| {
            let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
            let sum = progress.unwrap_or_default();
            *progress = Some(PullProgress { bytes: sum.bytes + bytes, total: sum.total + total });
        };
        count(0, blob.size);
        Ok(download::start(self.clone(), blob.clone()).inspect_ok(move |part| count(part.len() as u64, 0)).boxed())
    }

    fn progress(&self) -> Option<PullProgress> {
        *self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
