//! Env files exactly as Compose reads them: `$NAME` needs no braces, and a variable without a value is empty.

use super::expand::{Expander, UnresolvedReason};
use super::statements::{Dialect, EnvFileError, Statement, Value, is_blank, statements};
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
        for statement in statements(text, Dialect::Compose) {
            let Statement { name, line, value } = statement?;
            let value = value.map(|value| match value {
                Value::Literal(text) => Ok(text),
                Value::Template(text) => self.expand(&name, &text),
            });
            self.assign(&name, value.transpose().map_err(|message| EnvFileError { line, message })?);
        }
        Ok(())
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
