//! The options that all commands accept.

use std::path::PathBuf;

use clap::Args;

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
}
