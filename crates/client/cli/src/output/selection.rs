//! Repeats `-c` and `--config` in the commands that ring recommends. Without them, such a command would change another cluster.

use std::sync::OnceLock;

/// The options, and the names of all commands.
static SELECTION: OnceLock<(String, Vec<String>)> = OnceLock::new();
/// These commands use no existing context, or are for other hosts.
const UNRELATED: [&str; 7] = ["agent", "cluster init", "cluster join", "context", "dev", "init", "server"];

pub(crate) fn repeat_options(options: String, commands: Vec<String>) {
    SELECTION.get_or_init(|| (options, commands));
}

pub(super) fn with_options(text: &str) -> String {
    let Some((options, commands)) = SELECTION.get() else { return text.to_owned() };
    let mut result = text.to_owned();
    for (at, name) in text.rmatch_indices("ring ").filter(|(at, _)| *at == 0 || text[..*at].ends_with([' ', '`', '\n'])) {
        let rest = &text[at + name.len()..];
        let starts = |command: &str| rest.strip_prefix(command).is_some_and(|next| !next.starts_with(char::is_alphabetic));
        if commands.iter().any(|command| starts(command)) && !UNRELATED.into_iter().any(starts) {
            result.insert_str(at + name.len(), options);
        }
    }
    result
}
