//! The requirements of tests. Each check tries the operation, because root in a container lacks many rights of root.

use std::fs::File;
use std::io;
use std::process::Command;

use rustix::fs::{XattrFlags, fsetxattr};

#[derive(Clone, Copy, Debug)]
pub enum Need<'a> {
    /// A name in `PATH`, or an absolute path.
    Program(&'a str),
    /// A path that the test opens for reading and writing.
    Device(&'a str),
    /// Mounts in new namespaces for mounts and processes.
    Mounts,
    /// Network namespaces with veth interfaces.
    Networks,
    /// TUN and TAP interfaces in such a namespace.
    Taps,
    Nftables,
    Iptables,
    /// New control groups.
    Cgroups,
    /// A busybox that runs in an otherwise empty root.
    StaticBusybox,
    /// Files of any user and group.
    Owners,
    /// Device files, and extended attributes of the class `trusted`.
    SpecialFiles,
}

/// The needs of a separate Docker daemon with the test image.
pub const DOCKER: &[Need<'static>] = &[
    Need::Program("dockerd"),
    Need::Program("containerd"),
    Need::Program("runc"),
    Need::Program("docker"),
    Need::Mounts,
    Need::Networks,
    Need::Iptables,
    Need::Cgroups,
    Need::StaticBusybox,
];

const NEW_CGROUP: &str = "cd /sys/fs/cgroup; [ -e cgroup.procs ] || cd memory; mkdir ring-guard-$$; rmdir ring-guard-$$";

impl Need<'_> {
    /// The error names the operation and the cause.
    pub(crate) fn attempt(self) -> Result<(), String> {
        let (operation, result) = match self {
            Self::Program(name) => return find_program(name),
            Self::Device(path) => (&*format!("open {path}"), File::options().read(true).write(true).open(path).map(drop)),
            Self::Mounts => ("mount a file system", shell("unshare --pid --fork --mount-proc mount -t tmpfs tmpfs .")),
            Self::Networks => ("create a network", shell("unshare --net ip link add one type veth peer name two")),
            Self::Taps => ("create a tap", shell("unshare --net ip tuntap add one mode tap")),
            Self::Nftables => ("use nftables", shell("unshare --net nft add table ip one")),
            Self::Iptables => ("use iptables", shell("unshare --net iptables -w -t nat -N one")),
            Self::Cgroups => ("create a control group", shell(NEW_CGROUP)),
            Self::StaticBusybox => ("run busybox-static in a new root", shell("cp /bin/busybox .; chroot . /busybox true")),
            Self::Owners => ("change the owner of a file", shell("touch file; chown 3000000:70 file; chmod 6755 file")),
            Self::SpecialFiles => ("create special files", shell("mknod device b 240 1").and_then(|()| trusted_attribute())),
        };
        result.map_err(|error| format!("cannot {operation}: {error}"))
    }
}

fn find_program(name: &str) -> Result<(), String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_found = std::env::split_paths(&path).any(|dir| dir.join(name).is_file());
    is_found.then_some(()).ok_or_else(|| format!("`{name}` is missing (scripts/setup --tests installs it)"))
}

/// Runs a script in an empty folder.
fn shell(script: &str) -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let output = Command::new("sh").args(["-ec", script]).current_dir(&dir).output()?;
    let cause = String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(()) } else { Err(io::Error::other(cause.lines().next().unwrap_or(script))) }
}

fn trusted_attribute() -> io::Result<()> {
    Ok(fsetxattr(tempfile::tempfile()?, "trusted.guard", b"1", XattrFlags::empty())?)
}
