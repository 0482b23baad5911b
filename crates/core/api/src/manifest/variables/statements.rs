//! Divides an env file into its statements. `env_file` and `dotenv` replace the variables in them.

use crate::manifest::syntax::truncate;

/// An invalid line of an env file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct EnvFileError {
    /// Line number, from 1.
    pub line: usize,
    /// The problem and its solution.
    pub message: String,
}

/// Both are documented, and each gives some lines another value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Of `--env-file` for a manifest.
    Manifest,
    Compose,
}

pub(super) struct Statement {
    pub(super) name: String,
    /// Line number of the name, from 1.
    pub(super) line: usize,
    /// None for a name alone, which refers to the environment.
    pub(super) value: Option<Value>,
}

pub(super) enum Value {
    Literal(String),
    /// Its variables are not replaced yet.
    Template(String),
}

/// Ends after the first error.
pub(super) fn statements(text: &str, dialect: Dialect) -> impl Iterator<Item = Result<Statement, EnvFileError>> + use<> {
    let text = if dialect == Dialect::Manifest { text.replace("\r\n", "\n") } else { text.to_owned() };
    // In a file with other line ends, a CR in quotes is part of the value.
    let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
    let (mut at, mut line) = (0, 1);
    std::iter::from_fn(move || {
        loop {
            let rest = text[at..].trim_start_matches(is_blank);
            if rest.is_empty() {
                return None;
            }
            let count = |from: usize, to: &str| text[from..text.len() - to.len()].matches(dialect.line_ends()).count();
            let first = line + count(at, rest);
            let found = if rest.starts_with('#') { Ok((None, dialect.split_line(rest).1)) } else { dialect.read(rest, first) };
            let after = found.as_ref().map_or("", |(_, after)| after);
            (line, at) = (line + count(at, after), text.len() - after.len());
            if let Some(result) = found.map(|(statement, _)| statement).transpose() {
                return Some(result.map_err(|message| EnvFileError { line: first, message }));
            }
        }
    })
}

/// Joined files have a byte order mark at the start of each part, which would become a part of a name.
pub(super) fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == '\u{feff}'
}

impl Dialect {
    const fn line_ends(self) -> &'static [char] {
        match self {
            Self::Manifest => &['\n', '\r'],
            Self::Compose => &['\n'],
        }
    }

    /// The first line with its end, and the following ones.
    fn split_line(self, text: &str) -> (&str, &str) {
        // Compose can have many statements in one line, and the search for a single character is faster.
        let end = if self == Self::Compose { text.find('\n') } else { text.find(self.line_ends()) };
        text.split_at(end.map_or(text.len(), |end| end + 1))
    }

    /// Reads the statement at the start of `text`, and returns the text after it.
    fn read(self, text: &str, number: usize) -> Result<(Option<Statement>, &str), String> {
        let (line, mut after) = self.split_line(text);
        let middle = if self == Self::Compose { line.find(['=', ':']) } else { find_separator(line) };
        let alone = || if self == Self::Compose { line } else { strip_comment(line) };
        let name = strip_export(middle.map_or_else(alone, |middle| &line[..middle]).trim_end());
        let is_free = self == Self::Manifest && middle.is_some();
        let is_allowed = |c: char| if is_free { !c.is_whitespace() } else { c.is_alphanumeric() || "_.-[]".contains(c) };
        if name.is_empty() || !name.chars().all(is_allowed) {
            // The message does not contain the line, because it can be part of a secret.
            return Err(
                "invalid line: write NAME=value, put values with several lines in quotes, and start comments with #".into()
            );
        }
        let value = match middle.map(|middle| (&line[middle + 1..], line[middle + 1..].trim_start())) {
            None => None,
            Some((_, value)) if value.starts_with(['"', '\'']) => {
                let quote = char::from(value.as_bytes()[0]);
                let inside = &text[line.len() - value.len() + 1..];
                let end = find_closing_quote(inside, quote)
                    .ok_or_else(|| format!("the value of '{}' has no closing {quote}", truncate(name)))?;
                after = &inside[end + 1..];
                let tail = if self == Self::Manifest { self.split_line(after).0.trim() } else { "" };
                if !tail.is_empty() && !tail.starts_with('#') {
                    let name = truncate(name);
                    return Err(format!("text after the closing {quote} of '{name}': write \\{quote} for a quote in the value"));
                }
                let quoted = &inside[..end];
                Some(if quote == '"' {
                    Value::Template(self.unescape(quoted))
                } else {
                    Value::Literal(quoted.replace("\\'", "'"))
                })
            }
            Some((value, _)) if self == Self::Manifest => Some(Value::Template(strip_comment(value).to_owned())),
            Some((_, value)) => Some(Value::Template(value.split(" #").next().unwrap_or_default().trim_end().to_owned())),
        };
        Ok((Some(Statement { name: name.to_owned(), line: number, value }), after))
    }

    /// Replaces the escape sequences of a value in double quotes. An escaped dollar sign does not start a variable.
    fn unescape(self, text: &str) -> String {
        let letters = if self == Self::Compose { "nrt\"\\$abfv" } else { "nrt\"\\$" };
        let (mut out, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once('\\') {
            out.push_str(before);
            let digits = after.strip_prefix('0').filter(|_| self == Self::Compose);
            let octal = digits.and_then(|digits| u8::from_str_radix(digits.get(..3)?, 8).ok());
            let (byte, length) = match (octal, after.chars().next().and_then(|c| letters.find(c))) {
                (Some(byte), _) => (byte, 4),
                (None, Some(index)) => (b"\n\r\t\"\\$\x07\x08\x0c\x0b"[index], 1),
                (None, None) => (b'\\', 0),
            };
            rest = &after[length..];
            let would_be_variable = byte == b'$' && (self == Self::Compose || rest.starts_with('{'));
            out.extend(std::iter::repeat_n(char::from(byte), if would_be_variable { 2 } else { 1 }));
        }
        out + rest
    }
}

/// The position between name and value: the first `=`, or a colon before white space as in YAML.
fn find_separator(line: &str) -> Option<usize> {
    let equals = line.find('=');
    let colon = line.find(':').filter(|colon| {
        let yaml = line[colon + 1..].starts_with(char::is_whitespace);
        equals.is_none_or(|equals| yaml && *colon < equals)
    });
    colon.or(equals)
}

fn strip_export(name: &str) -> &str {
    name.strip_prefix("export").filter(|rest| rest.starts_with(char::is_whitespace)).map_or(name, str::trim_start)
}

/// Removes the comment and the white space around a line.
fn strip_comment(line: &str) -> &str {
    let mut comments = line.match_indices('#').filter(|(at, _)| line[..*at].ends_with(char::is_whitespace));
    line[..comments.next().map_or(line.len(), |(at, _)| at)].trim()
}

fn find_closing_quote(text: &str, quote: char) -> Option<usize> {
    let mut escaped = false;
    text.char_indices().find_map(|(at, c)| {
        let closes = c == quote && !escaped;
        escaped = c == '\\' && !escaped;
        closes.then_some(at)
    })
}
