//! The first failure of a store, for all tasks that wait for it.

use std::sync::Arc;

use tokio::sync::watch;

use crate::StoreError;

/// Stores the first failure.
#[derive(Clone, Debug)]
pub(crate) struct Failure(Arc<watch::Sender<Option<StoreError>>>);

impl Failure {
    pub(crate) fn new() -> Self {
        Self(Arc::new(watch::channel(None).0))
    }

    /// Reports a failure. Later ones are consequences and are ignored.
    pub(crate) fn report(&self, error: StoreError) {
        self.0.send_if_modified(|first| {
            let is_first = first.is_none();
            if is_first {
                tracing::error!(%error, "the store has failed");
                *first = Some(error);
            }
            is_first
        });
    }

    /// The failure, if there was one.
    pub(crate) fn get(&self) -> Option<StoreError> {
        self.0.borrow().clone()
    }

    /// Waits for a failure.
    pub(crate) async fn wait(&self) -> StoreError {
        let mut receiver = self.0.subscribe();
        match receiver.wait_for(Option::is_some).await {
            Ok(error) => error.clone().unwrap_or(StoreError::Shutdown),
            Err(_) => StoreError::Shutdown,
        }
    }
}
