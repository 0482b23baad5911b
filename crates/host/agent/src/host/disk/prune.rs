//! Serves `ring node prune`. A clean-up can take longer than a request, so later requests follow its progress.

use std::time::Duration;

use ring_proto::agent::v1::{PruneProgress, question};
use tokio::sync::watch;
use tokio::time::timeout;

use super::request::Request;
use super::{Disks, LatestPrune, lock};

/// A request waits this time for the end of the clean-up. It is shorter than the timeout of control nodes.
const WAIT: Duration = Duration::from_secs(5);
/// Maximum number of images and of errors in an answer, which has to fit into one message.
const MAX_LISTED: usize = 2000;

impl Disks {
    /// Starts or follows a clean-up, and returns its result so far.
    pub(crate) async fn prune(&self, request: &question::PruneImages) -> Result<PruneProgress, String> {
        let (id, mut progress) = match request.follow {
            None => self.start_prune(request)?,
            Some(id) => lock(&self.latest_prune).clone().filter(|(latest, _)| *latest == id).ok_or(
                "the result of the clean-up is unknown, because the agent has restarted or begun another one; start it again",
            )?,
        };
        // After the timeout, the answer says that the clean-up continues.
        let _ = timeout(WAIT, progress.wait_for(|progress| progress.done)).await;
        let mut answer = progress.borrow().clone();
        (answer.id, answer.image_count) = (id, answer.images.len() as u32);
        answer.images.truncate(MAX_LISTED);
        answer.errors.truncate(MAX_LISTED);
        Ok(answer)
    }

    fn start_prune(&self, request: &question::PruneImages) -> Result<LatestPrune, String> {
        let (sender, progress) = watch::channel(PruneProgress::default());
        let queued = self.requests.try_send(Request::Prune { all: request.all, dry_run: request.dry_run, progress: sender });
        queued.map_err(|_| "too many clean-ups are waiting; try again later")?;
        Ok(lock(&self.latest_prune).insert((rand::random(), progress)).clone())
    }
}
