//! Env files exactly as Compose reads them: `$NAME` needs no braces, and a variable without a value is empty.

use std::collections::BTreeSet;

use super::expand::{Expander, UnresolvedReason};
use super::statements::{EnvFileError, Statement, Value, is_blank, statements};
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

/// Reads several files, so that each one can refer to the earlier ones.
pub struct EnvReader<'a> {
    known: &'a Variables,
    /// The assigned variables, overridden by the known ones.
    pub(crate) visible: Variables,
    pub(crate) assignments: Vec<(String, String)>,
    /// The names whose last assignment uses a variable without a value, directly or through another value.
    pub(crate) incomplete: BTreeSet<String>,
    /// The names that stand alone in a line, and have no known value.
    pub(crate) absent: BTreeSet<String>,
    remaining_bytes: usize,
}

impl<'a> EnvReader<'a> {
    /// The `known` variables have priority over those of the files.
    pub fn new(known: &'a Variables) -> Self {
        Self {
            known,
            visible: known.clone(),
            assignments: Vec::new(),
            incomplete: BTreeSet::new(),
            absent: BTreeSet::new(),
            remaining_bytes: MAX_BODY,
        }
    }

    /// Reads the next file.
    ///
    /// # Errors
    /// [`EnvFileError`] with the first invalid line.
    pub fn read(&mut self, text: &str) -> Result<(), EnvFileError> {
        for statement in statements(text) {
            let Statement { name, line, value } = statement?;
            let value = value.map(|value| match value {
                Value::Literal(text) => Ok(Assigned::complete(text)),
                Value::Template(text) => self.expand(&name, &text),
            });
            self.assign(&name, value.transpose().map_err(|message| EnvFileError { line, message })?);
        }
        Ok(())
    }

    /// The known variables, and those of the files.
    pub fn into_variables(self) -> Variables {
        self.visible
    }

    /// For `format: raw`, where quotes and dollar signs are normal characters.
    pub(crate) fn read_raw(&mut self, text: &str) -> Result<(), EnvFileError> {
        for (index, line) in text.lines().map(|line| line.trim_start_matches(is_blank)).enumerate() {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, value) = line.split_once('=').map_or((line, None), |(name, value)| (name, Some(value.to_owned())));
            if name.is_empty() || name.contains(char::is_whitespace) {
                return Err(EnvFileError { line: index + 1, message: "invalid line: write NAME=value".to_owned() });
            }
            self.assign(name, value.map(Assigned::complete));
        }
        Ok(())
    }

    fn assign(&mut self, name: &str, value: Option<Assigned>) {
        let known = self.known.get(name);
        let inherit = |text: &str| Assigned { text: text.to_owned(), is_incomplete: self.known.incomplete.contains(name) };
        let Some(Assigned { text, is_incomplete }) = value.or_else(|| known.map(inherit)) else {
            self.absent.insert(name.to_owned());
            return;
        };
        let mark = |names: &mut BTreeSet<String>| if is_incomplete { names.insert(name.to_owned()) } else { names.remove(name) };
        mark(&mut self.incomplete);
        if known.is_none() {
            mark(&mut self.visible.incomplete);
            self.visible.values.insert(name.to_owned(), text.clone());
        }
        self.assignments.push((name.to_owned(), text));
    }

    fn expand(&mut self, name: &str, written: &str) -> Result<Assigned, String> {
        let failure = |problem: &str| format!("the value of '{}': {problem}", truncate(name));
        let mut work = Expander::for_compose(&self.visible, self.remaining_bytes);
        let text = work.replace(written).map_err(|error| failure(&error.to_string()))?;
        self.remaining_bytes = work.remaining_bytes;
        for problem in &work.unresolved {
            match problem.reason {
                UnresolvedReason::Unset => {}
                UnresolvedReason::Required => return Err(failure(&problem.summary())),
                // The expression can be a part of a password.
                _ => return Err(failure("invalid variable syntax: put the value in single quotes")),
            }
        }
        Ok(Assigned { text, is_incomplete: work.incomplete.is_some() || !work.unresolved.is_empty() })
    }
}

struct Assigned {
    text: String,
    is_incomplete: bool,
}

impl Assigned {
    const fn complete(text: String) -> Self {
        Self { text, is_incomplete: false }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Variables {
        let known = Variables::from_pairs([("KNOWN", "env")]);
        let mut reader = EnvReader::new(&known);
        reader.read(text).unwrap();
        reader.into_variables()
    }

    #[test]
    fn values_are_read_as_compose_reads_them() {
        for (written, value) in [
            ("A=1", "1"),
            ("export A = two words ", "two words"),
            ("export\tA=x", "x"),
            ("A: x y", "x y"),
            ("A=", ""),
            ("A=5434 # the database", "5434"),
            ("A=123#4", "123#4"),
            ("A=#fff", "#fff"),
            ("A=a=b: c", "a=b: c"),
            ("A=it's \"so\"", "it's \"so\""),
            ("A=\"x # y\" # z", "x # y"),
            ("A=\"pa\\ss\"", "pa\\ss"),
            ("A=\"C:\\Program Files\\wk\"", "C:\\Program Files\\wk"),
            ("A=\"a\\nb\\t\\\"c\\\" \\\\n\"", "a\nb\t\"c\" \\n"),
            ("A=C:\\new\\table", "C:\\new\\table"),
            ("A='a\\nb $X ${X}'", "a\\nb $X ${X}"),
            ("A='Let\\'s go'", "Let's go"),
            ("A='$2a$10$abcDEF/x$'", "$2a$10$abcDEF/x$"),
            ("A=pa$$word", "pa$word"),
            ("A='pa$$word'", "pa$$word"),
            ("X=1\nA=$X", "1"),
            ("KNOWN=file\nA=$KNOWN", "env"),
            ("A=\"\\${X} \\$x\"", "${X} $x"),
            ("A=$${X}", "${X}"),
            ("X=1\nA=\"<${X}>${Y:-2}\"", "<1>2"),
            ("A=\"one\ntwo # x\n\n three\" # end\nB=2", "one\ntwo # x\n\n three"),
        ] {
            assert_eq!(read(written).get("A"), Some(value), "{written}");
            let with_cr = format!("# first\r{}\r", written.replace('\n', "\r"));
            assert_eq!(read(&with_cr).get("A"), Some(value), "{written} with CR");
        }
    }

    #[test]
    fn a_value_that_uses_an_unset_variable_is_incomplete() {
        let found = read("A=x$GONE\nB=${A:-y}\nC=$GONE\nC=1\nD=${GONE:-}\nKNOWN=$GONE\nE=$KNOWN$C\n");
        assert_eq!(Vec::from_iter(&found.incomplete), ["A", "B"]);
        assert!(found.incomplete_values().all(|message| !message.contains("GONE")));
        assert_eq!(Vec::from_iter(found.overridden_by(Variables::from_pairs([("A", "1")])).incomplete), ["B"]);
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
        ] {
            let error = read_env_file(text, &Variables::default()).unwrap_err();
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
            let _ = read_env_file(&text, &Variables::default());
        }
    }
}
