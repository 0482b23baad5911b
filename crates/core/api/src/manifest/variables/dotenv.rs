//! Env files exactly as Compose reads them: `$NAME` needs no braces, and a variable without a value is empty.

use super::env_file::{EnvFileError, find_closing_quote, invalid_line, strip_export};
use super::expand::{Expander, UnresolvedReason};
use super::values::Variables;
use crate::MAX_BODY;
use crate::manifest::syntax::truncate;

/// The assignments of an env file in their order. References take their value from `known`, or else from an earlier line.
///
/// # Errors
/// [`EnvFileError`] with the first invalid line.
pub fn read_env_file(text: &str, known: &Variables) -> Result<Vec<(String, String)>, EnvFileError> {
    let mut reader = EnvReader::new(known);
    reader.read(text)?;
    Ok(reader.assignments)
}

/// As [`read_env_file`] for `format: raw`, where quotes and dollar signs are normal characters.
///
/// # Errors
/// [`EnvFileError`] with the first invalid line.
pub fn read_raw_env_file(text: &str, known: &Variables) -> Result<Vec<(String, String)>, EnvFileError> {
    let mut reader = EnvReader::new(known);
    reader.read_raw(text)?;
    Ok(reader.assignments)
}

/// Reads several files, so that each one can refer to the earlier ones.
pub(crate) struct EnvReader<'a> {
    known: &'a Variables,
    /// The assigned variables, overridden by the known ones.
    pub(crate) visible: Variables,
    pub(crate) assignments: Vec<(String, String)>,
    /// The assigned variables that refer to a variable without a value.
    pub(crate) incomplete: Vec<String>,
    remaining_bytes: usize,
}

impl<'a> EnvReader<'a> {
    pub(crate) fn new(known: &'a Variables) -> Self {
        Self { known, visible: known.clone(), assignments: Vec::new(), incomplete: Vec::new(), remaining_bytes: MAX_BODY }
    }

    pub(crate) fn read(&mut self, text: &str) -> Result<(), EnvFileError> {
        let text = if text.contains('\n') { text.to_owned() } else { text.replace('\r', "\n") };
        let mut rest = text.as_str();
        loop {
            rest = rest.trim_start_matches(is_blank);
            if rest.is_empty() {
                return Ok(());
            }
            let before = &text[..text.len() - rest.len()];
            rest = self.statement(rest).map_err(|message| EnvFileError { line: before.split('\n').count(), message })?;
        }
    }

    pub(crate) fn read_raw(&mut self, text: &str) -> Result<(), EnvFileError> {
        for (index, line) in text.lines().map(|line| line.trim_start_matches(is_blank)).enumerate() {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, value) = line.split_once('=').map_or((line, None), |(name, value)| (name, Some(value.to_owned())));
            if name.is_empty() || name.contains(char::is_whitespace) {
                return Err(EnvFileError { line: index + 1, message: "invalid line: write NAME=value".to_owned() });
            }
            self.assign(name, value);
        }
        Ok(())
    }

    /// Reads a comment or an assignment, and returns the text after it.
    fn statement<'t>(&mut self, text: &'t str) -> Result<&'t str, String> {
        let (line, next_lines) = text.split_once('\n').unwrap_or((text, ""));
        if line.starts_with('#') {
            return Ok(next_lines);
        }
        let (name, value) = line.split_once(['=', ':']).map_or((line, None), |(name, value)| (name, Some(value.trim_start())));
        let name = strip_export(name.trim_end());
        if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
            return Err(invalid_line());
        }
        let (value, rest) = match value {
            None => (None, next_lines),
            Some(value) if value.starts_with(['"', '\'']) => {
                let quote = char::from(value.as_bytes()[0]);
                let inside = &text[line.len() - value.len() + 1..];
                let end = find_closing_quote(inside, quote)
                    .ok_or_else(|| format!("the value of '{}' has no closing {quote}", truncate(name)))?;
                let quoted = &inside[..end];
                let value = if quote == '"' { self.expand(name, &unescape(quoted))? } else { quoted.replace("\\'", "'") };
                (Some(value), &inside[end + 1..])
            }
            Some(value) => (Some(self.expand(name, value.split(" #").next().unwrap_or_default().trim_end())?), next_lines),
        };
        self.assign(name, value);
        Ok(rest)
    }

    fn assign(&mut self, name: &str, value: Option<String>) {
        let known = self.known.get(name);
        let Some(value) = value.or_else(|| known.map(str::to_owned)) else { return };
        if known.is_none() {
            self.visible.values.insert(name.to_owned(), value.clone());
        }
        self.assignments.push((name.to_owned(), value));
    }

    fn expand(&mut self, name: &str, written: &str) -> Result<String, String> {
        let failure = |problem: &str| format!("the value of '{}': {problem}", truncate(name));
        let mut work = Expander::for_compose(&self.visible, self.remaining_bytes);
        let value = work.replace(written).map_err(|error| failure(&error.to_string()))?;
        self.remaining_bytes = work.remaining_bytes;
        for problem in &work.unresolved {
            match problem.reason {
                UnresolvedReason::Unset => self.incomplete.push(name.to_owned()),
                UnresolvedReason::Required => return Err(failure(&problem.summary())),
                // The expression can be a part of a password.
                _ => return Err(failure("invalid variable syntax: put the value in single quotes")),
            }
        }
        Ok(value)
    }
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == '\u{feff}'
}

/// Replaces the escape sequences of a value in double quotes, before its variables are replaced.
fn unescape(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        let octal = after.strip_prefix('0').and_then(|digits| u8::from_str_radix(digits.get(..3)?, 8).ok());
        let letter = after.chars().next().and_then(|c| "abfnrtv\"\\$".find(c));
        let (byte, len) = match (octal, letter) {
            (Some(byte), _) => (byte, 4),
            (None, Some(index)) => (b"\x07\x08\x0c\n\r\t\x0b\"\\$"[index], 1),
            (None, None) => (b'\\', 0),
        };
        out.extend(std::iter::repeat_n(char::from(byte), if byte == b'$' { 2 } else { 1 }));
        rest = &after[len..];
    }
    out + rest
}
