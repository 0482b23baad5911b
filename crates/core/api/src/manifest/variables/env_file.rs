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
use super::statements::{Dialect, EnvFileError, Statement, Value, statements};
use super::values::Variables;
use crate::MAX_BODY;
use crate::manifest::syntax::truncate;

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
        for statement in statements(text, Dialect::Manifest) {
            let Statement { name, line, value } = statement?;
            let Some(value) = value.filter(|_| !own.contains_key(&name)) else { continue };
            match self.evaluate(&name, value).map_err(|message| EnvFileError { line, message })? {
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

    /// The inner error explains why the variable has no value. The outer one means that it exceeds the size of a manifest.
    fn evaluate(&self, name: &str, value: Value) -> Result<Result<String, String>, String> {
        let written = match value {
            Value::Literal(text) => return Ok(Ok(text)),
            Value::Template(text) => text,
        };
        let mut work = Expander::for_env_file(self, MAX_BODY);
        let value = work.replace(&written).map_err(|error| format!("the value of '{}': {error}", truncate(name)))?;
        Ok(work.unresolved.first().map_or(Ok(value), |problem| Err(problem.summary())))
    }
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
