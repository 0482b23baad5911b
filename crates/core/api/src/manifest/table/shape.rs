//! The types and ranges of manifest values.

use ring_types::{Cpu, ErrorRate, Memory, Name, Span};

use super::section::{Field, Section};

/// The valid values of a field.
#[derive(Clone, Copy)]
pub(crate) enum Shape {
    Nothing,
    Boolean,
    /// The lowest and the highest value.
    Integer(i64, i64),
    Words(&'static [&'static str]),
    /// A format with examples.
    Text(Format, &'static [&'static str]),
    /// Any value, as the content of a file.
    Content,
    /// The shapes of the items, and their highest number.
    List(&'static [Shape], Option<usize>),
    /// The noun for the keys, the shapes of the values, and the highest number of entries.
    Map(&'static str, &'static [Shape], Option<usize>),
    Object(&'static Layout),
    Either(&'static [Shape]),
}

/// A kind of text.
#[derive(Clone, Copy)]
pub(crate) struct Format {
    pub(crate) noun: &'static str,
    /// The JSON types. Numbers and booleans are valid where their spelling can be a valid text.
    pub(crate) types: &'static [&'static str],
    pub(crate) pattern: Option<&'static str>,
    /// Replaces `pattern` for files, if the reader accepts more spellings than the API documents.
    pub(crate) file_pattern: Option<&'static str>,
}

/// The fields of one kind of map. `rows` has the order of `section.fields`.
pub(crate) struct Layout {
    pub(crate) section: Section,
    pub(crate) rows: &'static [Row],
}

/// The typed part of a field.
pub(crate) struct Row {
    pub(crate) shape: Shape,
}

impl Layout {
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&'static Field, &'static Row)> {
        self.section.fields.iter().zip(self.rows)
    }

    pub(crate) fn row(&self, name: &str) -> Option<&'static Row> {
        self.fields().find(|(field, _)| field.name == name).map(|(_, row)| row)
    }
}

const fn text(noun: &'static str, types: &'static [&'static str], pattern: Option<&'static str>) -> Shape {
    Shape::Text(Format { noun, types, pattern, file_pattern: None }, &[])
}

pub(crate) const TEXT: Shape = text("text", &["string", "number", "boolean"], None);
/// The value of a variable or label. Null is an empty text.
pub(crate) const TEXT_OR_EMPTY: Shape = text("text", &["string", "number", "boolean", "null"], None);
pub(crate) const ASSIGNMENT: Shape = text("text", &["string"], Some("=")).such_as(&["NAME=value"]);
pub(crate) const CONSTRAINT: Shape = text("text", &["string"], Some("[=!]=")).such_as(&["label==value", "label!=value"]);
pub(crate) const NAME: Shape = text("name", &["string", "number"], Some(Name::PATTERN));
pub(crate) const DURATION: Shape =
    text("duration", &["string"], Some(Span::PATTERN)).in_files(r"^\s*([0-9]+\s*(ms|s|m|h|d)\s*)+$");
pub(crate) const CPU: Shape =
    text("amount", &["string", "number"], Some(Cpu::PATTERN)).in_files(r"^\s*(\+?[0-9]+m|[0-9]+(\.[0-9]{1,3})?)\s*$");
pub(crate) const MEMORY: Shape =
    text("amount", &["string", "integer"], Some(Memory::PATTERN)).in_files(r"^\s*[0-9]+((\.[0-9]{1,9})?\s*[KMGT]i?)?\s*$");
/// Memory with the units of Compose.
pub(crate) const SIZE: Shape = text("amount", &["string", "integer"], Some("^[0-9]+(\\.[0-9]+)? *([KMGTkmgt][Ii]?)?[Bb]?$"))
    .in_files(r"^\s*[0-9]+((\.[0-9]{1,9})?\s*[KMGTkmgt][Ii]?)?\s*[Bb]?\s*$");
pub(crate) const PERCENTAGE: Shape = text("percentage", &["string"], Some("^([1-9][0-9]?|100)%$")).such_as(&["25%"]);
pub(crate) const ERROR_RATE: Shape = text("percentage", &["string"], Some(ErrorRate::PATTERN)).such_as(&["0.5%"]);
pub(crate) const FILE_MODE: Shape = text("octal number", &["string", "integer"], Some("^(0o?)?[0-7]{3}$")).such_as(&["0755"]);
pub(crate) const PATH: Shape = text("path", &["string"], None);
pub(crate) const ABSOLUTE_PATH: Shape = text("absolute path", &["string"], Some("^/"));
pub(crate) const URL: Shape = text("URL", &["string"], Some("^[Hh][Tt][Tt][Pp][Ss]?://"));
pub(crate) const IP_ADDRESS: Shape = text("IP address", &["string"], Some("^[0-9A-Fa-f.:]+$"));
pub(crate) const NETWORK: Shape =
    text("IP address or network", &["string"], Some("^[0-9A-Fa-f.:]+(/[0-9]+)?$")).such_as(&["203.0.113.0/24"]);
pub(crate) const BASE64: Shape = text("base64", &["string"], Some("^[A-Za-z0-9+/=\\s]*$"));
pub(crate) const JSON_OBJECT: Shape = text("JSON object as text", &["string"], Some("^\\s*\\{"));
pub(crate) const PORT_NUMBER: Shape = integer(1, u16::MAX as u32);

pub(crate) const fn integer(least: u32, most: u32) -> Shape {
    Shape::Integer(least as i64, most as i64)
}

pub(crate) const fn list(items: &'static [Shape]) -> Shape {
    Shape::List(items, None)
}

pub(crate) const fn map(keys: &'static str, values: &'static [Shape]) -> Shape {
    Shape::Map(keys, values, None)
}

impl Shape {
    /// Adds examples to a text. Tables are constants, so a wrong use does not compile.
    pub(crate) const fn such_as(self, examples: &'static [&'static str]) -> Self {
        match self {
            Self::Text(format, _) => Self::Text(format, examples),
            _ => panic!("only a text has examples"),
        }
    }

    const fn in_files(self, pattern: &'static str) -> Self {
        match self {
            Self::Text(format, examples) => Self::Text(Format { file_pattern: Some(pattern), ..format }, examples),
            _ => panic!("only a text has a pattern"),
        }
    }

    pub(crate) const fn at_most(self, entries: usize) -> Self {
        match self {
            Self::List(items, _) => Self::List(items, Some(entries)),
            Self::Map(keys, values, _) => Self::Map(keys, values, Some(entries)),
            _ => panic!("only a list or a map has a number of entries"),
        }
    }

    /// The first result of `select` for this shape or one of its alternatives.
    pub(crate) fn find<T>(self, select: &impl Fn(Self) -> Option<T>) -> Option<T> {
        match self {
            Self::Either(all) => all.iter().find_map(|one| one.find(select)),
            _ => select(self),
        }
    }

    pub(crate) fn range(self) -> Option<(i64, i64)> {
        self.find(&|shape| if let Self::Integer(least, most) = shape { Some((least, most)) } else { None })
    }

    /// The shape of the items, if the value is a list.
    pub(crate) fn of_items(self) -> Self {
        let items = self.find(&|shape| if let Self::List(items, _) = shape { Some(Self::any_of(items)) } else { None });
        items.unwrap_or(Self::Nothing)
    }

    /// The shape of an entry, if the value is a map.
    pub(crate) fn of_entry(self, key: &str) -> Self {
        let entry = self.find(&|shape| match shape {
            Self::Map(_, values, _) => Some(Self::any_of(values)),
            Self::Object(layout) => layout.row(key).map(|row| row.shape),
            _ => None,
        });
        entry.unwrap_or(Self::Nothing)
    }

    pub(crate) const fn any_of(shapes: &'static [Self]) -> Self {
        if let [only] = shapes { *only } else { Self::Either(shapes) }
    }
}
