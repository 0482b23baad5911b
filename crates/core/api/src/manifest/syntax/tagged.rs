//! Parses YAML with its tags and quotes, which have a meaning in Compose files.

use serde::de::{Deserialize, Deserializer, MapAccess};
use serde_yaml::{Spanned, Tagged};

use super::error::ManifestError;
use super::parse::{Key, MapKeys, ParsedValue, line, original_text, yaml_documents};

pub(crate) struct TaggedNode {
    pub(crate) value: TaggedValue,
    pub(crate) tag: Option<String>,
    /// In a map, this is the line of the key. An alias has the line of its anchor.
    pub(crate) line: u32,
}

pub(crate) enum TaggedValue {
    Null,
    /// A scalar without quotes, in its original spelling.
    Plain(String),
    Quoted(String),
    List(Vec<TaggedNode>),
    Map(Vec<(String, TaggedNode)>),
}

/// Parses each document, with the limits of a manifest.
pub(crate) fn documents(text: &str) -> Result<Vec<TaggedNode>, ManifestError> {
    let (text, documents) = yaml_documents::<Parsed>(text)?;
    Ok(documents.into_iter().map(|document| document.node(&text)).collect())
}

struct Parsed(Spanned<Tagged<ParsedValue<Self>>>);

impl<'de> Deserialize<'de> for Parsed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Spanned::deserialize(deserializer).map(Self)
    }
}

impl MapKeys for Parsed {
    fn key<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Key>, A::Error> {
        let key: Option<Spanned<String>> = map.next_key()?;
        Ok(key.map(|key| Key { text: key.value, line: line(key.defined) }))
    }
}

impl Parsed {
    fn node(self, source: &str) -> TaggedNode {
        let written = original_text(source, self.0.defined);
        let Tagged(value, tag) = self.0.value;
        let value = match value {
            ParsedValue::Null => TaggedValue::Null,
            ParsedValue::Bool(value) => TaggedValue::Plain(value.to_string()),
            ParsedValue::Number(text) => TaggedValue::Plain(written.filter(|_| tag.is_none()).map_or(text, str::to_owned)),
            ParsedValue::Text(text) if tag.is_none() && written == Some(&text) => TaggedValue::Plain(text),
            ParsedValue::Text(text) => TaggedValue::Quoted(text),
            ParsedValue::List(items) => TaggedValue::List(items.into_iter().map(|item| item.node(source)).collect()),
            ParsedValue::Map(entries) => {
                let entry = |(key, value): (Key, Self)| (key.text, TaggedNode { line: key.line, ..value.node(source) });
                TaggedValue::Map(entries.into_iter().map(entry).collect())
            }
        };
        TaggedNode { value, tag, line: line(self.0.defined) }
    }
}
