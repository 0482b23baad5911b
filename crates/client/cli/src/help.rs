//! The help of `ring` itself: groups of commands, examples of the daily ones, and the word `help`.

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::Command;

use crate::globals::command_index;

/// The commands of each day, with two examples each.
const DAILY: [(&str, [&str; 2]); 10] = [
    ("apply", ["compose.yaml --wait", "shop.yaml -n staging --wait --logs --timeout 15m"]),
    ("diff", ["compose.yaml", "-f compose.yaml -f production.yaml --exit-code"]),
    ("status", ["-n shop", "--check"]),
    ("ps", ["-n shop", "-a -o json"]),
    ("logs", ["shop/web --follow --tail 20", "-n shop --all --since 12h --grep error"]),
    ("exec", ["-it shop/web sh", "-i shop/db -- psql -U postgres"]),
    ("run", ["--from shop/web -- ./manage migrate", "--rm alpine:3 echo hello"]),
    ("events", ["--since 12h", "shop/web --follow"]),
    ("top", ["shop/web --since 12h", "--nodes"]),
    ("release", ["list shop/shop", "rollback shop/shop --wait"]),
];

/// All other commands, separated by spaces.
const GROUPS: [(&str, &str); 6] = [
    ("Workloads", "deployment schedule scale stop start rm delete port-forward namespace"),
    ("Data", "secret config volume image backup"),
    ("Traffic", "route certificate ingress network"),
    ("Hosts and alerts", "host nodes node cluster dashboard webhook silence"),
    ("Access", "login logout context user token trust"),
    ("This machine", "dev doctor init server agent convert schema completions"),
];

/// Adds the examples to the daily commands.
pub(crate) fn with_examples(root: Command) -> Command {
    root.mut_subcommands(|command| match DAILY.iter().find(|(name, _)| *name == command.get_name()) {
        Some((name, [first, second])) => command.after_help(format!("Examples:\n  ring {name} {first}\n  ring {name} {second}")),
        None => command,
    })
}

/// Lists the commands in groups. clap has only one heading for all commands, so each group is the help of a command of its own.
pub(crate) fn with_groups(root: Command, width: usize) -> Command {
    let heading = *root.get_styles().get_header();
    let mut template = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (title, names) in groups() {
        let members = names.into_iter().filter_map(|name| {
            let about = root.find_subcommand(name)?.get_about()?;
            Some(Command::new(name).about(about.clone()))
        });
        let mut group = Command::new(title).subcommands(members).disable_help_subcommand(true).help_template("{subcommands}");
        group = group.term_width(width);
        // A `String` accepts each write.
        let _ = write!(template, "\n{heading}{title}:{heading:#}\n{}", group.render_help().ansi());
    }
    let _ = write!(template, "\n{heading}Options:{heading:#}\n{{options}}\n\nRun 'ring help COMMAND' for its options.");
    root.help_template(template).term_width(width)
}

fn groups() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    let daily = ("Daily commands", DAILY.iter().map(|(name, _)| *name).collect());
    std::iter::once(daily).chain(GROUPS.iter().map(|(title, names)| (*title, names.split(' ').collect())))
}

/// Turns `ring help node drain` and `ring node help drain` into `ring node drain --help`. `None` for all other lines.
pub(crate) fn as_option(root: &Command, line: &[OsString]) -> Option<Vec<OsString>> {
    let words: Vec<_> = line.iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let mut at = command_index(&words);
    let mut command = root;
    while words.get(at)? != "help" {
        command = command.find_subcommand(&words[at])?;
        at += 1;
    }
    let rest = at + 1 + words[at..].iter().take_while(|word| *word == "help").count();
    // Behind a complete command, the word is an argument, such as the name of a deployment.
    command.has_subcommands().then(|| [&line[..=at], &line[rest..], &["--help".into()]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{command, parse};

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn each_command_is_in_one_group() {
        let mut listed: Vec<_> = groups().flat_map(|(_, names)| names).collect();
        let root = command();
        let mut all: Vec<_> = root.get_subcommands().map(Command::get_name).collect();
        listed.sort_unstable();
        all.sort_unstable();
        assert_eq!(listed, all);
    }

    #[test]
    fn each_example_is_valid() {
        for (name, examples) in DAILY {
            for example in examples {
                assert_eq!(parse(&words(&format!("ring {name} {example}"))).err().map(|error| error.to_string()), None);
            }
        }
    }

    #[test]
    fn the_word_help_shows_the_help_of_a_command() {
        let help = |line: &str| parse(&words(line)).unwrap_err().to_string();
        for (line, same) in [
            ("ring help", "ring --help"),
            ("ring help help", "ring --help"),
            ("ring -c production help exec", "ring exec --help"),
            ("ring help node drain", "ring node drain --help"),
            ("ring node help drain", "ring node drain --help"),
        ] {
            assert_eq!(help(line), help(same));
        }
        assert!(help("ring help").contains("Daily commands:\n  apply "), "{}", help("ring help"));
        for line in ["ring logs help", "ring exec web help", "ring -c help ps"] {
            assert!(parse(&words(line)).is_ok(), "{line}");
        }
    }
}
