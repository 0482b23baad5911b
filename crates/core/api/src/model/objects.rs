//! Secrets and configs.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring_types::{ConfigId, SecretId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::errors::ErrorCode;
use crate::resource::Resource;

/// A secret. The API never returns its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Secret {
    /// Id.
    pub id: SecretId,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Time of the last change.
    #[serde(default)]
    pub updated_at: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
    /// The value comes from a request of its own, such as `ring secret create`, and not from a manifest.
    #[serde(default)]
    pub manual: bool,
}

/// The progress of a data key rotation. Data keys encrypt secrets and registry passwords.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeyRotation {
    /// Number of the current data key, from 1. 0: the cluster has no data key, and the secret key encrypts the values.
    pub key: u64,
    /// Creation time of the key.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// All values are encrypted with the current key, and the older keys are deleted.
    pub done: bool,
    /// Number of values that still use an older key.
    pub left: u64,
    /// Values that cannot be decrypted and block the rotation, from the next 20. Replace or delete them.
    #[serde(default)]
    pub unreadable: Vec<String>,
}

/// Body of `POST /secrets` for text or binary values.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PutSecret {
    /// Namespace. It is created if it does not exist.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// The value as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value in base64. Use it instead of `value`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

impl PutSecret {
    /// A secret with this value. Text is sent as `value`, and other bytes as `value_base64`.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>, value: Vec<u8>) -> Self {
        let (value, value_base64) = match String::from_utf8(value) {
            Ok(text) => (Some(text), None),
            Err(error) => (None, Some(STANDARD.encode(error.as_bytes()))),
        };
        Self { namespace: namespace.into(), name: name.into(), value, value_base64 }
    }

    /// The decoded value.
    ///
    /// # Errors
    /// An error message if there is no value, or two, or the base64 is invalid.
    pub fn bytes(&self) -> Result<Vec<u8>, String> {
        match (&self.value, &self.value_base64) {
            (Some(text), None) => Ok(text.clone().into_bytes()),
            (None, Some(encoded)) => STANDARD.decode(encoded).map_err(|error| format!("value_base64 is not base64: {error}")),
            _ => Err("set either value or value_base64".to_owned()),
        }
    }
}

impl std::fmt::Debug for PutSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PutSecret").field("namespace", &self.namespace).field("name", &self.name).finish_non_exhaustive()
    }
}

/// A config: named contents that instances mount as files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Config {
    /// Id.
    pub id: ConfigId,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Keys with their contents.
    #[serde(default)]
    pub data: BTreeMap<String, String>,
    /// Keys with contents that are not UTF-8 text, in base64.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub binary: BTreeMap<String, String>,
    /// Labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Time of the last change.
    #[serde(default)]
    pub updated_at: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
}

/// Body of `POST /configs` and `PUT /configs/{id}` for text or binary contents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PutConfig {
    /// Namespace. It is created if it does not exist.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Keys with their contents.
    #[serde(default)]
    pub data: BTreeMap<String, String>,
    /// Keys with contents in base64. A key must not be in both maps.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub binary: BTreeMap<String, String>,
    /// Labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
}

/// The text contents and the binary contents of a config.
pub type Contents = (BTreeMap<String, String>, BTreeMap<String, Vec<u8>>);

impl PutConfig {
    /// The decoded contents. Text is always in the first map, even if it was sent in base64.
    ///
    /// # Errors
    /// The invalid key and the problem.
    pub fn contents(&self) -> Result<Contents, (String, String)> {
        let (mut data, mut binary) = (self.data.clone(), BTreeMap::new());
        for (key, encoded) in &self.binary {
            let bytes = STANDARD.decode(encoded).map_err(|error| (key.clone(), format!("not valid base64: {error}")))?;
            if data.contains_key(key) {
                return Err((key.clone(), format!("the key '{key}' is in data and in binary: remove one of them")));
            }
            match String::from_utf8(bytes) {
                Ok(text) => drop(data.insert(key.clone(), text)),
                Err(error) => drop(binary.insert(key.clone(), error.into_bytes())),
            }
        }
        Ok((data, binary))
    }
}

impl Resource for Secret {
    type Id = SecretId;
    type Create = PutSecret;

    const PATH: &'static str = "/secrets";
    const NOUN: &'static str = "secret";
    const NOT_FOUND: ErrorCode = ErrorCode::SecretNotFound;

    fn id(&self) -> SecretId {
        self.id
    }

    fn names(&self) -> (&str, &str) {
        (&self.namespace, &self.name)
    }

    fn requested_names(request: &PutSecret) -> (&str, &str) {
        (&request.namespace, &request.name)
    }
}

impl Resource for Config {
    type Id = ConfigId;
    type Create = PutConfig;

    const PATH: &'static str = "/configs";
    const NOUN: &'static str = "config";
    const NOT_FOUND: ErrorCode = ErrorCode::ConfigNotFound;

    fn id(&self) -> ConfigId {
        self.id
    }

    fn names(&self) -> (&str, &str) {
        (&self.namespace, &self.name)
    }

    fn requested_names(request: &PutConfig) -> (&str, &str) {
        (&request.namespace, &request.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_of_any_bytes_goes_through_json() {
        for (value, field) in [(&b"hush"[..], "value"), (b"\xff\x00", "value_base64"), (b"", "value")] {
            let sent = serde_json::to_value(PutSecret::new("n", "s", value.to_vec())).unwrap();
            assert!(sent.get(field).is_some() && sent.as_object().unwrap().len() == 3, "{sent}");
            assert_eq!(serde_json::from_value::<PutSecret>(sent).unwrap().bytes().as_deref(), Ok(value));
        }
        let old: PutSecret = serde_json::from_str(r#"{"namespace": "n", "name": "s", "value": "x"}"#).unwrap();
        assert_eq!(old.bytes().as_deref(), Ok(&b"x"[..]));
        for wrong in [r#""value": "x", "value_base64": "eA==""#, r#""value_base64": "?""#] {
            let body = format!(r#"{{"namespace": "n", "name": "s", {wrong}}}"#);
            assert!(serde_json::from_str::<PutSecret>(&body).unwrap().bytes().is_err(), "{wrong}");
        }
    }

    #[test]
    fn config_content_has_one_representation() {
        let config = |data: &str, binary: &str| {
            let body = format!(r#"{{"namespace": "n", "name": "c", "data": {data}, "binary": {binary}}}"#);
            serde_json::from_str::<PutConfig>(&body).unwrap().contents()
        };
        let (data, binary) = config(r#"{"a": "x"}"#, r#"{"b": "/w==", "c": "eA=="}"#).unwrap();
        assert_eq!((data["a"].as_str(), data["c"].as_str(), &binary["b"][..], binary.len()), ("x", "x", &b"\xff"[..], 1));
        assert_eq!(config(r#"{"a": "x"}"#, r#"{"a": "eA=="}"#).unwrap_err().0, "a");
        assert!(config("{}", r#"{"a": "?"}"#).unwrap_err().1.contains("not valid base64"));
    }
}
