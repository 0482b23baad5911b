//! Short forms of fields, such as `8080:80` for a port. They are converted to their long form before a deployment is read.

use std::collections::BTreeSet;

use ring_types::{Rule, Schedule};

use super::replaced;
use crate::manifest::syntax::{Entry, Node, Value, truncate};
use crate::manifest::table::{FieldPath, Reader};

/// The fields of a long form.
type LongForm = Vec<(&'static str, String)>;

/// Converts all short forms of a deployment, and fields of the single-host program. Invalid texts are reported and stay
/// unchanged.
pub(crate) fn write_out(reader: &mut Reader, deployment: &mut Node, at: &FieldPath) {
    replaced::convert(deployment);
    write_out_labels(reader, deployment, at);
    if let Some(node) = deployment.get_mut("environment") {
        write_out_environment(reader, node, &at.field("environment"));
    }
    if let Some(node) = deployment.get_mut("restart") {
        write_out_text(reader, node, &at.field("restart"), restart);
    }
    if let Some(node) = deployment.get_mut("schedule") {
        write_out_cron(node);
    }
    for (field, long_form) in [("ports", port as fn(&str) -> Result<LongForm, String>), ("volumes", mount)] {
        let Some(Value::List(items)) = deployment.get_mut(field).map(|node| &mut node.value) else { continue };
        for (i, item) in items.iter_mut().enumerate() {
            write_out_text(reader, item, &at.field(field).index(i), long_form);
        }
    }
}

/// Stored schedules have no open step. Another spelling would be a change, and replace the job.
fn write_out_cron(schedule: &mut Node) {
    if let Some(cron) = schedule.get_mut("cron") {
        write_out_cron(cron);
    } else if let Value::Text(text) = &mut schedule.value
        && let Some(closed) = Schedule::close_steps(text)
    {
        *text = closed;
    }
}

/// The long form of a mount. An invalid text stays unchanged, and [`write_out`] reports it later.
pub(crate) fn long_mount(node: &Node) -> Node {
    let mut long = node.clone();
    write_out_text(&mut Reader::default(), &mut long, &FieldPath::new("", "manifest"), mount);
    long
}

fn write_out_text(reader: &mut Reader, node: &mut Node, at: &FieldPath, long_form: fn(&str) -> Result<LongForm, String>) {
    let (Value::Text(text) | Value::Number(text)) = &node.value else { return };
    let Some(fields) = reader.ok_or_fail(long_form(text.trim()), node, at) else { return };
    let line = node.line;
    let entry = |(key, text): (&str, String)| Entry { key: key.to_owned(), line, value: Node { value: scalar(text), line } };
    node.value = Value::Map(fields.into_iter().map(entry).collect());
}

fn scalar(text: String) -> Value {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { Value::Number(text) } else { Value::Text(text) }
}

/// `PUBLISHED:TARGET`, with an optional address before it and an optional protocol after it.
fn port(text: &str) -> Result<LongForm, String> {
    let (addresses, protocol) = text.split_once('/').map_or((text, None), |(rest, protocol)| (rest, Some(protocol)));
    let excerpt = truncate(text);
    let Some((before, target)) = addresses.rsplit_once(':').filter(|(before, _)| !before.is_empty() && !before.ends_with(':'))
    else {
        let target = addresses.trim_start_matches(|c: char| c != ':').trim_matches(':');
        let target = if target.is_empty() { addresses } else { target };
        return Err(format!("'{excerpt}' has no port of the node: write {0}:{0}", truncate(target)));
    };
    if addresses.contains('-') {
        return Err(format!("'{excerpt}' is a range: write one entry for each port"));
    }
    let (host_ip, published) = before.rsplit_once(':').map_or((None, before), |(host, port)| (Some(host), port));
    let mut fields = vec![("published", published.to_owned()), ("target", target.to_owned())];
    let address = |host: &str| host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host).to_owned();
    fields.extend(host_ip.map(|host| ("host_ip", address(host))));
    fields.extend(protocol.map(|protocol| ("protocol", protocol.to_owned())));
    Ok(fields)
}

/// `SOURCE:DESTINATION`, with an optional permission after it. A path alone is an anonymous volume.
fn mount(text: &str) -> Result<LongForm, String> {
    let parts: Vec<_> = text.split(':').collect();
    let (source, destination, permission) = match parts.as_slice() {
        [destination] if destination.starts_with('/') => ("", *destination, None),
        [source, destination] if !source.is_empty() => (*source, *destination, None),
        [source, destination, permission] if !source.is_empty() => (*source, *destination, Some(*permission)),
        _ => {
            let excerpt = truncate(text);
            return Err(format!("'{excerpt}' is not a mount: write SOURCE:DESTINATION or SOURCE:DESTINATION:ro"));
        }
    };
    let kind = if is_path(source) { "bind" } else { "volume" };
    let mut fields = vec![("type", kind.to_owned())];
    fields.extend((!source.is_empty()).then(|| ("source", source.to_owned())));
    fields.push(("destination", destination.to_owned()));
    fields.extend(permission.map(|permission| ("permission", permission.to_owned())));
    Ok(fields)
}

/// True for a path, false for the name of a volume.
pub(crate) fn is_path(source: &str) -> bool {
    source.contains('/') || source.starts_with(['.', '~'])
}

fn restart(text: &str) -> Result<LongForm, String> {
    match text {
        "always" | "unless-stopped" => Ok(Vec::new()),
        "no" => Ok(vec![("max", "0".to_owned())]),
        other => Err(format!(
            "'{}' is not one of always, unless-stopped, no: write {{max: N}} for a limit, or a job with retries",
            truncate(other)
        )),
    }
}

/// Converts a list of `NAME=value` to a map.
pub(crate) fn write_out_environment(reader: &mut Reader, node: &mut Node, at: &FieldPath) {
    let Value::List(items) = &node.value else { return };
    let (mut entries, mut names) = (Vec::new(), BTreeSet::new());
    for (i, item) in items.iter().enumerate() {
        let at = at.index(i);
        for entry in assignments(reader, item, &at) {
            if names.insert(entry.key.clone()) {
                entries.push(entry);
            } else {
                reader.fail(&at, item.line, Rule::Duplicate, format_args!("duplicate variable '{}'", truncate(&entry.key)));
            }
        }
    }
    node.value = Value::Map(entries);
}

/// Converts the texts `NAME=value` in a list of labels to maps with one key.
pub(crate) fn write_out_labels(reader: &mut Reader, object: &mut Node, at: &FieldPath) {
    let Some(node) = object.get_mut("labels") else { return };
    let at = at.field("labels");
    // The single-host program accepts one text as the labels of a config.
    if let Value::Text(_) = node.value {
        node.value = Value::List(vec![node.clone()]);
    }
    let Value::List(items) = &mut node.value else { return };
    for (i, item) in items.iter_mut().enumerate().filter(|(_, item)| !matches!(item.value, Value::Map(_))) {
        item.value = Value::Map(assignments(reader, item, &at.index(i)));
    }
}

/// The variables in an item of a list: `NAME=value`, or a map.
fn assignments(reader: &mut Reader, item: &Node, at: &FieldPath) -> Vec<Entry> {
    let line = item.line;
    match &item.value {
        Value::Map(entries) => entries.clone(),
        Value::Text(text) => {
            if let Some((name, value)) = text.split_once('=') {
                vec![Entry { key: name.to_owned(), line, value: Node { value: Value::Text(value.to_owned()), line } }]
            } else {
                let message =
                    format!("'{0}' has no value: write {0}=value, or {0}=${0} for a variable of ring apply", truncate(text));
                reader.fail(at, line, Rule::Invalid, message);
                Vec::new()
            }
        }
        _ => {
            reader.wrong_type(item, at, "a text such as NAME=value");
            Vec::new()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(form: Result<LongForm, String>) -> String {
        let text =
            |fields: LongForm| fields.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ") + " ";
        form.map_or_else(|error| error, text)
    }

    #[test]
    fn ports_have_an_optional_address_and_protocol() {
        for (text, long) in [
            ("8080:80", "published=8080 target=80 "),
            ("53:53/udp", "published=53 target=53 protocol=udp "),
            ("127.0.0.1:8080:80/udp", "published=8080 target=80 host_ip=127.0.0.1 protocol=udp "),
            ("[::1]:8080:80", "published=8080 target=80 host_ip=::1 "),
            ("80", "'80' has no port of the node: write 80:80"),
            ("127.0.0.1::80", "'127.0.0.1::80' has no port of the node: write 80:80"),
            ("3000-3005:3000-3005", "'3000-3005:3000-3005' is a range: write one entry for each port"),
        ] {
            assert_eq!(written(port(text)), long, "{text}");
        }
    }

    #[test]
    fn a_mount_with_a_slash_in_its_source_is_a_path() {
        for (text, long) in [
            ("data:/data", "type=volume source=data destination=/data "),
            ("/srv/x:/x:ro", "type=bind source=/srv/x destination=/x permission=ro "),
            ("./conf:/etc/app:ro", "type=bind source=./conf destination=/etc/app permission=ro "),
            ("/cache", "type=volume destination=/cache "),
            ("data", "'data' is not a mount: write SOURCE:DESTINATION or SOURCE:DESTINATION:ro"),
            ("a:/b:ro:z", "'a:/b:ro:z' is not a mount: write SOURCE:DESTINATION or SOURCE:DESTINATION:ro"),
        ] {
            assert_eq!(written(mount(text)), long, "{text}");
        }
    }
}
