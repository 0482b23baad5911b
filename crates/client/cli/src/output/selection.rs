//! Repeats `-c` and `--config` in the commands that ring recommends. Without them, such a command would change another cluster.

use std::sync::OnceLock;

/// The two options, and the names of all commands.
static SELECTION: OnceLock<([String; 2], Vec<String>)> = OnceLock::new();
const WITHOUT_CONTEXT: [&str; 6] = ["agent", "cluster init", "context", "dev", "init", "server"];
const FOR_OTHER_HOSTS: [&str; 2] = ["cluster join", "host install"];

pub(crate) fn repeat_options(options: [String; 2], commands: Vec<String>) {
    SELECTION.get_or_init(|| (options, commands));
}

pub(crate) fn with_options(text: &str) -> String {
    let Some(([context, config], commands)) = SELECTION.get() else { return text.to_owned() };
    let mut result = text.to_owned();
    for (at, name) in text.rmatch_indices("ring ").filter(|(at, _)| *at == 0 || text[..*at].ends_with([' ', '`', '\n'])) {
        let rest = &text[at + name.len()..];
        let starts = |command: &str| rest.strip_prefix(command).is_some_and(|next| !next.starts_with(char::is_alphabetic));
        if rest.starts_with("-c ") && !rest.contains(config) {
            result.insert_str(at + name.len(), config);
        } else if commands.iter().any(|command| starts(command)) && !FOR_OTHER_HOSTS.into_iter().any(starts) {
            let context = if WITHOUT_CONTEXT.into_iter().any(starts) { "" } else { context };
            result.insert_str(at + name.len(), &format!("{context}{config}"));
        }
    }
    result
}
