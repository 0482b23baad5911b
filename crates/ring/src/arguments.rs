//! Hides secrets in the arguments of this process.
//!
//! Every user of a host can read the arguments of a running process, and `ring cluster join` keeps running as a node. So a
//! process with a secret in its arguments executes the program again. The new process has placeholders in its arguments and reads
//! the secrets from a pipe. It keeps the process id, which systemd and shells need.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use rustix::io::{FdFlags, fcntl_setfd};

/// Replaces a secret. The number of the file descriptor of the pipe follows.
const PLACEHOLDER: &str = "hidden-argument-";

/// Long options whose value is a secret.
const LONG_OPTIONS: &[&str] = &["--token", "--password", "--value", "--secret"];

/// Short options whose value is a secret, with their commands.
const SHORT_OPTIONS: &[(&str, &str)] = &[("login", "-p"), ("user", "-p"), ("secret", "-v"), ("webhook", "-s")];

/// Maximum size of all secrets. A pipe accepts this much before a reader exists.
const MAX_SECRETS_SIZE: usize = 32 << 10;

/// Returns the original arguments, starting with the program name. If they contain a secret, the program is executed again first.
pub(crate) fn original() -> Vec<OsString> {
    let mut arguments: Vec<OsString> = env::args_os().collect();
    if let Some(secrets) = read_secrets(&arguments) {
        restore(&mut arguments, secrets);
    } else if let Err(error) = exec_with_hidden_secrets(&arguments) {
        // The command also works with visible arguments.
        let _ = writeln!(io::stderr(), "warning: other users of this host can see the secret in the arguments: {error}");
    }
    arguments
}

/// Finds secrets: the number of the argument, and the offset of the secret in it.
fn secrets(arguments: &[OsString]) -> Vec<(usize, usize)> {
    let is = |requested: &str| arguments.iter().skip(1).any(|argument| argument == requested);
    let short: Vec<_> = SHORT_OPTIONS.iter().filter(|(command, _)| is(command)).map(|(_, option)| *option).collect();
    let mut found = Vec::new();
    for (i, argument) in arguments.iter().enumerate().skip(1) {
        let before = &arguments[i - 1];
        let follows = LONG_OPTIONS.iter().chain(&short).any(|option| before == option);
        let bytes = argument.as_bytes();
        let long = LONG_OPTIONS.iter().map(|option| format!("{option}=")).find(|start| bytes.starts_with(start.as_bytes()));
        let attached = short.iter().find(|option| bytes.starts_with(option.as_bytes()) && bytes.len() > option.len());
        let start = match (follows, long, attached) {
            (true, ..) => 0,
            (_, Some(start), _) => start.len(),
            (_, _, Some(option)) => option.len(),
            _ => continue,
        };
        // `-` is not a secret. It means that the secret comes from standard input.
        if !matches!(&bytes[start..], b"" | b"-") {
            found.push((i, start));
        }
    }
    found
}

/// Executes this program again if its arguments contain a secret. Returns if there is none, or after an error.
fn exec_with_hidden_secrets(arguments: &[OsString]) -> io::Result<()> {
    let places = secrets(arguments);
    let bytes: usize = places.iter().map(|&(i, start)| arguments[i].len() - start + 1).sum();
    if places.is_empty() {
        return Ok(());
    }
    if bytes > MAX_SECRETS_SIZE {
        return Err(io::Error::other("the secret is too long to be hidden"));
    }
    let (reader, mut writer) = io::pipe()?;
    let mut visible = arguments.to_vec();
    for (i, start) in places {
        let (option, secret) = arguments[i].as_bytes().split_at(start);
        writer.write_all(secret)?;
        writer.write_all(&[0])?;
        let placeholder = format!("{PLACEHOLDER}{}", reader.as_raw_fd());
        visible[i] = OsString::from_vec([option, placeholder.as_bytes()].concat());
    }
    // The new process opens the pipe through `/proc`. Without `/proc`, it could not replace the placeholders.
    File::open(format!("/proc/self/fd/{}", reader.as_raw_fd()))?;
    // The new process must inherit only the reading end.
    fcntl_setfd(&reader, FdFlags::empty())?;
    let program = env::current_exe().unwrap_or_else(|_| PathBuf::from("/proc/self/exe"));
    let mut command = Command::new(program);
    if let Some(name) = visible.first() {
        command.arg0(name);
    }
    Err(command.args(&visible[1..]).exec())
}

/// Reads the secrets from the previous process. `None` if there are no placeholders, or no readable pipe.
fn read_secrets(arguments: &[OsString]) -> Option<Vec<u8>> {
    let number = arguments.iter().find_map(|argument| placeholder(argument))?.1;
    let mut secrets = Vec::new();
    File::open(format!("/proc/self/fd/{number}")).ok()?.read_to_end(&mut secrets).ok()?;
    Some(secrets)
}

/// The offset of a placeholder in an argument, and its file descriptor.
fn placeholder(argument: &OsStr) -> Option<(usize, u32)> {
    let text = argument.to_str()?;
    let start = text.find(PLACEHOLDER)?;
    Some((start, text[start + PLACEHOLDER.len()..].parse().ok()?))
}

fn restore(arguments: &mut [OsString], secrets: Vec<u8>) {
    let places = arguments.iter_mut().filter_map(|argument| placeholder(argument).map(|(start, _)| (argument, start)));
    for ((argument, start), secret) in places.zip(secrets.split(|byte| *byte == 0)) {
        *argument = OsString::from_vec([&argument.as_bytes()[..start], secret].concat());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str) -> Vec<OsString> {
        text.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn secrets_are_found_in_every_form_of_an_option() {
        for (text, places) in [
            ("ring cluster join 10.0.0.1 --token s", vec![(5, 0)]),
            ("ring cluster join 10.0.0.1 --token=s --role agent", vec![(4, 8)]),
            ("ring login -u admin -p s", vec![(5, 0)]),
            ("ring user create -u a -ps", vec![(5, 2)]),
            ("ring user update a --password -", vec![]),
            ("ring secret create a -v s", vec![(5, 0)]),
            ("ring webhook create URL -s s", vec![(5, 0)]),
            ("ring webhook create URL --secret=s", vec![(4, 9)]),
            ("ring webhook create URL --secret-file f", vec![]),
            ("ring deployment list -p s", vec![]),
            ("ring doctor", vec![]),
        ] {
            assert_eq!(secrets(&line(text)), places, "{text}");
        }
    }

    #[test]
    fn placeholders_are_replaced_by_their_values() {
        let mut arguments = line("ring user create --password=hidden-argument-3 --token hidden-argument-3 -u hidden");
        assert_eq!(placeholder(&arguments[3]), Some((11, 3)));
        restore(&mut arguments, b"a b=c\0d\0".to_vec());
        let expected = ["ring", "user", "create", "--password=a b=c", "--token", "d", "-u", "hidden"];
        assert_eq!(arguments, expected);
    }
}
