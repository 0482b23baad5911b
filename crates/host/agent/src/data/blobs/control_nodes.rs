//! The control nodes that have the blobs, and the connection that one image uses.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use ring_types::image::ImageContents;
use ring_types::{Name, PullProgress};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

use crate::config::{AgentConfig, AgentTiming, ControlConnector};
use crate::session::{Addresses, Connection};

/// Further downloads of this node wait.
const MAX_DOWNLOADS: usize = 8;

/// By their reference in the specification.
pub(crate) type StoredImages = BTreeMap<String, ImageContents>;

pub(crate) struct Blobs {
    pub(super) connector: Arc<dyn ControlConnector>,
    data_dir: PathBuf,
    configured: Vec<String>,
    pub(super) session: watch::Receiver<Connection>,
    pub(super) timing: AgentTiming,
    pub(super) downloads: Arc<Semaphore>,
}

/// The blobs of one image.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) blobs: Arc<Blobs>,
    pub(super) namespace: Name,
    pub(super) reference: String,
    /// The address and the connection that have delivered the previous blob.
    pub(super) idle: Arc<Mutex<Option<(String, Channel)>>>,
    pub(super) progress: Arc<Mutex<Option<PullProgress>>>,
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

    /// Opens a further connection to a control node.
    pub(crate) async fn connect(&self, address: &str) -> Result<Channel, Status> {
        let connected = timeout(self.timing.connect_timeout, self.connector.connect(address)).await;
        let connected = connected.map_err(|_| Status::unavailable(format!("{address}: the connection timed out")))?;
        connected.map_err(|error| Status::unavailable(format!("{address}: {error}")))
    }

    /// The control node of the session is last, and gets the first request. It is reachable, and knows the assignments.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let session = self.session.borrow().control_node.clone();
        let mut all = Addresses::load(&self.data_dir, &self.configured).all();
        all.retain(|address| Some(address) != session.as_ref());
        all.extend(session);
        all
    }
}
