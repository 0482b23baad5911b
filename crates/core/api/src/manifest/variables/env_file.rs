//! Env files of `--env-file` for manifests. Their syntax is close to that of Compose.
//!
//! - Valid lines are `NAME=value`, `NAME: value` and `export NAME=value`. A single `NAME` refers to the variable of the
//!   environment.
//! - A line ends with LF, CR LF or CR.
//! - A `#` after white space starts a comment, except in quotes.
//! - Quoted values can have several lines. In double quotes, `\n`, `\r`, `\t`, `\\`, `\"` and `\$` are escape sequences. Other
//!   backslashes are normal characters: `"C:\data"`. In single quotes, only `\'` is an escape sequence.
//! - `${NAME}` is replaced, except in single quotes. Unlike in Compose, a `$` without a brace is a normal character, because
//!   hashes contain it.

use super::expand::Expander;
use super::values::Variables;
use crate::MAX_BODY;
use crate::manifest::syntax::truncate;

const LINE_ENDS: [char; 2] = ['\n', '\r'];

/// An invalid line of an env file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct EnvFileError {
    /// Line number, from 1.
    pub line: usize,
    /// The problem and its solution.
    pub message: String,
}

impl Variables {
    /// Reads an env file with the syntax of Compose.
    ///
    /// # Errors
    /// [`EnvFileError`] with the first invalid line.
    pub fn from_env_file(text: &str) -> Result<Self, EnvFileError> {
        Self::default().with_env_file(text)
    }

    /// Adds the variables of an env file. Its values can refer to the existing variables, which have priority.
    ///
    /// # Errors
    /// [`EnvFileError`] with the first invalid line.
    pub fn with_env_file(mut self, text: &str) -> Result<Self, EnvFileError> {
        let own = self.values.clone();
        for assignment in assignments(text) {
            let assignment = assignment?;
            if own.contains_key(&assignment.name) {
                continue;
            }
            let (name, line) = (assignment.name.clone(), assignment.line);
            match assignment.value(&self).map_err(|message| EnvFileError { line, message })? {
                Ok(value) => {
                    self.unset.remove(&name);
                    self.values.insert(name, value);
                }
                Err(reason) => {
                    self.values.remove(&name);
                    self.unset.insert(name, format!("line {line} of the env file is incomplete: {reason}"));
                }
            }
        }
        Ok(self)
    }
}

/// An assignment with its unprocessed value.
struct Assignment {
    name: String,
    /// Line number of the name, from 1.
    line: usize,
    raw_value: String,
    quote: Option<char>,
}

impl Assignment {
    /// The value of the variable. The inner error explains why the variable has no value.
    ///
    /// # Errors
    /// The value exceeds the maximum size of a manifest.
    fn value(self, variables: &Variables) -> Result<Result<String, String>, String> {
        if self.quote == Some('\'') {
            return Ok(Ok(self.raw_value.replace("\\'", "'")));
        }
        let written = if self.quote.is_some() { unescape(&self.raw_value) } else { self.raw_value };
        let mut work = Expander::for_env_file(variables, MAX_BODY);
        let value = work.replace(&written).map_err(|error| format!("the value of '{}': {error}", truncate(&self.name)))?;
        Ok(work.unresolved.first().map_or(Ok(value), |problem| Err(problem.summary())))
    }
}

/// The assignments of a file in their order.
fn assignments(text: &str) -> impl Iterator<Item = Result<Assignment, EnvFileError>> {
    let text = text.replace("\r\n", "\n");
    // In a file with other line ends, a CR in quotes is part of the value.
    let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
    let (mut at, mut line) = (0, 1);
    std::iter::from_fn(move || {
        while at < text.len() {
            // Joined files have a byte order mark at the start of each part, which would become a part of a name.
            at = text.len() - text[at..].trim_start_matches('\u{feff}').len();
            let (start, rest) = (line, &text[at..]);
            let found = Assignment::read(rest, start);
            let consumed = found.as_ref().map_or(rest.len(), |(_, consumed)| *consumed);
            at += consumed;
            line += rest[..consumed].matches(LINE_ENDS).count();
            match found {
                Ok((None, _)) => {}
                Ok((Some(assignment), _)) => return Some(Ok(assignment)),
                Err(message) => return Some(Err(EnvFileError { line: start, message })),
            }
        }
        None
    })
}

impl Assignment {
    /// Reads the first line of `text`, or more for a value with several lines. Returns the assignment, if there is one, and the
    /// number of bytes.
    fn read(text: &str, line_number: usize) -> Result<(Option<Self>, usize), String> {
        let end = text.find(LINE_ENDS).map_or(text.len(), |end| end + 1);
        let line = text[..end].trim();
        if line.is_empty() || line.starts_with('#') {
            return Ok((None, end));
        }
        let Some(middle) = find_separator(&text[..end]) else {
            let name = strip_export(strip_comment(line));
            let is_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | '.' | '-' | '[' | ']');
            // A name without a value refers to the environment.
            return if name.chars().all(is_name) { Ok((None, end)) } else { Err(invalid_line()) };
        };
        let (name, value) = (strip_export(text[..middle].trim()), &text[middle + 1..end]);
        if name.is_empty() || name.contains(char::is_whitespace) {
            return Err(invalid_line());
        }
        let build =
            |written: &str, quote| Self { name: name.to_owned(), line: line_number, raw_value: written.to_owned(), quote };
        let Some(quote) = value.trim_start().chars().next().filter(|c| matches!(c, '"' | '\'')) else {
            return Ok((Some(build(strip_comment(value), None)), end));
        };
        let inside = end - value.trim_start().len() + 1;
        let length = find_closing_quote(&text[inside..], quote)
            .ok_or_else(|| format!("the value of '{}' has no closing {quote}", truncate(name)))?;
        let after = inside + length + 1;
        let end = text[after..].find(LINE_ENDS).map_or(text.len(), |end| after + end + 1);
        let tail = strip_comment(&text[after..end]);
        if !tail.is_empty() && !tail.starts_with('#') {
            return Err(format!(
                "text after the closing {quote} of '{}': write \\{quote} for a quote in the value",
                truncate(name)
            ));
        }
        Ok((Some(build(&text[inside..inside + length], Some(quote))), end))
    }
}

/// The message does not contain the line, because it can be part of a secret.
pub(super) fn invalid_line() -> String {
    "invalid line: write NAME=value, put values with several lines in quotes, and start comments with #".to_owned()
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

pub(super) fn strip_export(name: &str) -> &str {
    name.strip_prefix("export").filter(|rest| rest.starts_with(char::is_whitespace)).map_or(name, str::trim_start)
}

/// Removes the comment and the white space around a line.
fn strip_comment(line: &str) -> &str {
    let mut comments = line.match_indices('#').filter(|(at, _)| line[..*at].ends_with(char::is_whitespace));
    line[..comments.next().map_or(line.len(), |(at, _)| at)].trim()
}

pub(super) fn find_closing_quote(text: &str, quote: char) -> Option<usize> {
    let mut escaped = false;
    text.char_indices().find_map(|(at, c)| {
        let closes = c == quote && !escaped;
        escaped = c == '\\' && !escaped;
        closes.then_some(at)
    })
}

/// Replaces the escape sequences of a value in double quotes. An escaped dollar sign does not start a variable.
fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let escape = rest.chars().next();
        out.push_str(match escape {
            Some('n') => "\n",
            Some('r') => "\r",
            Some('t') => "\t",
            Some('\\') => "\\",
            Some('"') => "\"",
            Some('$') if rest[1..].starts_with('{') => "$$",
            Some('$') => "$",
            _ => {
                out.push('\\');
                continue;
            }
        });
        rest = &rest[1..];
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Variables {
        Variables::from_env_file(text).unwrap()
    }

    #[test]
    fn values_are_read_as_compose_reads_them() {
        for (written, value) in [
            ("A=1", "1"),
            ("export A = two words ", "two words"),
            ("export\tA=x", "x"),
            ("A: x y", "x y"),
            ("A=", ""),
            ("A=   # set me later", ""),
            ("A=5434\t# the database", "5434"),
            ("A=123#4", "123#4"),
            ("A=#fff", "#fff"),
            ("A=a=b: c", "a=b: c"),
            ("A=it's \"so\"", "it's \"so\""),
            ("A=\"x # y\" # z", "x # y"),
            ("A=\"pa\\ss\"", "pa\\ss"),
            ("A=\"C:\\Program Files\\wk\\bin\"", "C:\\Program Files\\wk\\bin"),
            ("A=\"a\\nb\\t\\\"c\\\" \\\\n\"", "a\nb\t\"c\" \\n"),
            ("A=C:\\new\\table", "C:\\new\\table"),
            ("A='a\\nb $X ${X}'", "a\\nb $X ${X}"),
            ("A='Let\\'s go'", "Let's go"),
            ("A=$2a$10$abcDEF/x$", "$2a$10$abcDEF/x$"),
            ("A=pa$$word", "pa$$word"),
            ("A=\"\\${X} \\$x\"", "${X} $x"),
            ("A=$${X}", "${X}"),
            ("X=1\nA=\"<${X}>${Y:-2}\"", "<1>2"),
            ("A=\"one\ntwo # x\n\n three\" # end\nB=2", "one\ntwo # x\n\n three"),
        ] {
            assert_eq!(read(written).get("A"), Some(value), "{written}");
            assert_eq!(read(&format!("{}\r\n", written.replace('\n', "\r\n"))).get("A"), Some(value), "{written} of Windows");
            let with_cr = format!("# first\r{}\r", written.replace('\n', "\r"));
            assert_eq!(read(&with_cr).get("A"), Some(value), "{written} with CR");
        }
    }

    #[test]
    fn one_file_can_have_all_line_ends() {
        let found = read("# a\rA=1\rB='x\ry'\rC=3\r\nD=4\nE=5");
        assert_eq!(["A", "B", "C", "D", "E"].map(|name| found.get(name).unwrap()), ["1", "x\ry", "3", "4", "5"]);
        assert_eq!(Variables::from_env_file("A=1\rB=2\r\nC=3\nsome words").unwrap_err().line, 4);
    }

    #[test]
    fn each_part_of_joined_files_can_have_a_byte_order_mark() {
        let found = read("\u{feff}A=1\n\u{feff}# second\n\u{feff}\u{feff}B=2\n\u{feff}");
        assert_eq!((found.get("A"), found.get("B")), (Some("1"), Some("2")));
    }

    #[test]
    fn names_that_no_manifest_can_use_are_no_error() {
        let found = read("\u{feff}app.base-url=http://x/\nHOST=h.example\nA[0]=1\nDEBUG\nURL=http://${HOST}:8080/x\n");
        assert_eq!(found.get("URL"), Some("http://h.example:8080/x"));
        assert_eq!((found.get("app.base-url"), found.get("DEBUG")), (Some("http://x/"), None));
    }

    #[test]
    fn a_bad_line_is_named() {
        for (text, line, said) in [
            ("A=1\nsome words\n", 2, "invalid line"),
            ("KEY=-----BEGIN X-----\nabc/+\n-----END X-----\n", 2, "put values with several lines in quotes"),
            ("=x", 1, "invalid line"),
            ("\nA='x\nB=1\n", 2, "the value of 'A' has no closing '"),
            ("B=\"\n\n\"\nA='x' y", 4, "text after the closing ' of 'A'"),
        ] {
            let error = Variables::from_env_file(text).unwrap_err();
            assert!(error.line == line && error.message.contains(said), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn a_single_quoted_value_round_trips(value in "[ -&(-\\[\\]-~\n]{0,30}") {
            let file = read(&format!("A='{value}'\nB=2\n"));
            prop_assert_eq!((file.get("A"), file.get("B")), (Some(value.as_str()), Some("2")));
        }

        #[test]
        fn a_double_quoted_value_round_trips(value in "[ -~\n\t]{0,30}") {
            let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('$', "\\$").replace('\n', "\\n");
            let file = read(&format!("A=\"{escaped}\"\nB=2\n"));
            prop_assert_eq!((file.get("A"), file.get("B")), (Some(value.as_str()), Some("2")));
        }

        #[test]
        fn a_plain_value_round_trips(value in "[!-~&&[^'\"#$]][!-~&&[^$]]{0,30}") {
            let file = read(&format!("A={value}\nB=2\n"));
            prop_assert_eq!((file.get("A"), file.get("B")), (Some(value.as_str()), Some("2")));
        }

        #[test]
        fn arbitrary_text_causes_no_panic(text in "(?s).{0,60}") {
            let _ = Variables::from_env_file(&text);
        }
    }
}
