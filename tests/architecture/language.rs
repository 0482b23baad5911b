//! Checks the language of documents and messages: phrases without a clear subject or a technical verb.

use crate::architecture::documentation::collect_pages;
use crate::architecture::sources::{root, rust_files};

/// Phrases with a standard term that says the same, see "Writing rules" in `CONTRIBUTING.md`.
const FORBIDDEN: [(&str, &str); 18] = [
    ("anew", "again"),
    ("is told", "receives"),
    ("are told", "receive"),
    ("was told", "received"),
    ("whoever", "the user"),
    ("everybody", "all users"),
    ("nobody", "no user"),
    ("goes on", "continues"),
    ("go on", "continue"),
    ("calls off", "cancels"),
    ("called off", "cancelled"),
    ("came to nothing", "failed"),
    ("in vain", "without success"),
    ("under way", "in progress"),
    ("what is there", "the existing object"),
    ("falls silent", "is unreachable"),
    ("gives way", "is replaced"),
    ("of no use", "not necessary"),
];

#[test]
fn documents_use_standard_terms() {
    let mut pages = ["README.md", "CONTRIBUTING.md", "SECURITY.md"].map(|page| root().join(page)).to_vec();
    collect_pages(&root().join("docs"), &mut pages);
    for page in pages {
        check(&page.display().to_string(), &std::fs::read_to_string(&page).unwrap());
    }
}

#[test]
fn messages_use_standard_terms() {
    for source in rust_files("crates").into_iter().filter(|s| s.path.contains("/src/")) {
        let code = source.text.split("#[cfg(test)]").next().unwrap_or_default();
        let texts: Vec<&str> = code.lines().filter(|line| line.contains('"') || line.trim_start().starts_with("//")).collect();
        check(&source.path, &texts.join("\n"));
    }
}

fn check(path: &str, text: &str) {
    for line in text.lines() {
        let lower = line.to_lowercase();
        for (phrase, better) in FORBIDDEN {
            assert!(
                !contains_words(&lower, phrase),
                "{path}: write '{better}' or a similar term for '{phrase}': {}",
                line.trim()
            );
        }
    }
}

/// Returns whether the line contains the phrase as complete words.
fn contains_words(line: &str, phrase: &str) -> bool {
    let is_word = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_' || c == '-');
    line.match_indices(phrase).any(|(at, found)| {
        let (before, after) = (line[..at].chars().next_back(), line[at + found.len()..].chars().next());
        !is_word(before) && !is_word(after)
    })
}
