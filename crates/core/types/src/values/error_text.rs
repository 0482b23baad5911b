//! Texts of errors and of their causes.

use std::error::Error;

/// The text of an error without its number: users do not need `(os error 2)`.
pub fn without_error_number(text: &str) -> &str {
    match text.rsplit_once(" (os error ") {
        Some((sentence, number)) if number.ends_with(')') => sentence,
        _ => text,
    }
}

/// An error, and then its causes from the outside to the inside.
pub fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |one| (*one).source())
}

/// The text of the innermost cause. The outer errors of a library only name its parts, or repeat a URL that can be secret.
pub fn root_cause(error: &dyn Error) -> String {
    error.source().and_then(|source| causes(source).last()).map_or_else(|| error.to_string(), ToString::to_string)
}

/// An error and its causes in one line, without a cause that an outer error already quotes.
pub fn with_causes(error: &dyn Error) -> String {
    let texts = error.source().into_iter().flat_map(causes).map(ToString::to_string);
    texts.fold(without_error_number(&error.to_string()).to_owned(), |text, cause| {
        let cause = without_error_number(&cause);
        if text.contains(cause) { text } else { format!("{text}: {cause}") }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Layer(&'static str, #[source] Option<Box<Layer>>);

    #[test]
    fn each_cause_appears_once() {
        let layer = |text, cause| Layer(text, Some(Box::new(cause)));
        let error = layer("no answer", layer("cannot connect: refused", Layer("refused (os error 111)", None)));
        assert_eq!(with_causes(&error), "no answer: cannot connect: refused");
        assert_eq!([root_cause(&error), root_cause(&Layer("alone", None))], ["refused (os error 111)", "alone"]);
    }

    #[test]
    fn only_the_number_at_the_end_is_removed() {
        assert_eq!(without_error_number("No such file or directory (os error 2)"), "No such file or directory");
        for text in ["timed out", "x (os error 2) y", ""] {
            assert_eq!(without_error_number(text), text);
        }
    }
}
