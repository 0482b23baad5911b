//! The means to declare fields: shapes of values, rows, and the code that reads and writes a map with its rows.

mod describe;
mod hints;
mod reader;
mod rows;
mod section;
pub(crate) mod shape;
mod values;

pub(crate) use describe::Description;
pub(crate) use reader::{EXTENSIBLE_SECTIONS, FieldPath, Fields, Reader, nearest};
pub(crate) use rows::{REQUIRED, Table, present, table};
pub use section::{Field, Section};
pub(crate) use shape::{Layout, Row, Shape};
pub(crate) use values::{FromNode, ToJson, parse_name, switch, unless_default};
