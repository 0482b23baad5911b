//! Raises the cluster version when all control nodes support a newer one.

use std::time::Duration;

use async_trait::async_trait;
use ring_state::{Command, SUPPORTED_VERSION};
use ring_store::{MemberVersion, ProposeError};
use ring_types::DataFormat;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::supervise::Controller;

/// Interval between two checks, until the cluster has the newest version of this release.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct VersionUpgrade {
    pub(crate) hold_file: Option<std::path::PathBuf>,
}

/// Returns the highest version that all members support, or None if one member did not answer.
fn common_version(members: &[MemberVersion]) -> Option<DataFormat> {
    members.iter().map(|member| member.supported).min().flatten()
}

/// Raises the cluster version if all members allow it.
async fn raise_version(cluster: &impl Cluster) -> Result<(), ProposeError> {
    let level = common_version(&cluster.levels().await).map(|level| level.min(SUPPORTED_VERSION));
    if let Some(level) = level.filter(|level| *level > cluster.local().cluster_version()) {
        cluster.propose(Command::RaiseLevel { level }).await?;
        tracing::info!(%level, "raised the level of the cluster; all control nodes support it");
    }
    Ok(())
}

#[async_trait]
impl<C: Cluster> Controller<C> for VersionUpgrade {
    async fn run(self, cluster: C) {
        while cluster.local().cluster_version() < SUPPORTED_VERSION {
            let is_held = self.hold_file.as_ref().is_some_and(|file| file.try_exists().unwrap_or(true));
            match if is_held { Ok(()) } else { raise_version(&cluster).await } {
                Ok(()) => sleep(CHECK_INTERVAL).await,
                Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                Err(error) => {
                    tracing::warn!(%error, "could not raise the level of the cluster; retrying");
                    sleep(CHECK_INTERVAL).await;
                }
            }
        }
        // This release supports no newer version.
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use ring_types::MemberId;

    use super::*;
    use crate::tests::fake::FakeCluster;

    fn speaking(levels: &[Option<u32>]) -> Vec<MemberVersion> {
        let one = |(id, level): (u64, &Option<u32>)| MemberVersion {
            id: MemberId(id),
            name: format!("c{id}"),
            supported: level.map(DataFormat),
        };
        (1..).zip(levels).map(one).collect()
    }

    #[test]
    fn the_common_version_needs_a_reply_from_every_member() {
        assert_eq!(common_version(&speaking(&[Some(2), Some(1), Some(3)])), Some(DataFormat(1)));
        assert_eq!(common_version(&speaking(&[Some(2), Some(3)])), Some(DataFormat(2)));
        assert_eq!(common_version(&speaking(&[Some(2), None])), None);
        assert_eq!(common_version(&[]), None);
    }

    #[tokio::test]
    async fn the_version_rises_after_the_last_member_is_upgraded() {
        let fake = FakeCluster::with_nodes(0);
        let ours = Some(SUPPORTED_VERSION.0);
        for held_back in [&[ours, Some(1), ours], &[ours, None, ours]] {
            fake.set_levels(speaking(held_back));
            raise_version(&fake).await.unwrap();
            assert_eq!((fake.state().cluster_version(), fake.proposals()), (DataFormat::FIRST, 0));
        }
        fake.set_levels(speaking(&[ours, Some(SUPPORTED_VERSION.0 + 5), ours]));
        for _ in 0..2 {
            raise_version(&fake).await.unwrap();
            assert_eq!((fake.state().cluster_version(), fake.proposals()), (SUPPORTED_VERSION, 1));
        }
    }
}
