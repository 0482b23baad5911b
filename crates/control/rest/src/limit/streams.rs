//! Limits the concurrent streams of each token.

use ring_support::quota::{Permit, Quota};
use ring_types::TokenId;

use crate::error::{ApiError, Result};
use crate::rejection_metrics::Limit;

/// Time for `Retry-After`. Nothing predicts when a stream ends, so the value is fixed.
const RETRY_AFTER_SECONDS: u64 = 5;

/// Counts the streams of each token.
pub(crate) struct StreamLimiter {
    limit: usize,
    /// The kinds of streams that count, for the error.
    kinds: &'static str,
    open: Quota<TokenId>,
}

/// The permission for one stream. Drop releases it.
pub(crate) type StreamPermit = Permit<TokenId>;

impl StreamLimiter {
    /// Creates a limiter for `limit` streams of each token. 0 disables the limit.
    pub(super) fn new(limit: u32, kinds: &'static str) -> Self {
        let limit = if limit == 0 { usize::MAX } else { limit as usize };
        Self { limit, kinds, open: Quota::new(usize::MAX, limit) }
    }

    /// Counts a new stream of a token.
    ///
    /// # Errors
    /// If the token has reached the limit.
    pub(crate) fn acquire(&self, token: TokenId) -> Result<StreamPermit> {
        self.open.acquire(token).map_err(|_| {
            let detail = format!(
                "this token has {} on this control node ({}), the highest allowed number; end one, or use another token",
                ring_types::counted(self.limit, "stream"),
                self.kinds
            );
            ApiError::too_many(Limit::Streams, detail, RETRY_AFTER_SECONDS)
        })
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
        let _other = streams.acquire(token(2)).unwrap();
        drop(first);
        let _third = streams.acquire(token(1)).unwrap();
    }
}
