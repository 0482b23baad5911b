//! Failures of an attempt, with their effect on the order and the next step for the operator.

use std::fmt::Display;

use instant_acme::{Error, Problem};
use ring_state::ZoneProblem;
use ring_types::Span;

/// Longest stored text, in bytes.
const MAX_TEXT: usize = 1000;
/// The delay after a rate limit without `Retry-After`.
const RATE_LIMIT_DELAY: Span = Span::seconds(3600);

pub(crate) const CHECK_SERVICE: &str = "check that the control nodes reach the ACME service, and the values of \
    `ring ingress configure --acme-directory URL --acme-ca FILE`";
pub(crate) const CHECK_BINDING: &str = "store the base64url key from your certificate authority in a secret, and run \
    `ring ingress configure --acme-eab-key-id ID --acme-eab-secret NAMESPACE/NAME`";
const CHECK_RECORDS: &str = "check that all public A and AAAA records of HOST lead to port 80 of ingress nodes, directly or \
    through a CDN that admits the ACME service, then run `ring certificate renew HOST`";
const CHECK_TXT: &str = "check that the ACME service and the leader see the same name servers for HOST; with split DNS, run \
    `ring ingress dns-zone add --resolver ADDRESS --replace`; if the servers use anycast, let the hook wait longer";
pub(crate) const RENEW: &str = "remove the cause, then wait for the next attempt or run `ring certificate renew HOST`";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The name does not lead to an ingress node, or its DNS zone is unusable. The service has received no request.
    NameCheck,
    /// The same request can succeed later. The order stays.
    Transient,
    /// The service demands this delay. The order stays.
    RateLimited(Span),
    /// The order has failed.
    Rejected,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    pub(crate) kind: Kind,
    pub(crate) message: String,
    /// `HOST` stands for the host of the certificate.
    pub(crate) next_step: String,
}

impl Failure {
    pub(crate) fn new(kind: Kind, message: impl Display, next_step: impl Into<String>) -> Self {
        let mut message = message.to_string().replace(char::is_control, " ");
        message.truncate(message.floor_char_boundary(MAX_TEXT));
        Self { kind, message, next_step: next_step.into() }
    }

    pub(crate) fn internal(error: impl Display) -> Self {
        let message = format!("the leader cannot process the certificate: {error}");
        Self::new(Kind::Transient, message, "wait for the next attempt; if the error stays, read the log of the leader")
    }

    pub(crate) fn unusable_service(error: impl Display) -> Self {
        Self::new(Kind::Transient, format!("the request to the ACME service failed: {error}"), CHECK_SERVICE)
    }

    /// Classifies an error response.
    pub(crate) fn of_response(status: u16, problem: Option<&Problem>, retry_after: Option<Span>) -> Self {
        let kind = match (status, problem.map_or("", problem_type), retry_after) {
            (429, _, _) | (_, "rateLimited", _) | (503, _, Some(_)) => Kind::RateLimited(retry_after.unwrap_or(RATE_LIMIT_DELAY)),
            (408 | 500.., _, _) | (_, "badNonce" | "accountDoesNotExist" | "orderNotReady", _) => Kind::Transient,
            _ => Kind::Rejected,
        };
        match problem {
            Some(problem) => Self::of_problem(kind, problem),
            None => Self::new(kind, format!("the ACME service answered with status {status}"), CHECK_SERVICE),
        }
    }

    /// The next step for an order with the challenge DNS-01, which uses neither addresses nor port 80.
    pub(crate) fn in_zone(self) -> Self {
        if self.next_step == CHECK_RECORDS { Self { next_step: CHECK_TXT.to_owned(), ..self } } else { self }
    }

    pub(crate) fn of_problem(kind: Kind, problem: &Problem) -> Self {
        let name = problem_type(problem);
        let next_step = match name {
            "rateLimited" => "wait: the leader tries again when the rate limit ends",
            "externalAccountRequired" => CHECK_BINDING,
            "invalidContact" | "unsupportedContact" => "set a valid address with `ring ingress configure --acme-email ADDRESS`",
            "caa" => "allow the certificate authority in the CAA records of HOST, then run `ring certificate renew HOST`",
            "rejectedIdentifier" => "use a public name, or set `certificate` or `tls: false` in the route",
            "connection" | "dns" | "incorrectResponse" | "unauthorized" => CHECK_RECORDS,
            _ => RENEW,
        };
        let detail = problem.detail.as_deref().unwrap_or("no details");
        Self::new(kind, format!("the ACME service reports the error '{name}': {detail}"), next_step)
    }
}

/// The last part of the type, such as `badNonce`.
pub(crate) fn problem_type(problem: &Problem) -> &str {
    problem.r#type.as_deref().and_then(|name| name.rsplit(':').next()).unwrap_or("unknown")
}

impl From<ZoneProblem> for Failure {
    fn from(problem: ZoneProblem) -> Self {
        Self::new(Kind::NameCheck, problem.message, problem.next_step)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Api(problem) => Self::of_response(problem.status.unwrap_or(400), Some(&problem), None),
            Error::Other(other) => other.downcast_ref::<Self>().cloned().unwrap_or_else(|| Self::unusable_service(&other)),
            other => Self::unusable_service(other),
        }
    }
}
