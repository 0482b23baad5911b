//! Keeps a shell from reporting an incomplete dump as a success.

use super::CONFIRMATION;

/// An engine closes the output soon after the shell has ended, although a background process still writes.
const FINAL_WAIT: &str = "trap wait EXIT; ";

/// Changes only the script of `sh -c` and similar commands.
pub(super) fn wrap(mut command: Vec<String>) -> Vec<String> {
    let program = command.first().and_then(|path| path.rsplit('/').next());
    let is_shell = matches!(program, Some("sh" | "ash" | "bash" | "dash"));
    // The arguments of a script file can look like options.
    let mut options = command.iter().skip(1).take_while(|word| word.starts_with('-') || *word == "pipefail");
    let option = options.position(|word| word.starts_with('-') && !word.starts_with("--") && word.ends_with('c'));
    let script = option.filter(|_| is_shell).and_then(|at| command.get_mut(at + 2));
    if let Some(script) = script.filter(|word| !word.starts_with('-')) {
        script.insert_str(0, FINAL_WAIT);
        // `pg_dump; echo dump complete` would otherwise confirm a failed dump.
        if script.contains(CONFIRMATION) {
            script.insert_str(0, "set -e; ");
        }
        if script.replace("||", "").contains('|') {
            *script = with_pipefail(script);
        }
    }
    command
}

/// `pg_dump | gzip` otherwise has the exit code of `gzip`. The `sh` of Debian 12 and Ubuntu lacks the option, but they have bash.
fn with_pipefail(script: &str) -> String {
    let quoted = script.replace('\'', r"'\''");
    // `$-` passes on the options of the shell, and `xpg_echo` keeps the escapes of its `echo`.
    format!(
        "if (set -o pipefail) 2>/dev/null; then set -o pipefail; elif command -v bash >/dev/null; then \
         exec bash --posix -O xpg_echo -o pipefail \"-c$-\" '{quoted}' \"$0\" \"$@\"; fi; {script}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_commands_stay_unchanged() {
        for line in ["pg_dump -c shop", "sh dump.sh -c shop", "sh -c", "sh -c -e dump"] {
            assert_eq!(wrap(line.split(' ').map(str::to_owned).collect()).join(" "), line);
        }
    }

    #[test]
    fn a_script_fails_with_any_part_of_a_pipe_and_keeps_its_meaning() {
        for shell in ["/bin/sh", "bash"] {
            for (options, script, output, code) in [
                ("-c", "(echo part; exit 3) | cat", "part\n", 3),
                ("-c", r#"echo 'a  $b' "it's" "$0" "$1" | cat"#, "a  $b it's name an argument\n", 0),
                ("-ec", "false; echo late | cat", "", 1),
                ("-c", "set +o pipefail; false | echo accepted", "accepted\n", 0),
                ("-c", "(exit 5); echo dump complete", "", 5),
                ("-c", "false | cat\necho dump complete", "", 1),
                ("-c", "false || true; echo dump complete", "dump complete\n", 0),
                ("-c", "echo rest & exit 4", "rest\n", 4),
            ] {
                let command = wrap([shell, options, script, "name", "an argument"].map(str::to_owned).into());
                let ended = std::process::Command::new(&command[0]).args(&command[1..]).output().unwrap();
                assert_eq!((&*String::from_utf8_lossy(&ended.stdout), ended.status.code()), (output, Some(code)), "{command:?}");
            }
        }
    }
}
