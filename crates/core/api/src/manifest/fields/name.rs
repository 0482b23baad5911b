//! The name of a namespace, config or deployment.

use ring_types::{Name, Rule};

use crate::manifest::table::{Fields, Reader, parse_name};

/// The name of an object: the field `name`, or the key of the object. `read` is the value of the field.
pub(super) fn object_name(
    reader: &mut Reader,
    fields: &Fields<'_>,
    read: Option<Name>,
    key: &str,
    key_line: Option<u32>,
) -> Option<Name> {
    if fields.get("name").is_some() {
        return read;
    }
    let Some(line) = key_line else {
        reader.missing(fields, "name");
        return None;
    };
    let name = parse_name(key);
    name.map_err(|error| reader.fail(&fields.at.keyed("name"), line, Rule::Invalid, format_args!("{error}: set name"))).ok()
}
