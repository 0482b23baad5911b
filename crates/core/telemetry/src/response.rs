//! Interprets the response of a collector, as the OTLP specification requires.
//!
//! A text of the collector could repeat a header of the request. So no failure contains one, and the reason of a partial
//! rejection is filtered.

use std::io::Read;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use flate2::read::GzDecoder;
use http::header::RETRY_AFTER;
use http::{HeaderMap, StatusCode};
use prost::Message;
use reqwest::Url;
use ring_api::tls::{self, TlsFailure};
use ring_types::root_cause;

/// Largest response body, in bytes.
pub(crate) const MAX_BODY: usize = 64 << 10;

/// Longest reason of a collector in the log, in characters.
const MAX_REASON: usize = 300;

/// A wrong delay must not stop the export for long.
const MAX_RETRY_AFTER: Duration = Duration::from_mins(5);

/// The gRPC codes CANCELLED, DEADLINE_EXCEEDED, ABORTED, OUT_OF_RANGE, UNAVAILABLE and DATA_LOSS.
const TEMPORARY_CODES: [u8; 6] = [1, 4, 10, 11, 14, 15];
/// Temporary only with a delay, because it also means that a request is too large.
const RESOURCE_EXHAUSTED: u8 = 8;
const INVALID_ARGUMENT: u8 = 3;

/// A gRPC message starts with a compression flag and its length.
const GRPC_PREFIX: usize = 5;

/// The collector has processed the batch, so it must not be sent again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Accepted {
    /// Number of items that the collector has discarded.
    pub(crate) rejected: u64,
    /// The unfiltered text of the collector. It can be empty.
    message: String,
}

impl Accepted {
    /// The reason of the collector as one short line without credentials. `None` if there is none that can be shown.
    pub(crate) fn reason(&self, url: &Url, headers: &HeaderMap) -> Option<String> {
        // Credentials in a URL reach the collector in another encoding, so a search would miss them.
        if self.message.trim().is_empty() || !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
            return None;
        }
        // A collector can repeat only the key of `Bearer KEY`.
        let values: Vec<_> = headers.values().map(|value| String::from_utf8_lossy(value.as_bytes())).collect();
        let secrets: Vec<_> = values.iter().flat_map(|value| value.split_whitespace()).collect();
        let is_secret = |word: &str| secrets.iter().any(|secret| word.contains(secret));
        let words: Vec<_> = self.message.split_whitespace().map(|word| if is_secret(word) { "(hidden)" } else { word }).collect();
        Some(words.join(" ").chars().filter(|c| !c.is_control()).take(MAX_REASON).collect())
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) reason: String,
    /// The collector may accept the same batch later.
    pub(crate) is_temporary: bool,
    /// The collector rejects this batch, but may accept others.
    pub(crate) blames_content: bool,
    /// The shortest delay that the collector has asked for.
    pub(crate) retry_after: Option<Duration>,
}

impl Failure {
    /// Uses only the root cause, because the outer error contains the URL.
    pub(crate) fn of_connection(error: &(dyn std::error::Error + 'static)) -> Self {
        if tls::failure(error) == Some(TlsFailure::Plain) {
            return Self::new(
                "the collector does not use TLS: enable it there, or start the endpoint with http://".to_owned(),
                true,
                None,
            );
        }
        Self::new(root_cause(error), true, None)
    }

    pub(crate) fn of_http(status: StatusCode, headers: &HeaderMap, now: SystemTime) -> Self {
        let until = |date: &str| httpdate::parse_http_date(date).ok()?.duration_since(now).ok();
        let header = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        let delay = header.and_then(|text| text.parse().ok().map(Duration::from_secs).or_else(|| until(text)));
        let failure = Self::new(format!("HTTP status {status}"), matches!(status.as_u16(), 429 | 502..=504), delay);
        Self { blames_content: matches!(status.as_u16(), 400 | 413 | 422), ..failure }
    }

    fn new(reason: String, is_temporary: bool, delay: Option<Duration>) -> Self {
        let retry_after = delay.filter(|_| is_temporary).map(|delay| delay.min(MAX_RETRY_AFTER));
        Self { reason, is_temporary, blames_content: false, retry_after }
    }
}

/// The responses of all signals have this structure.
#[derive(Message)]
struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

#[derive(Message)]
struct PartialSuccess {
    #[prost(int64, tag = "1")]
    rejected: i64,
    /// Bytes, because invalid UTF-8 must not hide the number.
    #[prost(bytes = "vec", tag = "2")]
    message: Vec<u8>,
}

/// The needed parts of `google.rpc.Status`, `google.protobuf.Any`, `google.rpc.RetryInfo` and `google.protobuf.Duration`.
#[derive(Message)]
struct Status {
    #[prost(message, repeated, tag = "3")]
    details: Vec<Detail>,
}

#[derive(Message)]
struct Detail {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    delay: Option<Delay>,
}

#[derive(Message)]
struct Delay {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

/// Reads the body of a successful response. Some collectors send none, or JSON.
pub(crate) fn accepted(message: &[u8]) -> Accepted {
    let partial = ExportResponse::decode(message).ok().and_then(|response| response.partial_success).unwrap_or_default();
    Accepted {
        rejected: u64::try_from(partial.rejected).unwrap_or(0),
        message: String::from_utf8_lossy(&partial.message).into_owned(),
    }
}

pub(crate) fn of_grpc(trailers: &HeaderMap, body: &[u8]) -> Result<Accepted, Failure> {
    match trailers.get("grpc-status").and_then(|status| status.to_str().ok()?.parse::<u8>().ok()) {
        Some(0) => Ok(accepted(&grpc_message(body))),
        Some(code) => {
            let delay = grpc_delay(trailers);
            let is_temporary = TEMPORARY_CODES.contains(&code) || (code == RESOURCE_EXHAUSTED && delay.is_some());
            Err(Failure {
                blames_content: code == INVALID_ARGUMENT,
                ..Failure::new(format!("gRPC status {code}"), is_temporary, delay)
            })
        }
        None => Err(Failure::new("the response has no gRPC status".to_owned(), false, None)),
    }
}

/// A server can compress its response like the request.
fn grpc_message(body: &[u8]) -> Vec<u8> {
    let message = body.get(GRPC_PREFIX..).unwrap_or_default();
    if body.first() != Some(&1) {
        return message.to_vec();
    }
    let mut plain = Vec::new();
    // The batch is accepted even if the rest of the response is unreadable.
    let _ = GzDecoder::new(message).take(MAX_BODY as u64).read_to_end(&mut plain);
    plain
}

fn grpc_delay(trailers: &HeaderMap) -> Option<Duration> {
    // gRPC allows binary headers with and without padding.
    let encoded = trailers.get("grpc-status-details-bin")?.to_str().ok()?.trim_end_matches('=');
    let status = Status::decode(STANDARD_NO_PAD.decode(encoded).ok()?.as_slice()).ok()?;
    let detail = status.details.iter().find(|detail| detail.type_url.ends_with("/google.rpc.RetryInfo"))?;
    let Some(delay) = RetryInfo::decode(detail.value.as_slice()).ok()?.delay else { return Some(Duration::ZERO) };
    Some(Duration::from_secs(delay.seconds.try_into().ok()?) + Duration::from_nanos(delay.nanos.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::STANDARD;

    use super::*;
    use crate::otlp::collector::logs::v1::{ExportLogsPartialSuccess, ExportLogsServiceResponse};

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (http::HeaderName::from_static(name), value.parse().unwrap())).collect()
    }

    #[test]
    fn retry_after_is_a_number_or_a_date_and_has_a_limit() {
        let cases = [
            (429, "30", Some(30)),
            (503, "Thu, 01 Jan 1970 00:01:00 GMT", Some(50)),
            (503, "Thu, 01 Jan 1970 00:00:01 GMT", None),
            (503, "99999999999", Some(300)),
            (503, "soon", None),
            (400, "30", None),
        ];
        for (status, value, seconds) in cases {
            let now = SystemTime::UNIX_EPOCH + Duration::from_secs(10);
            let failure = Failure::of_http(StatusCode::from_u16(status).unwrap(), &headers(&[("retry-after", value)]), now);
            assert_eq!((failure.retry_after, failure.is_temporary), (seconds.map(Duration::from_secs), status != 400), "{value}");
        }
    }

    #[test]
    fn exhausted_resources_are_temporary_only_with_retry_info() {
        // A status with the code 8, and a delay of 7 seconds.
        let status = b"\x08\x08\x1a\x30\x0a\x28type.googleapis.com/google.rpc.RetryInfo\x12\x04\x0a\x02\x08\x07";
        let delay = Some(Duration::from_secs(7));
        let cases = [
            ("8", STANDARD.encode(status), true, delay),
            ("14", STANDARD_NO_PAD.encode(status), true, delay),
            ("3", STANDARD.encode(status), false, None),
            ("8", String::new(), false, None),
            ("14", "?".to_owned(), true, None),
        ];
        for (code, details, is_temporary, retry_after) in cases {
            let failure = of_grpc(&headers(&[("grpc-status", code), ("grpc-status-details-bin", &details)]), &[]).unwrap_err();
            assert_eq!(
                failure,
                Failure { reason: format!("gRPC status {code}"), is_temporary, blames_content: code == "3", retry_after }
            );
        }
    }

    #[test]
    fn a_partial_rejection_is_counted() {
        let partial = ExportLogsPartialSuccess { rejected_log_records: 3, error_message: "too old".to_owned() };
        let message = ExportLogsServiceResponse { partial_success: Some(partial) }.encode_to_vec();
        let framed = [&[0, 0, 0, 0, message.len() as u8], message.as_slice()].concat();
        assert_eq!(
            of_grpc(&headers(&[("grpc-status", "0")]), &framed),
            Ok(Accepted { rejected: 3, message: "too old".to_owned() })
        );
        let compressed = [&[1, 0, 0, 0, 0], crate::transport::compress(&message).unwrap().as_slice()].concat();
        assert_eq!(
            of_grpc(&headers(&[("grpc-status", "0")]), &compressed),
            Ok(Accepted { rejected: 3, message: "too old".to_owned() })
        );
        assert_eq!([message.as_slice(), b"", b"{}"].map(|body| accepted(body).rejected), [3, 0, 0]);
    }

    #[test]
    fn the_reason_of_a_partial_rejection_has_no_credentials() {
        let reason = |message: &str, url: &str| {
            let accepted = Accepted { rejected: 1, message: message.to_owned() };
            accepted.reason(&url.parse().unwrap(), &headers(&[("authorization", "Bearer sesame")]))
        };
        assert_eq!(reason("key 'sesame' is\nover its quota", "http://a.test").unwrap(), "key (hidden) is over its quota");
        assert_eq!(reason(&"x".repeat(1000), "http://a.test").unwrap().len(), MAX_REASON);
        for (message, url) in [("", "http://a.test"), ("too old", "http://a:b@a.test"), ("too old", "http://a.test?key=b")] {
            assert_eq!(reason(message, url), None, "{url}");
        }
    }
}
