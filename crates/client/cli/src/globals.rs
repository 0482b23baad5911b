//! The options that all commands accept.

use std::path::PathBuf;

use clap::Args;
use ring_types::LossName;

/// Options of all commands.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Globals {
    // Not global, because `deployment logs` uses `-c` for an instance.
    /// Context to use instead of the current one; must precede the command
    #[arg(short = 'c', long, value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Configuration file [env: RING_CONFIG_FILE; default: config.toml in the configuration directory]
    #[arg(long, global = true, value_name = "FILE", display_order = 900)]
    pub(crate) config: Option<PathBuf>,
    /// Accept a loss of data or protection
    #[arg(long, global = true, hide = true, value_name = "LOSS", value_delimiter = ',')]
    pub(crate) accept: Vec<LossName>,
}

impl Globals {
    /// The given options for a shell, each with a space after it.
    pub(crate) fn written(&self) -> [String; 2] {
        let given = [("-c", self.context.clone()), ("--config", self.config.as_ref().map(|path| path.display().to_string()))];
        given.map(|(option, value)| value.map_or_default(|value| format!("{option} {} ", crate::text::shell_word(&value))))
    }
}

/// Position of the command in the words after the program. Only global options can precede it.
pub(crate) fn command_index(words: &[String]) -> usize {
    let mut at = 0;
    while let Some(option) = words.get(at).filter(|word| word.starts_with('-')) {
        // The value of an option can look like a command, as in `ring -c ps nodes`.
        at += if matches!(option.as_str(), "-c" | "--context" | "--config" | "--accept" | "-n" | "--namespace") { 2 } else { 1 };
    }
    at.min(words.len())
}
