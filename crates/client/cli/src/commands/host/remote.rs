//! A host that this run has connected to and locked.

use std::cell::RefCell;
use std::io::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use ring_types::shell_quote;
use tokio::process::Child;

use super::facts::{Facts, Flag, Identity};
use super::ssh::{Access, Ssh};
use crate::error::CliError;
use crate::output::{print_note, printable};

/// The folder of the uploaded program. `/tmp` and `/run` can forbid programs.
pub(super) const STAGED_DIR: &str = "/usr/local/lib/ring/staged";
pub(super) const STAGED: &str = "/usr/local/lib/ring/staged/ring";
/// Has the secrets of an installation, in memory.
const JOB_DIR: &str = "/run/ring-install";
const HEARTBEAT: Duration = Duration::from_secs(5);
/// Hosts that are changed at the same time, if they do not depend on each other.
pub(super) const AT_ONCE: usize = 8;

/// The arguments of `ring host install`, and the files with its secrets.
#[derive(Default)]
pub(super) struct Job {
    words: Vec<String>,
    files: Vec<(&'static str, String)>,
}

impl Job {
    pub(super) fn word(&mut self, word: impl Into<String>) -> &mut Self {
        self.words.push(word.into());
        self
    }

    pub(super) fn option(&mut self, name: &str, value: impl std::fmt::Display) -> &mut Self {
        self.word(format!("--{name}={value}"))
    }

    /// An option that names a file with this content.
    pub(super) fn secret(&mut self, name: &'static str, content: &str) -> &mut Self {
        self.files.push((name, content.to_owned()));
        self.option(name, format_args!("{JOB_DIR}/{name}"))
    }

    /// A unit runs the job, so it survives the end of the connection. systemd would replace `$` and `%` in arguments, so they are in
    /// a file.
    fn script(&self, command: &str) -> String {
        let words: Vec<_> = self.words.iter().map(|word| shell_quote(word)).collect();
        let job = format!("{command} {} >output 2>&1; echo $? >status; rm -f ./*-file", words.join(" "));
        let files = self.files.iter().map(|(name, text)| (*name, text)).chain([("job", &job)]);
        let writes: Vec<_> = files.map(|(name, text)| format!("printf '%s\\n' {} >{name}", shell_quote(text))).collect();
        format!(
            "rm -rf {JOB_DIR}; mkdir -m 700 {JOB_DIR}; cd {JOB_DIR}\n{}\n\
             systemd-run --quiet --collect --unit=ring-install --service-type=oneshot -p WorkingDirectory={JOB_DIR} /bin/sh job\n\
             [ \"$(cat status)\" = 0 ] || {{ cat output >&2; exit 1; }}; cat output",
            writes.join("\n")
        )
    }
}

/// Stands for this run in the locks.
pub(super) struct Run {
    pub(super) access: Access,
    owner: String,
}

impl Run {
    pub(super) fn new(access: Access, command: &str) -> Self {
        let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
        Self { access, owner: format!("`ring host {command}` on {machine}, process {}", std::process::id()) }
    }

    /// One result for each destination, in their order.
    pub(super) async fn open_all(&self, destinations: &[String]) -> Vec<Result<Host, CliError>> {
        let connecting = stream::iter(destinations).map(|one| Ssh::connect(&self.access, one));
        let connected = connecting.buffered(Access::connections_at_once()).collect::<Vec<_>>().await;
        stream::iter(connected).map(async |ssh| self.lock(ssh?).await).buffered(AT_ONCE).collect().await
    }

    pub(super) async fn lock(&self, ssh: Ssh) -> Result<Host, CliError> {
        let script = format!("owner={} staged={STAGED_DIR}\n{}", shell_quote(&self.owner), include_str!("lock.sh"));
        let (lock, mut pipe, answer) = ssh.start("cannot lock the host", &script).await?;
        match answer.strip_prefix("busy ") {
            Some(owner) if owner == self.owner => {
                return Err(CliError::failed(
                    format!("{}: another destination leads to the same host", ssh.destination),
                    "name each host once",
                ));
            }
            Some(owner) => {
                let hint = "wait for its end; the lock ends at most a minute after its connection";
                return Err(CliError::failed(format!("{}: {} is changing this host", ssh.destination, printable(owner)), hint));
            }
            None => {}
        }
        let (heartbeats, ended) = mpsc::channel();
        // A thread also runs while this process waits for a confirmation.
        std::thread::spawn(move || {
            while ended.recv_timeout(HEARTBEAT) == Err(RecvTimeoutError::Timeout) && pipe.write_all(b".\n").is_ok() {}
        });
        let host = Host { facts: Facts::read(&ssh).await?, lock: lock.into(), _heartbeats: heartbeats, ssh };
        // The cluster still counts it, so the restart of another host could cost the quorum.
        if host.facts.has(Flag::Stopping) {
            return Err(host.error("it is shutting down", "wait until it is back"));
        }
        Ok(host)
    }
}

pub(super) struct Host {
    /// As they were at the connection.
    pub(super) facts: Facts,
    lock: RefCell<Child>,
    _heartbeats: mpsc::Sender<()>,
    pub(super) ssh: Ssh,
}

impl Host {
    pub(super) fn destination(&self) -> &str {
        &self.ssh.destination
    }

    pub(super) fn say(&self, progress: &str) {
        print_note(&format!("{}: {progress}", self.destination()));
    }

    pub(super) fn error(&self, problem: impl std::fmt::Display, hint: impl Into<String>) -> CliError {
        CliError::failed(format!("{}: {problem}", self.destination()), hint)
    }

    /// A path in the data directory, as a word of a script.
    pub(super) fn data_path(&self, name: &str) -> String {
        shell_quote(&format!("{}/{name}", self.facts.data_dir))
    }

    /// Fails if the connection was interrupted, because another run may have started since.
    pub(super) fn check_lock(&self) -> Result<(), CliError> {
        let is_held = matches!(self.lock.borrow_mut().try_wait(), Ok(None));
        is_held.then_some(()).ok_or_else(|| self.error("the connection was lost", "run the same command again"))
    }

    pub(super) async fn start_service(&self) -> Result<(), CliError> {
        let Some(unit) = self.facts.identity.as_ref().map(Identity::unit) else { return Ok(()) };
        let script = format!(
            "systemctl reset-failed {unit} 2>/dev/null || true; systemctl --quiet enable --now {unit} ||\n\
             {{ journalctl -q -o cat -n 20 _SYSTEMD_UNIT={unit}.service | grep -v '^{{' | tail -n 2 >&2; exit 1; }}"
        );
        self.ssh.run(&format!("the service does not start; see there: journalctl -u {unit}"), &script).await.map(drop)
    }

    /// Runs `ring host install` of the uploaded program, and shows its warnings.
    pub(super) async fn install(&self, problem: &str, job: &Job) -> Result<(), CliError> {
        let output = self.run_job(problem, &format!("{STAGED} host install --quiet"), job).await?;
        output.lines().for_each(|line| self.say(&printable(line)));
        Ok(())
    }

    /// `command` is fixed text.
    pub(super) async fn run_job(&self, problem: &str, command: &str, job: &Job) -> Result<String, CliError> {
        self.check_lock()?;
        self.ssh.run(problem, &job.script(command)).await
    }
}

/// Runs a step for several hosts at once, and keeps their order.
pub(super) async fn for_each<I, T>(items: impl IntoIterator<Item = I>, step: impl AsyncFn(I) -> T) -> Vec<T> {
    stream::iter(items).map(|item| step(item)).buffered(AT_ONCE).collect().await
}

/// Returns all values, or one error with the problems of all hosts. `effect` says what that means for the command.
pub(super) fn all_or_none<T>(results: impl IntoIterator<Item = Result<T, CliError>>, effect: &str) -> Result<Vec<T>, CliError> {
    let (mut values, mut reports) = (Vec::new(), Vec::new());
    for result in results {
        match result {
            Ok(value) => values.push(value),
            Err(error) => reports.push(error.report()),
        }
    }
    if reports.is_empty() {
        return Ok(values);
    }
    let mut details = Vec::new();
    for report in reports {
        details.push(report.message);
        details.extend(
            report.details.into_iter().chain(report.hint.map(|hint| format!("next: {hint}"))).map(|line| format!("  {line}")),
        );
    }
    Err(CliError::Failed {
        message: effect.to_owned(),
        details,
        hint: Some("remove the causes, and run the same command again".to_owned()),
    })
}

/// The effect of a failed check.
pub(super) const UNCHANGED: &str = "a check has failed, so no host was changed";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_in_no_argument() {
        let mut job = Job::default();
        let script = job.word("join").secret("token-file", "ring_join_secret").option("label", "a=$(id)").script("ring");
        let with_secret: Vec<_> = script.lines().filter(|line| line.contains("ring_join_secret")).collect();
        // printf is a part of the shell, so it has no entry in the process list.
        assert_eq!(with_secret, [r"printf '%s\n' 'ring_join_secret' >token-file"]);
        assert!(script.lines().all(|line| !line.starts_with("systemd-run") || !line.contains("label")), "{script}");
    }
}
