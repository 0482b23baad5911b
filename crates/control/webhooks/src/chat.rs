//! Messages for Slack, Discord and ntfy. Text of users stays text: no markup, no links with other names, and no mentions.

use std::collections::{BTreeMap, BTreeSet};

use ring_state::{HookEvent, HookObject};
use ring_types::{HookKind, counted};
use serde_json::{Value, json};

use super::payload::object;

/// Discord allows 2,000 characters, and counts UTF-16 units. ntfy turns a message above 4,096 bytes into an attachment.
const MAX_UNITS: usize = 1800;
const MAX_BYTES: usize = 3800;

/// The importance of an event for the reader, the highest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Test,
    Down,
    EndOfDown,
    Other,
    EndOfWarning,
}

fn rank(event: &HookEvent) -> Rank {
    let is_critical = |level: &Option<String>| level.as_deref() == Some("critical");
    match event.kind {
        HookKind::ProblemOpened if is_critical(&event.after) => Rank::Down,
        HookKind::ProblemResolved if is_critical(&event.before) => Rank::EndOfDown,
        HookKind::ProblemResolved => Rank::EndOfWarning,
        HookKind::Test => Rank::Test,
        _ => Rank::Other,
    }
}

/// `events` are in the order of their times. Only the last event of a problem counts.
fn by_rank<'a>(events: &[&'a HookEvent]) -> Vec<&'a HookEvent> {
    let mut seen = BTreeSet::new();
    let is_last =
        |event: &&HookEvent| if let HookObject::Problem { key, .. } = &event.object { seen.insert(key.clone()) } else { true };
    let mut last: Vec<_> = events.iter().copied().rev().filter(is_last).collect();
    last.reverse();
    last.sort_by_key(|event| rank(event));
    last
}

pub(super) fn is_urgent(events: &[&HookEvent]) -> bool {
    by_rank(events).iter().any(|event| rank(event) == Rank::Down)
}

/// One text for these events. If it is too long, each part keeps its first line, or else its name. The rest of the room is for the
/// details of outages.
pub(super) fn message(events: &[&HookEvent]) -> String {
    let events = by_rank(events);
    let texts: Vec<_> = events.iter().map(|event| text(event)).collect();
    let whole = texts.join("\n\n");
    if fits(&whole) {
        return whole;
    }
    let first_lines = || texts.iter().map(|text| text.lines().next().unwrap_or_default().to_owned());
    let after = |limit| events.partition_point(|event| rank(event) <= limit);
    let with_names_from = |start: usize, share: usize| {
        first_lines().take(start).chain((start < events.len()).then(|| names(&events[start..], share))).collect::<Vec<_>>()
    };
    let attempts = [(events.len(), 1), (after(Rank::EndOfDown), 3), (after(Rank::Test), 1)];
    let mut choices = attempts.into_iter().map(|(start, share)| (start, with_names_from(start, share)));
    let fitting = choices.find(|(_, parts)| events.len() == 1 || fits(&parts.join("\n")));
    let (detailed, mut parts) = fitting.unwrap_or_else(|| (0, with_names_from(after(Rank::Test), 2)));
    for (index, text) in texts.iter().enumerate().take(detailed) {
        let first_line = std::mem::replace(&mut parts[index], text.clone());
        if events.len() > 1 && !fits(&parts.join("\n")) {
            parts[index] = first_line;
            break;
        }
    }
    let brief = parts.join("\n");
    let shown = cut(&brief);
    let mark = if shown.len() < brief.len() { "…" } else { "" };
    format!("{shown}{mark}\n{} in all; next: ring status", counted(events.len(), "change"))
}

/// Only the subjects, each namespace on one line, in this share of a message. A large namespace hides no other one.
fn names(events: &[&HookEvent], share: usize) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for event in events {
        let subject = object(&event.object);
        let label = match rank(event) {
            Rank::Down => "DOWN".to_owned(),
            Rank::EndOfDown => "no longer down:".to_owned(),
            Rank::EndOfWarning => "ended:".to_owned(),
            _ if event.kind == HookKind::ProblemOpened => "WARN".to_owned(),
            _ => event.kind.to_string(),
        };
        let place = subject.namespace.map_or_default(|namespace| format!(" in {namespace}"));
        groups.entry((rank(event), label, place)).or_default().push(subject.name.unwrap_or(subject.kind));
    }
    let line = |label: &str, place: &str, all: &[String], shown: usize| {
        let rest = if shown < all.len() { format!(" and {} more", all.len() - shown) } else { String::new() };
        format!("{label} {}{rest}{place}", all[..shown.min(all.len())].join(", "))
    };
    let with =
        |shown| groups.iter().map(|((_, label, place), all)| line(label, place, all, shown)).collect::<Vec<_>>().join("\n");
    let counts: Vec<_> = (2..=events.len()).collect();
    with(1 + counts.partition_point(|shown| fits(&with(*shown).repeat(share))))
}

fn fits(text: &str) -> bool {
    cut(text).len() == text.len()
}

fn text(event: &HookEvent) -> String {
    match event.kind {
        HookKind::ProblemOpened | HookKind::ProblemResolved => event.message.clone(),
        HookKind::Test => "ring sends its alerts to this channel. This is a test.".to_owned(),
        kind => {
            let after = event.after.as_ref().map_or_default(|after| format!(" {after}"));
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
        assert!(text.starts_with("DOWN w0\nxx"), "{text}");
        assert!(text.ends_with("DOWN w38\nDOWN w39\n40 changes in all; next: ring status"), "{text}");
    }

    #[test]
    fn many_outages_of_one_namespace_hide_no_other() {
        let down = |namespace: &str, name: String| {
            let subject =
                Subject::namespaced(ring_types::SubjectKind::Deployment, &ring_types::Name::new(namespace).unwrap(), &name);
            let text = format!("DOWN {subject} has 0 of 1 instance ready, since 2026-04-12T13:20:00Z");
            HookEvent { object: HookObject::Problem { key: subject.reference(), subject }, ..event("", "critical", &text) }
        };
        for (count, end_of_many) in [(40, "service-39 in many"), (900, " more in many")] {
            let events: Vec<_> =
                (0..count).map(|n| down("many", format!("service-{n}"))).chain([down("shop", "web".to_owned())]).collect();
            let text = message(&events.iter().collect::<Vec<_>>());
            assert!(text.contains(&format!("{end_of_many}\nDOWN web in shop\n")) && text.len() < 1900, "{text}");
        }
    }

    #[test]
    fn warnings_keep_their_names_and_displace_neither_an_outage_nor_a_test() {
        let minor = |n: usize| {
            let subject = Subject::global(ring_types::SubjectKind::Node, &format!("n{n}"));
            let plain = event("", if n.is_multiple_of(2) { "resolved" } else { "warning" }, &"x".repeat(80));
            HookEvent { object: HookObject::Problem { key: subject.reference(), subject }, ..plain }
        };
        let mut events: Vec<_> = (0..60).map(minor).collect();
        events.insert(30, event("web", "critical", "DOWN web\ncause: exited with code 3\nnext: ring logs web"));
        events.push(HookEvent { before: Some("critical".to_owned()), ..event("db", "resolved", "OK db") });
        events.push(HookEvent { kind: HookKind::Test, ..event("test", "", "") });
        let events: Vec<_> = events.iter().collect();
        let text = message(&events);
        assert!(text.contains("a test.\nDOWN web\ncause: exited with code 3\nnext: ring logs web\nOK db\nWARN n1, n3"), "{text}");
        assert!(text.ends_with("n56, n58\n63 changes in all; next: ring status") && text.contains("n59\nended: n0"), "{text}");
        assert!(is_urgent(&events) && !is_urgent(&[events[30], &event("web", "resolved", "OK web")]));
    }
}
