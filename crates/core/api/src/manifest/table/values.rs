//! Reads and writes the values that have no table: texts, numbers, words, lists and maps.

use std::collections::BTreeMap;

use ring_types::{
    BackupMode, CheckAction, Constraint, Cpu, ErrorRate, Kind, Memory, Name, NetworkMode, OnNodeLoss, OnReleaseFailure, Overlap,
    Permission, Prerequisite, Protocol, PullPolicy, RestartOn, RuntimeKind, Span, Spread, UpdateOrder, UpdateParallelism,
    UploadChanges, VolumeDriver, VolumeKind,
};
use serde_json::Value as Json;

use super::reader::{FieldPath, Reader};
use crate::manifest::syntax::{Node, truncate};

/// A value that a manifest can contain.
pub(crate) trait FromNode: Sized {
    /// Reads the value and reports its errors.
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self>;
}

/// A value in the form that [`FromNode`] reads. Null means that the field is absent.
pub(crate) trait ToJson {
    fn to_json(&self) -> Json;
}

impl FromNode for String {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.text(node, at)
    }
}

impl FromNode for bool {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.boolean(node, at)
    }
}

impl FromNode for u16 {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.integer(node, at, Self::MAX.into())
    }
}

impl FromNode for u32 {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.integer(node, at, Self::MAX.into())
    }
}

impl FromNode for Name {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let text = reader.text(node, at)?;
        reader.ok_or_fail(parse_name(&text), node, at)
    }
}

/// Converts a text to a name. The error contains the text.
pub(crate) fn parse_name(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| format!("'{}' is not a name: it {error}", truncate(text)))
}

impl FromNode for Spread {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.text(node, at).map(Self::from)
    }
}

impl FromNode for UpdateParallelism {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.parse(node, at)
    }
}

impl ToJson for UpdateParallelism {
    fn to_json(&self) -> Json {
        match self {
            Self::Count(count) => Json::from(*count),
            Self::Percent(_) => Json::from(self.to_string()),
        }
    }
}

impl<T: FromNode> FromNode for Option<T> {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        T::from_node(reader, node, at).map(Some)
    }
}

impl<T: FromNode> FromNode for Vec<T> {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        Some(reader.list(node, at, T::from_node))
    }
}

macro_rules! parsed {
    ($($type:ty),+) => {$(
        impl FromNode for $type {
            fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
                reader.parse(node, at)
            }
        }

        impl ToJson for $type {
            fn to_json(&self) -> Json {
                self.to_string().into()
            }
        }
    )+};
}

parsed!(
    BackupMode,
    CheckAction,
    Constraint,
    Cpu,
    Prerequisite,
    ErrorRate,
    Kind,
    Memory,
    NetworkMode,
    OnNodeLoss,
    OnReleaseFailure,
    Overlap,
    Permission,
    Protocol,
    PullPolicy,
    RestartOn,
    RuntimeKind,
    Span,
    UpdateOrder,
    UploadChanges,
    VolumeDriver,
    VolumeKind
);

macro_rules! serialized {
    ($($type:ty),+) => {$(
        impl ToJson for $type {
            fn to_json(&self) -> Json {
                serde_json::json!(self)
            }
        }
    )+};
}

serialized!(String, bool, u16, u32, i64, Name, Spread);

impl<T: ToJson> ToJson for Option<T> {
    fn to_json(&self) -> Json {
        self.as_ref().map_or(Json::Null, T::to_json)
    }
}

impl<T: ToJson> ToJson for Vec<T> {
    fn to_json(&self) -> Json {
        self.iter().map(T::to_json).collect()
    }
}

impl<T: ToJson> ToJson for BTreeMap<String, T> {
    fn to_json(&self) -> Json {
        self.iter().map(|(key, value)| (key.clone(), value.to_json())).collect()
    }
}

/// Omits a default. A server that does not know a field rejects it with any value.
pub(crate) fn unless_default<T: ToJson + Default + PartialEq>(value: &T) -> Json {
    if *value == T::default() { Json::Null } else { value.to_json() }
}

/// Declares a module with `SHAPE`, `read` and `write` for a boolean that is written as one of two words.
macro_rules! switch {
    ($name:ident: $off:literal, $on:literal) => {
        mod $name {
            use $crate::manifest::syntax::{Node, truncate};
            use $crate::manifest::table::{FieldPath, Reader, Shape};

            pub(super) const SHAPE: Shape = Shape::Words(&[$off, $on]);

            pub(super) fn read(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<bool> {
                let value = match reader.text(node, at)?.as_str() {
                    $off => Ok(false),
                    $on => Ok(true),
                    other => Err(format!("'{}' is not one of {}, {}", truncate(other), $off, $on)),
                };
                reader.ok_or_fail(value, node, at)
            }

            #[allow(clippy::trivially_copy_pass_by_ref, reason = "the table passes a reference")]
            pub(super) fn write(value: &bool) -> serde_json::Value {
                value.then_some($on).into()
            }
        }
    };
}
pub(crate) use switch;
