//! Divides an env file into its statements. `dotenv` replaces the variables in them.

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
pub(super) fn statements(text: &str) -> impl Iterator<Item = Result<Statement, EnvFileError>> + use<> {
    // In a file with other line ends, a CR in quotes is part of the value.
    let text = if text.contains('\n') { text.to_owned() } else { text.replace('\r', "\n") };
    let (mut at, mut line) = (0, 1);
    std::iter::from_fn(move || {
        loop {
            let rest = text[at..].trim_start_matches(is_blank);
            if rest.is_empty() {
                return None;
            }
            let count = |from: usize, to: &str| text[from..text.len() - to.len()].matches('\n').count();
            let first = line + count(at, rest);
            let found = if rest.starts_with('#') { Ok((None, split_line(rest).1)) } else { read(rest, first) };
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

/// The first line with its end, and the following ones.
fn split_line(text: &str) -> (&str, &str) {
    text.split_at(text.find('\n').map_or(text.len(), |end| end + 1))
}

/// Reads the statement at the start of `text`, and returns the text after it.
fn read(text: &str, number: usize) -> Result<(Option<Statement>, &str), String> {
    let (line, mut after) = split_line(text);
    let middle = line.find(['=', ':']);
    let name = strip_export(line[..middle.unwrap_or(line.len())].trim_end());
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
        // The message does not contain the line, because it can be part of a secret.
        return Err("invalid line: write NAME=value, put values with several lines in quotes, and start comments with #".into());
    }
    let value = match middle.map(|middle| line[middle + 1..].trim_start()) {
        None => None,
        Some(value) if value.starts_with(['"', '\'']) => {
            let quote = char::from(value.as_bytes()[0]);
            let inside = &text[line.len() - value.len() + 1..];
            let end = find_closing_quote(inside, quote)
                .ok_or_else(|| format!("the value of '{}' has no closing {quote}", truncate(name)))?;
            after = &inside[end + 1..];
            let quoted = &inside[..end];
            Some(if quote == '"' { Value::Template(unescape(quoted)) } else { Value::Literal(quoted.replace("\\'", "'")) })
        }
        Some(value) => Some(Value::Template(value.split(" #").next().unwrap_or_default().trim_end().to_owned())),
    };
    Ok((Some(Statement { name: name.to_owned(), line: number, value }), after))
}

/// Replaces the escape sequences of a value in double quotes. An escaped dollar sign does not start a variable.
fn unescape(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        let octal = after.strip_prefix('0').and_then(|digits| u8::from_str_radix(digits.get(..3)?, 8).ok());
        let (byte, length) = match (octal, after.chars().next().and_then(|c| "nrt\"\\$abfv".find(c))) {
            (Some(byte), _) => (byte, 4),
            (None, Some(index)) => (b"\n\r\t\"\\$\x07\x08\x0c\x0b"[index], 1),
            (None, None) => (b'\\', 0),
        };
        rest = &after[length..];
        out.extend(std::iter::repeat_n(char::from(byte), if byte == b'$' { 2 } else { 1 }));
    }
    out + rest
}

fn strip_export(name: &str) -> &str {
    name.strip_prefix("export").filter(|rest| rest.starts_with(char::is_whitespace)).map_or(name, str::trim_start)
}

fn find_closing_quote(text: &str, quote: char) -> Option<usize> {
    let mut escaped = false;
    text.char_indices().find_map(|(at, c)| {
        let closes = c == quote && !escaped;
        escaped = c == '\\' && !escaped;
        closes.then_some(at)
    })
}
