//! The lists of a deployment in a reply, for `#[serde(with)]`. The tables of the manifest write and read their items, so a reply
//! has each field of a mount, a route, a health check and a dependency, in the spelling of a manifest.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};
use serde_json::Value as Json;

use super::syntax::Node;
use super::table::{FieldPath, FromNode, Reader, ToJson};

pub(crate) fn serialize<T: ToJson, S: Serializer>(items: &[T], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(items.iter().map(ToJson::to_json))
}

pub(crate) fn deserialize<'de, T: FromNode, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    Vec::<Json>::deserialize(deserializer)?.iter().map(read).collect()
}

fn read<T: FromNode, E: Error>(item: &Json) -> Result<T, E> {
    let node = Node::from_json(item.to_string().as_bytes()).map_err(E::custom)?;
    let mut reader = Reader::default();
    let found = T::from_node(&mut reader, &node, &FieldPath::new("", "deployment"));
    found.ok_or_else(|| {
        let messages: Vec<_> = reader.into_violations().into_iter().map(|violation| violation.message).collect();
        E::custom(messages.join("; "))
    })
}

/// Health checks. In a reply, `command` is always a text, and the list of a manifest is in `program`.
pub(crate) mod checks {
    use ring_types::{CheckSpec, Probe, shell_quote};

    use super::{Deserialize, Deserializer, Json, Serializer, ToJson, read};

    pub(crate) fn serialize<S: Serializer>(checks: &[CheckSpec], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(checks.iter().map(|check| {
            let mut fields = check.to_json();
            if let Probe::Exec { command } = &check.kind {
                fields["program"] = fields["command"].take();
                fields["command"] = command.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ").into();
            }
            fields
        }))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<CheckSpec>, D::Error> {
        let read_check = |mut fields: Json| {
            if let Some(program) = fields.as_object_mut().and_then(|fields| fields.remove("program")) {
                fields["command"] = program;
            }
            read(&fields)
        };
        Vec::<Json>::deserialize(deserializer)?.into_iter().map(read_check).collect()
    }

    fn quote(word: &str) -> String {
        let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:".contains(c));
        if is_plain { word.to_owned() } else { shell_quote(word) }
    }
}
