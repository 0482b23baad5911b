//! Writes a tree as YAML. The entries of maps keep their order.

use serde::ser::{Serialize, SerializeMap, Serializer};

use super::error::{ManifestError, syntax_error};
use super::tree::{Node, Value};

impl Node {
    /// The tree as YAML.
    ///
    /// # Errors
    /// [`ManifestError::Syntax`] if a text cannot be written as YAML.
    pub fn to_yaml(&self) -> Result<String, ManifestError> {
        serde_yaml::to_string(&Ordered(self)).map_err(|error| syntax_error(&error.to_string()))
    }
}

struct Ordered<'a>(&'a Node);

impl Serialize for Ordered<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0.value {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(value) => serializer.serialize_bool(*value),
            Value::Number(text) => match text.parse::<u64>() {
                Ok(number) if number.to_string() == *text => serializer.serialize_u64(number),
                _ => serializer.serialize_str(text),
            },
            Value::Text(text) => serializer.serialize_str(text),
            Value::List(items) => serializer.collect_seq(items.iter().map(Ordered)),
            Value::Map(entries) => {
                let mut map = serializer.serialize_map(Some(entries.len()))?;
                for entry in entries {
                    map.serialize_entry(&entry.key, &Ordered(&entry.value))?;
                }
                map.end()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_stays_the_same_as_yaml() {
        let text = "b: ['22:22', \"1.10\", yes, 'true', '', '${A:-x}', '*', \"a\\nb\\n\", ' x', '# y', 'null', '0755']\na: {n: 8080, m: {}, l: []}\n";
        let tree = Node::from_yaml(text).unwrap();
        let written = tree.to_yaml().unwrap();
        assert_eq!(Node::from_yaml(&written).unwrap().to_yaml().unwrap(), written);
        assert_eq!(Node::from_yaml(&written).unwrap().to_json(), tree.to_json(), "{written}");
        assert!(written.starts_with("b:"), "{written}");
    }
}
