//! Chooses the program for each host, copies it there, and proves that it runs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;

use bytes::Bytes;
use clap::Args;
use ring_types::DataFormat;
use sha2::{Digest as _, Sha256};

use super::facts::Lines;
use super::release::Release;
use super::remote::{Host, STAGED, STAGED_DIR};
use crate::amounts::format_bytes;
use crate::error::CliError;

const OTHER_RELEASE: &str = "name a release for this host with --from FOLDER; docs/reference/install.md says how to build one";

#[derive(Debug, Args)]
pub(super) struct SourceArgs {
    /// Folder or URL with a signed release [default: this program, if the hosts can run it]
    #[arg(long, value_name = "FOLDER")]
    from: Option<String>,
}

struct Program {
    bytes: Bytes,
    digest: String,
    origin: String,
}

impl Program {
    fn read(file: std::io::Result<File>, origin: String) -> Result<Self, CliError> {
        let mut bytes = Vec::new();
        file.and_then(|mut file| file.read_to_end(&mut bytes))
            .map_err(|source| CliError::Read { path: origin.clone().into(), source })?;
        Ok(Self { digest: hex::encode(Sha256::digest(&bytes)), bytes: bytes.into(), origin })
    }
}

/// What an uploaded program says about itself.
pub(super) struct Staged {
    pub(super) version: semver::Version,
    origin: String,
}

impl std::fmt::Display for Staged {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ring {} ({})", self.version, self.origin)
    }
}

/// By processor type.
pub(super) struct Programs(BTreeMap<String, Program>);

impl Programs {
    /// `runs_nodes` is false for a build with only the client.
    pub(super) async fn load<'a>(
        args: &SourceArgs,
        runs_nodes: bool,
        hosts: impl IntoIterator<Item = &'a Host>,
    ) -> Result<Self, CliError> {
        let mut programs = BTreeMap::new();
        for host in hosts {
            let machine = &host.facts.machine;
            if programs.contains_key(machine) {
                continue;
            }
            let obstacle = match (runs_nodes, std::env::consts::ARCH) {
                (false, _) => Some("this build of ring contains only the client".to_owned()),
                (_, own) if own != machine => Some(format!("this program is for {own}, and the host has {machine}")),
                _ => None,
            };
            // Only a program of a release knows its address.
            let published = option_env!("RING_INSTALL_URL").filter(|_| obstacle.is_some());
            let program = match (args.from.as_deref().or(published), obstacle) {
                (Some(place), _) => {
                    let release = Release::open(place).await?;
                    Program::read(Ok(release.program(machine).await?), format!("signed by {}", release.key))?
                }
                (None, Some(obstacle)) => return Err(host.error(obstacle, OTHER_RELEASE)),
                (None, None) => Program::read(File::open("/proc/self/exe"), "this program".to_owned())?,
            };
            programs.insert(machine.clone(), program);
        }
        Ok(Self(programs))
    }

    fn of(&self, host: &Host) -> Result<&Program, CliError> {
        self.0.get(&host.facts.machine).ok_or_else(|| host.error("there is no program for this host", OTHER_RELEASE))
    }

    /// Builds can share a version, so the bytes decide.
    pub(super) async fn is_running(&self, host: &Host, pid: Option<u32>) -> Result<bool, CliError> {
        let Some(pid) = pid else { return Ok(false) };
        let found = host.ssh.run("cannot read the running program", &format!("sha256sum </proc/{pid}/exe")).await?;
        Ok(found.starts_with(&self.of(host)?.digest))
    }

    /// The lock of the host deletes the copy at its end.
    pub(super) async fn stage(&self, host: &Host) -> Result<Staged, CliError> {
        let Program { bytes, digest, origin } = self.of(host)?;
        if let Some(feature) = host.facts.lacking_feature() {
            let problem = format!("ring needs a processor of the level x86-64-v2, and this one lacks {feature}");
            return Err(host.error(problem, "in a virtual machine, select the processor model 'host'"));
        }
        host.say(&format!("copying the program for a test ({})", format_bytes(bytes.len() as u64)));
        let prepare = format!("rm -rf {STAGED_DIR}; mkdir -p {STAGED_DIR}; chmod 700 {STAGED_DIR}");
        host.ssh.run("cannot copy the program", &prepare).await?;
        host.ssh.upload(STAGED, &bytes[..]).await?;
        let verify = format!("echo '{digest}  {STAGED}' | sha256sum -c >&2; chmod 755 {STAGED}");
        host.ssh.run("the copy of the program is damaged", &verify).await?;
        let described = host
            .ssh
            .run("the program does not run there", &format!("{STAGED} --version; {STAGED} __describe 2>&1 || true"))
            .await;
        let lines = Lines(described.map_err(|error| match error {
            CliError::Failed { message, details, hint: None } => {
                CliError::Failed { message, details, hint: Some(OTHER_RELEASE.to_owned()) }
            }
            other => other,
        })?);
        let described =
            lines.get("version").and_then(|text| text.parse().ok()).zip(lines.get("level").and_then(|text| text.parse().ok()));
        let (version, level) =
            described.ok_or_else(|| host.error("the release is older than `ring host`", "name a newer one with --from"))?;
        let format = DataFormat(level);
        // This program could not use the cluster afterwards.
        if format != DataFormat::CURRENT {
            let problem = format!("ring {version} has data format {format}, and this command line has {}", DataFormat::CURRENT);
            return Err(host.error(problem, "use the command line of the release that you install"));
        }
        Ok(Staged { version, origin: origin.clone() })
    }
}

impl Staged {
    pub(super) fn check_not_older(&self, host: &Host, running: &str) -> Result<(), CliError> {
        let hint = "use a newer ring, or name a newer release with --from; docs/reference/upgrade.md describes a downgrade";
        if running.parse().is_ok_and(|running: semver::Version| self.version.cmp_precedence(&running).is_lt()) {
            return Err(host.error(format!("{self} is older than {running} in the cluster"), hint));
        }
        Ok(())
    }
}
