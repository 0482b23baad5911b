//! Errors of the REST client.

use ring_types::{causes, without_error_number};

use crate::errors::ErrorCode;
use crate::problem::Problem;
use crate::tls::TlsFailure;

/// Why a control node did not answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Address of the control node.
    pub host: String,
    /// The cause.
    pub reason: String,
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// No control node could be reached.
    #[error("cannot reach the API at {}", hosts(.0))]
    Unreachable(Vec<Failure>),
    /// The server returned an error.
    #[error("{}", sentence(.0))]
    Problem(Box<Problem>),
    /// A connection that cannot be resumed was interrupted.
    #[error("lost the connection to {host}: {reason}")]
    Broken {
        /// Address of the control node.
        host: String,
        /// The cause.
        reason: String,
    },
    /// The control node is not trusted or does not use TLS. The client sent no request.
    #[error("no trusted connection to {host}: {failure}")]
    Tls {
        /// Address of the control node.
        host: String,
        /// The cause.
        failure: TlsFailure,
    },
    /// The response does not come from ring, or is invalid.
    #[error("unexpected response from {host}: {reason}")]
    Unexpected {
        /// Address of the server.
        host: String,
        /// The problem with the response.
        reason: String,
    },
    /// The HTTP client could not be created.
    #[error("could not create the HTTP client: {0}")]
    Setup(String),
}

impl ClientError {
    /// The HTTP status of an error from ring.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Problem(problem) => Some(problem.status),
            _ => None,
        }
    }

    /// True for an error reply with this code.
    pub fn is(&self, code: ErrorCode) -> bool {
        matches!(self, Self::Problem(problem) if problem.is(code))
    }

    /// True if a later attempt can succeed.
    pub fn retryable(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Problem(problem) => matches!(problem.status, 429 | 502 | 503 | 504),
            Self::Tls { .. } | Self::Broken { .. } | Self::Unexpected { .. } | Self::Setup(_) => false,
        }
    }
}

fn hosts(failures: &[Failure]) -> String {
    let each: Vec<_> = failures.iter().map(|failure| format!("{} ({})", failure.host, failure.reason)).collect();
    each.join(", ")
}

fn sentence(problem: &Problem) -> String {
    let what = if problem.detail.is_empty() { &problem.title } else { &problem.detail };
    if problem.is(ErrorCode::NoQuorum) && !problem.missing.is_empty() {
        return format!("{what}: not reachable: {}", problem.missing.join(", "));
    }
    what.clone()
}

/// The reason of a connection error in a few words.
pub(super) fn reason(error: &(dyn std::error::Error + 'static)) -> String {
    use std::io::ErrorKind::{
        BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset, HostUnreachable, NetworkUnreachable, TimedOut,
    };
    if causes(error).any(|cause| cause.to_string().contains("dns error")) {
        return "unknown host name".to_owned();
    }
    let known = causes(error).filter_map(innermost).find_map(|cause| {
        Some(match cause.kind() {
            ConnectionRefused => "connection refused",
            ConnectionReset | ConnectionAborted | BrokenPipe => "the connection was closed",
            HostUnreachable | NetworkUnreachable => "no route to this host",
            TimedOut => "no answer in time",
            _ => return None,
        })
    });
    // The errors above the last cause only repeat the address.
    known.map_or_else(|| causes(error).last().map_or_default(error_text), str::to_owned)
}

/// The system error in an I/O error. `source()` does not return it.
fn innermost<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a std::io::Error> {
    let mut found: &std::io::Error = error.downcast_ref()?;
    while let Some(wrapped) = found.get_ref().and_then(|wrapped| wrapped.downcast_ref()) {
        found = wrapped;
    }
    Some(found)
}

/// The text of an error without the error number of the operating system.
fn error_text(error: &dyn std::error::Error) -> String {
    without_error_number(&error.to_string()).to_owned()
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};

    use super::*;

    #[test]
    fn a_reason_omits_the_os_error_number() {
        for (errno, text) in [
            (111, "connection refused"),
            (104, "the connection was closed"),
            (113, "no route to this host"),
            (110, "no answer in time"),
            (24, "Too many open files"),
        ] {
            assert_eq!(reason(&Error::from_raw_os_error(errno)), text);
        }
        assert_eq!(reason(&Error::other(Error::from(ErrorKind::ConnectionRefused))), "connection refused");
        assert_eq!(ring_types::with_causes(&Error::from_raw_os_error(24)), "Too many open files");
    }
}
