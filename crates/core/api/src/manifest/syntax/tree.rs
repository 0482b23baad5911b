//! The tree of a parsed manifest, with line numbers.

use serde_json::Number;

use super::json;

/// A value and its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The value.
    pub value: Value,
    /// Line number, from 1. It is 0 for JSON from a request.
    pub line: u32,
}

/// A value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// No value.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number with its original spelling, because `1.10` and `1.1` are different texts. Also a boolean with another spelling,
    /// such as `True`.
    Number(String),
    /// A text.
    Text(String),
    /// A list.
    List(Vec<Node>),
    /// A map in the order of the text, without duplicate keys.
    Map(Vec<Entry>),
}

/// A key of a map with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// Line number of the key.
    pub line: u32,
    /// The value.
    pub value: Node,
}

impl Node {
    /// The value of `key`. `None` if this is not a map or the key does not exist.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.entries()?.iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }

    /// The value of `key`, for changes.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        match &mut self.value {
            Value::Map(entries) => entries.iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.value),
            _ => None,
        }
    }

    /// The entries of a map. `None` for other values.
    pub fn entries(&self) -> Option<&[Entry]> {
        match &self.value {
            Value::Map(entries) => Some(entries),
            _ => None,
        }
    }

    /// The value as a boolean. Texts such as `True` are also valid.
    pub(crate) fn as_bool(&self) -> Option<bool> {
        match &self.value {
            Value::Bool(value) => Some(*value),
            Value::Text(text) | Value::Number(text) => parse_bool(text),
            _ => None,
        }
    }

    /// The name of the value type in messages.
    pub fn kind(&self) -> &'static str {
        match &self.value {
            Value::Null => "nothing",
            Value::Bool(_) => "a boolean",
            Value::Number(text) if parse_bool(text).is_some() => "a boolean",
            Value::Number(_) => "a number",
            Value::Text(_) => "a text",
            Value::List(_) => "a list",
            Value::Map(_) => "a map",
        }
    }

    /// The value as JSON. Numbers that JSON would change become texts, so that they keep their spelling.
    pub(crate) fn to_plain_json(&self) -> serde_json::Value {
        match &self.value {
            Value::Null => serde_json::Value::Null,
            Value::Bool(value) => (*value).into(),
            Value::Number(text) => number(text),
            Value::Text(text) => text.clone().into(),
            Value::List(items) => items.iter().map(Self::to_plain_json).collect(),
            Value::Map(entries) => entries.iter().map(|entry| (entry.key.clone(), entry.value.to_plain_json())).collect(),
        }
    }

    /// The value as a JSON text with sorted keys. Numbers keep their original spelling.
    pub(crate) fn to_json_text(&self) -> String {
        match &self.value {
            Value::Number(text) if json::is_number(text) => text.clone(),
            Value::Number(text) if parse_bool(text).is_some() => text.to_lowercase(),
            Value::List(items) => {
                let items: Vec<_> = items.iter().map(Self::to_json_text).collect();
                format!("[{}]", items.join(","))
            }
            Value::Map(entries) => {
                let mut sorted: Vec<_> = entries.iter().collect();
                sorted.sort_by(|a, b| a.key.cmp(&b.key));
                let one = |entry: &&Entry| format!("{}:{}", json_string(&entry.key), entry.value.to_json_text());
                format!("{{{}}}", sorted.iter().map(one).collect::<Vec<_>>().join(","))
            }
            _ => self.to_plain_json().to_string(),
        }
    }
}

/// The boolean value of a YAML text.
pub(crate) fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "true" | "True" | "TRUE" => Some(true),
        "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Converts a whole number to a JSON number if that keeps its spelling. Other numbers become texts, because servers of earlier
/// releases would read `1.0` as `1`.
fn number(text: &str) -> serde_json::Value {
    let whole = text.parse::<i64>().map(Number::from).or_else(|_| text.parse::<u64>().map(Number::from));
    whole.ok().filter(|number| number.to_string() == text).map_or_else(|| text.into(), Into::into)
}

fn json_string(text: &str) -> serde_json::Value {
    text.into()
}
