//! Parses YAML and JSON texts, with limits.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_yaml::options::NonFiniteFloatPolicy;
use serde_yaml::{Location, Spanned};

use super::error::{ManifestError, syntax_error};
use super::explain::{explain_json, explain_yaml, find_json_comment, truncate};
use super::limits::{MAX_DEPTH, MAX_DOCUMENTS, MAX_NODES};
use super::tree::{Entry, Node, Value, parse_bool};
use super::{documents, foreign, json};
use crate::MAX_BODY;

impl Node {
    /// Parses YAML. This includes JSON. Several documents are merged into one manifest.
    ///
    /// # Errors
    /// [`ManifestError::Syntax`] with line and column if the YAML is invalid, contains a duplicate key or exceeds a limit. The
    /// limits are 4 MiB, 64 levels and 100,000 values, including those from aliases.
    pub fn from_yaml(text: &str) -> Result<Self, ManifestError> {
        let (text, documents) = yaml_documents::<Yaml>(text)?;
        let mut source = NumberSource { text: &text, numbers: Vec::new().into_iter() };
        documents::merge(documents.into_iter().map(|Yaml(raw)| Yaml(raw).node(&mut source)).collect())
    }

    /// Parses JSON.
    ///
    /// # Errors
    /// [`ManifestError::Syntax`] if the JSON is invalid, contains a duplicate key or exceeds a limit.
    pub fn from_json(text: &[u8]) -> Result<Self, ManifestError> {
        check_size(text.len())?;
        let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
        let (masked, numbers) = json::extract_numbers(text)?;
        let Json(raw) = serde_json::from_slice(&masked).map_err(|error| syntax_error(&explain_json(&error, text)))?;
        Ok(Json(raw).node(&mut NumberSource { text: "", numbers: numbers.into_iter() }))
    }
}

/// Parses all documents. Their positions refer to the returned text.
pub(super) fn yaml_documents<F: MapKeys>(text: &str) -> Result<(Cow<'_, str>, Vec<F>), ManifestError> {
    check_size(text.len())?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    // YAML treats a single CR as a line end. The searches for the cause of an error must count the same lines.
    let text = with_lf(text);
    if let Some(message) = foreign::explain_text(&text) {
        return Err(ManifestError::Foreign { message });
    }
    if let Some(problem) = find_json_comment(&text) {
        return Err(syntax_error(&problem));
    }
    let options = serde_yaml::options! {
        budget: serde_yaml::budget! {
            max_depth: MAX_DEPTH, max_nodes: MAX_NODES, max_events: 4 * MAX_NODES, max_documents: MAX_DOCUMENTS,
            max_aliases: MAX_NODES, max_anchors: MAX_NODES, max_merge_keys: MAX_NODES,
            // Many deployments can share one anchor. The number of values limits the expansion.
            enforce_alias_anchor_ratio: false
        },
        alias_limits: serde_yaml::alias_limits! { max_total_replayed_events: MAX_NODES },
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        allow_numeric_underscores: false,
        // The text of such a number is used, not its value.
        non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
        with_snippet: false,
    };
    let documents =
        serde_yaml::from_multiple_with_options(&text, options).map_err(|error| syntax_error(&explain_yaml(&error, &text)))?;
    Ok((text, documents))
}

fn with_lf(text: &str) -> Cow<'_, str> {
    if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text.into() }
}

fn check_size(len: usize) -> Result<(), ManifestError> {
    if len <= MAX_BODY {
        return Ok(());
    }
    Err(syntax_error(&format!("the manifest has {len} bytes, at most {MAX_BODY} are allowed")))
}

/// The original spelling of numbers, which the parsers do not return.
struct NumberSource<'a> {
    /// The complete YAML text.
    text: &'a str,
    /// The numbers of the JSON text in their order.
    numbers: std::vec::IntoIter<String>,
}

/// A parsed value before its numbers get their original spelling.
pub(super) enum ParsedValue<F> {
    Null,
    Bool(bool),
    Number(String),
    Text(String),
    List(Vec<F>),
    Map(Vec<(Key, F)>),
}

pub(super) struct Key {
    pub(super) text: String,
    pub(super) line: u32,
}

/// Reads the keys of maps, with or without their lines.
pub(super) trait MapKeys: for<'de> Deserialize<'de> {
    fn key<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Key>, A::Error>;
}

/// A text format: YAML with positions, or JSON without them.
trait TextFormat {
    fn node(self, source: &mut NumberSource<'_>) -> Node;
}

struct Yaml(Spanned<ParsedValue<Self>>);
struct Json(ParsedValue<Self>);

impl<'de> Deserialize<'de> for Yaml {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Spanned::deserialize(deserializer).map(Self)
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        ParsedValue::deserialize(deserializer).map(Self)
    }
}

impl MapKeys for Yaml {
    fn key<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Key>, A::Error> {
        let key: Option<Spanned<String>> = map.next_key()?;
        Ok(key.map(|key| Key { text: key.value, line: line(key.referenced) }))
    }
}

impl TextFormat for Yaml {
    fn node(self, source: &mut NumberSource<'_>) -> Node {
        let written = original_text(source.text, self.0.defined);
        Node { line: line(self.0.referenced), value: self.0.value.value(source, written) }
    }
}

impl MapKeys for Json {
    fn key<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Key>, A::Error> {
        let key: Option<String> = map.next_key()?;
        Ok(key.map(|text| Key { text, line: 0 }))
    }
}

impl TextFormat for Json {
    fn node(self, source: &mut NumberSource<'_>) -> Node {
        let written = if let ParsedValue::Number(_) = self.0 { source.numbers.next() } else { None };
        Node { line: 0, value: self.0.value(source, written.as_deref()) }
    }
}

pub(super) fn line(location: Location) -> u32 {
    u32::try_from(location.line()).unwrap_or(0)
}

/// The original text of a scalar.
pub(super) fn original_text(source: &str, location: Location) -> Option<&str> {
    let span = location.span();
    let start = usize::try_from(span.byte_offset()?).ok()?;
    let end = start.checked_add(usize::try_from(span.byte_len()?).ok()?)?;
    source.get(start..end)
}

impl<F> ParsedValue<F> {
    fn value(self, source: &mut NumberSource<'_>, written: Option<&str>) -> Value
    where
        F: TextFormat,
    {
        match self {
            Self::Null => Value::Null,
            Self::Bool(value) => match written.filter(|text| *text != value.to_string() && parse_bool(text) == Some(value)) {
                Some(text) => Value::Number(text.to_owned()),
                None => Value::Bool(value),
            },
            Self::Number(text) => Value::Number(written.filter(|w| is_number(w)).map_or(text, |w| w.trim().to_owned())),
            Self::Text(text) => Value::Text(text),
            Self::List(items) => Value::List(items.into_iter().map(|item| item.node(source)).collect()),
            Self::Map(entries) => {
                let entry = |(key, value): (Key, F)| Entry { key: key.text, line: key.line, value: value.node(source) };
                Value::Map(entries.into_iter().map(entry).collect())
            }
        }
    }
}

/// True for a number. The span can contain more than that, for example a tag.
fn is_number(text: &str) -> bool {
    let text = text.trim();
    text.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.'))
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'.'))
}

impl<'de, F: MapKeys> Deserialize<'de> for ParsedValue<F> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor(PhantomData))
    }
}

struct ValueVisitor<F>(PhantomData<F>);

impl<'de, F: MapKeys> Visitor<'de> for ValueVisitor<F> {
    type Value = ParsedValue<F>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value of a manifest")
    }

    fn visit_unit<E>(self) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Null)
    }

    fn visit_none<E>(self) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<ParsedValue<F>, D::Error> {
        ParsedValue::deserialize(deserializer)
    }

    fn visit_bool<E>(self, value: bool) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Number(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Number(value.to_string()))
    }

    fn visit_i128<E>(self, value: i128) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Number(value.to_string()))
    }

    fn visit_u128<E>(self, value: u128) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Number(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Number(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Text(value.to_owned()))
    }

    fn visit_string<E>(self, value: String) -> Result<ParsedValue<F>, E> {
        Ok(ParsedValue::Text(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<ParsedValue<F>, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element()? {
            items.push(item);
        }
        Ok(ParsedValue::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<ParsedValue<F>, A::Error> {
        let mut seen = BTreeSet::new();
        let mut entries = Vec::new();
        while let Some(key) = F::key(&mut map)? {
            if !seen.insert(key.text.clone()) {
                return Err(A::Error::custom(format_args!("duplicate key '{}'", truncate(&key.text))));
            }
            entries.push((key, map.next_value()?));
        }
        Ok(ParsedValue::Map(entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn yaml(text: &str) -> Node {
        Node::from_yaml(text).unwrap()
    }

    #[test]
    fn lines_are_kept() {
        let tree = yaml("a: 1\nb:\n  c: x\n  d:\n    - y\n");
        assert_eq!(tree.get("a").unwrap().line, 1);
        assert_eq!(tree.get("b").unwrap().entries().unwrap()[1].line, 4);
        assert_eq!(tree.get("b").unwrap().get("c").unwrap().line, 3);
    }

    #[test]
    fn numbers_keep_the_text_they_were_written_as() {
        let tree = yaml("a: 1.10\nb: 0x1F\nc: 1e3\nd: -5\ne: 18446744073709551616\nf: [2.50, 7]\ng: &x 3.30\nh: *x\ni: 0755\n");
        let of = |key: &str| tree.get(key).unwrap().value.clone();
        for (key, text) in [("a", "1.10"), ("b", "0x1F"), ("c", "1e3"), ("d", "-5"), ("g", "3.30"), ("h", "3.30")] {
            assert_eq!(of(key), Value::Number(text.into()), "{key}");
        }
        assert_eq!(of("i"), Value::Text("0755".into()));
        let Value::List(items) = of("f") else { panic!("no list") };
        assert_eq!(items[0].value, Value::Number("2.50".into()));
        assert_eq!(tree.get("e").unwrap().to_json().to_string().trim_matches('"'), "18446744073709551616");
    }

    #[test]
    fn words_that_look_like_booleans_stay_words() {
        let tree = yaml("a: yes\nb: no\nc: true\nd: ~\ne: 'true'\n");
        assert_eq!(tree.get("a").unwrap().value, Value::Text("yes".into()));
        assert_eq!(tree.get("c").unwrap().value, Value::Bool(true));
        assert_eq!(tree.get("d").unwrap().value, Value::Null);
        assert_eq!(tree.get("e").unwrap().value, Value::Text("true".into()));
    }

    #[test]
    fn a_key_twice_is_an_error_in_both_formats() {
        let error = Node::from_yaml("a: 1\nb: 2\na: 3\n").unwrap_err().to_string();
        assert!(error.contains("line 3"), "{error}");
        let error = Node::from_json(br#"{"a": 1, "a": 2}"#).unwrap_err().to_string();
        assert!(error.contains("duplicate key 'a'"), "{error}");
    }

    #[test]
    fn an_alias_bomb_ends_in_an_error() {
        let mut lines = vec!["a0: &a0 [x, x, x, x, x, x, x, x, x, x]".to_owned()];
        for i in 1..12 {
            let last = i - 1;
            let many = vec![format!("*a{last}"); 10].join(", ");
            lines.push(format!("a{i}: &a{i} [{many}]"));
        }
        assert!(Node::from_yaml(&lines.join("\n")).is_err());
    }

    #[test]
    fn deep_and_long_texts_end_in_an_error() {
        assert!(Node::from_yaml(&"[".repeat(10_000)).is_err());
        assert!(Node::from_json("[".repeat(10_000).as_bytes()).is_err());
        assert!(Node::from_yaml(&" ".repeat(MAX_BODY + 1)).is_err());
    }

    #[test]
    fn a_tree_goes_through_json_unchanged() {
        let tree = yaml("a: 1.10\nb: [1, true, null, x]\nc: {d: '1'}\n");
        let json = tree.to_json().to_string();
        assert_eq!(json, r#"{"a":"1.10","b":[1,true,null,"x"],"c":{"d":"1"}}"#);
        assert_eq!(Node::from_json(json.as_bytes()).unwrap().to_json(), tree.to_json());
    }

    #[test]
    fn many_aliases_can_share_one_anchor() {
        let uses: Vec<_> = (0..1000).map(|i| format!("d{i}: {{<<: *base}}\n")).collect();
        let tree = yaml(&format!("base: &base {{image: web}}\n{}", uses.concat()));
        assert_eq!(tree.get("d999").unwrap().get("image").unwrap().value, Value::Text("web".into()));
    }
}
