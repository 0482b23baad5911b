//! Keeps the digest of the state current.

use std::sync::{Arc, Once};
use std::time::Duration;

use ring_proto::state_digest::StateDigest;
use ring_state::State;
use tokio::sync::Mutex;
use tokio::task::{JoinError, spawn_blocking};
use tokio_util::sync::CancellationToken;

/// The digest keeps its last state, and with it all rows that have been replaced or deleted since then.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct Digest {
    last: Arc<Mutex<StateDigest>>,
    follower: Once,
    interval: Duration,
}

impl Default for Digest {
    fn default() -> Self {
        Self { last: Arc::default(), follower: Once::new(), interval: FOLLOW_INTERVAL }
    }
}

impl Digest {
    pub(crate) async fn of(&self, state: State) -> Result<[u8; 32], JoinError> {
        let mut last = Arc::clone(&self.last).lock_owned().await;
        spawn_blocking(move || last.of(&state)).await
    }

    /// Follows the `current` state until `stop`. Only the first call has an effect.
    pub(crate) fn follow(&self, current: impl Fn() -> State + Send + 'static, stop: &CancellationToken) {
        let (last, interval) = (Arc::clone(&self.last), self.interval);
        let following = async move {
            loop {
                tokio::time::sleep(interval).await;
                let mut last = Arc::clone(&last).lock_owned().await;
                let state = current();
                if !last.is_at(state.revision()) {
                    let _ = spawn_blocking(move || last.of(&state)).await;
                }
            }
        };
        self.follower.call_once(|| drop(tokio::spawn(stop.clone().run_until_cancelled_owned(following))));
    }
}

#[cfg(test)]
mod tests {
    use ring_state::{Command, Entry};
    use ring_types::{Name, RequestId, Timestamp};

    use super::*;

    fn apply(state: &mut State, command: Command) {
        state.apply(state.revision().next(), &Entry { at: Timestamp(1), request: RequestId::NONE, command });
    }

    #[tokio::test]
    async fn a_request_does_not_keep_rows_that_are_deleted_later() {
        let (mut state, name) = (State::default(), Name::new("shop").unwrap());
        apply(&mut state, Command::CreateNamespace { name: name.clone() });
        let digest = Digest { interval: Duration::from_millis(1), ..Digest::default() };
        let row = Arc::downgrade(state.namespace(&name).unwrap());
        digest.of(state.clone()).await.unwrap();
        apply(&mut state, Command::DeleteNamespace { name });
        assert!(row.upgrade().is_some());

        let (current, (asked, mut rounds)) = (state.clone(), tokio::sync::watch::channel(0));
        let counted = move || {
            asked.send_modify(|round| *round += 1);
            current.clone()
        };
        digest.follow(counted, &CancellationToken::new());
        // The second round starts after the first one has advanced the digest.
        tokio::time::timeout(Duration::from_secs(30), rounds.wait_for(|round| *round >= 2)).await.unwrap().unwrap();
        assert!(row.upgrade().is_none());
        assert_eq!(digest.of(state.clone()).await.unwrap(), StateDigest::default().of(&state));
    }
}
