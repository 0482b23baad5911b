//! Devices, capabilities and other options of containers, in the forms of Compose and of the REST API.

use std::collections::BTreeMap;

use ring_types::spec_limits::MAX_GPUS;
use ring_types::{Device, Memory, Rule, Ulimit};
use serde_json::Value as Json;

use crate::manifest::syntax::{Node, Value, truncate};
use crate::manifest::table::Shape::{Integer, Words};
use crate::manifest::table::shape::{ABSOLUTE_PATH, TEXT, integer};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, Shape, ToJson, table};

type Texts = BTreeMap<String, String>;

/// One entry of the list form of `gpus`.
#[derive(Default)]
pub(crate) struct GpuFields {
    count: u32,
    driver: Option<String>,
}

table! {
    input GPU_REQUEST: GpuFields = GpuFields { count, driver },
    "GPU request",
    "The form of Compose. ring adds the counts of all requests.";
    "count": integer(0, MAX_GPUS), REQUIRED, "Number of GPUs.", count, read gpu_count;
    "driver": Words(&["nvidia"]), "none", "Has no effect.", driver;
}

pub(super) fn gpus(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<u32> {
    if let Value::List(_) = node.value {
        return Some(reader.list(node, at, gpu_request).into_iter().fold(0, u32::saturating_add));
    }
    gpu_count(reader, node, at)
}

fn gpu_request(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<u32> {
    let request = GPU_REQUEST.parse(GpuFields::default(), reader, node, at)?;
    if request.driver.is_some_and(|driver| driver != "nvidia") {
        reader.fail(&at.field("driver"), node.line, Rule::Unknown, "the node selects the driver: remove the field");
    }
    Some(request.count)
}

fn gpu_count(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<u32> {
    if matches!(&node.value, Value::Text(text) if text.eq_ignore_ascii_case("all")) {
        let message = "ring reserves GPUs for each instance, so 'all' is not supported: write a number, such as gpus: 1";
        reader.fail(at, node.line, Rule::Invalid, message);
        return None;
    }
    u32::from_node(reader, node, at)
}

/// The fields of a device as they are written.
#[derive(Default)]
pub(crate) struct DeviceFields {
    source: String,
    destination: Option<String>,
    target: Option<String>,
    permissions: Option<String>,
}

table! {
    DEVICE: DeviceFields = DeviceFields { source, destination, target, permissions },
    "Device",
    "A device of the node. The short form is `SOURCE:DESTINATION:PERMISSIONS`. Only the source is required.";
    "source": ABSOLUTE_PATH, REQUIRED, "Path on the node.", source;
    "destination": ABSOLUTE_PATH, "the source", "Path in the instance.", destination;
    "target": ABSOLUTE_PATH, "none", "The name of `destination` in Compose.", target;
    "permissions": TEXT, "`rwm`", "Allowed access: `r` (read), `w` (write) and `m` (create device files).", permissions;
}

impl ToJson for Device {
    fn to_json(&self) -> Json {
        let Self { source, destination, permissions } = self.clone();
        DeviceFields { source, destination: Some(destination), target: None, permissions: Some(permissions) }.to_json()
    }
}

impl FromNode for Device {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let device = if node.entries().is_some() {
            DEVICE.parse(DeviceFields::default(), reader, node, at)?
        } else {
            let text = reader.text(node, at)?;
            reader.ok_or_fail(short_device(&text), node, at)?
        };
        if device.destination.is_some() && device.target.is_some() {
            reader.fail(at, node.line, Rule::Ambiguous, "destination and target have the same meaning: remove target");
        }
        let destination = device.destination.or(device.target).unwrap_or_else(|| device.source.clone());
        Some(Self { source: device.source, destination, permissions: device.permissions.unwrap_or_else(|| "rwm".to_owned()) })
    }
}

fn short_device(text: &str) -> Result<DeviceFields, String> {
    let parts: Vec<_> = text.splitn(4, ':').collect();
    let (source, destination, permissions) = match *parts.as_slice() {
        [source] => (source, None, None),
        [source, destination] if destination.contains('/') => (source, Some(destination), None),
        [source, permissions] => (source, None, Some(permissions)),
        [source, destination, permissions] => (source, Some(destination), Some(permissions)),
        _ => return Err(format!("'{}' is not a device: write SOURCE:DESTINATION:PERMISSIONS, or a map", truncate(text))),
    };
    let (destination, permissions) = (destination.map(str::to_owned), permissions.map(str::to_owned));
    Ok(DeviceFields { source: source.to_owned(), destination, target: None, permissions })
}

pub(super) fn capabilities(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<String>> {
    let names = Vec::<String>::from_node(reader, node, at)?;
    Some(names.iter().map(|name| name.to_ascii_uppercase().trim_start_matches("CAP_").to_owned()).collect())
}

pub(super) const LIMIT: Shape = Integer(-1, i64::MAX);

table! {
    ULIMIT: Ulimit = Ulimit { soft, hard }, "Ulimit", "-1 means no limit.";
    "soft": LIMIT, REQUIRED, "Initial limit, at most `hard`.", soft, read limit;
    "hard": LIMIT, REQUIRED, "Highest limit that the process can set.", hard, read limit;
}

pub(super) fn ulimits(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<BTreeMap<String, Ulimit>> {
    let mut found = BTreeMap::new();
    for entry in reader.map(node, at)? {
        let at = at.key(&entry.key);
        let value = if entry.value.entries().is_some() {
            ULIMIT.parse(Ulimit { soft: 0, hard: 0 }, reader, &entry.value, &at)
        } else {
            limit(reader, &entry.value, &at).map(|both| Ulimit { soft: both, hard: both })
        };
        found.extend(value.map(|value| (entry.key.clone(), value)));
    }
    Some(found)
}

fn limit(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<i64> {
    let text = reader.text(node, at)?;
    let message = || format!("'{}' is not a limit: write a whole number, or -1 for no limit", truncate(&text));
    reader.ok_or_fail(text.trim().parse::<i64>().map_err(|_| message()), node, at)
}

/// All units are powers of 1024, as in Compose: `64m`, `64MB` and `64Mi` are equal.
#[allow(clippy::option_option, reason = "the outer option reports an error, and the field is optional")]
pub(super) fn shm_size(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Option<Memory>> {
    let text = reader.text(node, at)?;
    let upper = text.trim().to_ascii_uppercase();
    let mut amount = upper.strip_suffix('B').unwrap_or(&upper).replace('I', "i");
    if amount.ends_with(['K', 'M', 'G', 'T']) {
        amount.push('i');
    }
    // The second attempt puts the original text into the error.
    reader.ok_or_fail(amount.parse::<Memory>().or_else(|_| text.parse::<Memory>()), node, at).map(Some)
}

pub(super) fn assignments(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Texts> {
    pairs(reader, node, at, &['='])
}

pub(super) fn extra_hosts(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Texts> {
    let bare = |address: &str| address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address).to_owned();
    Some(pairs(reader, node, at, &['=', ':'])?.into_iter().map(|(name, address)| (name, bare(&address))).collect())
}

pub(super) fn tmpfs(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Texts> {
    if let Value::Text(_) = node.value {
        return pair(reader, node, at, &[':']).map(|only| Texts::from([only]));
    }
    pairs(reader, node, at, &[':'])
}

/// Replies of all releases have this form: a list of `PATH` or `PATH:OPTIONS`.
pub(super) fn write_tmpfs(mounts: &Texts) -> Json {
    mounts.iter().map(|(path, options)| if options.is_empty() { path.clone() } else { format!("{path}:{options}") }).collect()
}

/// Reads a map, or a list of texts with a key and a value.
fn pairs(reader: &mut Reader, node: &Node, at: &FieldPath, separators: &[char]) -> Option<Texts> {
    let mut found = Texts::new();
    match &node.value {
        Value::Map(entries) => {
            for entry in entries {
                found.extend(reader.scalar(&entry.value, &at.key(&entry.key)).map(|value| (entry.key.clone(), value)));
            }
        }
        Value::List(items) => {
            for (i, item) in items.iter().enumerate() {
                let at = at.index(i);
                let Some((key, value)) = pair(reader, item, &at, separators) else { continue };
                if found.insert(key.clone(), value).is_some() {
                    reader.fail(
                        &at,
                        item.line,
                        Rule::Duplicate,
                        format_args!("'{}' is listed twice: remove one", truncate(&key)),
                    );
                }
            }
        }
        _ => {
            reader.wrong_type(node, at, "a map or a list");
            return None;
        }
    }
    Some(found)
}

/// Splits a text at its first separator. Without a separator, the value is empty.
fn pair(reader: &mut Reader, node: &Node, at: &FieldPath, separators: &[char]) -> Option<(String, String)> {
    let text = reader.text(node, at)?;
    let (key, value) = text.split_once(separators).unwrap_or((text.as_str(), ""));
    Some((key.trim().to_owned(), value.trim().to_owned()))
}
