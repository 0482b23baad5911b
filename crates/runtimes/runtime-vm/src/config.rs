//! Configuration of the micro-VM runtime.

pub(crate) mod settings;

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use ring_host_network::program::{find_program, is_program};
use ring_types::Memory;

use crate::image::ImagesConfig;
use crate::net::NetworkConfig;
use crate::storage::shares::SharesConfig;

/// Default name of the program. The runtime searches it in `$PATH`.
pub const BINARY: &str = "cloud-hypervisor";

/// Default memory of a micro-VM.
pub const DEFAULT_MEMORY: Memory = Memory(512 << 20);

/// Default number of virtual processors of a micro-VM.
pub const DEFAULT_CPUS: u32 = 1;

/// Minimum memory of a micro-VM. No kernel boots with less.
pub const MIN_MEMORY: Memory = Memory(64 << 20);

/// Maximum length of the path of a Unix socket, without the final zero byte.
const MAX_SOCKET_PATH: usize = 107;

/// The longest path of a socket below the socket directory.
const LONGEST_SOCKET: &str = "/00000000-0000-0000-0000-000000000000/vsock_65535";

/// Maximum length of the path of the socket directory.
pub(crate) const MAX_SOCKET_DIR: usize = MAX_SOCKET_PATH - LONGEST_SOCKET.len();

/// Configuration of the runtime from the section `[server.runtime.cloud_hypervisor]` and the data directory.
#[derive(Clone, Debug)]
pub struct VmConfig {
    /// Path of `cloud-hypervisor`, or a name to search in `$PATH`. Key `binary_path`.
    pub binary: PathBuf,
    /// Firmware that boots disk images. None boots them with the kernel. Key `firmware_path`.
    pub firmware: Option<PathBuf>,
    /// Kernel for OCI images, and for disk images without firmware. None uses an installed one for OCI images. Key `kernel_path`.
    pub kernel: Option<PathBuf>,
    /// The directory that contains `boot` and `lib/modules`.
    pub system_root: PathBuf,
    /// Directory for the sockets of all instances. Its path has at most 58 bytes. Key `socket_dir`.
    pub socket_dir: PathBuf,
    /// Directory for instances, images and volumes. Nothing else may use it. The runtime creates it if it is missing.
    pub data_dir: PathBuf,
    /// Filter for system calls of the VMM. Key `seccomp`.
    pub seccomp: Seccomp,
    pub host: HostResources,
    /// Network of the guests. None disables the network and published ports.
    pub network: Option<NetworkConfig>,
    /// Configuration of volumes and bind mounts.
    pub shares: SharesConfig,
    /// Additional kernel parameters for direct boot.
    pub cmdline: String,
    /// Configuration of OCI images and their root file systems.
    pub images: ImagesConfig,
    /// The modules of `kernel` that the init loads first, in any order. Empty uses those of an installed kernel.
    pub modules: Vec<PathBuf>,
    /// Directory in memory for the configuration disks of disk images. None uses the default.
    pub config_disk_dir: Option<PathBuf>,
    /// KVM device of the kernel.
    pub kvm: PathBuf,
    /// Program and first arguments of a log trimmer, which calls [`crate::log_trimmer_main`]. If empty, no trimmer runs, and the
    /// console output of a guest is unlimited while no agent reads it.
    pub log_trimmer_command: Vec<OsString>,
    /// Time limits for operations of the VMM and the guest.
    pub timeouts: Timeouts,
}

/// Time limits for operations of the VMM and the guest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Limit for all requests to the VMM except a boot.
    pub call: Duration,
    /// Limit for a boot. The VMM allocates memory and connects to all helpers.
    pub boot: Duration,
    /// Limit from the boot until the guest has started its workload.
    pub guest: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self { call: Duration::from_secs(10), boot: Duration::from_secs(30), guest: Duration::from_mins(2) }
    }
}

/// Reaction of the VMM to a forbidden system call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Seccomp {
    /// The VMM ends (`true`, the default).
    #[default]
    On,
    /// The VMM executes the call (`false`).
    Off,
    /// The VMM executes the call, and the kernel writes it to the audit log (`log`).
    Log,
}

/// Resources of the host for micro-VMs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostResources {
    /// Number of processors.
    pub cpus: u32,
    /// Memory in bytes.
    pub memory: Memory,
}

/// Invalid value for `seccomp`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not one of true, false, log")]
pub struct SeccompError(String);

impl VmConfig {
    /// Returns the default configuration with all directories below `data_dir`.
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        let data_dir = data_dir.into();
        Self {
            binary: PathBuf::from(BINARY),
            firmware: None,
            kernel: None,
            system_root: PathBuf::from("/"),
            socket_dir: data_dir.join("sockets"),
            seccomp: Seccomp::default(),
            host: HostResources::detect(),
            network: Some(NetworkConfig::new(data_dir.join("network"))),
            shares: SharesConfig::new(data_dir.join("volumes")),
            cmdline: String::new(),
            images: ImagesConfig::new(data_dir.join("images")),
            modules: Vec::new(),
            config_disk_dir: None,
            kvm: PathBuf::from("/dev/kvm"),
            log_trimmer_command: Vec::new(),
            data_dir,
            timeouts: Timeouts::default(),
        }
    }

    /// Returns whether the VMM program exists on this host.
    pub fn has_program(&self) -> bool {
        self.program().is_some()
    }

    /// Returns the directory of the instances.
    pub(crate) fn instances(&self) -> PathBuf {
        self.data_dir.join("instances")
    }

    pub(crate) fn boot_dir(&self) -> PathBuf {
        self.data_dir.join("boot")
    }

    /// Returns the path of the VMM program, or None if it is missing.
    pub(crate) fn program(&self) -> Option<PathBuf> {
        match self.binary.to_str() {
            Some(name) if self.binary.components().count() == 1 => find_program(name),
            _ => Some(self.binary.clone()).filter(|path| is_program(path)),
        }
    }
}

/// Returns whether the paths of sockets in this directory are short enough for a socket address.
pub(crate) fn sockets_fit(dir: &Path) -> bool {
    dir.as_os_str().len() <= MAX_SOCKET_DIR
}

impl HostResources {
    /// Reads the resources of this host. Unreadable values count as 0 bytes or 1 processor.
    pub fn detect() -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, |count| u32::try_from(count.get()).unwrap_or(u32::MAX));
        let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
        let kib = total.and_then(|rest| rest.trim().strip_suffix("kB")?.trim().parse::<u64>().ok());
        Self { cpus, memory: Memory(kib.unwrap_or_default() * 1024) }
    }
}

impl FromStr for Seccomp {
    type Err = SeccompError;

    fn from_str(text: &str) -> Result<Self, SeccompError> {
        match text {
            "true" => Ok(Self::On),
            "false" => Ok(Self::Off),
            "log" => Ok(Self::Log),
            other => Err(SeccompError(other.to_owned())),
        }
    }
}

impl fmt::Display for Seccomp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::On => "true",
            Self::Off => "false",
            Self::Log => "log",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seccomp_is_written_as_it_is_read() {
        for text in ["true", "false", "log"] {
            assert_eq!(text.parse::<Seccomp>().unwrap().to_string(), text);
        }
        let refused = "yes".parse::<Seccomp>().unwrap_err().to_string();
        assert!(refused.contains("'yes'") && refused.contains("true, false, log"), "{refused}");
    }

    #[test]
    fn an_overlong_socket_directory_is_detected() {
        assert_eq!(MAX_SOCKET_DIR, 58);
        assert!(sockets_fit(Path::new(&"/".repeat(58))));
        assert!(!sockets_fit(Path::new(&"/".repeat(59))));
    }

    #[test]
    fn a_program_is_found_by_name_and_by_path() {
        let of = |binary: &str| VmConfig { binary: PathBuf::from(binary), ..VmConfig::new("/data") }.program();
        assert!(of("sh").is_some_and(|path| path.is_absolute()));
        assert_eq!(of("no-such-program"), None);
        assert_eq!(of("/etc/passwd"), None, "the file is not executable");
    }

    #[test]
    fn host_capacity_is_detected() {
        let host = HostResources::detect();
        assert!(host.cpus > 0 && host.memory.0 > 0);
    }
}
