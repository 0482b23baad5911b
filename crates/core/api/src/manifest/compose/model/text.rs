//! A text whose variables are replaced, and that still knows them.

use std::ops::Range;

use crate::manifest::variables::{Expander, Variables};

#[derive(Clone, Default)]
pub(crate) struct Text {
    value: String,
    references: Vec<Reference>,
    /// It uses a value of an env file that has lost a part.
    is_incomplete: bool,
}

#[derive(Clone)]
struct Reference {
    /// The bytes of the value that come from the expression.
    range: Range<usize>,
    /// The expression in the syntax of manifests.
    expression: String,
    /// Its variables without a value and without a default.
    unset: Vec<String>,
}

/// True if a text refers to the variable.
pub(crate) fn mentions(written: &str, variable: &str) -> bool {
    let mut rests = written.split('$').skip(1).filter_map(|after| after.trim_start_matches('{').strip_prefix(variable));
    rests.any(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_'))
}

impl From<&str> for Text {
    fn from(value: &str) -> Self {
        Self { value: value.to_owned(), ..Self::default() }
    }
}

impl Text {
    /// Replaces the variables as Compose does, and returns the errors. `budget` is the number of bytes that values may add.
    pub(crate) fn interpolate(written: &str, variables: &Variables, budget: &mut usize) -> (Self, Vec<String>) {
        let (mut text, mut errors, mut rest) = (Self::default(), Vec::new(), written);
        while let Some(start) = rest.find('$') {
            text.value.push_str(&rest[..start]);
            let mut work = Expander::for_compose(variables, *budget);
            let (value, len) = match work.replace_first(&rest[start..]) {
                Ok(replaced) => replaced,
                Err(error) => return (text, vec![error.to_string()]),
            };
            *budget = work.remaining_bytes;
            text.is_incomplete |= work.incomplete.is_some();
            let mut unset = Vec::new();
            for problem in &work.unresolved {
                match problem.unset() {
                    Some(name) => unset.push(name.to_owned()),
                    None => errors.push(problem.message()),
                }
            }
            text.push_expression(&rest[start..start + len], &value, unset);
            rest = &rest[start + len..];
        }
        text.value.push_str(rest);
        (text, errors)
    }

    fn push_expression(&mut self, written: &str, value: &str, unset: Vec<String>) {
        let range = self.value.len()..self.value.len() + value.len();
        self.value.push_str(value);
        let name = written.trim_start_matches(['$', '{']).split(['}', ':', '-', '?']).next().unwrap_or_default();
        // Only Compose sets the name of the project, so a manifest needs its value.
        if matches!(name, "" | "COMPOSE_PROJECT_NAME") {
            return;
        }
        let braced = if written.starts_with("${") { written.to_owned() } else { format!("${{{name}}}") };
        // A manifest needs a default to make a missing value empty.
        let expression = unset.iter().fold(braced, |text, name| text.replace(&format!("${{{name}}}"), &format!("${{{name}-}}")));
        self.references.push(Reference { range, expression, unset });
    }

    /// The value of one variable.
    pub(crate) fn variable(name: &str, value: &str) -> Self {
        let mut text = Self::default();
        text.push_expression(&format!("${{{name}}}"), value, Vec::new());
        text
    }

    /// A final value that does not come from the Compose file.
    pub(crate) fn from_outside(value: &str) -> Self {
        Self::variable("VALUE", value)
    }

    /// Fills an empty text. If a variable has no value, `default` becomes its default.
    pub(crate) fn or_default(&self, default: &str) -> Self {
        match self.unset().next() {
            _ if !self.value.is_empty() => self.clone(),
            Some(name) => Self::variable(&format!("{name}-{default}"), default),
            None => default.into(),
        }
    }

    pub(crate) fn has_variable(&self) -> bool {
        !self.references.is_empty()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.value
    }

    /// The text with its variables, in the syntax of manifests.
    pub(crate) fn template(&self) -> String {
        let (mut out, mut at) = (String::new(), 0);
        for reference in &self.references {
            out += &self.value[at..reference.range.start].replace('$', "$$");
            out += &reference.expression;
            at = reference.range.end;
        }
        out + &self.value[at..].replace('$', "$$")
    }

    pub(crate) fn unset(&self) -> impl Iterator<Item = &str> {
        self.references.iter().flat_map(|reference| &reference.unset).map(String::as_str)
    }

    /// True if a variable without a value is a part of the text, also through an env file.
    pub(crate) fn lacks_value(&self) -> bool {
        self.is_incomplete || self.unset().next().is_some()
    }

    /// The expression that has produced the byte at `index`.
    pub(crate) fn expression_at(&self, index: usize) -> Option<&str> {
        self.references.iter().find(|reference| reference.range.contains(&index)).map(|reference| reference.expression.as_str())
    }

    /// A part of the text. A variable that is only partly inside becomes its value.
    pub(crate) fn slice(&self, Range { start, end }: Range<usize>) -> Self {
        let inside = self.references.iter().filter(|one| start <= one.range.start && one.range.end <= end);
        let moved = |one: &Reference| Reference { range: one.range.start - start..one.range.end - start, ..one.clone() };
        Self {
            value: self.value[start..end].to_owned(),
            references: inside.map(moved).collect(),
            is_incomplete: self.is_incomplete,
        }
    }

    pub(crate) fn append(&mut self, other: &Self) {
        let start = self.value.len();
        let moved = |one: &Reference| Reference { range: one.range.start + start..one.range.end + start, ..one.clone() };
        self.references.extend(other.references.iter().map(moved));
        self.value.push_str(&other.value);
        self.is_incomplete |= other.is_incomplete;
    }

    /// Splits the text with `split`, which sees each variable as one letter.
    pub(crate) fn split_around_variables(&self, split: impl Fn(&str) -> Vec<String>) -> Vec<Self> {
        // No argument of a process can contain this character.
        const MARK: &str = "\0";
        let mut masked = self.value.clone();
        for reference in self.references.iter().rev() {
            masked.replace_range(reference.range.clone(), MARK);
        }
        let mut references = self.references.iter();
        let restore = |word: String| {
            let mut pieces = word.split(MARK);
            let mut text = Self::from(pieces.next().unwrap_or_default());
            for (piece, reference) in pieces.zip(references.by_ref()) {
                text.push_expression(&reference.expression, &self.value[reference.range.clone()], Vec::new());
                text.value.push_str(piece);
            }
            text
        };
        split(&masked).into_iter().map(restore).collect()
    }
}
