//! Checks whether this host can run micro-VMs.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use ring_types::{RuntimeKind, RuntimeReport};
use tokio::process::Command;
use tokio::time::timeout;

use crate::config::VmConfig;
use crate::host::requirements;

/// Longest wait for a program to print its version.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest time for the complete report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(4);

/// Checks this host, and the VMM program.
pub(crate) struct HostProbe {
    config: Arc<VmConfig>,
    /// Result of the last program check. It is valid until the file changes.
    cache: Mutex<Option<(FileVersion, ProgramInfo)>>,
}

/// Path and modification time of a program.
type FileVersion = (PathBuf, Option<SystemTime>);

/// Result of a program check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ProgramInfo {
    version: String,
    /// The VMM can keep running after its guest is powered off.
    supports_no_shutdown: bool,
}

impl HostProbe {
    pub(crate) fn new(config: Arc<VmConfig>) -> Self {
        Self { config, cache: Mutex::default() }
    }

    pub(crate) async fn probe(&self) -> RuntimeReport {
        let report = |version, problem| RuntimeReport { kind: RuntimeKind::CloudHypervisor, version, problem };
        let checks = async { tokio::join!(requirements::requirements(&self.config), self.version()) };
        let Ok((all, version)) = timeout(REPORT_TIMEOUT, checks).await else {
            let reason =
                format!("cannot check the requirements of micro-VMs: no result within {} seconds", REPORT_TIMEOUT.as_secs());
            return report(String::new(), Some(reason));
        };
        let missing = requirements::missing(&all);
        let note = if missing.is_empty() { String::new() } else { format!("; {missing}") };
        report(format!("{version}{note}"), requirements::blocking_problem(&all))
    }

    /// Returns an empty string if the program is missing or does not print its version.
    async fn version(&self) -> String {
        let Some(program) = self.config.program() else { return String::new() };
        self.program(&program).await.map_or_default(|found| found.version)
    }

    /// Returns whether the VMM can keep running after its guest is powered off.
    pub(crate) async fn supports_no_shutdown(&self, program: &Path) -> bool {
        self.program(program).await.is_ok_and(|found| found.supports_no_shutdown)
    }

    async fn program(&self, program: &Path) -> Result<ProgramInfo, String> {
        let changed = std::fs::metadata(program).and_then(|found| found.modified()).ok();
        let cache_key = (program.to_owned(), changed);
        if let Some(found) = self.cached(&cache_key) {
            return Ok(found);
        }
        let version = run_program(program, "--version").await?;
        let version = version
            .lines()
            .next()
            .unwrap_or_default()
            .split_whitespace()
            .last()
            .unwrap_or_default()
            .trim_start_matches('v')
            .to_owned();
        let stays = run_program(program, "--help").await?.contains("--no-shutdown");
        let found = ProgramInfo { version, supports_no_shutdown: stays };
        *ring_support::lock(&self.cache) = Some((cache_key, found.clone()));
        Ok(found)
    }

    fn cached(&self, cache_key: &FileVersion) -> Option<ProgramInfo> {
        let known = ring_support::lock(&self.cache);
        known.as_ref().filter(|(of, _)| of == cache_key).map(|(_, found)| found.clone())
    }
}

async fn run_program(program: &Path, argument: &str) -> Result<String, String> {
    let mut command = Command::new(program);
    command.arg(argument).env_clear().stdin(std::process::Stdio::null()).kill_on_drop(true);
    let name = program.display();
    match timeout(PROGRAM_TIMEOUT, command.output()).await {
        Ok(Ok(output)) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(Ok(output)) => {
            Err(format!("'{name} {argument}' failed with {}; check that this program is Cloud Hypervisor", output.status))
        }
        Ok(Err(error)) => Err(format!("cannot execute '{name}': {error}")),
        Err(_) => Err(format!("'{name} {argument}' did not exit within {} seconds", PROGRAM_TIMEOUT.as_secs())),
    }
}

pub(crate) fn no_program(config: &VmConfig) -> String {
    let key = "server.runtime.cloud_hypervisor.binary_path";
    format!(
        "Cloud Hypervisor: '{}' not found or not executable; install cloud-hypervisor, or set {key} to its path",
        config.binary.display()
    )
}
