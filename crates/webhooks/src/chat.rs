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
    by_rank(events).first().is_some_and(|event| rank(event) == Rank::Down)
}

/// One text for these events. If it is too long, the first lines of outages count most, then their details, then the rest.
pub(super) fn message(events: &[&HookEvent]) -> String {
    let events = by_rank(events);
    let texts: Vec<_> = events.iter().map(|event| text(event)).collect();
    let whole = texts.join("\n\n");
    if fits(&whole) {
        return whole;
    }
    let mut parts: Vec<_> = texts.iter().map(|text| text.lines().next().unwrap_or_default()).collect();
    let outages = events.partition_point(|event| rank(event) <= Rank::EndOfDown);
    if outages > 1 && !fits(&parts[..outages].join("\n")) {
        return format!("{}\n{} in all; next: ring status", names(&events[..outages]), counted(events.len(), "change"));
    }
    for (index, text) in texts.iter().enumerate() {
        let first_line = std::mem::replace(&mut parts[index], text);
        let needed = if index < outages { &parts[..outages] } else { &parts[..] };
        if texts.len() > 1 && !fits(&needed.join("\n")) {
            parts[index] = first_line;
            break;
        }
    }
    let brief = parts.join("\n");
    let shown = cut(&brief);
    let mark = if shown.len() < brief.len() { "…" } else { "" };
    format!("{shown}{mark}\n{} in all; next: ring status", counted(parts.len(), "change"))
}

/// Only the subjects, each namespace on one line. A large namespace shares the room with the others, so that it hides none.
fn names(outages: &[&HookEvent]) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for event in outages {
        let subject = object(&event.object);
        let label = if rank(event) == Rank::Down { "DOWN" } else { "no longer down:" };
        let place = subject.namespace.map(|namespace| format!(" in {namespace}")).unwrap_or_default();
        groups.entry((rank(event), label, place)).or_default().push(subject.name.unwrap_or(subject.kind));
    }
    let line = |label: &str, place: &str, all: &[String], shown: usize| {
        let rest = if shown < all.len() { format!(" and {} more", all.len() - shown) } else { String::new() };
        format!("{label} {}{rest}{place}", all[..shown.min(all.len())].join(", "))
    };
    let with =
        |shown| groups.iter().map(|((_, label, place), all)| line(label, place, all, shown)).collect::<Vec<_>>().join("\n");
    let counts: Vec<_> = (2..=outages.len()).collect();
    let text = with(1 + counts.partition_point(|shown| fits(&with(*shown))));
    cut(&text).to_owned()
}

fn fits(text: &str) -> bool {
    cut(text).len() == text.len()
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
    fn warnings_never_displace_the_cause_or_the_end_of_an_outage() {
        let filler = "x".repeat(80);
        let mut events: Vec<_> = (0..60)
            .map(|n| event(&n.to_string(), if n % 2 == 0 { "resolved" } else { "warning" }, &format!("minor {n} {filler}")))
            .collect();
        events.insert(30, event("web", "critical", "DOWN web\ncause: exited with code 3\nnext: ring logs web"));
        events.push(HookEvent { before: Some("critical".to_owned()), ..event("db", "resolved", "OK db") });
        let events: Vec<_> = events.iter().collect();
        let text = message(&events);
        assert!(text.starts_with("DOWN web\ncause: exited with code 3\nnext: ring logs web\nOK db\nminor 1 "), "{text}");
        assert!(text.ends_with("…\n62 changes in all; next: ring status") && is_urgent(&events), "{text}");
        assert!(!is_urgent(&[events[30], &event("web", "resolved", "OK web")]));
    }
}
