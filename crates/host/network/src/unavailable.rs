//! A host without a network process.

use std::net::Ipv4Addr;

use async_trait::async_trait;
use ring_runtime::{ClusterAttachment, ClusterNetwork, RuntimeError};
use ring_types::network::{CheckTargets, NetworkUpdate, NodeNetwork, PathResult, TunnelStatus};
use ring_types::{InstanceId, StartFailure};

/// A network that only reports this problem.
#[derive(Debug)]
pub struct Unavailable(pub String);

#[async_trait]
impl ClusterNetwork for Unavailable {
    async fn wait_unused(&self, _: &[Ipv4Addr]) -> Result<(), String> {
        Err("this agent does not control the network of its host".to_owned())
    }

    async fn describe(&self) -> NodeNetwork {
        NodeNetwork::unavailable(&self.0)
    }

    fn update(&self, _: NetworkUpdate) {}

    async fn attach(&self, _: InstanceId, _: Ipv4Addr) -> Result<ClusterAttachment, RuntimeError> {
        Err(RuntimeError::start(StartFailure::Network, &self.0))
    }

    async fn status(&self, _: bool) -> Result<TunnelStatus, String> {
        Ok(TunnelStatus { problem: Some(self.0.clone()), ..TunnelStatus::default() })
    }

    async fn check_paths(&self, _: CheckTargets) -> Result<Vec<PathResult>, String> {
        Ok(PathResult::all_untested(&self.0))
    }
}
