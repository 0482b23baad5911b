//! Code that exists only for clusters of released versions.

use ring_proto::Wire as _;
use ring_proto::agent::v1::NodeInfoUpdate;
use ring_types::Feature;

use super::{Ours, SessionEnd, SessionLoop};

impl SessionLoop {
    /// Repeats the description of a host with GPUs, a tunnel, disk pressure or a limit after a welcome message. Control nodes drop them
    /// at older cluster versions, and the version can also grow between the registration and the first welcome message.
    pub(super) fn repeat_info(&self) -> Result<(), SessionEnd> {
        let info = self.info.borrow();
        if (info.gpus.is_empty() && info.network.is_none() && !info.disk_pressure && info.max_instances.is_none())
            || !self.context.cluster_version().has(Feature::Network)
        {
            return Ok(());
        }
        self.send(Ours::Info(NodeInfoUpdate { info: Some(info.to_wire()) }))
    }
}
