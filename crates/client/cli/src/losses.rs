//! The option `--accept`, the question that replaces it on a terminal, and the lines about consequences.

use std::io::{self, IsTerminal};
use std::pin::Pin;

use clap::{Arg, ArgAction, Command, value_parser};
use ring_api::client::Client;
use ring_types::{Consequence, LossName};

use crate::output::{print_note, print_warning};
use crate::terminal::read_answer;

/// The commands whose help shows the option. All others take it too, so that each hint works.
const COMMANDS: [&str; 10] = [
    "apply",
    "run",
    "start",
    "scale",
    "deployment start",
    "deployment scale",
    "deployment restart",
    "deployment rollback",
    "release rollback",
    "release abort",
];

/// Replaces the hidden global option by a visible one in these commands.
pub(crate) fn show_option(root: Command) -> Command {
    root.mut_subcommands(|command| show_below("", command))
}

fn show_below(parent: &str, command: Command) -> Command {
    let path = format!("{parent}{}", command.get_name());
    let command = if COMMANDS.contains(&path.as_str()) { command.arg(option()) } else { command };
    command.mut_subcommands(|inner| show_below(&format!("{path} "), inner))
}

fn option() -> Arg {
    Arg::new("accept")
        .long("accept")
        .value_name("LOSS")
        .action(ArgAction::Append)
        .value_delimiter(',')
        .value_parser(value_parser!(LossName))
        .help("Accept a loss of data or protection that ring has refused, such as data-hidden:shop/db")
}

/// Gives the client the losses of the command line. On a terminal, it asks about all others.
pub(crate) fn with_consent(client: Client, accepted: &[LossName]) -> Client {
    let client = client.accepting(accepted.iter().cloned());
    if io::stdin().is_terminal() && io::stderr().is_terminal() { client.asking(ask) } else { client }
}

fn ask(losses: Vec<Consequence>) -> Pin<Box<dyn Future<Output = bool> + Send>> {
    Box::pin(async move {
        print_note("this change loses data or protection:");
        for loss in &losses {
            print_note(&format!("  {loss}"));
        }
        print_note("accept this loss? [y/N]");
        // A command can have taken over Ctrl-C, which then has no effect during a blocking read.
        let (sender, answer) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || sender.send(read_answer()));
        matches!(answer.await, Ok(Ok(true)))
    })
}

/// For a plan.
pub(crate) fn planned_line(one: &Consequence) -> String {
    if one.harmful {
        format!("needs --accept {}: {}; {}", one.name(), one.loss, one.safe_way)
    } else {
        format!("{}: {one}", one.kind)
    }
}

/// For a change that has happened. The safe way no longer applies to a loss that the user has accepted.
pub(crate) fn print_consequences(all: &[Consequence]) {
    for one in all {
        if one.harmful {
            print_warning(&format!("accepted {}: {}", one.name(), one.loss));
        } else {
            print_note(&format!("{}: {one}", one.kind));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::args::parse;

    #[test]
    fn the_option_counts_before_and_after_each_command() {
        for line in [
            "ring apply app.yaml --accept data-hidden:a/b,starts-empty",
            "ring --accept data-hidden:a/b,starts-empty release rollback shop",
            "ring node remove one --accept data-hidden:a/b --accept starts-empty",
        ] {
            let cli = parse(&line.split(' ').map(Into::into).collect::<Vec<_>>()).unwrap();
            let names: Vec<_> = cli.globals.accept.iter().map(ToString::to_string).collect();
            assert_eq!(names, ["data-hidden:a/b", "starts-empty"], "{line}");
        }
    }
}
