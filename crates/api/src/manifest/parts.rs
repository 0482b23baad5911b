//! Fields of deployments that are lists or maps.

use std::collections::BTreeMap;

use ring_types::{
    Autoscale, Dependency, DependencyCondition, EnvValue, ImageConfig, Name, NetworkMode, Placement, Port, Protocol,
    ResourceAmounts, Resources, RestartPolicy, Rule, UserConfig,
};

use super::fields;
use super::reader::{FieldPath, Reader};
use super::table::{FromNode, Table};
use super::tree::{Node, Value};

/// Implements [`FromNode`] for objects with a table, from the object with the defaults of its fields.
macro_rules! objects {
    ($($table:ident: $type:ty = $defaults:expr;)+) => {$(
        impl FromNode for $type {
            fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
                read_object(&fields::$table, $defaults, reader, node, at)
            }
        }
    )+};
}

pub(super) fn read_object<T>(table: &Table<T>, mut object: T, reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<T> {
    table.read(reader, node, at, &mut object).map(|_| object)
}

objects! {
    PORT: Port = Port { published: 0, target: 0, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::default() };
    RESOURCES: Resources = Resources::default();
    AMOUNTS: ResourceAmounts = ResourceAmounts::default();
    USER: UserConfig = UserConfig::default();
    AUTOSCALE: Autoscale = Autoscale { min: 0, max: 0, target_cpu: 0 };
    RESTART: RestartPolicy = RestartPolicy::default();
    DEPENDENCY: Dependency = Dependency { deployment: String::new(), condition: DependencyCondition::default() };
}

impl FromNode for Placement {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut placement = Self::default();
        let fields = fields::PLACEMENT.read(reader, node, at, &mut placement)?;
        if let Some((node, at)) = fields.get("max_per_node").filter(|_| placement.max_per_node == Some(0)) {
            reader.fail(&at, node.line, Rule::Zero, "max_per_node must be at least 1");
        }
        Some(placement)
    }
}

/// The fields of `network`.
#[derive(Default)]
pub(super) struct NetworkFields {
    pub(super) mode: NetworkMode,
    pub(super) allow_from: Vec<String>,
}

pub(super) fn network(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<(NetworkMode, Vec<String>)> {
    read_object(&fields::NETWORK, NetworkFields::default(), reader, node, at).map(|read| (read.mode, read.allow_from))
}

/// Reads a name for a field that stores a text.
pub(super) fn name_as_text(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<String> {
    Name::from_node(reader, node, at).map(|name| name.as_str().to_owned())
}

/// Environment variables. Numbers and booleans are converted to texts.
impl FromNode for BTreeMap<String, EnvValue> {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut found = Self::new();
        for entry in reader.map(node, at)? {
            let at = at.key(&entry.key);
            let value = if let Value::Map(_) = entry.value.value {
                read_object(&fields::SECRET_REF, String::new(), reader, &entry.value, &at).map(EnvValue::Secret)
            } else {
                reader.scalar(&entry.value, &at).map(EnvValue::Plain)
            };
            found.extend(value.map(|value| (entry.key.clone(), value)));
        }
        Some(found)
    }
}

/// Labels: a map, or a list of maps with one key.
impl FromNode for BTreeMap<String, String> {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut found = Self::new();
        match &node.value {
            Value::List(items) => {
                for (i, item) in items.iter().enumerate() {
                    read_labels(reader, item, &at.index(i), &mut found);
                }
            }
            _ => read_labels(reader, node, at, &mut found),
        }
        Some(found)
    }
}

fn read_labels(reader: &mut Reader, node: &Node, at: &FieldPath, found: &mut BTreeMap<String, String>) {
    for entry in reader.map(node, at).unwrap_or_default() {
        let at = at.key(&entry.key);
        let Some(value) = reader.scalar(&entry.value, &at) else { continue };
        if entry.key.is_empty() {
            reader.fail(&at, entry.line, Rule::Empty, "a label needs a name");
        } else if found.insert(entry.key.clone(), value).is_some() {
            reader.fail(&at, entry.line, Rule::Duplicate, format_args!("duplicate label '{}'", entry.key));
        }
    }
}

/// The image settings. The password is separate, because it is stored encrypted.
#[derive(Default)]
pub(super) struct ImageFields {
    pub(super) config: ImageConfig,
    pub(super) password: Option<String>,
}

impl FromNode for ImageFields {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut image = Self::default();
        let fields = fields::IMAGE_CONFIG.read(reader, node, at, &mut image)?;
        if image.config.username.is_some() != image.password.is_some() {
            let missing = if image.password.is_some() { "username" } else { "password" };
            let message = format!("username and password are both required: {missing} is missing");
            reader.fail(&fields.at.field(missing), fields.line, Rule::Required, message);
        }
        Some(image)
    }
}
