//! Metrics of requests that a limit rejected.

use std::sync::atomic::{AtomicU64, Ordering};

/// A limit of the REST API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// Requests with one API token.
    Requests,
    /// Requests from one address without a known token.
    Anonymous,
    /// Open streams of one token.
    Streams,
    /// Open connections, in total and from one address.
    Connections,
    /// New TLS connections from one address for each second.
    Handshakes,
    /// Size and duration of a request body.
    Body,
    /// Size and duration of the request headers, in HTTP/1.1.
    Head,
    /// Failed logins.
    Login,
    /// Requests of all callers that wait for the store.
    Backlog,
}

impl Limit {
    const ALL: [Self; 9] = [
        Self::Requests,
        Self::Anonymous,
        Self::Streams,
        Self::Connections,
        Self::Handshakes,
        Self::Body,
        Self::Head,
        Self::Login,
        Self::Backlog,
    ];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Anonymous => "anonymous",
            Self::Streams => "streams",
            Self::Connections => "connections",
            Self::Handshakes => "handshakes",
            Self::Body => "body",
            Self::Head => "head",
            Self::Login => "login",
            Self::Backlog => "backlog",
        }
    }
}

/// Counters since the start of this control node.
#[derive(Debug, Default)]
pub(crate) struct RejectionMetrics {
    by_limit: [AtomicU64; Limit::ALL.len()],
}

impl RejectionMetrics {
    pub(crate) fn count(&self, limit: Limit) {
        self.by_limit[limit as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The name of each limit, and the number of rejected requests.
    pub(crate) fn by_limit(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Limit::ALL.into_iter().map(|limit| (limit.as_str(), self.by_limit[limit as usize].load(Ordering::Relaxed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_has_its_own_count() {
        let metrics = RejectionMetrics::default();
        for (n, limit) in Limit::ALL.into_iter().enumerate() {
            (0..=n).for_each(|_| metrics.count(limit));
        }
        let counts: Vec<_> = metrics.by_limit().map(|(_, count)| count).collect();
        assert_eq!(counts, [1, 2, 3, 4, 5, 6, 7, 8, 9]);
    }
}
