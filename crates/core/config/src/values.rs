//! Deserializers for configuration values with more than one notation.

use ring_types::{Memory, Name, Span};
use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// A duration with a unit, or a number of seconds as in older files.
pub(crate) fn span<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Span>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Written {
        Seconds(u64),
        Text(String),
    }
    match Written::deserialize(deserializer)? {
        Written::Seconds(seconds) => Ok(Some(Span::seconds(seconds))),
        Written::Text(text) => text.parse().map(Some).map_err(Error::custom),
    }
}

/// A size with a unit, or a number of bytes.
pub(crate) fn size<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Memory>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Written {
        Bytes(u64),
        Text(String),
    }
    match Written::deserialize(deserializer).map_err(|_| Error::custom("write bytes, or a size such as \"512Mi\""))? {
        Written::Bytes(bytes) => Ok(Some(Memory(bytes))),
        Written::Text(text) => text.parse().map(Some).map_err(Error::custom),
    }
}

/// A list of `NAMESPACE/NAME`.
pub(crate) fn namespaced_names<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let names = Vec::<String>::deserialize(deserializer)?;
    let is_valid =
        |text: &str| text.split_once('/').is_some_and(|(namespace, name)| Name::new(namespace).and(Name::new(name)).is_ok());
    match names.iter().find(|text| !is_valid(text)) {
        Some(text) => Err(Error::custom(format!("'{text}' is invalid: write NAMESPACE/NAME, such as production/db-data"))),
        None => Ok(names),
    }
}

/// A string or a boolean.
pub(crate) fn word_or_bool<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Written {
        Bool(bool),
        Text(String),
    }
    Ok(Some(match Written::deserialize(deserializer)? {
        Written::Bool(value) => value.to_string(),
        Written::Text(text) => text,
    }))
}

/// A port as a number or a string.
pub(crate) fn port<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u16, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Written {
        Number(i64),
        Text(String),
    }
    let expected = "write a number from 1 to 65535";
    let written = match Written::deserialize(deserializer).map_err(|_| Error::custom(format!("not a port: {expected}")))? {
        Written::Number(port) => port.to_string(),
        Written::Text(text) => text,
    };
    let port = written.trim().parse().ok().filter(|port| *port > 0);
    port.ok_or_else(|| Error::custom(format!("'{written}' is not a port: {expected}")))
}
