//! Keeps the text of users and programs from controlling a terminal or the runner of a pipeline.

use std::fmt::Write as _;

/// Spells out all control characters of a value, so that it stays in its line.
pub(crate) fn printable(text: &str) -> String {
    spell_out(text, char::is_control)
}

/// Spells out the control characters that do more than lay out text.
pub(super) fn printable_lines(text: &str) -> String {
    spell_out(text, is_command)
}

/// GitHub Actions obeys each line that begins with two colons, also after white space.
pub(super) fn printable_message(text: &str) -> String {
    let text = printable_lines(text);
    let quote = |line: &str| match line.split_once("::") {
        Some((indent, rest)) if indent.trim().is_empty() => format!("{indent}| ::{rest}"),
        _ => line.to_owned(),
    };
    text.split('\n').map(quote).collect::<Vec<_>>().join("\n")
}

/// YAML writes the line break U+0085 as it is.
pub(super) fn is_command(character: char) -> bool {
    character.is_control() && !matches!(character, '\n' | '\t' | '\u{85}')
}

/// The spelling is that of JSON, so a document keeps its meaning.
fn spell_out(text: &str, is_unsafe: fn(char) -> bool) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            _ if !is_unsafe(character) => out.push(character),
            '\n' | '\r' | '\t' => out.extend(character.escape_default()),
            // A string accepts each write.
            _ => drop(write!(out, "\\u{:04x}", u32::from(character))),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "a\u{1b}[2J\u{7}\r\u{7f}\u{9b}1m\u{85}\n\tü";

    #[test]
    fn control_characters_become_text() {
        assert_eq!(printable(HOSTILE), r"a\u001b[2J\u0007\r\u007f\u009b1m\u0085\n\tü");
        assert_eq!(printable_lines("a\u{1b}]0;x\n\tb"), "a\\u001b]0;x\n\tb");
        assert_eq!(printable_message("failed:\n  ::error::x\na::b"), "failed:\n  | ::error::x\na::b");
    }

    #[test]
    fn documents_keep_their_values() {
        let json = printable_lines(&serde_json::to_string_pretty(&[HOSTILE]).unwrap());
        assert_eq!(serde_json::from_str::<[String; 1]>(&json).unwrap(), [HOSTILE]);
        let yaml = printable_lines(&serde_yaml::to_string(&[HOSTILE]).unwrap());
        assert_eq!(serde_yaml::from_str::<[String; 1]>(&yaml).unwrap(), [HOSTILE]);
    }
}
