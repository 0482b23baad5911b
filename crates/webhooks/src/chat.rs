//! Messages for Slack, Discord and ntfy. Text of users stays text: no markup, no links with other names, and no mentions.

use std::collections::BTreeSet;

use ring_state::{HookEvent, HookObject};
use ring_types::{HookKind, counted};
use serde_json::{Value, json};

use super::payload::object;

/// Discord allows 2,000 characters, and counts UTF-16 units. ntfy turns a message above 4,096 bytes into an attachment.
const MAX_UNITS: usize = 1800;
const MAX_BYTES: usize = 3800;

/// One text for these events, which are in their order. Only the last event of a problem counts.
pub(super) fn message(events: &[&HookEvent]) -> String {
    let mut seen = BTreeSet::new();
    let is_last =
        |event: &&&HookEvent| if let HookObject::Problem { key, .. } = &event.object { seen.insert(key.clone()) } else { true };
    let mut parts: Vec<_> =
        events.iter().rev().filter(is_last).map(|event| (event.after.as_deref() != Some("critical"), text(event))).collect();
    parts.reverse();
    parts.sort_by_key(|(is_minor, _)| *is_minor);
    let whole = parts.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join("\n\n");
    if cut(&whole).len() == whole.len() {
        return whole;
    }
    let brief = match parts.as_slice() {
        [(_, only)] => only.clone(),
        _ => parts.iter().filter_map(|(_, text)| text.lines().next()).collect::<Vec<_>>().join("\n"),
    };
    let shown = cut(&brief);
    let mark = if shown.len() < brief.len() { "…" } else { "" };
    format!("{shown}{mark}\n{} in all; next: ring status", counted(parts.len(), "change"))
}

fn text(event: &HookEvent) -> String {
    match event.kind {
        HookKind::ProblemOpened | HookKind::ProblemResolved => event.message.clone(),
        HookKind::Test => "ring sends its alerts to this channel. This is a test.".to_owned(),
        kind => {
            let after = event.after.as_ref().map(|after| format!(" {after}")).unwrap_or_default();
            let message = if event.message.is_empty() { String::new() } else { format!(": {}", event.message) };
            format!("{kind} {}{after}{message}", object(&event.object).full_name())
        }
    }
}

fn cut(text: &str) -> &str {
    let mut units = 0;
    let mut ends = text.char_indices().filter(|(at, c)| {
        units += c.len_utf16();
        units > MAX_UNITS || at + c.len_utf8() > MAX_BYTES
    });
    ends.next().map_or(text, |(at, _)| &text[..at])
}

/// Slack reads mentions and links only between angle brackets.
pub(super) fn slack(text: &str) -> Value {
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({ "text": escaped, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false })
}

/// Discord always reads Markdown, except in a code block. A backtick could end that block.
pub(super) fn discord(text: &str) -> Value {
    json!({ "content": format!("```\n{}\n```", text.replace('`', "'")), "allowed_mentions": { "parse": [] } })
}

#[cfg(test)]
mod tests {
    use ring_state::Subject;
    use ring_types::Timestamp;

    use super::*;

    fn event(key: &str, after: &str, message: &str) -> HookEvent {
        HookEvent {
            kind: if after == "resolved" { HookKind::ProblemResolved } else { HookKind::ProblemOpened },
            at: Timestamp(0),
            object: HookObject::Problem { subject: Subject::CLUSTER, key: key.to_owned() },
            before: None,
            after: Some(after.to_owned()),
            reason: String::new(),
            message: message.to_owned(),
            instance: None,
            node: None,
        }
    }

    #[test]
    fn the_last_event_of_a_problem_replaces_the_earlier_ones() {
        let events = [event("a", "critical", "DOWN a"), event("a", "resolved", "OK a"), event("b", "critical", "DOWN b")];
        assert_eq!(message(&events.each_ref()), "DOWN b\n\nOK a");
    }

    #[test]
    fn a_long_text_with_markup_fits_each_service_and_stays_text() {
        for filler in ["x", "🔥", "€", "<", "`"] {
            let long = event("a", "critical", &format!("DOWN <!channel> @everyone ``` {}", filler.repeat(20_000)));
            let text = message(&[&long]);
            assert!(text.len() <= 4096 && text.ends_with("next: ring status"), "{filler}");
            let (slack, discord) = (slack(&text), discord(&text));
            assert!(!slack["text"].as_str().unwrap().contains(['<', '>']) && slack["mrkdwn"] == false);
            let content = discord["content"].as_str().unwrap();
            assert!(content.encode_utf16().count() <= 2000 && content.matches('`').count() == 6, "{filler}");
            assert_eq!(discord["allowed_mentions"]["parse"], json!([]));
        }
    }

    #[test]
    fn many_problems_shrink_to_their_first_lines() {
        let events: Vec<_> =
            (0..40).map(|n| event(&n.to_string(), "critical", &format!("DOWN w{n}\n{}", "x".repeat(99)))).collect();
        let text = message(&events.iter().collect::<Vec<_>>());
        assert!(text.ends_with("DOWN w39\n40 changes in all; next: ring status") && !text.contains("xx"), "{text}");
    }
}
