//! Runs a controller while its control node leads, and restarts it after a failure.

use std::time::Duration;

use async_trait::async_trait;
use ring_store::Leadership;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;

/// Delay before a failed controller restarts. Its state in memory can be lost.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A loop that runs only on the leader.
#[async_trait]
pub(crate) trait Controller<C: Cluster>: Clone + Send + Sync + 'static {
    /// Runs until it is dropped or the store was shut down.
    async fn run(self, cluster: C);
}

/// Runs a controller during each term in which this member leads.
pub(crate) async fn run_while_leader<C: Cluster>(
    name: &'static str,
    cluster: C,
    stop: CancellationToken,
    controller: impl Controller<C>,
) {
    let mut leadership = cluster.leadership();
    loop {
        let term = tokio::select! {
            // A leader that shuts down is still elected.
            biased;
            () = stop.cancelled() => return,
            term = wait_elected(&mut leadership) => term,
        };
        let Some(term) = term else { return };
        tracing::debug!(controller = name, term, "controller started for this term");
        // A panic of the controller must not end this loop, so the controller runs in its own task.
        let mut acting = tokio::spawn(controller.clone().run(cluster.clone()));
        let ended = tokio::select! {
            biased;
            () = stop.cancelled() => None,
            () = wait_term_end(&mut leadership, term) => None,
            ended = &mut acting => Some(ended),
        };
        match ended {
            None => {
                acting.abort();
                let _cancelled = acting.await;
                tracing::debug!(controller = name, term, "controller stopped");
            }
            Some(Ok(())) => return,
            Some(Err(error)) => {
                tracing::error!(controller = name, %error, "controller failed; restarting");
                tokio::select! {
                    () = stop.cancelled() => return,
                    () = tokio::time::sleep(RESTART_DELAY) => {}
                }
            }
        }
    }
}

/// Waits until this member leads and returns the term. None means that the store was shut down.
async fn wait_elected(leadership: &mut watch::Receiver<Leadership>) -> Option<u64> {
    leadership.wait_for(|now| now.is_me).await.ok().map(|now| now.term)
}

async fn wait_term_end(leadership: &mut watch::Receiver<Leadership>, term: u64) {
    // An error means that the store was shut down.
    let _now = leadership.wait_for(|now| !now.is_me || now.term != term).await.is_ok();
}
