//! The description of manifest fields, and the code that reads a map with its description.

use ring_types::{
    CheckAction, Constraint, Cpu, DependencyCondition, Kind, Memory, Name, NetworkMode, OnNodeLoss, Overlap, Permission,
    Protocol, PullPolicy, RuntimeKind, Span, Spread, VolumeDriver, VolumeKind,
};

use super::explain::truncate;
use super::reader::{FieldPath, Fields, Reader};
use super::tree::Node;

/// The fields of one kind of map.
#[derive(Debug)]
pub struct Section {
    /// Title in the reference.
    pub title: &'static str,
    /// Description in the reference.
    pub about: &'static str,
    /// Fields in the order of the reference.
    pub fields: &'static [Field],
}

/// One field.
#[derive(Debug)]
pub struct Field {
    /// Name in the manifest.
    pub name: &'static str,
    /// Valid values.
    pub kind: &'static str,
    /// Default. Empty: the field is required.
    pub default: &'static str,
    /// Description.
    pub about: &'static str,
}

impl Section {
    /// The names of all fields.
    pub fn names(&self) -> Vec<&'static str> {
        self.fields.iter().map(|field| field.name).collect()
    }
}

/// Reads a value and stores it in an object. Returns false if the value is invalid.
pub(super) type Setter<T> = fn(&mut Reader, &Node, &FieldPath, &mut T) -> bool;

/// A section and the setters of its fields.
pub(super) struct Table<T: 'static> {
    pub(super) section: Section,
    /// One for each field, in the same order.
    pub(super) setters: &'static [Setter<T>],
}

impl<T> Table<T> {
    /// Reads a map into `object`. Returns `None` if the value is not a map, or a required field is missing or invalid. Other
    /// invalid fields keep their default.
    pub(super) fn read<'a>(&self, reader: &mut Reader, node: &'a Node, at: &FieldPath, object: &mut T) -> Option<Fields<'a>> {
        let fields = reader.fields(node, at, &self.section)?;
        let mut complete = true;
        for (field, set) in self.section.fields.iter().zip(self.setters) {
            let required = field.default.is_empty();
            let valid = match fields.get(field.name) {
                Some((node, at)) => set(reader, node, &at, object),
                None if required => {
                    reader.missing(&fields, field.name);
                    false
                }
                None => true,
            };
            complete &= valid || !required;
        }
        complete.then_some(fields)
    }
}

/// Defines tables. Each row contains name, type, default and description of a field, and the place that stores its value. The
/// type of the place decides how the value is read, unless a function follows.
macro_rules! tables {
    (@read $reader:ident $node:ident $at:ident) => { FromNode::from_node($reader, $node, $at) };
    (@read $reader:ident $node:ident $at:ident $read:path) => { $read($reader, $node, $at) };
    ($($table:ident($object:ident: $type:ty) $title:literal $about:literal {
        $($name:literal, $kind:literal, $default:literal, $text:literal, $place:expr $(, $read:path)?;)*
    })*) => {
        $(pub(super) static $table: Table<$type> = Table {
            section: Section {
                title: $title,
                about: $about,
                fields: &[$(Field { name: $name, kind: $kind, default: $default, about: $text }),*],
            },
            setters: &[$(|reader, node, at, $object| {
                let Some(value) = tables!(@read reader node at $($read)?) else { return false };
                $place = value;
                true
            }),*],
        };)*

        /// All sections in the order of the reference.
        pub static SECTIONS: &[&Section] = &[$(&$table.section),*];
    };
}
pub(super) use tables;

/// A value that a manifest can contain.
pub(super) trait FromNode: Sized {
    /// Reads the value and reports its errors.
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self>;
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
pub(super) fn parse_name(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| format!("'{}' is not a name: it {error}", truncate(text)))
}

impl FromNode for Spread {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.text(node, at).map(Self::from)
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
    )+};
}

parsed!(
    CheckAction,
    Constraint,
    Cpu,
    DependencyCondition,
    Kind,
    Memory,
    NetworkMode,
    OnNodeLoss,
    Overlap,
    Permission,
    Protocol,
    PullPolicy,
    RuntimeKind,
    Span,
    VolumeDriver,
    VolumeKind
);
