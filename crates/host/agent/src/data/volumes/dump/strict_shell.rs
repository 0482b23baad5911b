//! Keeps a shell from reporting an incomplete dump as a success.

/// With this last line of its error output, a command vouches for its dump.
pub(super) const CONFIRMATION: &str = "dump complete";

/// An engine closes the output soon after the shell has ended, although a background process still writes.
const FINAL_WAIT: &str = "trap wait EXIT; ";

/// The exit code of these programs is their result. Any other can be a script, or exit with 0 after an error, as `redis-cli` and
/// `sqlite3` do.
const TRUE_PROGRAMS: [&str; 8] =
    ["pg_dump", "pg_dumpall", "pg_basebackup", "mysqldump", "mariadb-dump", "mongodump", "tar", "cd"];

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The position of the script of `sh -c` and similar commands.
fn script_position(command: &[String]) -> Option<usize> {
    let is_shell = matches!(file_name(command.first()?), "sh" | "ash" | "bash" | "dash");
    // The arguments of a script file can look like options.
    let mut options = command.iter().skip(1).take_while(|word| word.starts_with('-') || *word == "pipefail");
    let at = options.position(|word| word.starts_with('-') && !word.starts_with("--") && word.ends_with('c'))? + 2;
    (is_shell && !command.get(at)?.starts_with('-')).then_some(at)
}

/// Even a whole dump proves nothing about a script, because a tar file can contain a cut one, and a second one can be missing.
pub(in crate::data::volumes) fn can_hide_failure(command: &[String], has_unknown_end: bool) -> bool {
    let is_true = |word: &str| TRUE_PROGRAMS.contains(&file_name(word));
    let Some(at) = script_position(command) else { return !command.first().is_some_and(|program| is_true(program)) };
    let is_plain = |step: &str| {
        let program = step.split_whitespace().find(|word| !word.contains('=') && *word != "exec");
        let continues =
            step.replace(">&", "").contains([';', '&']) || step.replace("\\\n", "").trim().contains('\n') || step.contains("||");
        // An image can lack a shell with `pipefail`.
        program.is_some_and(is_true) && !continues && !(has_unknown_end && step.contains('|'))
    };
    !command[at].split("&&").all(is_plain)
}

/// Changes only a script.
pub(super) fn wrap(mut command: Vec<String>) -> Vec<String> {
    if let Some(at) = script_position(&command) {
        let script = &mut command[at];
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
    let quoted = ring_types::shell_quote(script);
    // `$-` passes on the options of the shell, and `xpg_echo` keeps the escapes of its `echo`.
    format!(
        "if (set -o pipefail) 2>/dev/null; then set -o pipefail; elif command -v bash >/dev/null; then \
         exec bash --posix -O xpg_echo -o pipefail \"-c$-\" {quoted} \"$0\" \"$@\"; fi; {script}"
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
    fn only_a_plain_use_of_a_known_program_cannot_hide_a_failure() {
        let hides = |words: &[&str], end| can_hide_failure(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>(), end);
        assert!(
            !hides(&["/usr/bin/mongodump", "--archive"], true) && hides(&["/dump.sh"], false) && hides(&["sh", "dump.sh"], false)
        );
        for script in ["PGPASSWORD=$P exec pg_dump \\\n shop | gzip\n", "cd /data && tar -c . 2>&2"] {
            assert!(!hides(&["sh", "-c", script], false), "{script}");
        }
        for script in [
            "tar -c a b; rm lock",
            "pg_dump || true",
            "pg_dump a\npg_dump b",
            "pg_dump &",
            "./dump >f && tar -c f",
            "redis-cli save && tar -c .",
            "sqlite3 db .dump",
        ] {
            assert!(hides(&["sh", "-c", script], false), "{script}");
        }
        assert!(hides(&["sh", "-c", "mongodump --archive | gzip"], true) && !hides(&["sh", "-c", "mongodump --archive"], true));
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
                ("-c", "(for a in false true; do $a; done); echo dump complete", "", 1),
                ("-c", "(false && true); echo dump complete", "", 1),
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
