//! Limits the concurrent streams of each token.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use ring_types::TokenId;

/// Time for `Retry-After`. Nothing predicts when a stream ends, so the value is fixed.
const RETRY_AFTER_SECONDS: u64 = 5;

use crate::error::{ApiError, Result};
use crate::rejection_metrics::Limit;

/// Counts the streams of each token.
pub(crate) struct StreamLimiter {
    limit: usize,
    /// The kinds of streams that count, for the error.
    kinds: &'static str,
    open: Arc<Mutex<HashMap<TokenId, usize>>>,
}

/// The permission for one stream. Drop releases it.
#[derive(Debug)]
pub(crate) struct StreamPermit {
    token: TokenId,
    open: Arc<Mutex<HashMap<TokenId, usize>>>,
}

impl StreamLimiter {
    /// Creates a limiter for `limit` streams of each token. 0 disables the limit.
    pub(super) fn new(limit: u32, kinds: &'static str) -> Self {
        let limit = if limit == 0 { usize::MAX } else { limit as usize };
        Self { limit, kinds, open: Arc::default() }
    }

    /// Counts a new stream of a token.
    ///
    /// # Errors
    /// If the token has reached the limit.
    pub(crate) fn acquire(&self, token: TokenId) -> Result<StreamPermit> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let count = open.entry(token).or_default();
        if *count >= self.limit {
            let detail = format!(
                "this token has {} on this control node ({}), the highest allowed number; end one, or use another token",
                ring_types::counted(self.limit, "stream"),
                self.kinds
            );
            return Err(ApiError::too_many(Limit::Streams, detail, RETRY_AFTER_SECONDS));
        }
        *count += 1;
        Ok(StreamPermit { token, open: self.open.clone() })
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = open.get_mut(&self.token) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.token);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_of_a_token_are_limited_and_released() {
        let token = |n| TokenId(uuid::Uuid::from_u128(n));
        let streams = StreamLimiter::new(2, "logs");
        let first = streams.acquire(token(1)).unwrap();
        let _second = streams.acquire(token(1)).unwrap();
        assert!(streams.acquire(token(1)).is_err());
        let other = streams.acquire(token(2)).unwrap();
        drop(first);
        let _third = streams.acquire(token(1)).unwrap();
        drop(other);
        assert_eq!(streams.open.lock().unwrap().len(), 1, "tokens without streams must be removed");
    }
}
