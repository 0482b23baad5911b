//! `ring completions`: completion scripts for shells.

use clap::{Args, ValueEnum};
use clap_complete::env::{Bash, Fish, Zsh};

use crate::completion::script;
use crate::error::CliError;
use crate::output::Reply;

/// `ring completions`
#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// Shell
    #[arg(value_enum)]
    shell: ShellName,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ShellName {
    Bash,
    Zsh,
    Fish,
}

pub(crate) fn run(args: &CompletionsArgs) -> Result<Reply, CliError> {
    let script = match args.shell {
        ShellName::Bash => script(&Bash),
        ShellName::Zsh => script(&Zsh),
        ShellName::Fish => script(&Fish),
    };
    Ok(Reply::line(script?))
}
