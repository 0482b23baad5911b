//! Checks the requirements of micro-VMs on a host, and describes how to install missing ones.

mod directories;
mod kernel;

use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use ring_host_network::program::{find_program, is_program};
use ring_host_network::{forwarding, iptables, nft};
use tokio::process::Command;
use tokio::time::timeout;

use crate::config::VmConfig;
use crate::storage::shares::{self, SharesConfig};

/// Longest wait for a program to print its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(3);

/// Effect of a missing requirement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// No micro-VM can run.
    Required,
    /// Some micro-VMs cannot run, see [`Requirement::effect`].
    Optional,
}

/// Result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    /// Short name for a table column, such as `/dev/kvm`.
    pub name: &'static str,
    /// The result, such as a version, or the problem.
    pub found: Result<String, String>,
    /// Effect if it is missing.
    pub severity: Severity,
    /// Description of the effect.
    pub effect: &'static str,
    /// Installation on Debian, in one line.
    pub solution: String,
    /// The configuration names this requirement. So it is an error if it is missing, even if only some micro-VMs need it.
    pub configured: bool,
}

impl Requirement {
    fn new(name: &'static str, found: Result<String, String>, severity: Severity, without: &'static str, remedy: &str) -> Self {
        Self { name, found, severity, effect: without, solution: remedy.to_owned(), configured: false }
    }

    fn configured(self, configured: bool) -> Self {
        Self { configured, ..self }
    }

    /// Returns the problem, its effect and the solution. None if there is no problem.
    pub fn explanation(&self) -> Option<String> {
        let wrong = self.found.as_ref().err()?;
        Some(format!("{wrong}; without it, {}; {}", self.effect, self.solution))
    }

    /// Returns [`Self::explanation`] with the name in front.
    pub fn problem(&self) -> Option<String> {
        self.explanation().map(|lack| format!("{}: {lack}", self.name))
    }
}

/// Checks all requirements in the order in which users should solve them. Takes at most a few seconds, and changes nothing.
pub async fn requirements(config: &VmConfig) -> Vec<Requirement> {
    let checks = async { tokio::join!(vmm(&config.binary), virtiofsd(&config.shares), directories::directories(config)) };
    let (binary, virtiofsd, places) = checks.await;
    let mut all = vec![binary, kvm(&config.kvm), kernel::capabilities(config.network.is_some())];
    if config.network.is_some() {
        all.extend([tun(), packet_filter(), forwarding()]);
    }
    all.push(places);
    all.push(kernel::kernel(config));
    all.extend(kernel::modules(config));
    all.extend([kernel::firmware(config), virtiofsd, mke2fs()]);
    all
}

/// Returns the first problem that prevents all micro-VMs.
pub fn blocking_problem(all: &[Requirement]) -> Option<String> {
    let broken = |one: &&Requirement| one.severity == Severity::Required && one.found.is_err();
    all.iter().find(broken).and_then(Requirement::problem)
}

/// Lists missing optional requirements, such as `no virtiofsd, no firmware`. Empty if nothing is missing.
pub fn missing(all: &[Requirement]) -> String {
    let broken = all.iter().filter(|one| one.severity == Severity::Optional && one.found.is_err());
    broken.map(|one| format!("no {}", one.name)).collect::<Vec<_>>().join(", ")
}

async fn vmm(binary: &Path) -> Requirement {
    let name = binary.to_string_lossy();
    let path = if binary.components().count() > 1 { Some(binary.to_owned()) } else { find_program(&name) };
    let found = match path.filter(|path| is_program(path)) {
        None if binary.is_absolute() => Err(format!("program '{name}' not found or not executable")),
        None => Err(format!("'{name}' not found in $PATH")),
        Some(path) => match first_line(&path, "--version").await {
            Err(reason) => Err(reason),
            Ok(text) => match vmm_version(&text) {
                None => Err(format!("'{}' is not Cloud Hypervisor: its version is '{text}'", path.display())),
                Some(version) => Ok(version),
            },
        },
    };
    let remedy = "copy a release of Cloud Hypervisor to /usr/local/bin, or set \
                  server.runtime.cloud_hypervisor.binary_path";
    Requirement::new("cloud-hypervisor", found, Severity::Required, "micro-VMs cannot run", remedy)
}

/// Parses versions such as `cloud-hypervisor v53.0` and `cloud-hypervisor v53.0-12-gabc`.
fn vmm_version(text: &str) -> Option<String> {
    let version = text.strip_prefix("cloud-hypervisor ")?.trim();
    let numbers = version.strip_prefix('v').unwrap_or(version);
    numbers.starts_with(|c: char| c.is_ascii_digit()).then(|| numbers.to_owned())
}

fn kvm(device: &Path) -> Requirement {
    let found = check_device(device).map(|()| "usable".to_owned());
    let remedy = match std::fs::OpenOptions::new().read(true).write(true).open(device) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => "run the agent as root, or as a member of the group kvm",
        _ => {
            "enable virtualization in the firmware of the host (or nested virtualization if the host is a VM), and load \
             kvm_intel or kvm_amd"
        }
    };
    Requirement::new("/dev/kvm", found, Severity::Required, "micro-VMs cannot run", remedy)
}

fn tun() -> Requirement {
    let found = check_device(Path::new("/dev/net/tun")).map(|()| "usable".to_owned());
    let remedy = "modprobe tun, and run the agent as root";
    Requirement::new("/dev/net/tun", found, Severity::Required, "micro-VMs have no network", remedy)
}

fn check_device(path: &Path) -> Result<(), String> {
    let opened = std::fs::OpenOptions::new().read(true).write(true).open(path);
    opened.map(drop).map_err(|error| match error.kind() {
        ErrorKind::NotFound => "the device is missing".to_owned(),
        ErrorKind::PermissionDenied => format!("{} has no permission to open it", current_user()),
        _ => error.to_string(),
    })
}

/// Returns the user whose permissions were checked.
fn current_user() -> String {
    match rustix::process::geteuid() {
        user if user.is_root() => "root".to_owned(),
        user => format!("user {}", user.as_raw()),
    }
}

fn packet_filter() -> Requirement {
    let found = iptables::path().or_else(nft::path).map(|path| path.display().to_string());
    let found = found.ok_or_else(|| "neither iptables nor nft found".to_owned());
    Requirement::new("packet filter", found, Severity::Required, "micro-VMs have no network", "apt install nftables")
}

/// The first micro-VM enables forwarding. So it is only missing if the agent cannot enable it.
fn forwarding() -> Requirement {
    let found = match forwarding::is_enabled() {
        Ok(true) => Ok("on".to_owned()),
        Ok(false) => match forwarding::check_writable() {
            Ok(()) => Ok("off; the first micro-VM enables it".to_owned()),
            Err(error) => Err(format!("IP forwarding is disabled, and {} cannot enable it: {error}", current_user())),
        },
        Err(error) => Err(error.to_string()),
    };
    Requirement::new("ip_forward", found, Severity::Required, "micro-VMs have no network", "sysctl -w net.ipv4.ip_forward=1")
}

async fn virtiofsd(config: &SharesConfig) -> Requirement {
    let found = match shares::locate_virtiofsd(config) {
        Ok(path) => config.versions.get(&path).await.map(|version| format!("{version}, {}", path.display())),
        Err(reason) => Err(reason),
    };
    let without = "micro-VMs have no volumes or bind mounts, and a restart loses the files in a VOLUME of an image";
    Requirement::new("virtiofsd", found, Severity::Optional, without, shares::INSTALL).configured(config.program.is_some())
}

fn mke2fs() -> Requirement {
    let found = find_program("mke2fs").map(|path| path.display().to_string()).ok_or_else(|| "mke2fs not found".to_owned());
    Requirement::new("mke2fs", found, Severity::Optional, "OCI images cannot be used", "apt install e2fsprogs")
}

/// Returns the first line of the output of a program.
async fn first_line(program: &Path, argument: &str) -> Result<String, String> {
    let mut command = Command::new(program);
    let output_future = command.arg(argument).env_clear().stdin(Stdio::null()).kill_on_drop(true).output();
    let display_path = program.display();
    match timeout(VERSION_TIMEOUT, output_future).await {
        Err(_) => Err(format!("no reply from '{display_path}'")),
        Ok(Err(error)) => Err(format!("cannot execute '{display_path}': {error}")),
        Ok(Ok(output)) => Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().trim().to_owned()),
    }
}

#[cfg(test)]
mod tests;
