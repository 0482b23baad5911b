//! The interface between the agent and the ingress process of its host.

use async_trait::async_trait;
use ring_types::InstanceId;
use ring_types::ingress::{IngressStatus, IngressUpdate, TrafficReport};

/// The ingress of this host.
#[async_trait]
pub trait Ingress: Send + Sync + 'static {
    /// Receives the next update of the view. The call does not wait, and no update is lost.
    fn update(&self, update: IngressUpdate);

    /// Asks the process for its status, for at most 2 seconds.
    async fn status(&self) -> Result<IngressStatus, String>;

    /// Waits until no route has one of the instances, and their requests have ended. The caller limits the time.
    async fn wait_unused(&self, instances: &[InstanceId]) -> Result<(), String>;

    /// Asks the process for its counts, for at most 2 seconds. None without the role, or if no process counts.
    async fn traffic(&self) -> Option<TrafficReport> {
        None
    }

    /// The files of the access log, the newest first. Empty if the log is switched off.
    fn access_logs(&self) -> Vec<std::path::PathBuf> {
        Vec::new()
    }
}
