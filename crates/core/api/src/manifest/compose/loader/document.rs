//! Reads one Compose file, and replaces its variables.

use std::sync::Arc;

use super::keys::{Form, TOP_LEVEL};
use super::normalize::normalize;
use crate::MAX_BODY;
use crate::manifest::compose::model::{Data, File, Item, Origin, Report, Tag, Text};
use crate::manifest::syntax::documents::is_extension;
use crate::manifest::syntax::tagged::{TaggedNode, TaggedValue, documents};

/// True if the text is a Compose file, and not a manifest.
pub fn is_compose(text: &str) -> bool {
    let parsed = documents(text);
    let has = |key: &str| match &parsed {
        Ok(all) => all.iter().any(|document| field(document, key).is_some()),
        Err(_) => text.lines().any(|line| line.split_once(':').is_some_and(|(first, _)| first == key)),
    };
    (has("services") || has("include")) && !has("deployments")
}

fn field<'a>(document: &'a TaggedNode, key: &str) -> Option<&'a TaggedValue> {
    let TaggedValue::Map(entries) = &document.value else { return None };
    entries.iter().find(|(name, _)| name == key).map(|(_, node)| &node.value)
}

/// The key `name` with its variables. It is needed first, because other values can refer to it.
pub(super) fn written_name(text: &str) -> Option<String> {
    documents(text).ok()?.iter().rev().find_map(|document| match field(document, "name")? {
        TaggedValue::Plain(name) | TaggedValue::Quoted(name) => Some(name.clone()),
        _ => None,
    })
}

/// Later documents of the file override earlier ones.
pub(super) fn read(text: &str, file: File, report: &Report) -> Result<Item, String> {
    let all = documents(text).map_err(|error| format!("{}: {error}", file.name))?;
    let mut reader = Reader { file: Arc::new(file), budget: MAX_BODY, report };
    let mut root = Item::default();
    for mut document in all {
        let TaggedValue::Map(entries) = &mut document.value else {
            return Err(format!("{}: this file is not a Compose file: it has no services", reader.file.name));
        };
        // The parser has already copied the anchors of extensions to their aliases.
        entries.retain(|(key, _)| key == "x-ring" || !is_extension(key));
        let mut item = reader.item(document, &[]);
        normalize(&mut item, Form::Section(TOP_LEVEL), report);
        root.merge(item);
    }
    Ok(root)
}

struct Reader<'a> {
    file: Arc<File>,
    budget: usize,
    report: &'a Report,
}

impl Reader<'_> {
    fn item(&mut self, node: TaggedNode, keys: &[String]) -> Item {
        let origin = Origin { file: Arc::clone(&self.file), line: node.line, keys: keys.to_vec() };
        let mut item = Item { origin: Some(Arc::new(origin)), ..Item::default() };
        match node.tag.as_deref() {
            Some("!reset") => item.tag = Some(Tag::Reset),
            Some("!override") => item.tag = Some(Tag::Override),
            _ => {}
        }
        item.data = match node.value {
            TaggedValue::Null => Data::Null,
            TaggedValue::Plain(text) if !text.contains('$') => Data::Plain(text.as_str().into()),
            TaggedValue::Plain(text) | TaggedValue::Quoted(text) => {
                let (text, errors) = Text::interpolate(&text, &self.file.variables, &mut self.budget);
                for error in errors {
                    self.report.reject(&item, error);
                }
                Data::Text(text)
            }
            TaggedValue::List(nodes) => Data::List(nodes.into_iter().map(|node| self.item(node, keys)).collect()),
            TaggedValue::Map(entries) => {
                let entry = |(key, node): (String, _)| (key.clone(), self.item(node, &[keys, &[key]].concat()));
                Data::Map(entries.into_iter().map(entry).collect())
            }
        };
        item
    }
}
