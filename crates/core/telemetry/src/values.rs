//! Converts texts, numbers and times to OTLP values.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::otlp::common::v1::any_value::Value;
use crate::otlp::common::v1::{AnyValue, KeyValue};

/// Longest text in bytes. The rest is cut off.
const MAX_TEXT: usize = 4096;

pub(crate) fn text_value(text: &str) -> AnyValue {
    AnyValue { value: Some(Value::StringValue(text[..text.floor_char_boundary(MAX_TEXT)].to_owned())) }
}

pub(crate) fn text(key: &str, value: &str) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(text_value(value)), ..KeyValue::default() }
}

pub(crate) fn number(key: &str, value: i64) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(Value::IntValue(value)) }), ..KeyValue::default() }
}

/// Nanoseconds since the Unix epoch.
pub(crate) fn nanos(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64
}

pub(crate) fn now() -> u64 {
    nanos(SystemTime::now())
}
