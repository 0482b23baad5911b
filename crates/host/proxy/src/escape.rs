//! Carries request targets that the type `Uri` rejects, such as `/query?up{job="a"}`.
//!
//! In an escaped target, the character U+0100 + B stands for each unusual byte B. Only the exchange knows that its target is
//! escaped, so a client cannot use these characters to create other bytes.

use std::fmt::Write;

use http::Uri;

const OFFSET: u32 = 0x100;

/// The bytes that `Uri` rejects or drops in some places. Spaces and controls stay invalid, because they can end a target.
#[allow(clippy::needless_bitwise_bool)]
pub(crate) fn is_unusual(byte: u8) -> bool {
    // The `|` has no branches, so the compiler can check many bytes at once.
    b"\"#<>`".iter().fold(byte >= 0x80, |found, other| found | (byte == *other))
}

/// Whether `Uri` keeps a target as it is.
pub(crate) fn is_representable(target: &[u8]) -> bool {
    !target.contains(&b'#') && Uri::try_from(target).is_ok()
}

/// Drops a fragment that follows the path, because servers disagree on whether it belongs to the path.
pub(crate) fn escape(target: &[u8]) -> String {
    let end = target.iter().position(|byte| matches!(byte, b'?' | b'#')).filter(|end| target[*end] == b'#');
    let escaped = |byte: &u8| char::from_u32(u32::from(*byte) + if is_unusual(*byte) { OFFSET } else { 0 });
    target[..end.unwrap_or(target.len())].iter().filter_map(escaped).collect()
}

fn original(character: char) -> Option<u8> {
    u8::try_from(u32::from(character).checked_sub(OFFSET)?).ok().filter(|byte| is_unusual(*byte))
}

/// The bytes that the client has sent.
pub(crate) fn restore(escaped: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(escaped.len());
    for character in escaped.chars() {
        match original(character) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

/// The equivalent valid URL without fragment, for redirects and for instances with HTTP/2.
pub(crate) fn percent_encode(escaped: &str) -> String {
    let mut text = String::with_capacity(escaped.len());
    for character in escaped.chars() {
        match original(character) {
            Some(b'#') => break,
            Some(byte) => _ = write!(text, "%{byte:02X}"),
            None => text.push(character),
        }
    }
    text
}
