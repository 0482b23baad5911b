//! Reads values from a manifest tree and collects all errors.

use std::fmt::Display;
use std::str::FromStr;

use ring_types::{Rule, Violation, invisible};

use super::hints;
use super::section::Section;
use crate::manifest::syntax::documents::is_extension;
use crate::manifest::syntax::{Entry, MAX_MISTAKES, Node, Value, truncate};

/// Only this number of violations can list all valid fields.
const MAX_FIELD_LISTS: usize = 10;

/// Maximum length of a path in bytes. Longer paths are truncated, because each error below them contains the path.
const MAX_PATH: usize = 1000;

/// Maps that accept `x-` fields, by their titles in the reference.
pub(crate) const EXTENSIBLE_SECTIONS: [&str; 4] = ["Manifest", "Namespace", "Config", "Deployment"];

/// The position of a value: its path for people, and the start of its error codes.
#[derive(Clone, Debug)]
pub(crate) struct FieldPath {
    pub(crate) path: String,
    code: String,
    /// The lowest and the highest valid number, for messages.
    pub(super) range: Option<(i64, i64)>,
}

impl FieldPath {
    pub(crate) fn new(path: impl Into<String>, code: &str) -> Self {
        let mut path = path.into();
        if path.len() > MAX_PATH {
            path = truncate(&path);
        }
        Self { path, code: code.to_owned(), range: None }
    }

    pub(crate) fn field(&self, name: &str) -> Self {
        Self { code: format!("{}.{name}", self.code), ..self.key(name) }
    }

    /// The code of a field whose value comes from the key of this object.
    pub(crate) fn keyed(&self, name: &str) -> Self {
        Self { path: self.path.clone(), code: format!("{}.{name}", self.code), range: None }
    }

    /// The path of an entry with a user-defined key. The key is not part of the code.
    pub(crate) fn key(&self, name: &str) -> Self {
        let path = if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) };
        Self::new(path, &self.code)
    }

    pub(crate) fn violation(&self, line: u32, rule: Rule, message: impl Display) -> Violation {
        let message = if line == 0 { message.to_string() } else { format!("{message} (line {line})") };
        Violation::new(&self.path, &self.code, rule, message)
    }

    pub(crate) fn index(&self, index: usize) -> Self {
        Self { path: format!("{}[{index}]", self.path), code: self.code.clone(), range: None }
    }
}

/// A map with a fixed set of fields.
pub(crate) struct Fields<'a> {
    entries: &'a [Entry],
    pub(crate) at: FieldPath,
    pub(crate) line: u32,
}

impl<'a> Fields<'a> {
    /// A field and its path. `None` if it is absent or null.
    pub(crate) fn get(&self, name: &str) -> Option<(&'a Node, FieldPath)> {
        let node = &self.entries.iter().find(|entry| entry.key == name)?.value;
        (node.value != Value::Null).then(|| (node, self.at.field(name)))
    }
}

/// Reads values and collects violations.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// Errors must not quote the commands of the current deployment.
    pub(crate) has_private_command: bool,
    /// The first [`MAX_MISTAKES`] violations.
    pub(crate) violations: Vec<Violation>,
    /// Number of further violations.
    unreported: usize,
    /// Warnings about the current deployment.
    warnings: Vec<String>,
}

impl Reader {
    /// Adds a violation for the value at `at`.
    pub(crate) fn fail(&mut self, at: &FieldPath, line: u32, rule: Rule, message: impl Display) {
        if self.is_full() {
            self.unreported += 1;
            return;
        }
        self.violations.push(at.violation(line, rule, message));
    }

    /// Adds a violation for a required field that is absent.
    pub(crate) fn missing(&mut self, fields: &Fields<'_>, name: &str) {
        self.fail(&fields.at.field(name), fields.line, Rule::Required, format_args!("{name} is required"));
    }

    /// Adds a violation if a protective field is null or an empty list, as after the substitution of an empty variable.
    pub(crate) fn reject_blank(&mut self, fields: &Fields<'_>, name: &str, effect: &str) {
        let Some(entry) = fields.entries.iter().find(|entry| entry.key == name) else { return };
        if entry.value.value == Value::Null || matches!(&entry.value.value, Value::List(items) if items.is_empty()) {
            let message = format_args!("{name} has no value, so {effect}: set a value, or remove {name}");
            self.fail(&fields.at.field(name), entry.line, Rule::Required, message);
        }
    }

    /// Adds a violation from other code.
    pub(crate) fn add(&mut self, violation: Violation) {
        if self.is_full() { self.unreported += 1 } else { self.violations.push(violation) }
    }

    pub(crate) fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// True if further violations are only counted.
    pub(crate) fn is_full(&self) -> bool {
        self.violations.len() >= MAX_MISTAKES
    }

    /// All violations, and one with the number of those that were only counted.
    pub(crate) fn into_violations(mut self) -> Vec<Violation> {
        if self.unreported > 0 {
            let mistakes = if self.unreported == 1 { "mistake is" } else { "mistakes are" };
            let message = format!("{} more {mistakes} not listed: correct these first", self.unreported);
            self.violations.push(Violation::new("", "manifest", Rule::TooMany, message));
        }
        self.violations
    }

    /// Adds a violation for a value of the wrong type, unless its short form is already reported.
    pub(crate) fn wrong_type(&mut self, node: &Node, at: &FieldPath, expected: &str) {
        if self.violations.iter().any(|violation| violation.property_path == at.path) {
            return;
        }
        let space = match &node.value {
            Value::Text(text) => text.chars().find_map(invisible),
            _ => None,
        };
        // With such a space after a key, YAML reads the key and its value as one text.
        let hint = space.map_or_default(|space| format!("; the text contains {space}: use a plain space"));
        self.fail(at, node.line, Rule::Type, format_args!("expected {expected}, but found {}{hint}", node.kind()));
    }

    /// Reads a map with a fixed set of fields. Unknown fields are violations.
    pub(crate) fn fields<'a>(&mut self, node: &'a Node, at: &FieldPath, section: &Section) -> Option<Fields<'a>> {
        let entries = self.map(node, at)?;
        let known = section.names();
        let extensible = EXTENSIBLE_SECTIONS.contains(&section.title);
        let is_known = |key: &str| known.contains(&key) || (extensible && is_extension(key));
        for entry in entries.iter().filter(|entry| !is_known(&entry.key)) {
            if self.is_full() {
                self.unreported += 1;
                continue;
            }
            let near = match (entry.key.chars().find_map(invisible), hints::next_step(section.title, entry)) {
                (Some(space), _) => format!("it contains {space}: use a plain space"),
                (None, Some(next)) => next,
                (None, None) => match nearest(&entry.key, &known) {
                    Some(near) => format!("did you mean '{near}'?"),
                    // A deployment has about fifty fields, so a reply with many mistakes would mostly repeat them.
                    None if self.violations.len() >= MAX_FIELD_LISTS => "see the valid fields with: ring schema".to_owned(),
                    None => format!("valid fields are {}", known.join(", ")),
                },
            };
            let key = truncate(&entry.key);
            self.fail(&at.key(&key), entry.line, Rule::UnknownField, format_args!("unknown field '{key}'; {near}"));
        }
        Some(Fields { entries, at: at.clone(), line: node.line })
    }

    /// Reads a map with user-defined keys.
    pub(crate) fn map<'a>(&mut self, node: &'a Node, at: &FieldPath) -> Option<&'a [Entry]> {
        if let Value::Map(entries) = &node.value {
            return Some(entries);
        }
        self.wrong_type(node, at, "a map");
        None
    }

    /// Reads a list. `each` reads one item.
    pub(crate) fn list<T>(
        &mut self,
        node: &Node,
        at: &FieldPath,
        mut each: impl FnMut(&mut Self, &Node, &FieldPath) -> Option<T>,
    ) -> Vec<T> {
        let Value::List(items) = &node.value else {
            self.wrong_type(node, at, "a list");
            return Vec::new();
        };
        items.iter().enumerate().filter_map(|(i, item)| each(self, item, &at.index(i))).collect()
    }

    /// Reads a text. Numbers and booleans keep their original spelling.
    pub(crate) fn text(&mut self, node: &Node, at: &FieldPath) -> Option<String> {
        match &node.value {
            Value::Text(text) | Value::Number(text) if text.contains('\0') => {
                self.fail(at, node.line, Rule::Invalid, "a text must not contain a NUL character");
                None
            }
            Value::Text(text) | Value::Number(text) => Some(text.clone()),
            Value::Bool(value) => Some(value.to_string()),
            _ => {
                self.wrong_type(node, at, "a text");
                None
            }
        }
    }

    /// Reads a text. Null is an empty text.
    pub(crate) fn scalar(&mut self, node: &Node, at: &FieldPath) -> Option<String> {
        if node.value == Value::Null { Some(String::new()) } else { self.text(node, at) }
    }

    /// Reads a text with a special format, such as a name or a duration.
    pub(crate) fn parse<T: FromStr<Err: Display>>(&mut self, node: &Node, at: &FieldPath) -> Option<T> {
        let text = self.text(node, at)?;
        self.ok_or_fail(text.parse(), node, at)
    }

    /// Adds a violation if other code could not read the value.
    pub(crate) fn ok_or_fail<T, E: Display>(&mut self, result: Result<T, E>, node: &Node, at: &FieldPath) -> Option<T> {
        result.map_err(|error| self.fail(at, node.line, Rule::Invalid, Abbreviated(&error))).ok()
    }

    /// Reads a whole number up to `max`. A text of digits is valid, because it can come from a variable. The rules
    /// of `ring_types` check the range of the field, because they have their own error codes.
    pub(crate) fn integer<T: TryFrom<u64>>(&mut self, node: &Node, at: &FieldPath, max: u64) -> Option<T> {
        let text = match &node.value {
            Value::Text(text) | Value::Number(text) => text.trim(),
            _ => "",
        };
        let number = text.parse::<u64>().ok().filter(|n| *n <= max).and_then(|n| T::try_from(n).ok());
        if number.is_none() {
            let excerpt = if text.is_empty() { node.kind().to_owned() } else { format!("'{}'", truncate(text)) };
            let (least, most) = at.range.unwrap_or((0, max as i64));
            self.fail(at, node.line, Rule::Invalid, format_args!("{excerpt} is not a whole number from {least} to {most}"));
        }
        number
    }

    /// Reads a boolean.
    pub(crate) fn boolean(&mut self, node: &Node, at: &FieldPath) -> Option<bool> {
        let value = node.as_bool();
        if value.is_none() {
            self.fail(at, node.line, Rule::Invalid, "expected true or false");
        }
        value
    }
}

/// An error message that is truncated in the middle if it is long, because it can contain the value.
struct Abbreviated<'a, E>(&'a E);

impl<E: Display> Display for Abbreviated<'_, E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const LONG: usize = 1000;
        const END: usize = 200;
        let text = self.0.to_string();
        let count = text.chars().count();
        if count <= LONG {
            return f.write_str(&text);
        }
        let begin: String = text.chars().take(END).collect();
        let end: String = text.chars().skip(count - END).collect();
        write!(f, "{begin}…{end}")
    }
}

/// Longer words have no similar field.
const MAX_FIELD: usize = 64;

/// The most similar known word, if it is similar enough.
pub(crate) fn nearest<'a>(written: &str, known: &[&'a str]) -> Option<&'a str> {
    if written.len() > MAX_FIELD {
        return None;
    }
    let lower = written.to_lowercase().replace('-', "_");
    let score = |word: &&str| strsim::damerau_levenshtein(&lower, word);
    let best = known.iter().copied().min_by_key(score)?;
    let limit = (written.chars().count() / 3).clamp(1, 4);
    let longer = || known.iter().copied().find(|word| lower.len() > 2 && word.starts_with(&lower));
    if score(&best) <= limit { Some(best) } else { longer() }
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn only_similar_words_are_suggested() {
        let known = ["image", "health_checks", "environment", "namespace"];
        assert_eq!(nearest("imgae", &known), Some("image"));
        assert_eq!(nearest("healthChecks", &known), Some("health_checks"));
        assert_eq!(nearest("env", &known), Some("environment"));
        assert_eq!(nearest("cron", &known), None);
    }
}
