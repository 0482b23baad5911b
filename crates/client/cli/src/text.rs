//! Decodes text and values from files and standard input, as the editors and shells of all systems write them. Also spells
//! identifiers for people.

/// Decodes UTF-8, or UTF-16 with a byte order mark. The result does not contain the mark.
///
/// # Errors
/// The problem and its position.
pub(crate) fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let units = |order: fn([u8; 2]) -> u16| bytes[2..].as_chunks::<2>().0.iter().map(move |pair| order(*pair));
    let wide = match bytes.get(..2) {
        Some([0xff, 0xfe]) => Some(char::decode_utf16(units(u16::from_le_bytes)).collect::<Result<String, _>>()),
        Some([0xfe, 0xff]) => Some(char::decode_utf16(units(u16::from_be_bytes)).collect()),
        _ => None,
    };
    match wide {
        Some(Ok(text)) if bytes.len().is_multiple_of(2) => Ok(text),
        Some(_) => Err("invalid UTF-16: save it as UTF-8".to_owned()),
        None if matches!(bytes.get(..4), Some([_, 0, _, 0] | [0, _, 0, _])) => {
            Err("UTF-16 without a byte order mark: save it as UTF-8".to_owned())
        }
        None => decode_utf8(bytes.strip_prefix(b"\xef\xbb\xbf").map_or_else(|| bytes.clone(), <[u8]>::to_vec)),
    }
}

/// Decodes UTF-8 without any change.
///
/// # Errors
/// The position of the first invalid byte.
pub(crate) fn decode_utf8(bytes: Vec<u8>) -> Result<String, String> {
    String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.split(|byte| *byte == b'\n').count();
        format!("byte {} (line {line}) is not UTF-8: save it as UTF-8", valid.len() + 1)
    })
}

/// Removes what shells add to a piped value: one line ending, and a byte order mark before a single line. Binary data stays
/// unchanged.
pub(crate) fn trim_piped(bytes: Vec<u8>) -> Vec<u8> {
    let Ok(text) = std::str::from_utf8(&bytes) else { return bytes };
    let value = without_line_ending(text);
    let value = if value.contains('\n') { value } else { value.strip_prefix('\u{feff}').unwrap_or(value) };
    value.as_bytes().to_vec()
}

/// Removes one line ending from the end, `\n` or `\r\n`.
pub(crate) fn without_line_ending(text: &str) -> &str {
    text.strip_suffix('\n').map_or(text, |line| line.strip_suffix('\r').unwrap_or(line))
}

/// The words of a reason or condition of the API, for sentences. Statuses keep their spelling, because options accept them.
pub(crate) fn in_words(identifier: &str) -> String {
    if identifier == "oom_killed" { "out of memory".to_owned() } else { identifier.replace('_', " ") }
}

/// The first names of a list, for sentences: `a, b, c and 5 more`.
pub(crate) fn first_names<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    const MAX_NAMES: usize = 3;
    let shown = names.by_ref().take(MAX_NAMES).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Quotes a text for a shell, if it needs that.
pub(crate) fn shell_word(text: &str) -> String {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.,:/".contains(&byte));
    if is_plain && !text.is_empty() { text.to_owned() } else { ring_types::shell_quote(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_encoding_is_reported() {
        for (bytes, said) in [
            (&b"\xff\xfeA\x00="[..], "invalid UTF-16"),
            (b"A\x00=\x001\x00", "UTF-16 without a byte order mark"),
            (b"A=1\nB=\xfc", "byte 7 (line 2) is not UTF-8"),
        ] {
            assert!(decode(bytes.to_vec()).unwrap_err().contains(said), "{bytes:?}");
        }
    }

    #[test]
    fn one_line_ending_of_either_kind_is_not_part_of_a_piped_value() {
        for (written, value) in [
            (&b"hush\n"[..], &b"hush"[..]),
            (b"hush\r\n", b"hush"),
            (b"hush\n\n", b"hush\n"),
            (b"hush\r", b"hush\r"),
            (b"\xef\xbb\xbfhush\r\n", b"hush"),
            (b"\xef\xbb\xbfa\nb\n", b"\xef\xbb\xbfa\nb"),
            (b"\xff\x00\n", b"\xff\x00\n"),
            (b"", b""),
        ] {
            assert_eq!(trim_piped(written.to_vec()), value, "{written:?}");
        }
    }

    #[test]
    fn a_text_is_the_same_in_every_encoding() {
        for text in ["", "A=1\r\nB=\"zwei ü\"\r\n", "😀", "ā\n"] {
            let wide = |order: fn(u16) -> [u8; 2]| format!("\u{feff}{text}").encode_utf16().flat_map(order).collect::<Vec<u8>>();
            for bytes in [wide(u16::to_le_bytes), wide(u16::to_be_bytes), format!("\u{feff}{text}").into(), text.into()] {
                assert_eq!(decode(bytes).as_deref(), Ok(text));
            }
        }
    }
}
