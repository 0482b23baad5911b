//! The command and the entrypoint. Compose splits a text into words without running a shell.

use super::context::{Context, Service};
use crate::manifest::compose::model::{Item, Rank, Text};

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    out.set("command", words(cx, &service["command"]));
    // An empty entrypoint removes that of the image.
    if !service["entrypoint"].is_null() {
        let words = words(cx, &service["entrypoint"]);
        let clears = matches!(words.items(), [only] if only.is_empty());
        *out.entry("entrypoint") = if clears { words.with(std::iter::empty::<Item>().collect::<Item>()) } else { words };
    }
}

fn words(cx: &Context<'_>, item: &Item) -> Item {
    let Some(text) = item.text() else { return item.clone() };
    let Some((words, operator)) = split(text.as_str()) else {
        cx.report.reject(item, "the text has an open quote, or a parenthesis outside of quotes: correct it, or write a list");
        return item.with(Item::from_iter([item]));
    };
    if let Some(operator) = operator {
        let reason = format!("the command ends before '{operator}', as in Compose: write sh -c '...' to run a shell");
        cx.report.warn(Rank::Behaviour, item, reason);
    }
    let kept = text.split_around_variables(|masked| split(masked).unwrap_or_default().0);
    if !cx.keep_variables {
        let is_literal = |word: &str| kept.iter().any(|one| !one.has_variable() && one.as_str() == word);
        let with_origin = |word: &String| if is_literal(word) { word.as_str().into() } else { Text::from_outside(word) };
        return item.with(words.iter().map(with_origin).collect::<Item>());
    }
    if kept.iter().map(Text::as_str).ne(&words) {
        // A variable is empty or has several words. A manifest also splits a text after it has replaced the variables.
        let line = text.slice(0..text.as_str().trim_end_matches('\n').len());
        if !words.is_empty() && !line.as_str().contains('\n') && shlex::split(line.as_str()).as_ref() == Some(&words) {
            return item.with(line);
        }
        let filled = kept.iter().filter(|word| !word.as_str().is_empty());
        let reason = "a variable changes the number of arguments, which this list cannot express: check it in the manifest";
        cx.report.warn(Rank::Value, item, reason);
        return item.with(filled.cloned().collect::<Item>());
    }
    item.with(Item::from_iter(kept))
}

/// The words before the first shell operator, and that operator. `None` if Compose rejects the text.
fn split(text: &str) -> Option<(Vec<String>, Option<char>)> {
    let (mut words, mut word, mut closing) = (Vec::new(), None::<String>, None);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let kept = match (closing, c) {
            (_, '\\') if closing != Some('\'') => Some(match chars.next()? {
                'n' => '\n',
                't' => '\t',
                other => other,
            }),
            // Quotes disappear, but the marks of a command substitution stay.
            (Some(end), _) if end == c => closing.take().filter(|end| matches!(end, '`' | ')')),
            (None, '"' | '\'' | '`') => {
                closing = Some(c);
                closing.filter(|quote| *quote == '`')
            }
            (None, '(') if word.as_ref().is_some_and(|word| word.ends_with('$')) => {
                closing = Some(')');
                Some(c)
            }
            (None, '(' | ')') => return None,
            (None, ';' | '&' | '|' | '<' | '>') => {
                // The number in `2>` belongs to the operator.
                words.extend(word.filter(|word| c != '>' || word.parse::<u32>().is_err()));
                return Some((words, Some(c)));
            }
            (None, ' ' | '\t' | '\r' | '\n') => {
                words.extend(word.take());
                continue;
            }
            _ => Some(c),
        };
        word.get_or_insert_default().extend(kept);
    }
    words.extend(word);
    closing.is_none().then_some((words, None))
}
