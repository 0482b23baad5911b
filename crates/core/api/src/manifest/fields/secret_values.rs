//! The values of secrets in a request. No error repeats a value.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring_types::{Name, Rule};

use crate::manifest::entries::SecretValueEntry;
use crate::manifest::syntax::Node;
use crate::manifest::table::{FieldPath, Reader};

pub(super) fn read(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<SecretValueEntry>> {
    let mut found = Vec::new();
    for entry in reader.map(node, at)? {
        let at = at.key(&entry.key);
        let names = entry.key.split_once('/').and_then(|(namespace, name)| Name::new(namespace).ok().zip(Name::new(name).ok()));
        let Some(text) = reader.text(&entry.value, &at) else { continue };
        let value = STANDARD.decode(text).ok();
        match (names, value) {
            (Some((namespace, name)), Some(value)) => found.push(SecretValueEntry { namespace, name, value }),
            (None, _) => reader.fail(&at, entry.line, Rule::Invalid, "the key is not the name of a secret: write NAMESPACE/NAME"),
            (_, None) => reader.fail(&at, entry.line, Rule::Invalid, "the value is not base64: encode it"),
        }
    }
    Some(found)
}
