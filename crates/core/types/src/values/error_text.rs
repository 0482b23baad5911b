//! Texts of operating system errors.

/// The text of an error without its number: users do not need `(os error 2)`.
pub fn without_error_number(text: &str) -> &str {
    match text.rsplit_once(" (os error ") {
        Some((sentence, number)) if number.ends_with(')') => sentence,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::without_error_number;

    #[test]
    fn only_the_number_at_the_end_is_removed() {
        assert_eq!(without_error_number("No such file or directory (os error 2)"), "No such file or directory");
        for text in ["timed out", "x (os error 2) y", ""] {
            assert_eq!(without_error_number(text), text);
        }
    }
}
