//! A tree whose values know their file. It holds a Compose project, and also the manifest that results from it.

use std::ops::Index;
use std::path::PathBuf;
use std::sync::Arc;

use super::text::Text;
use crate::manifest::compose::project::Finding;
use crate::manifest::variables::Variables;

#[derive(Clone, Default)]
pub(crate) struct Item {
    pub(crate) data: Data,
    pub(crate) tag: Option<Tag>,
    /// `None` for a value that no file contains.
    pub(crate) origin: Option<Arc<Origin>>,
}

#[derive(Clone, Default)]
pub(crate) enum Data {
    #[default]
    Null,
    /// A scalar without quotes and variables, which can be a number or a boolean.
    Plain(Text),
    Text(Text),
    List(Vec<Item>),
    Map(Vec<(String, Item)>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tag {
    Reset,
    Override,
}

pub(crate) struct Origin {
    pub(crate) file: Arc<File>,
    pub(crate) line: u32,
    /// The keys from the top of the file, without the indexes of lists.
    pub(crate) keys: Vec<String>,
}

pub(crate) struct File {
    pub(crate) name: String,
    /// The base of relative paths. An override file has the folder of the first file.
    pub(crate) folder: PathBuf,
    /// An included file also has the variables of its own `.env`.
    pub(crate) variables: Variables,
}

static ABSENT: Item = Item { data: Data::Null, tag: None, origin: None };

/// A missing key gives a null item, so that lookups can be chained.
impl Index<&str> for Item {
    type Output = Self;

    fn index(&self, key: &str) -> &Self {
        self.find(key).unwrap_or(&ABSENT)
    }
}

impl Item {
    pub(crate) fn plain(value: impl ToString) -> Self {
        Data::Plain(value.to_string().as_str().into()).into()
    }

    /// A map of the values that are not empty.
    pub(crate) fn map<'a>(entries: impl IntoIterator<Item = (&'a str, Self)>) -> Self {
        let filled = entries.into_iter().filter(|(_, value)| !value.is_empty());
        Data::Map(filled.map(|(key, value)| (key.to_owned(), value)).collect()).into()
    }

    /// Another value with the origin of this one.
    pub(crate) fn with(&self, value: impl Into<Self>) -> Self {
        Self { origin: self.origin.clone(), ..value.into() }
    }

    pub(crate) fn find(&self, key: &str) -> Option<&Self> {
        self.entries().find(|(name, _)| *name == key).map(|(_, value)| value)
    }

    pub(crate) const fn is_null(&self) -> bool {
        matches!(self.data, Data::Null)
    }

    pub(crate) const fn is_map(&self) -> bool {
        matches!(self.data, Data::Map(_))
    }

    /// Compose treats most empty values as absent, because they come from variables.
    pub(crate) fn is_empty(&self) -> bool {
        self.as_str().is_empty() && self.children().next().is_none()
    }

    pub(crate) fn is_true(&self) -> bool {
        ["true", "yes", "y", "on"].iter().any(|word| self.as_str().eq_ignore_ascii_case(word))
    }

    pub(crate) fn is_false(&self) -> bool {
        ["false", "no", "n", "off"].iter().any(|word| self.as_str().eq_ignore_ascii_case(word))
    }

    pub(crate) fn or<'a>(&'a self, other: &'a Self) -> &'a Self {
        if self.is_empty() { other } else { self }
    }

    pub(crate) const fn text(&self) -> Option<&Text> {
        if let Data::Plain(text) | Data::Text(text) = &self.data { Some(text) } else { None }
    }

    /// Empty unless the item is a scalar.
    pub(crate) fn as_str(&self) -> &str {
        self.text().map_or("", Text::as_str)
    }

    pub(crate) fn has_unset_variable(&self) -> bool {
        self.text().is_some_and(|text| text.unset().next().is_some())
    }

    /// True if a text of any level was made with a variable without a value.
    pub(crate) fn lacks_value(&self) -> bool {
        self.scalars().into_iter().filter_map(Self::text).any(Text::lacks_value)
    }

    pub(crate) fn items(&self) -> &[Self] {
        if let Data::List(items) = &self.data { items } else { &[] }
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (&str, &Self)> {
        let entries = if let Data::Map(entries) = &self.data { entries.as_slice() } else { &[] };
        entries.iter().map(|(key, value)| (key.as_str(), value))
    }

    pub(crate) fn children(&self) -> impl Iterator<Item = &Self> {
        self.items().iter().chain(self.entries().map(|(_, value)| value))
    }

    /// The scalars of all levels.
    pub(crate) fn scalars(&self) -> Vec<&Self> {
        if self.text().is_some() { vec![self] } else { self.children().flat_map(Self::scalars).collect() }
    }

    /// The value of a key. The map and the key are created if they do not exist.
    pub(crate) fn entry(&mut self, key: &str) -> &mut Self {
        if !self.is_map() {
            self.data = Data::Map(Vec::new());
        }
        let Data::Map(entries) = &mut self.data else { unreachable!("the item has just become a map") };
        let at = entries.iter().position(|(name, _)| name == key).unwrap_or(entries.len());
        if at == entries.len() {
            entries.push((key.to_owned(), Self::default()));
        }
        &mut entries[at].1
    }

    /// Sets a field such as `restart.max`, unless the value is empty.
    pub(crate) fn set(&mut self, path: &str, value: impl Into<Self>) {
        let value = value.into();
        if !value.is_empty() {
            *path.split('.').fold(self, Self::entry) = value;
        }
    }

    pub(crate) fn remove(&mut self, key: &str) -> Self {
        let Data::Map(entries) = &mut self.data else { return Self::default() };
        entries.iter().position(|(name, _)| name == key).map_or_default(|at| entries.remove(at).1)
    }

    pub(crate) fn file(&self) -> Option<&File> {
        self.origin.as_ref().map(|origin| &*origin.file)
    }

    /// The value of a variable in the file of this item.
    pub(crate) fn variable(&self, name: &str) -> Option<Text> {
        Some(Text::variable(name, self.file()?.variables.get(name)?))
    }

    pub(crate) fn keys(&self) -> &[String] {
        self.origin.as_ref().map_or(&[], |origin| &origin.keys)
    }

    pub(crate) fn finding(&self, reason: impl Into<String>) -> Finding {
        let (file, line) = self.origin.as_ref().map_or_default(|origin| (origin.file.name.clone(), origin.line));
        Finding { file, line, path: self.keys().join("."), reason: reason.into(), has_unset_variable: false }
    }
}

impl From<Data> for Item {
    fn from(data: Data) -> Self {
        Self { data, tag: None, origin: None }
    }
}

impl From<&Self> for Item {
    fn from(item: &Self) -> Self {
        item.clone()
    }
}

impl From<Text> for Item {
    fn from(text: Text) -> Self {
        Data::Text(text).into()
    }
}

impl From<&str> for Item {
    fn from(text: &str) -> Self {
        Text::from(text).into()
    }
}

impl From<String> for Item {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl<T: Into<Self>> FromIterator<T> for Item {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Data::List(items.into_iter().map(Into::into).collect()).into()
    }
}
