//! Error messages for invalid YAML and JSON.

use ring_types::invisible;
use serde_yaml::Error;
use serde_yaml::budget::BudgetBreach;

use super::limits::{MAX_DEPTH, MAX_NODES};

/// Maximum number of characters of a value in a message.
const MAX_SHOWN: usize = 80;

/// Truncates long values for messages.
pub(crate) fn truncate(text: &str) -> String {
    match text.char_indices().nth(MAX_SHOWN) {
        Some((end, _)) => format!("{}… ({} bytes)", &text[..end], text.len()),
        None => text.to_owned(),
    }
}

/// The error of the YAML parser with its position and its probable cause.
pub(crate) fn explain_yaml(error: &Error, text: &str) -> String {
    let error = error.without_snippet();
    let (error, location) = match error {
        // Report the position of the alias, not the position of its anchor.
        Error::AliasError { error, locations, .. } => (error.without_snippet(), Some(locations.reference_location)),
        other => (other, other.location()),
    };
    let what = match error {
        Error::Budget { breach, .. } => explain_limit(breach),
        Error::AliasReplayLimitExceeded { .. }
        | Error::AliasExpansionLimitExceeded { .. }
        | Error::AliasReplayStackDepthExceeded { .. }
        | Error::AliasReplayCounterOverflow { .. } => {
            format!("with its aliases written out the manifest has more than {MAX_NODES} values")
        }
        Error::RecursiveReferencesRequireWeakTypes { .. } => "an alias refers to a value that contains it".to_owned(),
        Error::UnknownAnchor { .. } => "an alias refers to an unknown anchor".to_owned(),
        Error::DuplicateMappingKey { key: Some(key), .. } => format!("duplicate key '{}'", truncate(key)),
        Error::DuplicateMappingKey { key: None, .. } => "duplicate key".to_owned(),
        other => {
            let message = other.to_string();
            if !message.contains("recursion limit exceeded") {
                let line = location.and_then(|at| usize::try_from(at.line()).ok());
                let cause = line.and_then(|line| find_invalid_space(text, line)).map(|cause| format!("; {cause}"));
                return truncate_error(&message) + &cause.unwrap_or_default();
            }
            too_deep()
        }
    };
    match location {
        Some(at) => format!("{what} at line {}, column {}", at.line(), at.column()),
        None => what,
    }
}

fn explain_limit(breach: &BudgetBreach) -> String {
    match breach {
        BudgetBreach::Depth { .. } => too_deep(),
        BudgetBreach::Documents { .. } => "the manifest has too many YAML documents".to_owned(),
        BudgetBreach::ScalarBytes { .. } => "with its aliases written out the manifest has more than 64 MiB of text".to_owned(),
        _ => too_many(),
    }
}

pub(crate) fn too_deep() -> String {
    format!("the manifest is nested deeper than {MAX_DEPTH} levels")
}

pub(crate) fn too_many() -> String {
    format!("the manifest has more than {MAX_NODES} values")
}

/// A tab or an invisible character near the error. YAML accepts only plain spaces.
fn find_invalid_space(text: &str, line: usize) -> Option<String> {
    let near = text.lines().enumerate().skip(line.saturating_sub(2)).take(3);
    let mut found = near.filter_map(|(i, content)| {
        let indentation = &content[..content.len() - content.trim_start().len()];
        let cause = if indentation.contains('\t') { Some("a tab") } else { content.chars().find_map(invisible) };
        cause.map(|cause| format!("line {} has {cause} where YAML needs plain spaces", i + 1))
    });
    found.next()
}

/// The position of a comment in a JSON text. The YAML parser could treat it as part of a value.
pub(crate) fn find_json_comment(text: &str) -> Option<String> {
    let inside = text.trim_start().strip_prefix('{')?.trim_start();
    if !inside.starts_with(['"', '/']) {
        return None;
    }
    let (mut quoted, mut escaped, mut before) = (false, false, ' ');
    for (at, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            '/' if !quoted && !before.is_alphanumeric() && before != ':' && text[at + 1..].starts_with(['/', '*']) => {
                let line = text[..at].matches('\n').count() + 1;
                return Some(format!("JSON has no comments: remove the one in line {line}, or put the text into quotes"));
            }
            _ => {}
        }
        before = c;
    }
    None
}

/// Truncates the message of the parser, because it can contain a long value.
fn truncate_error(text: &str) -> String {
    const LONG: usize = 400;
    match text.char_indices().nth(LONG) {
        Some((end, _)) => {
            let tail = text.rfind(" at line ").map_or("", |at| &text[at..]);
            format!("{}…{tail}", &text[..end])
        }
        None => text.to_owned(),
    }
}

/// The error of the JSON parser with its probable cause.
pub(crate) fn explain_json(error: &serde_json::Error, text: &[u8]) -> String {
    let comment = std::str::from_utf8(text).ok().and_then(find_json_comment);
    comment.unwrap_or_else(|| truncate_error(&error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::truncate;

    #[test]
    fn long_text_is_truncated_at_a_character_boundary() {
        assert_eq!(truncate("short"), "short");
        let long = "é".repeat(100);
        assert_eq!(truncate(&long), format!("{}… (200 bytes)", "é".repeat(80)));
    }
}
