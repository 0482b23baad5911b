//! Runs shell scripts as root on a host, through the user's `ssh`.
//!
//! The command line of `ssh` has only fixed text. Scripts, names and secrets go through standard input, so neither the login shell
//! nor the process list sees them.

use std::cell::RefCell;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::{Output, Stdio};

use clap::Args;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::error::{CliError, io_message};
use crate::output::printable;
use crate::password::{password_file, read_password};

/// The exit code of `ssh` for its own errors.
const SSH_FAILED: i32 = 255;
/// Precedes the output of a script. The files of a login shell can print before it.
const MARK: &str = "ring-output:";
const PRELUDE: &str =
    "set -e; umask 022; unset HOME; export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// None of them weakens the check of host keys.
const OPTIONS: [&str; 6] = [
    "ConnectTimeout=20",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=12",
    "ControlPersist=no",
    "RemoteCommand=none",
    "ClearAllForwardings=yes",
];
const SHOWN_LINES: usize = 12;

#[derive(Debug, Args)]
pub(super) struct SshArgs {
    /// Program and options for connections, such as 'ssh -i key -J bastion'
    #[arg(long, value_name = "COMMAND", env = "RING_SSH", default_value = "ssh")]
    ssh: String,
    /// File with the password for sudo [default: a prompt, if a host needs one]
    #[arg(long, value_name = "FILE")]
    sudo_password_file: Option<PathBuf>,
}

/// The way to all hosts.
pub(super) struct Access {
    words: Vec<String>,
    sudo_password: RefCell<Option<String>>,
}

impl Access {
    pub(super) fn new(args: &SshArgs) -> Result<Self, CliError> {
        let invalid = || CliError::Usage("--ssh: write a program and its options, such as 'ssh -i key'".to_owned());
        let words = shlex::split(&args.ssh).filter(|words| !words.is_empty()).ok_or_else(invalid)?;
        let password = args.sudo_password_file.as_deref().map(password_file).transpose()?;
        // sudo would count each line as a wrong attempt, and could lock the account.
        if password.as_ref().is_some_and(|text| text.contains('\n')) {
            return Err(CliError::Usage(
                "--sudo-password-file: the file has several lines; write only the password into it".to_owned(),
            ));
        }
        Ok(Self { words, sudo_password: password.into() })
    }

    /// `ssh` can ask for a passphrase or about a host key, and several questions at once would be unreadable.
    pub(super) fn connections_at_once() -> usize {
        if std::io::stdin().is_terminal() { 1 } else { 8 }
    }

    fn password(&self, destination: &str) -> Result<String, CliError> {
        let mut known = self.sudo_password.borrow_mut();
        if known.is_none() && std::io::stdin().is_terminal() {
            *known = Some(read_password(&format!("sudo on {destination}"))?);
        }
        let hint = "log in as root, or give the password with --sudo-password-file";
        known.clone().ok_or_else(|| CliError::failed(format!("{destination}: sudo needs a password"), hint))
    }
}

/// Each host needs several pipes, and the usual limit is 256 or 1,024 files.
pub(super) fn raise_file_limit() {
    const NEEDED: u64 = 8192;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current.is_some_and(|current| current < NEEDED) {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(maximum.unwrap_or(NEEDED).min(NEEDED)), maximum });
    }
}

/// Checks a destination of the command line.
pub(super) fn parse_destination(text: &str) -> Result<String, String> {
    let is_valid = !text.starts_with('-')
        && !text.ends_with('@')
        && !text.contains(|c: char| c.is_whitespace() || c.is_control() || c == ',');
    (is_valid && !text.is_empty())
        .then(|| text.to_owned())
        .ok_or_else(|| "write [USER@]HOST[:PORT], and separate hosts with spaces".to_owned())
}

/// `ssh` takes a port only in a URI.
fn for_ssh(destination: &str) -> String {
    let has_port = |(host, port): (&str, &str)| port.parse::<u16>().is_ok() && (!host.contains(':') || host.ends_with(']'));
    let scheme = if destination.rsplit_once(':').is_some_and(has_port) { "ssh://" } else { "" };
    format!("{scheme}{destination}")
}

/// One shared connection. It ends with this process, because its remote command then reads the end of its input.
pub(super) struct Ssh {
    pub(super) destination: String,
    /// The address of the host in this connection.
    pub(super) server_address: String,
    words: Vec<String>,
    /// Precedes each remote command.
    sudo: &'static str,
    password: Option<String>,
    master: Option<Child>,
    dir: TempDir,
}

impl Ssh {
    pub(super) async fn connect(access: &Access, destination: &str) -> Result<Self, CliError> {
        // The path of a socket has at most 104 bytes, and TMPDIR on macOS is long.
        let dir = tempfile::Builder::new().prefix("ring-ssh").tempdir_in("/tmp").or_else(|_| tempfile::tempdir());
        let (destination, words, dir) = (destination.to_owned(), access.words.clone(), dir.map_err(CliError::Runtime)?);
        let mut ssh = Self { destination, server_address: String::new(), words, sudo: "", password: None, master: None, dir };
        let remote = format!("sh -c 'echo {MARK} $(id -u) $SSH_CONNECTION; exec cat >/dev/null'");
        let master = ssh.spawn(ssh.command("ControlMaster=yes", &remote).stdin(Stdio::piped()))?;
        let (master, line) = ssh.first_line(master, "cannot connect").await?;
        let fields: Vec<_> = line.split_whitespace().collect();
        (ssh.master, ssh.server_address) = (Some(master), fields.get(3).copied().unwrap_or_default().to_owned());
        if fields.first() != Some(&"0") {
            ssh.find_sudo(access).await?;
        }
        Ok(ssh)
    }

    async fn find_sudo(&mut self, access: &Access) -> Result<(), CliError> {
        const NOT_FOUND: i32 = 127;
        self.sudo = "sudo -n -k ";
        match self.exchange("sh -c true", &[][..]).await?.status.code() {
            Some(0) => return Ok(()),
            Some(NOT_FOUND) => return Err(CliError::failed(format!("{}: sudo is missing", self.destination), "log in as root")),
            _ => {}
        }
        // With -k, sudo always reads the password, so that no script gets it as its first line.
        (self.sudo, self.password) = ("sudo -S -k -p '' ", Some(access.password(&self.destination)?));
        let output = self.exchange("sh -c true", &[][..]).await?;
        let hint = "check the password, and that this user may run all commands with sudo";
        output.status.success().then_some(()).ok_or_else(|| self.failure("sudo has refused", &output.stderr, Some(hint)))
    }

    /// The name or address that the configuration of `ssh` gives the destination.
    pub(super) async fn host_name(&self) -> Option<String> {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).args(["-G", "--", &for_ssh(&self.destination)]).stdin(Stdio::null());
        let settings = String::from_utf8(command.output().await.ok()?.stdout).ok()?;
        settings.lines().find_map(|line| line.strip_prefix("hostname ")).map(str::to_owned)
    }

    fn command(&self, sharing: &str, remote: &str) -> Command {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).args(["-T", "-x", "-a", "-S"]).arg(self.dir.path().join("s"));
        command.args(OPTIONS.iter().chain([&sharing]).flat_map(|option| ["-o", option]));
        command.args(["--", &for_ssh(&self.destination), remote]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command
    }

    fn as_root(&self, remote: &str) -> Command {
        self.command("ControlMaster=no", &format!("{}{remote}", self.sudo))
    }

    fn spawn(&self, command: &mut Command) -> Result<Child, CliError> {
        let hint = "install OpenSSH, or name another program with --ssh";
        command.spawn().map_err(|error| CliError::failed(format!("cannot start {}: {}", self.words[0], io_message(&error)), hint))
    }

    fn password_line(&self) -> String {
        self.password.iter().map(|password| [password.as_str(), "\n"].concat()).collect()
    }

    async fn exchange(&self, remote: &str, input: impl AsyncRead + Unpin) -> Result<Output, CliError> {
        let mut child = self.spawn(self.as_root(remote).stdin(Stdio::piped()))?;
        let (stdin, password) = (child.stdin.take(), self.password_line());
        let send = async {
            // A command that ends early explains this with its exit code.
            let _ = tokio::io::copy(&mut password.as_bytes().chain(input), &mut stdin?).await;
            Some(())
        };
        tokio::join!(send, child.wait_with_output()).1.map_err(CliError::Runtime)
    }

    /// Runs a script, and returns its output. `problem` starts the message of a failure.
    pub(super) async fn run(&self, problem: &str, script: &str) -> Result<String, CliError> {
        // The shell reads the whole block before it runs a command, so no command can take a part of the script as its input.
        let script = format!("{{ {PRELUDE}; echo {MARK}\n{script}\n}} </dev/null\n");
        let output = self.check(problem, self.exchange("sh", script.as_bytes()).await?)?;
        let text = String::from_utf8_lossy(&output.stdout);
        let cut = || self.failure(&format!("{problem}: the host runs no shell for this user"), &output.stdout, None);
        text.split_once(MARK).map(|(_, own)| own.trim().to_owned()).ok_or_else(cut)
    }

    /// `path` is fixed text.
    pub(super) async fn upload(&self, path: &str, content: impl AsyncRead + Unpin) -> Result<(), CliError> {
        self.check(&format!("cannot write {path}"), self.exchange(&format!("sh -c 'cat >{path}'"), content).await?).map(drop)
    }

    /// Starts a script that keeps running, and returns with its first line of output. The script reads from the returned pipe.
    pub(super) async fn start(&self, problem: &str, script: &str) -> Result<(Child, std::io::PipeWriter, String), CliError> {
        let (reader, mut writer) = std::io::pipe().map_err(CliError::Runtime)?;
        let child = self.spawn(self.as_root("sh").stdin(reader))?;
        // The script is smaller than the buffer of a pipe.
        let text = format!("{}{{ {PRELUDE}; printf '\\n%s' {MARK}\n{script}\nexit; }}\n", self.password_line());
        let _ = std::io::Write::write_all(&mut writer, text.as_bytes());
        let (child, line) = self.first_line(child, problem).await?;
        Ok((child, writer, line))
    }

    async fn first_line(&self, mut child: Child, problem: &str) -> Result<(Child, String), CliError> {
        let mut skipped = Vec::new();
        if let Some(stdout) = child.stdout.as_mut() {
            let mut lines = BufReader::new(stdout).split(b'\n');
            while let Ok(Some(line)) = lines.next_segment().await {
                match String::from_utf8_lossy(&line).split_once(MARK).map(|(_, own)| own.trim().to_owned()) {
                    Some(own) if !own.is_empty() => return Ok((child, own)),
                    Some(_) => {}
                    None => skipped.extend(line.into_iter().chain(*b"\n")),
                }
            }
        }
        if let Some(mut stdin) = child.stdin.take() {
            let _ = stdin.shutdown().await;
        }
        let output = child.wait_with_output().await.map_err(CliError::Runtime)?;
        let hint = format!("make this command work, or pass its options in --ssh: ssh {} true", for_ssh(&self.destination));
        skipped.extend(output.stderr);
        Err(self.failure(problem, &skipped, self.master.is_none().then_some(&hint)))
    }

    fn check(&self, problem: &str, output: Output) -> Result<Output, CliError> {
        match output.status.code() {
            Some(0) => Ok(output),
            Some(SSH_FAILED) | None => {
                let hint = "run the same command again; a started installation continues on the host";
                Err(self.failure(&format!("{problem}: the connection was lost"), &output.stderr, Some(hint)))
            }
            Some(_) => Err(self.failure(problem, &output.stderr, None)),
        }
    }

    fn failure(&self, problem: &str, output: &[u8], hint: Option<&str>) -> CliError {
        let text = String::from_utf8_lossy(output);
        let lines: Vec<_> = text.lines().map(str::trim_end).filter(|line| !line.is_empty()).map(printable).collect();
        let details = lines[lines.len().saturating_sub(SHOWN_LINES)..].to_vec();
        CliError::Failed { message: format!("{}: {problem}", self.destination), details, hint: hint.map(str::to_owned) }
    }
}

#[cfg(test)]
mod tests {
    use ring_types::shell_quote;

    use super::*;

    #[test]
    fn quoted_text_reaches_a_program_unchanged_also_through_two_shells() {
        for text in ["", "a b", "it's", "$(id) `id` ${HOME} %h \\ \"", "-n", "line\nbreak", "'; echo x; '", "é*"] {
            let inner = format!("printf %s {}", shell_quote(text));
            let output =
                std::process::Command::new("sh").args(["-c", &format!("sh -c {}", shell_quote(&inner))]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), text);
        }
    }

    #[test]
    fn a_destination_is_never_an_option_and_can_have_a_port() {
        for text in ["-oProxyCommand=x", "", "root@", "h1,h2", "h1 h2"] {
            assert!(parse_destination(text).is_err(), "{text}");
        }
        let written = ["root@h1", "h1:2222", "root@[::1]:22", "root@2001:db8::1", "ssh://h1:22"].map(for_ssh);
        assert_eq!(written, ["root@h1", "ssh://h1:2222", "ssh://root@[::1]:22", "root@2001:db8::1", "ssh://h1:22"]);
    }
}
