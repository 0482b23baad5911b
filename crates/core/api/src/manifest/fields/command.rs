//! The command of a deployment: a list of arguments, or a text that is split at spaces outside of quotes.

use ring_types::Rule;

use crate::manifest::syntax::{Node, Value, truncate};
use crate::manifest::table::{FieldPath, Reader};

pub(super) fn read_command(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<String>> {
    if let Value::List(_) = node.value {
        return Some(reader.list(node, at, argument));
    }
    if let Value::Map(_) | Value::Null = node.value {
        reader.wrong_type(node, at, "a list of texts or a text");
        return None;
    }
    let text = reader.text(node, at)?;
    // Variables are replaced only in YAML. Nodes from JSON have no line.
    let shown = if reader.has_private_command { "…".to_owned() } else { ring_types::hide_passwords(&text) };
    let list = shell_command(&shown, node.line > 0);
    let words = match find_shell_syntax(&text) {
        Some(found) => Err(format!("the command contains {found}, but runs without a shell: write {list}, or quote it")),
        None => split_command(&text).ok_or_else(|| format!("'{}' has an unclosed quote", truncate(&shown))),
    };
    reader.ok_or_fail(words, node, at)
}

/// None if a quote is not closed.
pub(crate) fn split_command(text: &str) -> Option<Vec<String>> {
    shlex::split(&join_lines(text))
}

fn argument(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<String> {
    if node.value == Value::Null {
        reader.fail(at, node.line, Rule::Type, "expected a text, but found nothing: put null, ~ or an empty text in quotes");
        return None;
    }
    reader.text(node, at)
}

/// Maximum number of bytes of a text in a message.
const MAX_SHOWN: usize = 300;

/// The command as a list that starts a shell.
fn shell_command(text: &str, variables: bool) -> String {
    let text = text.trim_end();
    if text.len() > MAX_SHOWN {
        return "[sh, -c, \"…\"]".to_owned();
    }
    let text = if variables { text.replace('$', "$$") } else { text.to_owned() };
    format!("[sh, -c, {}]", serde_json::Value::from(text))
}

/// The first shell syntax in a text: an operator, a line break or a comment outside of quotes.
fn find_shell_syntax(text: &str) -> Option<String> {
    const OPERATORS: [char; 7] = ['&', '|', ';', '<', '>', '(', ')'];
    let text = text.trim();
    let (mut quote, mut word_starts) = (None, true);
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            (Some('\''), '\'') | (Some('"'), '"') => quote = None,
            (None | Some('"'), '\\') => drop(chars.next()),
            (Some(_), _) => {}
            (None, '\'' | '"') => quote = Some(c),
            (None, '\n') => return Some("a line break".to_owned()),
            (None, '#') if word_starts => return Some("a comment".to_owned()),
            (None, '`') => return Some("the shell operator '`'".to_owned()),
            (None, c) if OPERATORS.contains(&c) => {
                let rest = &text[at..];
                let end = rest.find(|c| !OPERATORS.contains(&c)).unwrap_or(rest.len());
                return Some(format!("the shell operator '{}'", &rest[..end]));
            }
            _ => {}
        }
        word_starts = quote.is_none() && matches!(c, ' ' | '\t');
    }
    None
}

/// Removes line breaks after a backslash. `shlex` would convert them to empty arguments.
fn join_lines(text: &str) -> String {
    let (mut out, mut quote) = (String::with_capacity(text.len()), None);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' if quote != Some('\'') => {
                out.extend(chars.next().map_or(vec![c], |next| if next == '\n' { Vec::new() } else { vec![c, next] }));
                continue;
            }
            '\'' | '"' if quote.is_none() => quote = Some(c),
            c if quote == Some(c) => quote = None,
            _ => {}
        }
        out.push(c);
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(written: &str) -> Result<Vec<String>, String> {
        let tree = Node::from_yaml(&format!("command: {written}")).unwrap();
        let mut reader = Reader::default();
        let words = read_command(&mut reader, tree.get("command").unwrap(), &FieldPath::new("command", "deployment.command"));
        reader.violations.pop().map_or(Ok(words.unwrap_or_default()), |violation| Err(violation.message))
    }

    #[test]
    fn plain_words_and_quotes_are_split() {
        for (written, words) in [
            ("npm run migrate", &["npm", "run", "migrate"][..]),
            ("\"sh -c 'a && b # c'\"", &["sh", "-c", "a && b # c"]),
            ("|\n  npm start\n", &["npm", "start"]),
            ("|\n  serve \\\n    --port 80\n", &["serve", "--port", "80"]),
            (r#"'a\&b c"d;e"f x#y'"#, &["a&b", "cd;ef", "x#y"]),
            ("[a, 1.0, True, 123e456, yes, 'b c', '']", &["a", "1.0", "True", "123e456", "yes", "b c", ""]),
            ("true", &["true"]),
        ] {
            assert_eq!(
                read(written).as_deref(),
                Ok(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>()[..]),
                "{written}"
            );
        }
    }

    #[test]
    fn shell_syntax_is_rejected_with_a_suggested_list() {
        for (written, found, list) in [
            ("\"echo migrate && exit 3\"", "the shell operator '&&'", r#"[sh, -c, "echo migrate && exit 3"]"#),
            ("\"a 2>&1\"", "the shell operator '>&'", r#"[sh, -c, "a 2>&1"]"#),
            ("'echo $(date)'", "the shell operator '('", r#"[sh, -c, "echo $$(date)"]"#),
            ("'echo \"`date`\" `x`'", "the shell operator '`'", r#"[sh, -c, "echo \"`date`\" `x`"]"#),
            ("|\n  a\n  b 'c'\n", "a line break", r#"[sh, -c, "a\nb 'c'"]"#),
            ("'a b # c'", "a comment", r#"[sh, -c, "a b # c"]"#),
        ] {
            let told = read(written).unwrap_err();
            let message = format!("the command contains {found}, but runs without a shell: write {list}, or quote it (line ");
            assert!(told.starts_with(&message), "{written}: {told}");
        }
        assert!(read("[a, ~]").unwrap_err().starts_with("expected a text, but found nothing"));
        assert!(read("\"a 'b\"").unwrap_err().contains("an unclosed quote"));
    }

    proptest! {
        #[test]
        fn quoted_words_round_trip(words in prop::collection::vec("[ -~\n]{0,8}", 1..5)) {
            let joined = shlex::try_join(words.iter().map(String::as_str)).unwrap();
            prop_assert_eq!(find_shell_syntax(&joined), None, "{}", joined);
            prop_assert_eq!(shlex::split(&super::join_lines(&joined)), Some(words));
        }

        #[test]
        fn the_suggested_list_is_yaml_for_the_same_text(text in "[ -~\n]{1,40}") {
            let list = Node::from_yaml(&shell_command(&text, false)).unwrap();
            let Value::List(items) = list.value else { panic!("no list") };
            prop_assert_eq!(&items[2].value, &Value::Text(text.trim_end().to_owned()));
        }
    }
}
