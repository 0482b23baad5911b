//! Private values: the texts of a specification or config that no reply shows unasked. See docs/reference/secrets.md.

use std::fmt;

use super::literal_passwords::{Arguments, hide_passwords, is_key_file};
use super::passwords::is_password_name;
use crate::{EnvValue, Probe, Specification};

/// Stands for a value that a reply omits.
pub const NOT_SHOWN: &str = "(not shown)";

/// Shorter texts occur in output by chance.
const MIN_IN_OUTPUT: usize = 4;

/// The place of a text that can be private. Its name is an entry of [`Specification::private`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValuePlace<'a> {
    Variable(&'a str),
    Command(usize),
    Entrypoint(usize),
    HealthChecks,
    Backup,
}

impl fmt::Display for ValuePlace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable(name) => write!(f, "environment.{name}"),
            Self::Command(index) => write!(f, "command[{index}]"),
            Self::Entrypoint(index) => write!(f, "entrypoint[{index}]"),
            Self::HealthChecks => f.write_str("health_checks"),
            Self::Backup => f.write_str("backup"),
        }
    }
}

impl ValuePlace<'_> {
    /// The name that stands for all places of this kind.
    pub const fn field(self) -> &'static str {
        match self {
            Self::Variable(_) => "environment",
            Self::Command(_) => "command",
            Self::Entrypoint(_) => "entrypoint",
            Self::HealthChecks => "health_checks",
            Self::Backup => "backup",
        }
    }

    fn is_in(self, names: &[String]) -> bool {
        !names.is_empty() && [self.field(), &self.to_string()].iter().any(|own| names.iter().any(|name| name == own))
    }
}

impl Specification {
    /// A copy for replies, in which [`NOT_SHOWN`] stands for each private value and each literal password.
    pub fn without_private(&self) -> Self {
        let mut shown = self.clone();
        let mut arguments = Arguments::default();
        shown.edit_texts(|place, text| {
            let has_name = match place {
                ValuePlace::Variable(name) => is_password_name(name),
                _ => arguments.is_password(text),
            };
            let is_hidden = !text.is_empty() && (has_name || place.is_in(&self.private));
            *text = if is_hidden { NOT_SHOWN.to_owned() } else { hide_passwords(text) };
        });
        shown
    }

    /// The names of all places whose text fulfils the condition.
    pub fn places_with(&self, condition: impl Fn(ValuePlace<'_>, &str) -> bool) -> Vec<String> {
        let mut found = Vec::new();
        self.clone().edit_texts(|place, text| found.extend(condition(place, text).then(|| place.to_string())));
        found.dedup();
        found
    }

    pub fn mark_private(&mut self, names: impl IntoIterator<Item = String>) {
        self.private.extend(names);
        self.private.sort_unstable();
        self.private.dedup();
    }

    /// The origin of a value changes nothing that runs.
    pub fn is_same_apart_from_origins(&self, other: &Self) -> bool {
        if self.private == other.private {
            self == other
        } else {
            Self { private: other.private.clone(), ..self.clone() } == *other
        }
    }

    /// The first word of the entrypoint, or else of the command, in the message about a failed start. It has all arguments if a
    /// user has written them as one word.
    pub fn hide_in_start_error(&self, message: &str) -> String {
        let shown = self.without_private();
        let Some((program, shown)) = self.program().zip(shown.program()).filter(|(program, shown)| program != shown) else {
            return message.to_owned();
        };
        // Docker escapes quotes once or twice.
        let escape = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let once = escape(program);
        [escape(&once), once, program.clone()].iter().fold(message.to_owned(), |text, form| replace_word(&text, form, shown))
    }

    /// The output of a health check or a dump, without the private variables and the words of private commands of these kinds.
    pub fn hide_in_output(&self, output: &str) -> String {
        let mut values = Vec::new();
        self.clone().edit_texts(|place, text| match place {
            ValuePlace::Variable(name) if is_password_name(name) || place.is_in(&self.private) => values.push(text.clone()),
            ValuePlace::HealthChecks | ValuePlace::Backup if place.is_in(&self.private) => {
                let words = text.split(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '=' | ';'));
                values.extend(words.map(str::to_owned));
            }
            _ => {}
        });
        values.retain(|value| value.len() >= MIN_IN_OUTPUT);
        values.sort_by_key(|value| std::cmp::Reverse(value.len()));
        values.iter().fold(hide_passwords(output), |text, value| replace_word(&text, value, NOT_SHOWN))
    }

    fn edit_texts(&mut self, mut edit: impl FnMut(ValuePlace<'_>, &mut String)) {
        for (name, value) in &mut self.environment {
            if let EnvValue::Plain(text) = value {
                edit(ValuePlace::Variable(name), text);
            }
        }
        for (index, word) in self.process.entrypoint.iter_mut().flatten().enumerate() {
            edit(ValuePlace::Entrypoint(index), word);
        }
        for (index, word) in self.command.iter_mut().enumerate() {
            edit(ValuePlace::Command(index), word);
        }
        for check in self.health_checks.iter_mut().chain(&mut self.primary) {
            match &mut check.kind {
                Probe::Http { url: text } | Probe::Command { command: text } => edit(ValuePlace::HealthChecks, text),
                Probe::Exec { command } => command.iter_mut().for_each(|word| edit(ValuePlace::HealthChecks, word)),
                Probe::Tcp { .. } | Probe::Image => {}
            }
        }
        for word in self.volumes.iter_mut().filter_map(|mount| mount.backup.as_mut()).flat_map(|policy| &mut policy.command) {
            edit(ValuePlace::Backup, word);
        }
    }
}

/// A file of a config as replies show it. `private` has the sorted keys of its private files.
pub fn file_without_private(key: &str, content: &str, private: &[String]) -> String {
    let is_private = private.binary_search_by(|one| one.as_str().cmp(key)).is_ok() || is_key_file(key, content);
    if is_private && !content.is_empty() { NOT_SHOWN.to_owned() } else { hide_passwords(content) }
}

/// The refusal of a request that would store what a reply has shown in place of a value.
pub fn placeholder_message(object: &str) -> String {
    format!("{NOT_SHOWN} stands for a private value: write the value, or get it with `ring {object} inspect NAME --reveal`")
}

/// Leaves occurrences inside a longer word, because their place would give the value away.
fn replace_word(text: &str, word: &str, new: &str) -> String {
    let (mut out, mut copied) = (String::new(), 0);
    for (at, _) in text.match_indices(word) {
        let end = at + word.len();
        if !text[..at].ends_with(char::is_alphanumeric) && !text[end..].starts_with(char::is_alphanumeric) {
            out.extend([&text[copied..at], new]);
            copied = end;
        }
    }
    out + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, Name, RuntimeKind};

    fn spec(command: &[&str], private: &[&str]) -> Specification {
        let name = Name::new("a").unwrap();
        let mut spec = Specification::new(name.clone(), name, Kind::Worker, RuntimeKind::Docker, "redis");
        spec.command = command.iter().map(|word| (*word).to_owned()).collect();
        let variables = [("DB_PASSWORD", "literal"), ("EMPTY", ""), ("MODE", "fast"), ("OWNER", "postgres")];
        spec.environment = variables.map(|(name, value)| (name.to_owned(), EnvValue::Plain(value.to_owned()))).into();
        spec.mark_private(private.iter().map(|name| (*name).to_owned()));
        spec
    }

    #[test]
    fn marks_and_usual_names_hide_values() {
        let marked =
            spec(&["serve", "abc", "--requirepass", "def", "-v"], &["command[1]", "environment.OWNER", "environment.EMPTY"]);
        let hidden = marked.without_private().places_with(|_, text| text == NOT_SHOWN);
        assert_eq!(hidden, ["environment.DB_PASSWORD", "environment.OWNER", "command[1]", "command[3]"]);
        assert_eq!(spec(&["a", "b"], &["command"]).without_private().command, [NOT_SHOWN; 2]);
    }

    #[test]
    fn messages_lose_private_values() {
        let joined = spec(&["serve \"abc\""], &["command[0]", "environment.OWNER"]);
        assert_eq!(joined.hide_in_start_error(r#"exec: "serve \"abc\"": not found"#), r#"exec: "(not shown)": not found"#);
        assert_eq!(spec(&["serve", "abc"], &["command[1]"]).hide_in_start_error("no 'serve'"), "no 'serve'");
        assert_eq!(joined.hide_in_output("postgres at /run/postgresql is fast"), "(not shown) at /run/postgresql is fast");
    }
}
