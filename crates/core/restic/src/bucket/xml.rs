//! Reads the XML of replies. Services differ in their namespaces, so only local names count.

use xmlparser::{ElementEnd, Token, Tokenizer};

/// The root, and the text of each element below it in the order of their ends. Paths look like `Contents/Key`.
#[derive(Default)]
pub(super) struct Document<'a> {
    pub(super) root: &'a str,
    pub(super) is_complete: bool,
    texts: Vec<(String, String)>,
}

impl<'a> Document<'a> {
    /// Stops at the first error.
    pub(super) fn parse(body: &'a [u8]) -> Self {
        let (mut document, mut open, mut text) = (Self::default(), Vec::new(), String::new());
        let valid = body.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        for token in Tokenizer::from(valid.trim_start()).map_while(Result::ok) {
            match token {
                // No reply is this deep, and the paths would grow quadratically.
                Token::ElementStart { .. } if open.len() > 16 => break,
                Token::ElementStart { local, .. } => {
                    open.push(local.as_str());
                    document.root = open[0];
                    text.clear();
                }
                Token::Text { text: escaped } => text.push_str(&unescape(&escaped)),
                Token::Cdata { text: plain, .. } => text.push_str(&plain),
                Token::ElementEnd { end: ElementEnd::Close(_, name), .. } if open.last() != Some(&name.as_str()) => break,
                Token::ElementEnd { end: ElementEnd::Close(..) | ElementEnd::Empty, .. } => {
                    document.texts.push((open.get(1..).unwrap_or_default().join("/"), std::mem::take(&mut text)));
                    open.pop();
                    document.is_complete = open.is_empty();
                }
                _ => {}
            }
        }
        document
    }

    pub(super) fn all(&self, path: &str) -> impl Iterator<Item = &str> {
        self.texts.iter().filter(move |entry| entry.0 == path).map(|entry| entry.1.as_str())
    }

    /// The paths and texts up to the end of each element with this path. So each group contains the children of one.
    pub(super) fn groups(&self, path: &str) -> impl Iterator<Item = &[(String, String)]> {
        let ends = move |entry: &(String, String)| entry.0 == path;
        self.texts.split_inclusive(ends).filter(move |group| group.last().is_some_and(ends))
    }

    /// Empty if the element is missing.
    pub(super) fn first(&self, path: &str) -> &str {
        self.all(path).next().unwrap_or_default().trim()
    }
}

fn unescape(text: &str) -> String {
    let mut parts = text.split('&');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (entity, rest) = part.split_once(';').unwrap_or(("", part));
        plain.push(character(entity).unwrap_or(char::REPLACEMENT_CHARACTER));
        plain.push_str(rest);
    }
    plain
}

fn character(entity: &str) -> Option<char> {
    let named = [("amp", '&'), ("lt", '<'), ("gt", '>'), ("quot", '"'), ("apos", '\'')];
    let Some(number) = entity.strip_prefix('#') else { return named.iter().find(|one| one.0 == entity).map(|one| one.1) };
    char::from_u32(number.strip_prefix('x').map_or_else(|| number.parse(), |hex| u32::from_str_radix(hex, 16)).ok()?)
}
