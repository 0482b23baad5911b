//! Parsers for the values of options.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

/// Parses one of a fixed set of values. For an unknown value, clap suggests the closest one.
pub(crate) fn enum_parser<T: Copy + Send + Sync + 'static>(
    all: &'static [T],
    name: fn(T) -> &'static str,
) -> impl TypedValueParser<Value = T> {
    let possible = all.iter().map(|value| PossibleValue::new(name(*value))).collect::<Vec<_>>();
    let parse = move |text: String| all.iter().copied().find(|value| name(*value) == text).ok_or("unknown");
    PossibleValuesParser::new(possible).try_map(parse)
}

/// Parses `key=value`.
pub(crate) fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

/// Parses `key` or `key=value`.
pub(crate) fn key_and_optional_value(text: &str) -> Result<(String, Option<String>), String> {
    let (key, value) = text.split_once('=').map_or((text, None), |(key, value)| (key, Some(value.to_owned())));
    if key.is_empty() { Err("expected KEY or KEY=VALUE".to_owned()) } else { Ok((key.to_owned(), value)) }
}
