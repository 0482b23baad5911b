//! Finds the script in a command, and the variables that it sets. This is no parser of the shell: it knows the usual forms.

const SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"];
/// The characters that end a statement.
const SEPARATORS: [char; 4] = [';', '|', '&', '\n'];

/// The index of the word that a shell runs, as in `tini -- bash -euo pipefail -c SCRIPT`.
pub(super) fn script_index(words: &[String]) -> Option<usize> {
    let shell = words.iter().position(|word| word.rsplit('/').next().is_some_and(|name| SHELLS.contains(&name)))?;
    let mut has_script = false;
    let mut rest = words.iter().enumerate().skip(shell + 1);
    while let Some((index, word)) = rest.next() {
        let Some(letters) = word.strip_prefix(['-', '+']) else { return has_script.then_some(index) };
        if letters.starts_with('-') {
            continue;
        }
        has_script |= letters.contains('c');
        // This option takes a name.
        if letters.ends_with(['o', 'O']) {
            rest.next();
        }
    }
    None
}

/// The end of the first statement that sets the variable: `NAME=…`, `export NAME=…`, `for NAME in …` or `read NAME`.
pub(super) fn end_of_assignment(script: &str, name: &str) -> Option<usize> {
    let (at, _) = script.match_indices(name).find(|(at, _)| is_assignment(&script[..*at], &script[at + name.len()..]))?;
    Some(script[at..].find(SEPARATORS).map_or(script.len(), |end| at + end))
}

/// `before` and `after` surround a name.
fn is_assignment(before: &str, after: &str) -> bool {
    let is_boundary = |c: char| SEPARATORS.contains(&c) || matches!(c, '(' | ')');
    let starts_word = before.chars().next_back().is_none_or(|c| c.is_whitespace() || is_boundary(c));
    if !starts_word || after.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_') {
        return false;
    }
    let statement = before.rsplit(is_boundary).next().unwrap_or_default();
    // An open quote means that the name is a part of a text.
    let Some(words) = shlex::split(statement) else { return false };
    let is_keyword = |word: &str| matches!(word, "do" | "then" | "else" | "elif" | "while" | "until" | "if" | "!" | "{");
    match words.iter().map(String::as_str).find(|word| !is_keyword(word) && !word.contains('=')) {
        None | Some("export" | "local" | "readonly" | "declare") => after.starts_with('='),
        Some("for") => words.last().is_some_and(|word| word == "for"),
        Some("read") => true,
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_follows_the_options_of_a_shell() {
        for (command, index) in [
            ("sh -c S", Some(2)),
            ("/bin/bash -ec S name argument", Some(2)),
            ("tini -- bash --norc -euo pipefail -c -- S", Some(8)),
            ("sh run.sh -c S", None),
            ("psql -c S", None),
            ("sh -c", None),
        ] {
            assert_eq!(script_index(&shlex::split(command).unwrap()), index, "{command}");
        }
    }

    #[test]
    fn only_a_statement_of_the_shell_sets_a_variable() {
        for script in ["X=1", "(X=1)", "a && A='b c' X=1", "export A=1 X=2", "for X in *", "while IFS= read -r a X", "a) X=1;;"] {
            assert!(end_of_assignment(script, "X").is_some(), "{script}");
        }
        for script in ["A_X=1", "X_A=1", "a $X=1 ${X=2}", "make X=1", "a --X=1", "for a in X", "A='b X=1'"] {
            assert_eq!(end_of_assignment(script, "X"), None, "{script}");
        }
    }
}
