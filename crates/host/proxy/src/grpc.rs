//! Reports the failure of an instance in the terms of gRPC.

use http::header::CONTENT_TYPE;
use http::response::Parts;
use http::{HeaderMap, HeaderValue, StatusCode};

use crate::answer::Failure;

/// gRPC-Web has other types, and no trailers.
pub(crate) fn is_call(headers: &HeaderMap) -> bool {
    let rest = headers.get(CONTENT_TYPE).and_then(|value| value.as_bytes().strip_prefix(b"application/grpc"));
    matches!(rest, Some([] | [b'+' | b';', ..]))
}

/// The fields of the status UNAVAILABLE.
pub(crate) fn unavailable(failure: Failure) -> HeaderMap {
    let mut fields = HeaderMap::new();
    fields.insert("grpc-status", HeaderValue::from_static("14"));
    fields.insert("grpc-message", HeaderValue::from_static(failure.message()));
    fields
}

/// Turns the header of an error page into a complete response. Clients would read the page as a message.
pub(crate) fn replace_error(reply: &mut Parts, failure: Failure) {
    reply.status = StatusCode::OK;
    reply.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    reply.headers.extend(unavailable(failure));
}
