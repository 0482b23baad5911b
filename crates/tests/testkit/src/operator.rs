//! The command line of a person who manages the servers of a lab over SSH.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::command::Outcome;
use crate::lab::{SERVER_TIME, Server};
use crate::{Lab, Process, RingCli, report};

/// Has its own configuration of ring and of `ssh`. The name of each server is an alias for its root, and host keys are checked.
#[derive(Debug)]
pub struct Operator {
    pub ring: RingCli,
    dir: PathBuf,
}

impl Operator {
    /// `name` distinguishes the operators of a lab.
    pub fn new(lab: &Lab, name: &str, servers: &[Server]) -> Result<Self> {
        let dir = lab.dir().join(name);
        fs::create_dir_all(&dir)?;
        let ring = (RingCli::new()?.deadline(SERVER_TIME).in_dir(&dir))
            .env("RING_CONFIG_DIR", dir.join("config").display().to_string())
            .env("RING_SSH", format!("ssh -F '{}'", dir.join("ssh_config").display()));
        let operator = Self { ring, dir };
        operator.configure_ssh(servers, "")?;
        Ok(operator)
    }

    /// The working directory. It has the file `known_hosts`, and the files of ring in `config`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// `first` has priority over the usual settings.
    pub fn configure_ssh(&self, servers: &[Server], first: &str) -> Result<()> {
        let (mut config, mut known) = (format!("{first}\n"), String::new());
        for server in servers {
            let (name, key) = (server.name(), server.key_file());
            writeln!(config, "Host {name}\nHostName {}\nHostKeyAlias {name}\nIdentityFile {}", server.ip(), key.display())?;
            writeln!(known, "{name} {}", server.ok("cat /etc/ssh/ssh_host_ed25519_key.pub")?)?;
        }
        config.push_str("Host *\nUser root\nIdentitiesOnly yes\nIdentityAgent none\nBatchMode yes\nStrictHostKeyChecking yes\n");
        // A name without an entry must not reach a name server.
        writeln!(config, "HostName 127.0.0.1\nUserKnownHostsFile {}", self.dir.join("known_hosts").display())?;
        fs::write(self.dir.join("known_hosts"), known)?;
        Ok(fs::write(self.dir.join("ssh_config"), config)?)
    }

    /// Runs `ring LINE`, and writes it with its output to the output of the test. Spaces separate the arguments.
    pub fn run(&self, line: &str) -> Result<Outcome> {
        let outcome = self.ring.line(line)?;
        report::line(&format!("$ ring {line}\n{}{}", outcome.stdout, outcome.stderr));
        Ok(outcome)
    }

    /// Starts `ring LINE`, and returns when its output has `text`.
    pub fn start_until(&self, line: &str, text: &str) -> Result<Process> {
        let process = self.ring.spawn("ring", &self.dir.join("started.log"), line.split(' '))?;
        process.wait_log(text, SERVER_TIME)?;
        ensure!(process.exited()?.is_none(), "`ring {line}` has already ended\n{}", process.tail());
        Ok(process)
    }
}
