//! Replaces the variables in a text. The syntax is the common part of POSIX shells and Compose.
//!
//! - `$NAME` and `${NAME}`: the value.
//! - `${NAME-word}`: the value, or `word` without one.
//! - `${NAME+word}`: `word` if there is a value, else nothing.
//! - `${NAME?word}`: the value, or an error with the message `word`.
//! - With a colon (`:-`, `:+`, `:?`), an empty value counts as none.
//! - `$$`: a dollar sign.
//!
//! Words can contain variables.

use std::collections::{BTreeMap, BTreeSet};

use super::values::Variables;
use crate::MAX_BODY;
use crate::manifest::syntax::truncate;

/// Maximum nesting of words.
const MAX_NESTING: usize = 16;

/// After the replacement, the text exceeds the maximum size of a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the text is larger than {MAX_BODY} bytes after the variables are replaced")]
pub struct TooLong;

/// Why the variables of a text cannot be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpandError {
    /// The result would be too large.
    #[error(transparent)]
    TooLong(#[from] TooLong),
    /// Too many nested defaults.
    #[error("defaults in defaults are nested deeper than {MAX_NESTING} levels")]
    Nested,
}

/// Replaces the variables in a text. Also returns the problem of each expression that was not replaced.
///
/// # Errors
/// The result is too large, or the defaults are nested too deeply.
pub fn expand(text: &str, variables: &Variables) -> Result<(String, Vec<String>), ExpandError> {
    let (out, problems) = expand_text(text, variables)?;
    Ok((out, problems.iter().map(Unresolved::message).collect()))
}

/// As [`expand`], but returns only the names of the expressions that were not replaced.
///
/// # Errors
/// The result is too large, or the defaults are nested too deeply.
pub fn interpolate_text(text: &str, variables: &Variables) -> Result<(String, Vec<String>), ExpandError> {
    let (out, problems) = expand_text(text, variables)?;
    Ok((out, problems.into_iter().map(|problem| truncate(&problem.name)).collect()))
}

fn expand_text(text: &str, variables: &Variables) -> Result<(String, Vec<Unresolved>), ExpandError> {
    let mut work = Expander::new(variables, MAX_BODY);
    let out = work.replace(text)?;
    let nested = work.unresolved.iter().any(|problem| problem.reason == UnresolvedReason::Nested);
    if nested { Err(ExpandError::Nested) } else { Ok((out, work.unresolved)) }
}

/// Why an expression was not replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UnresolvedReason {
    /// The variable has no value.
    Unset,
    /// The variable has no value, but the text requires one.
    Required,
    /// This shell syntax is not supported.
    UnsupportedSyntax,
    /// The closing brace is missing.
    UnclosedBrace,
    /// The expression is nested too deeply.
    Nested,
}

/// An expression that was not replaced.
#[derive(Clone, Debug)]
pub(crate) struct Unresolved {
    pub(crate) reason: UnresolvedReason,
    /// The name of the variable, or the expression.
    name: String,
    /// The message from the text.
    detail: String,
}

impl Unresolved {
    /// The name of the variable if it has no value.
    pub(crate) fn unset(&self) -> Option<&str> {
        (self.reason == UnresolvedReason::Unset).then_some(self.name.as_str())
    }

    /// The problem.
    pub(crate) fn summary(&self) -> String {
        let (name, detail) = (truncate(&self.name), truncate(&self.detail));
        match self.reason {
            UnresolvedReason::Unset => format!("variable '{name}' is not set"),
            UnresolvedReason::Required if detail.is_empty() => format!("variable '{name}' is required and not set"),
            UnresolvedReason::Required => format!("variable '{name}' is required: {detail}"),
            UnresolvedReason::UnsupportedSyntax => format!("unsupported variable syntax '{name}'"),
            UnresolvedReason::UnclosedBrace => format!("'{name}' has no closing brace"),
            UnresolvedReason::Nested => format!("defaults in defaults are nested deeper than {MAX_NESTING} levels"),
        }
    }

    /// The problem and its solution.
    pub(crate) fn message(&self) -> String {
        let (fact, name) = (self.summary(), truncate(&self.name));
        match self.reason {
            UnresolvedReason::Unset => format!(
                "{fact}: set it in the environment or with -e FILE, write ${{{name}:-}} for an empty value, or $${name} for the \
                 text itself"
            ),
            UnresolvedReason::Required => format!("{fact} (set it in the environment or with -e FILE)"),
            UnresolvedReason::UnsupportedSyntax | UnresolvedReason::UnclosedBrace => {
                format!("{fact}: write $$ for a dollar sign")
            }
            UnresolvedReason::Nested => fact,
        }
    }
}

/// The supported variable syntax.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VariableSyntax {
    /// `$NAME`, `${NAME}` and `$$`.
    Shell,
    /// As `Shell`, but a variable without a value is empty, and a word can contain pairs of braces.
    Compose,
}

/// What a command gets for a variable of its deployment.
#[derive(Clone, Copy)]
pub(super) enum Binding<'a> {
    Value(&'a str),
    /// The expression stays for the shell of the instance.
    Shell,
}

/// The replacement of the variables in one text.
pub(crate) struct Expander<'a> {
    variables: &'a Variables,
    /// These names hide the variables.
    pub(super) bindings: BTreeMap<&'a str, Binding<'a>>,
    /// A variable in the result whose value is incomplete.
    pub(crate) incomplete: Option<String>,
    syntax: VariableSyntax,
    /// Number of bytes that the result may still grow.
    pub(crate) remaining_bytes: usize,
    /// Expressions that were not replaced, without duplicates and in the order of the text.
    pub(crate) unresolved: Vec<Unresolved>,
    reported: BTreeSet<(UnresolvedReason, String)>,
}

impl<'a> Expander<'a> {
    pub(crate) const fn new(variables: &'a Variables, budget: usize) -> Self {
        Self {
            variables,
            bindings: BTreeMap::new(),
            incomplete: None,
            syntax: VariableSyntax::Shell,
            remaining_bytes: budget,
            unresolved: Vec::new(),
            reported: BTreeSet::new(),
        }
    }

    pub(crate) fn for_compose(variables: &'a Variables, budget: usize) -> Self {
        Self { syntax: VariableSyntax::Compose, ..Self::new(variables, budget) }
    }

    /// The value and the length of the expression at the start of `text`, which is a dollar sign.
    pub(crate) fn replace_first(&mut self, text: &str) -> Result<(String, usize), TooLong> {
        let mut out = String::new();
        let len = self.expand_reference(&mut out, text, 0)?;
        Ok((out, len))
    }

    pub(crate) fn replace(&mut self, text: &str) -> Result<String, TooLong> {
        self.expand_nested(text, 0)
    }

    fn expand_nested(&mut self, text: &str, depth: usize) -> Result<String, TooLong> {
        let mut out = String::new();
        let mut rest = text;
        while let Some(start) = rest.find('$') {
            self.put(&mut out, &rest[..start])?;
            rest = &rest[start..];
            let len = self.expand_reference(&mut out, rest, depth)?;
            rest = &rest[len..];
        }
        self.put(&mut out, rest)?;
        Ok(out)
    }

    fn put(&mut self, out: &mut String, piece: &str) -> Result<(), TooLong> {
        self.remaining_bytes = self.remaining_bytes.checked_sub(piece.len()).ok_or(TooLong)?;
        out.push_str(piece);
        Ok(())
    }

    /// Replaces the expression at the start of `text`. Returns its length in bytes.
    fn expand_reference(&mut self, out: &mut String, text: &str, depth: usize) -> Result<usize, TooLong> {
        let after = &text[1..];
        if let Some(inside) = after.strip_prefix('{') {
            return self.expand_braced(out, text, inside, depth);
        }
        if after.starts_with('$') {
            return self.put(out, "$").map(|()| 2);
        }
        let len = name_len(after);
        if len == 0 {
            return self.put(out, "$").map(|()| 1);
        }
        self.value(out, &after[..len], &text[..=len])?;
        Ok(len + 1)
    }

    fn expand_braced(&mut self, out: &mut String, text: &str, inside: &str, depth: usize) -> Result<usize, TooLong> {
        let paired = if self.syntax == VariableSyntax::Compose { find_closing_brace(inside, "{") } else { None };
        let Some(end) = paired.or_else(|| find_closing_brace(inside, "${")) else {
            self.leave_unchanged(out, UnresolvedReason::UnclosedBrace, text, text)?;
            return Ok(text.len());
        };
        let (whole, body) = (&text[..end + 3], &inside[..end]);
        let (name, rest) = body.split_at(name_len(body));
        match Conditional::read(rest) {
            _ if name.is_empty() => self.leave_unchanged(out, UnresolvedReason::UnsupportedSyntax, whole, whole)?,
            None if rest.is_empty() => self.value(out, name, whole)?,
            _ if self.is_for_shell(name) && depth < MAX_NESTING => {
                self.put(out, &whole[..name.len() + 2])?;
                out.push_str(&self.expand_nested(rest, depth + 1)?);
                self.put(out, "}")?;
            }
            None => self.leave_unchanged(out, UnresolvedReason::UnsupportedSyntax, whole, whole)?,
            Some(_) if depth >= MAX_NESTING => self.leave_unchanged(out, UnresolvedReason::Nested, body, whole)?,
            Some(choice) => self.apply_operator(out, (name, whole), choice, depth)?,
        }
        Ok(whole.len())
    }

    fn apply_operator(
        &mut self,
        out: &mut String,
        (name, whole): (&str, &str),
        choice: Conditional<'_>,
        depth: usize,
    ) -> Result<(), TooLong> {
        let value = self.look_up(name).filter(|value| !choice.not_empty || !value.is_empty());
        match (choice.operator, value) {
            ('-' | '?', Some(value)) => self.put(out, value),
            ('+', None) => Ok(()),
            ('?', None) => {
                let detail = self.expand_nested(choice.word, depth + 1)?;
                self.add_unresolved(UnresolvedReason::Required, name, detail);
                self.put(out, whole)
            }
            // The recursive call already counts these bytes.
            _ => self.expand_nested(choice.word, depth + 1).map(|word| out.push_str(&word)),
        }
    }

    fn is_for_shell(&self, name: &str) -> bool {
        matches!(self.bindings.get(name), Some(Binding::Shell))
    }

    fn look_up(&mut self, name: &str) -> Option<&'a str> {
        match self.bindings.get(name) {
            Some(Binding::Value(value)) => Some(value),
            Some(Binding::Shell) => None,
            None => {
                if self.variables.incomplete.contains(name) {
                    self.incomplete = Some(name.to_owned());
                }
                self.variables.get(name)
            }
        }
    }

    fn value(&mut self, out: &mut String, name: &str, written: &str) -> Result<(), TooLong> {
        match self.look_up(name) {
            _ if self.is_for_shell(name) => self.put(out, written),
            Some(value) => self.put(out, value),
            None if self.syntax == VariableSyntax::Compose => self.leave_unchanged(out, UnresolvedReason::Unset, name, ""),
            None => self.leave_unchanged(out, UnresolvedReason::Unset, name, written),
        }
    }

    fn leave_unchanged(&mut self, out: &mut String, reason: UnresolvedReason, name: &str, written: &str) -> Result<(), TooLong> {
        self.add_unresolved(reason, name, String::new());
        self.put(out, written)
    }

    fn add_unresolved(&mut self, reason: UnresolvedReason, name: &str, detail: String) {
        if self.reported.insert((reason, name.to_owned())) {
            self.unresolved.push(Unresolved { reason, name: name.to_owned(), detail });
        }
    }
}

/// The part after the name in `${NAME:-word}`.
struct Conditional<'a> {
    /// `-`, `+` or `?`.
    operator: char,
    /// True with a colon: an empty value counts as none.
    not_empty: bool,
    word: &'a str,
}

impl<'a> Conditional<'a> {
    fn read(text: &'a str) -> Option<Self> {
        let (not_empty, rest) = text.strip_prefix(':').map_or((false, text), |rest| (true, rest));
        let operator = rest.chars().next().filter(|c| matches!(c, '-' | '+' | '?'))?;
        Some(Self { operator, not_empty, word: &rest[1..] })
    }
}

/// The position of the closing brace. The opening brace is before `text`, and `opening` starts an inner pair.
fn find_closing_brace(text: &str, opening: &str) -> Option<usize> {
    let mut open = 1usize;
    let bytes = text.as_bytes();
    for (i, byte) in bytes.iter().enumerate() {
        match byte {
            // Compose counts `{{` as one brace.
            b'{' if bytes[..=i].ends_with(opening.as_bytes()) && !bytes[..i].ends_with(b"{") => open += 1,
            b'}' => {
                open -= 1;
                if open == 0 {
                    return Some(i);
                }
            }
            _ => {}
        }
    }
    None
}

/// Each name after a dollar sign, with the position of that sign.
pub(super) fn references(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut from = 0;
    std::iter::from_fn(move || {
        loop {
            let at = from + text[from..].find('$')?;
            let after = &text[at + 1..];
            from = at + if after.starts_with('$') { 2 } else { 1 };
            let inside = after.strip_prefix('{').unwrap_or(after);
            if name_len(inside) > 0 {
                return Some((at, &inside[..name_len(inside)]));
            }
        }
    })
}

fn name_len(text: &str) -> usize {
    let len = text.bytes().take_while(|b| b.is_ascii_alphanumeric() || *b == b'_').count();
    if text.starts_with(|c: char| c.is_ascii_digit()) { 0 } else { len }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn variables() -> Variables {
        Variables::from_pairs([("A", "1"), ("EMPTY", "")])
    }

    fn text(text: &str) -> (String, Vec<String>) {
        interpolate_text(text, &variables()).unwrap()
    }

    #[test]
    fn every_form_is_replaced() {
        for (written, out) in [
            ("$A", "1"),
            ("${A}", "1"),
            ("a-${A}-b$A", "a-1-b1"),
            ("[$EMPTY]", "[]"),
            ("${A:-2} ${A-2} ${A:?x} ${A?x} ${A:+2} ${A+2}", "1 1 1 1 2 2"),
            ("${B:-2} ${B-2} [${B:+2}] [${B+2}]", "2 2 [] []"),
            ("${EMPTY:-2} [${EMPTY-2}] [${EMPTY:+2}] ${EMPTY+2} [${EMPTY?x}]", "2 [] [] 2 []"),
            ("${B:-${A}} ${A:+<${A}>} ${B-$A}", "1 <1> 1"),
            ("${B:-${C:-x}}y", "xy"),
            ("${B:-a:b-c?d+e}", "a:b-c?d+e"),
            ("$$A", "$A"),
            ("$$$A", "$1"),
            ("$${A}", "${A}"),
            ("5$", "5$"),
            ("$1 $ $-", "$1 $ $-"),
            ("${B:-}", ""),
        ] {
            assert_eq!(text(written), (out.to_owned(), vec![]), "{written}");
        }
    }

    #[test]
    fn unset_variables_stay_unexpanded() {
        assert_eq!(text("serve $PORT"), ("serve $PORT".into(), vec!["PORT".into()]));
        assert_eq!(text("${PORT}/${A}"), ("${PORT}/1".into(), vec!["PORT".into()]));
        assert_eq!(text("${A"), ("${A".into(), vec!["${A".into()]));
        assert_eq!(text("${A//x/y} ${1}"), ("${A//x/y} ${1}".into(), vec!["${A//x/y}".into(), "${1}".into()]));
    }

    #[test]
    fn a_missing_required_variable_reports_its_message() {
        for (written, message) in [
            ("${X:?set X to $A}", "variable 'X' is required: set X to 1"),
            ("${EMPTY:?}", "variable 'EMPTY' is required and not set"),
        ] {
            let (out, unset) = expand(written, &variables()).unwrap();
            assert_eq!((out.as_str(), unset.len()), (written, 1));
            assert!(unset[0].starts_with(message), "{}", unset[0]);
        }
    }

    #[test]
    fn nested_defaults_have_a_depth_limit() {
        let nested = |levels: usize| format!("{}x{}", "${B:-".repeat(levels), "}".repeat(levels));
        assert_eq!(text(&nested(16)), ("x".into(), vec![]));
        assert_eq!(interpolate_text(&nested(17), &variables()), Err(ExpandError::Nested));
    }

    #[test]
    fn expansion_beyond_the_size_limit_is_an_error() {
        let variables = Variables::from_pairs([("BIG", "x".repeat(1 << 20))]);
        assert_eq!(interpolate_text("$BIG$BIG$BIG$BIG", &variables).map(|(text, _)| text.len()), Ok(4 << 20));
        assert_eq!(interpolate_text("$BIG$BIG$BIG$BIG.", &variables), Err(TooLong.into()));
    }

    proptest! {
        #[test]
        fn doubled_dollar_signs_keep_any_text(text in "[${}:?+A-C -]{0,40}") {
            prop_assert_eq!(interpolate_text(&text.replace('$', "$$"), &variables()), Ok((text, vec![])));
        }
    }
}
