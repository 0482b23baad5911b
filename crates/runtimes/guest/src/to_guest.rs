//! Messages from the host to the guest.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// A message from the host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToGuest {
    /// The first message on a connection.
    Welcome(Welcome),
    /// Starts the workload. Has no effect after the first one.
    Start(Box<WorkloadSpec>),
    /// Acknowledges the output before this offset.
    OutputAck {
        /// Offset as in [`crate::ToHost::Output`].
        offset: u64,
    },
    /// Acknowledges the exit or failed start of the workload. The guest then powers off. Has no effect earlier.
    ExitAck,
    /// Sends this signal to the process of the workload, if it is running.
    Stop {
        /// Signal number.
        signal: i32,
    },
    /// Sends SIGKILL to the workload and all other processes, if the workload is running.
    Kill,
    /// Requests a [`crate::ToHost::Heartbeat`].
    Measure,
    /// Runs a command next to the workload.
    Exec {
        /// Id that no other running command has.
        id: u32,
        /// The command.
        exec: Exec,
    },
    /// Sends input to a command.
    ExecInput {
        /// Id of the command.
        id: u32,
        /// At most [`crate::MAX_CHUNK`] bytes.
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// Ends the input of a command.
    ExecClose {
        /// Id of the command.
        id: u32,
    },
    /// Changes the terminal size of a command.
    ExecResize {
        /// Id of the command.
        id: u32,
        size: TerminalSize,
    },
    /// Kills a command and its descendants. The guest replies with [`crate::ToHost::ExecExited`].
    ExecKill {
        /// Id of the command.
        id: u32,
    },
    /// Acknowledges output of a command. The guest may send this number of further bytes.
    ExecTaken {
        /// Id of the command.
        id: u32,
        /// Number of bytes.
        bytes: u32,
    },
    /// Like [`Self::Start`], for a workload with volumes. It is a separate message, because the host adopts guests with an older
    /// init, so the encoding of the others must not change.
    StartWithVolumes {
        /// Its mounts do not contain the volumes of the image.
        workload: Box<WorkloadSpec>,
        volumes: Volumes,
    },
    /// Advances a clock that is behind. The VMM stops it during a pause. An older init does not know this message.
    HostTime {
        /// Milliseconds since 1970.
        at: u64,
    },
    /// Writes the changed pages of mapped files to the host. An init that lacks [`Self::HostTime`] lacks this too.
    Flush,
}

/// The shares that get the files which the image has at their destinations. All are whole and writable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volumes {
    /// The volumes that the image declares. The guest fills a new one.
    pub of_image: Vec<Mount>,
    /// The destinations of the other volumes. The guest fills an empty one.
    pub own: Vec<String>,
}

/// Reply to [`crate::Hello`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// Protocol version of the host.
    pub version: u32,
    /// Offset of the next output. All bytes before it are stored. If the guest has removed the next bytes, it starts with its
    /// oldest byte.
    pub offset: u64,
}

/// Program of the workload and its environment. Contains secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadSpec {
    /// Program and arguments, at least one. A program without a slash is searched in the PATH of `env`.
    pub argv: Vec<String>,
    /// Names and values of all environment variables. The guest adds PATH, HOME and HOSTNAME if they are missing.
    pub env: Vec<(String, String)>,
    /// Absolute working directory. The guest creates it if it is missing. Empty means `/`.
    pub cwd: String,
    /// User as in an image: name or number, and optionally a colon and the group. Empty means root.
    pub user: String,
    /// Host name. Empty keeps the current name.
    pub hostname: String,
    /// Directories of the host. Parent destinations are mounted first.
    pub mounts: Vec<Mount>,
    /// File systems in memory.
    pub tmpfs: Vec<Tmpfs>,
    /// Configs and secrets as read-only files in memory.
    pub files: Vec<SecretFile>,
    /// Network device. None means only loopback.
    pub network: Option<Network>,
}

/// Mount of a virtiofs share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// Tag of the share.
    pub tag: String,
    /// Relative path of a directory or file in the share. Empty means the whole share.
    pub path: String,
    /// Absolute path in the guest. The guest creates it if it is missing.
    pub destination: String,
    /// The guest cannot write to the mount.
    pub read_only: bool,
}

/// A file system in memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tmpfs {
    /// Absolute path in the guest. The guest creates it if it is missing.
    pub destination: String,
    /// Limit in bytes. None means half of the memory.
    pub size: Option<u64>,
    /// Permission bits of the root directory.
    pub mode: u32,
}

/// A read-only file with a config or secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretFile {
    /// Absolute path in the guest. The guest creates missing parent directories.
    pub destination: String,
    /// Content of the file.
    #[serde(with = "serde_bytes")]
    pub content: Vec<u8>,
    /// Permission bits.
    pub mode: u32,
    /// User id of the owner.
    pub uid: u32,
    /// Group id.
    pub gid: u32,
}

/// Configuration of the network device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// Hardware address. It identifies the device.
    pub mac: [u8; 6],
    /// IP addresses of the device.
    pub addresses: Vec<Address>,
    /// Default gateways, at most one for IPv4 and one for IPv6.
    pub gateways: Vec<IpAddr>,
    /// Maximum packet size in bytes. None keeps the current value.
    pub mtu: Option<u32>,
    /// Name servers for `/etc/resolv.conf`. If empty, the file of the image stays.
    pub dns: Vec<IpAddr>,
    /// Search domains.
    pub search: Vec<String>,
    /// Additional entries for `/etc/hosts`.
    pub hosts: Vec<(IpAddr, String)>,
}

/// IP address with its prefix length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    pub address: IpAddr,
    /// Prefix length in bits.
    pub prefix: u8,
}

/// A command that runs with the user, environment, working directory and mounts of the workload.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exec {
    /// Program and arguments.
    pub argv: Vec<String>,
    /// The client sends input. Otherwise the input is empty.
    pub stdin: bool,
    /// Size of the terminal. None means no terminal.
    pub terminal: Option<TerminalSize>,
}

/// Size of a terminal, in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TerminalSize {
    /// Number of rows.
    pub rows: u16,
    /// Number of columns.
    pub columns: u16,
}

impl fmt::Debug for WorkloadSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start").field("user", &self.user).field("mounts", &self.mounts).finish_non_exhaustive()
    }
}

impl fmt::Debug for SecretFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("File").field("destination", &self.destination).finish_non_exhaustive()
    }
}

/// Shows only the program, because arguments can contain passwords.
impl fmt::Debug for Exec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exec").field("program", &self.argv.first()).finish_non_exhaustive()
    }
}
