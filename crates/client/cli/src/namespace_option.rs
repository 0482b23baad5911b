//! Accepts `-n` before the command, and explains it to commands without a namespace.
//!
//! A global option of clap has one type. But `-n` is a single name in some commands, and a list in others.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Command};

use crate::completion::{NamesOf, names};

const UNUSED: &str = "unused_namespace";

/// Adds `-n` to all commands that have no such option, so that [`reject_unused`] can explain it. Only the main help shows it.
pub(crate) fn add_to(root: Command) -> Command {
    root.arg(option()).mut_subcommands(add_hidden)
}

fn add_hidden(command: Command) -> Command {
    let has_own = command.get_arguments().any(|arg| arg.get_short() == Some('n') || arg.get_long() == Some("namespace"));
    let command = if has_own { command } else { command.arg(option().hide(true)) };
    command.mut_subcommands(add_hidden)
}

fn option() -> Arg {
    Arg::new(UNUSED)
        .short('n')
        .long("namespace")
        .value_name("NAMESPACE")
        .action(ArgAction::Append)
        .help("Namespace for the command, if its help lists -n")
        .add(names(NamesOf::Namespaces))
}

/// A user who writes `-n` expects a limit, so a command that cannot keep it must not run.
pub(crate) fn reject_unused(matches: &ArgMatches) -> Result<(), clap::Error> {
    let levels = std::iter::successors(Some(("ring", matches)), |(_, level)| level.subcommand());
    if !levels.clone().any(|(_, level)| level.ids().any(|id| id == UNUSED)) {
        return Ok(());
    }
    let command = levels.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
    let message = format!("`{command}` has no option -n, so nothing was done; remove it, or see: {command} --help\n");
    Err(clap::Error::raw(ErrorKind::UnknownArgument, message))
}

/// Moves each `-n` that precedes the last word of the command behind this word. `None` if the line names no complete command.
pub(crate) fn move_to_command(root: &Command, line: &[OsString]) -> Option<Vec<OsString>> {
    let mut words = line.iter();
    let (mut kept, mut moved) = (vec![words.next()?], Vec::new());
    let mut command = root;
    while command.has_subcommands() {
        let word = words.next()?;
        match &*word.to_string_lossy() {
            "-n" | "--namespace" => moved.extend([word, words.next()?]),
            // The value stays with its option, because it can look like a command.
            "-c" | "--context" | "--config" | "--accept" => kept.extend([word, words.next()?]),
            text if text.starts_with("-n") || text.starts_with("--namespace=") => moved.push(word),
            text if text.starts_with('-') => kept.push(word),
            _ => {
                command = command.find_subcommand(word)?;
                kept.push(word);
            }
        }
    }
    Some(kept.into_iter().chain(moved).chain(words).cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::command;

    #[test]
    fn the_option_moves_to_the_command() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        for (line, moved) in [
            ("ring -n a -c ps ps -n b", "ring -c ps ps -n a -n b"),
            ("ring secret --namespace=a ls", "ring secret ls --namespace=a"),
            ("ring -na exec web head -n 1", "ring exec -na web head -n 1"),
        ] {
            assert_eq!(move_to_command(&command(), &words(line)), Some(words(moved)));
        }
        assert_eq!(move_to_command(&command(), &words("ring -n a get pods")), None);
    }

    #[test]
    fn the_option_works_or_is_an_error() {
        let parse = |line: &str| crate::args::parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>()).map(drop);
        for line in ["ring nodes -n a", "ring -n a user delete bob", "ring cluster -na token create", "ring -n a dev"] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.contains("has no option -n"), "{line}: {error}");
        }
        for line in ["ring -n a ps", "ring user create -u bob -n a", "ring nodes"] {
            parse(line).unwrap();
        }
    }

    #[test]
    fn every_command_has_the_option_once() {
        fn check(command: &Command) {
            assert_eq!(command.get_arguments().filter(|arg| arg.get_short() == Some('n')).count(), 1, "{command}");
            command.get_subcommands().for_each(check);
        }
        check(&command());
        command().debug_assert();
    }
}
