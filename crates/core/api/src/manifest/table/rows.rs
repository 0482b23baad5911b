//! Declares the fields of a map, with one row for each.

use serde_json::Value as Json;

use super::reader::{FieldPath, Fields, Reader};
use super::shape::{Layout, Shape};
use crate::manifest::syntax::Node;

/// The default of a field without one.
pub(crate) const REQUIRED: &str = "";

/// The fields of a map, and the code that stores their values in a `T`.
pub(crate) struct Table<T> {
    pub(crate) layout: &'static Layout,
    /// Reads the field with this name. Returns `None` if the value is invalid.
    pub(crate) set: fn(&mut T, &str, &mut Reader, &Node, &FieldPath) -> Option<()>,
}

impl<T> Table<T> {
    pub(crate) const fn shape(&self) -> Shape {
        Shape::Object(self.layout)
    }

    /// Reads a map into `object`. Returns `None` if the value is not a map, or a required field is missing or invalid. Other
    /// invalid fields keep their default.
    pub(crate) fn read<'a>(&self, reader: &mut Reader, node: &'a Node, at: &FieldPath, object: &mut T) -> Option<Fields<'a>> {
        let fields = reader.fields(node, at, &self.layout.section)?;
        let mut complete = true;
        for (field, row) in self.layout.fields() {
            let required = field.default == REQUIRED;
            let valid = match fields.get(field.name) {
                Some((node, mut at)) => {
                    at.range = row.shape.range();
                    (self.set)(object, field.name, reader, node, &at).is_some()
                }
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

    /// As [`Self::read`], for callers that need only the object.
    pub(crate) fn parse(&self, mut defaults: T, reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<T> {
        self.read(reader, node, at, &mut defaults).map(|_| defaults)
    }
}

/// A map without its absent and empty fields.
pub(crate) fn present<'a>(fields: impl IntoIterator<Item = (&'a str, Json)>) -> Json {
    let is_present = |value: &Json| match value {
        Json::Null => false,
        Json::Array(items) => !items.is_empty(),
        Json::Object(entries) => !entries.is_empty(),
        _ => true,
    };
    fields.into_iter().filter(|(_, value)| is_present(value)).collect()
}

/// Declares a [`Table`] and implements `ToJson` for its type. With `input` before the name, the type is only read.
///
/// ```text
/// PORT: Port = Port { published, .. }, "Title", "Description";
/// "published": SHAPE, "default", "Description", published, read FUNCTION, write FUNCTION;
/// ```
///
/// The pattern binds the places of the values, and each row names one of them. Write the pattern without `..`: then a new field of
/// the type does not compile until the pattern binds it, and a binding without a row is a denied unused variable.
///
/// The parts after the place are optional. Without `read` and `write`, the type of the place decides.
macro_rules! table {
    (@or [] $default:expr) => { $default };
    (@or [$given:expr] $default:expr) => { $given };
    (input $table:ident: $type:ty = $pattern:pat, $title:literal, $about:literal; $(
        $name:literal: $shape:expr, $default:expr, $text:literal, $place:ident
        $(, read $read:path)? $(, write $write:path)?;
    )*) => {
        pub(crate) const $table: $crate::manifest::table::Table<$type> = {
            use $crate::manifest::syntax::Node;
            use $crate::manifest::table as t;

            #[deny(unused_variables)]
            fn set(object: &mut $type, name: &str, reader: &mut t::Reader, node: &Node, at: &t::FieldPath) -> Option<()> {
                let $pattern = object;
                match name {
                    $($name => *$place = table!(@or [$($read)?] t::FromNode::from_node)(reader, node, at)?,)*
                    _ => return None,
                }
                Some(())
            }

            const LAYOUT: t::Layout = t::Layout {
                section: t::Section {
                    title: $title,
                    about: $about,
                    fields: &[$(t::Field {
                        name: $name,
                        kind: {
                            const KIND: &t::Description = &t::Description::of($shape);
                            KIND.as_str()
                        },
                        default: $default,
                        about: $text,
                    }),*],
                },
                rows: &[$(t::Row {
                    shape: {
                        const SHAPE: t::Shape = $shape;
                        SHAPE
                    },
                }),*],
            };
            t::Table { layout: &LAYOUT, set }
        };
    };
    (@write $table:ident: $type:ty = $pattern:pat, $title:literal, $about:literal; $(
        $name:literal: $shape:expr, $default:expr, $text:literal, $place:ident
        $(, read $read:path)? $(, write $write:path)?;
    )*) => {
        impl $crate::manifest::table::ToJson for $type {
            fn to_json(&self) -> serde_json::Value {
                use $crate::manifest::table as t;

                let $pattern = self;
                t::present([$(($name, table!(@or [$($write)?] t::ToJson::to_json)($place))),*])
            }
        }
    };
    ($($declaration:tt)*) => {
        table! { input $($declaration)* }
        table! { @write $($declaration)* }
    };
}
pub(crate) use table;
