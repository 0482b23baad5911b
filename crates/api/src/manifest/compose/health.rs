//! Health checks.

use ring_types::Span;

use super::build::{Object, field, text, texts};
use super::converter::Converter;
use crate::manifest::syntax::{Node, Value};

/// Converts a health check. Returns `None` if the service disables it or only changes its times.
pub(super) fn convert(work: &mut Converter<'_>, path: &str, is_job: bool, check: &Node) -> Option<Value> {
    if field(check, "disable") == Some("true") {
        return None;
    }
    let Some(test) = check.get("test") else {
        work.note(path, check.line, "ring does not read health checks of images: write the test");
        return None;
    };
    let command = match texts(test).as_slice() {
        _ if matches!(test.value, Value::Text(_)) => text(test)?.to_owned(),
        [kind, ..] if kind == "NONE" => return None,
        [kind, command] if kind == "CMD-SHELL" => command.clone(),
        [kind, words @ ..] if kind == "CMD" && !words.is_empty() => shlex::try_join(words.iter().map(String::as_str)).ok()?,
        _ => {
            work.note(path, test.line, "the test is not a text, CMD or CMD-SHELL");
            return None;
        }
    };
    let mut found = Object::default();
    found.set("type", "command");
    found.set("command", command);
    // The defaults of Compose differ from those of ring.
    for (key, name, default) in
        [("interval", "interval", Some("30s")), ("timeout", "timeout", Some("30s")), ("start_period", "start_period", None)]
    {
        let value = check.get(name).and_then(|value| duration(work, &format!("{path}.{name}"), value));
        if let Some(value) = value.or_else(|| default.map(str::to_owned)) {
            found.set(key, value);
        }
    }
    if let Some(retries) = check.get("retries") {
        found.set("threshold", retries.value.clone());
    }
    if let Some(interval) = check.get("start_interval") {
        work.note(format!("{path}.start_interval"), interval.line, "ring uses interval from the start");
    }
    // Compose does not restart unhealthy containers.
    found.set("on_failure", "alert");
    if !is_job {
        found.set("readiness", true);
    }
    Some(found.into())
}

/// The same duration, if ring can read it.
pub(super) fn duration(work: &mut Converter<'_>, path: &str, node: &Node) -> Option<String> {
    let written = text(node)?;
    if written.contains('$') || written.parse::<Span>().is_ok() {
        return Some(written.to_owned());
    }
    work.note(path, node.line, format!("'{written}' is not a duration of ring: write a number and ms, s, m, h or d"));
    None
}
