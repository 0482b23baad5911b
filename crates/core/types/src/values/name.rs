//! Names of namespaces, deployments, secrets, nodes and other objects.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Maximum length of a name in bytes. Container names `<namespace>_<name>_<8 hex>` have to stay below 255 bytes.
const MAX_LEN: usize = 100;

/// A name: 1 to 100 ASCII letters, digits, `-`, `_` and `.`. It starts with a letter or digit. Clones are cheap.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Name {
    /// The first bytes, padded with zeros. They decide most comparisons in an index without a read of the text.
    start: u64,
    text: Arc<str>,
}

const START_LEN: usize = size_of::<u64>();

impl Ord for Name {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let is_short = self.text.len().max(other.text.len()) <= START_LEN;
        self.start.cmp(&other.start).then_with(|| if is_short { Ordering::Equal } else { self.text.cmp(&other.text) })
    }
}

impl PartialOrd for Name {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The text is not a valid name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The text is empty.
    #[error("must not be empty")]
    Empty,
    /// The text has more than 100 bytes.
    #[error("has {0} characters, at most {MAX_LEN} are allowed")]
    TooLong(usize),
    /// The text starts with `-`, `_` or `.`.
    #[error("must start with a letter or a digit")]
    Start,
    /// The text contains a character that is not allowed.
    #[error("contains {}; allowed are letters, digits, '-', '_' and '.'", shown(*.0))]
    Character(char),
}

/// The name of an invisible character, or of one that looks like a space. Editors and web pages insert them into copied text.
pub const fn invisible(c: char) -> Option<&'static str> {
    Some(match c {
        '\u{a0}' => "a no-break space (U+00A0)",
        '\u{202f}' => "a narrow no-break space (U+202F)",
        '\u{3000}' => "an ideographic space (U+3000)",
        '\u{200b}' => "a zero-width space (U+200B)",
        '\u{feff}' => "a byte order mark (U+FEFF)",
        _ => return None,
    })
}

fn shown(c: char) -> String {
    invisible(c).map_or_else(|| format!("{c:?}"), str::to_owned)
}

impl Name {
    /// A regular expression for all names.
    pub const PATTERN: &str = "^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$";

    /// Checks `text` and converts it to a name.
    ///
    /// # Errors
    /// [`NameError`] with the broken rule.
    pub fn new(text: &str) -> Result<Self, NameError> {
        if text.is_empty() {
            return Err(NameError::Empty);
        }
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        if let Some(c) = text.chars().find(|c| !allowed(*c)) {
            return Err(NameError::Character(c));
        }
        if !text.starts_with(|c: char| c.is_ascii_alphanumeric()) {
            return Err(NameError::Start);
        }
        if text.len() > MAX_LEN {
            return Err(NameError::TooLong(text.len()));
        }
        Ok(Self::from_valid(text))
    }

    fn from_valid(text: &str) -> Self {
        let start = std::array::from_fn(|index| text.as_bytes().get(index).copied().unwrap_or(0));
        Self { start: u64::from_be_bytes(start), text: text.into() }
    }

    /// The smallest name. Ranges over all names start here.
    pub fn least() -> Self {
        Self::from_valid("0")
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", &*self.text)
    }
}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Self::new(text)
    }
}

impl TryFrom<String> for Name {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        Self::new(&text)
    }
}

impl From<Name> for String {
    fn from(name: Name) -> Self {
        name.text.as_ref().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_follows_its_rules() {
        assert_eq!(Name::new("migrate-v1.2_3").unwrap().as_str(), "migrate-v1.2_3");
        assert_eq!(Name::new(""), Err(NameError::Empty));
        assert_eq!(Name::new("-x"), Err(NameError::Start));
        assert_eq!(Name::new("a/b"), Err(NameError::Character('/')));
        assert_eq!(Name::new(&"a".repeat(101)), Err(NameError::TooLong(101)));
        let copied = Name::new("web\u{a0}").unwrap_err().to_string();
        assert!(copied.starts_with("contains a no-break space (U+00A0); "), "{copied}");
    }

    #[test]
    fn names_have_the_order_of_their_texts() {
        let texts = ["a", "a-", "aB", "b", "abcdefg", "abcdefgh", "abcdefgh-", "abcdefghz", "abcdefgi", "abcdefghz0"];
        for (one, other) in texts.iter().flat_map(|one| texts.map(|other| (*one, other))) {
            assert_eq!(Name::new(one).unwrap().cmp(&Name::new(other).unwrap()), one.cmp(other), "{one}, {other}");
        }
    }

    #[test]
    fn no_name_sorts_before_the_minimum() {
        assert_eq!(Name::new("0"), Ok(Name::least()));
        for other in ["00", "0-", "0.a", "1", "A", "a"] {
            assert!(Name::least() < Name::new(other).unwrap(), "{other}");
        }
        assert!((0..=127u8).map(char::from).filter(char::is_ascii_alphanumeric).all(|first| first >= '0'));
    }
}
