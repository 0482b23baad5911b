//! Numbers in JSON texts, with their original spelling.
//!
//! The JSON parser returns only values: `1.0` would become `1`, and `123e456` is an error. Therefore, this module removes all
//! numbers before parsing and inserts them into the tree afterwards.

use super::error::{ManifestError, syntax_error};
use super::explain::{too_deep, too_many};
use super::limits::{MAX_DEPTH, MAX_NODES};

/// Replaces each number with `0` at the same column, and returns the numbers in their order. It also checks the limits for levels
/// and values.
pub(crate) fn extract_numbers(text: &[u8]) -> Result<(Vec<u8>, Vec<String>), ManifestError> {
    let (mut masked, mut numbers) = (text.to_vec(), Vec::new());
    let (mut quoted, mut depth, mut nodes, mut at) = (false, 0usize, 0usize, 0);
    while let Some(byte) = text.get(at) {
        at += 1;
        match byte {
            b'\\' if quoted => at += 1,
            b'"' => quoted = !quoted,
            _ if quoted => {}
            b'[' | b'{' => (depth, nodes) = (depth + 1, nodes + 1),
            b']' | b'}' => depth = depth.saturating_sub(1),
            b',' | b':' => nodes += 1,
            b'-' | b'0'..=b'9' => {
                let start = at - 1;
                at = end_of_number(text, at);
                if let Some(number) = std::str::from_utf8(&text[start..at]).ok().filter(|number| is_number(number)) {
                    numbers.push(number.to_owned());
                    masked[start..at].fill(b' ');
                    masked[start] = b'0';
                }
            }
            _ => {}
        }
        if depth > MAX_DEPTH {
            return Err(syntax_error(&too_deep()));
        }
        if nodes > MAX_NODES {
            return Err(syntax_error(&too_many()));
        }
    }
    Ok((masked, numbers))
}

fn end_of_number(text: &[u8], from: usize) -> usize {
    let rest = text[from..].iter().take_while(|b| b.is_ascii_digit() || matches!(b, b'+' | b'-' | b'.' | b'e' | b'E'));
    from + rest.count()
}

/// True if the text is a valid JSON number.
pub(crate) fn is_number(text: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let text = text.strip_prefix('-').unwrap_or(text);
    let (amount, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    digits(whole) && (whole == "0" || !whole.starts_with('0')) && digits(fraction) && digits(exponent)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::manifest::{Node, Value};

    #[test]
    fn numbers_keep_their_spelling_and_errors_their_column() {
        let tree = Node::from_json(br#"{"a": [1.0, "2.0 -3", -0, 123e456, 1E-2], "b": {"c": 7.50}, "d": true}"#).unwrap();
        let Value::List(items) = &tree.get("a").unwrap().value else { panic!("no list") };
        let number = |text: &str| Value::Number(text.into());
        let found: Vec<_> = items.iter().map(|item| item.value.clone()).collect();
        assert_eq!(found, [number("1.0"), Value::Text("2.0 -3".into()), number("-0"), number("123e456"), number("1E-2")]);
        assert_eq!(tree.get("b").unwrap().get("c").unwrap().value, number("7.50"));
        for (wrong, column) in [(r#"{"a": 1.5, "b": 01}"#, 18), (r#"{"a": 1.5, "b": 1.}"#, 19), (r#"{"a": 12345 6}"#, 13)] {
            let told = Node::from_json(wrong.as_bytes()).unwrap_err().to_string();
            assert!(told.ends_with(&format!("line 1 column {column}")), "{wrong}: {told}");
        }
    }

    proptest! {
        #[test]
        fn valid_json_numbers_are_parsed_as_numbers(text in "-?[0-9]{1,3}(\\.[0-9]{0,3})?([eE][+-]?[0-9]{0,2})?") {
            prop_assert_eq!(is_number(&text), serde_json::from_str::<f64>(&text).is_ok(), "{}", text);
        }

        #[test]
        fn other_json_is_read_as_the_parser_reads_it(text in "[\\[\\]{}:,\"a0-9.\\\\ -]{0,30}") {
            let theirs = serde_json::from_str::<serde_json::Value>(&text).map(|_| ()).map_err(|error| error.to_string());
            let own = Node::from_json(text.as_bytes()).map(|_| ()).map_err(|error| error.to_string());
            let twice = own.as_ref().is_err_and(|told| told.contains("duplicate key"));
            prop_assert!(own.is_ok() == theirs.is_ok() || twice, "{}: {:?}, {:?}", text, own, theirs);
        }
    }
}
