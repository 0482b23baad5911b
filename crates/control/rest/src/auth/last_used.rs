//! Records the last use of API tokens in batches, so that a request needs no log entry.
//!
//! Each control node commits at most once in each interval. A use is skipped if the stored one is newer than the interval. So the
//! stored time is at most two intervals old. A killed control node loses its pending uses.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use ring_state::{ApiToken, Command, TokenUse, limits};
use ring_store::Store;
use ring_types::{RequestId, Timestamp, TokenId};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// Collects uses of tokens and commits them in batches.
pub struct LastUsedRecorder {
    every: Duration,
    /// Latest pending use of each token. Only existing tokens are added, so their number limits the size.
    pending: Mutex<BTreeMap<TokenId, Timestamp>>,
    notify: Notify,
}

impl LastUsedRecorder {
    /// Creates a recorder that commits at most once in `every`.
    pub fn new(every: Duration) -> Self {
        Self { every, pending: Mutex::default(), notify: Notify::new() }
    }

    /// Records a use. Login sessions are skipped, because the API does not show them.
    pub(crate) fn record(&self, token: &ApiToken, now: Timestamp) {
        let period = i64::try_from(self.every.as_millis()).unwrap_or(i64::MAX);
        let known = token.last_used_at.is_some_and(|last| now.0.saturating_sub(last.0) < period);
        if token.name.is_empty() || known {
            return;
        }
        self.add([TokenUse { token: token.id, at: now }]);
    }

    fn add(&self, uses: impl IntoIterator<Item = TokenUse>) {
        let mut pending = ring_support::lock(&self.pending);
        for used in uses {
            let at = pending.entry(used.token).or_insert(used.at);
            *at = used.at.max(*at);
        }
        drop(pending);
        self.notify.notify_one();
    }

    fn take_pending(&self) -> Vec<TokenUse> {
        let taken = std::mem::take(&mut *ring_support::lock(&self.pending));
        taken.into_iter().map(|(token, at)| TokenUse { token, at }).collect()
    }

    /// Commits pending uses until `stop` is cancelled, then commits the rest once.
    pub async fn run(&self, store: &Store, stop: CancellationToken) {
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                () = self.notify.notified() => {}
            }
            tokio::select! {
                () = stop.cancelled() => break,
                () = tokio::time::sleep(self.every) => {}
            }
            self.commit(store).await;
        }
        self.commit(store).await;
    }

    async fn commit(&self, store: &Store) {
        for uses in self.take_pending().chunks(limits::USES_PER_ENTRY) {
            let command = Command::NoteTokenUse { uses: uses.to_vec() };
            if let Err(error) = store.propose(RequestId::NONE, command).await {
                tracing::debug!("failed to record the last use of API tokens, retrying: {error}");
                self.add(uses.iter().copied());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ring_types::{Revision, UserId};
    use uuid::Uuid;

    use super::*;

    fn token(n: u128, label: &str, last: Option<i64>) -> ApiToken {
        ApiToken {
            id: TokenId(Uuid::from_u128(n)),
            user: UserId(Uuid::nil()),
            name: label.to_owned(),
            hash: [0; 32],
            scopes: Vec::new(),
            namespaces: Vec::new(),
            created_at: Timestamp(0),
            expires_at: None,
            last_used_at: last.map(Timestamp),
            identity: None,
            version: Revision(1),
        }
    }

    #[test]
    fn token_uses_are_merged_and_recorded_once() {
        let uses = LastUsedRecorder::new(Duration::from_mins(1));
        for at in [70_000, 90_000, 80_000] {
            uses.record(&token(1, "ci", None), Timestamp(at));
        }
        uses.record(&token(2, "known", Some(40_000)), Timestamp(90_000));
        uses.record(&token(3, "long ago", Some(30_000)), Timestamp(90_000));
        uses.record(&token(4, "", None), Timestamp(90_000));
        let recorded: Vec<_> = uses.take_pending().iter().map(|used| (used.token.0.as_u128(), used.at.0)).collect();
        assert_eq!(recorded, [(1, 90_000), (3, 90_000)]);
        assert!(uses.take_pending().is_empty());
    }
}
