//! Manages the slots of labs. The number of a slot determines its addresses, namespaces, control group and directory.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use rustix::fs::{FlockOperation, flock};

use crate::{cleanup, command, flags, report};

/// The highest number of labs on one machine.
const SLOTS: u8 = 250;

/// The directory of named network namespaces, see ip-netns(8).
const NAMESPACES: &str = "/var/run/netns";

/// Returns the directory of all labs. Its path is short, because paths of unix sockets have at most 107 bytes.
pub(super) fn root() -> PathBuf {
    PathBuf::from("/tmp/ring-lab")
}

/// A slot with a file lock. The kernel releases the lock when this process ends.
#[derive(Debug)]
pub(super) struct Slot {
    number: u8,
    lock: File,
    dir: PathBuf,
    cgroup: String,
}

impl Slot {
    /// Locks the first free slot, after the cleanup of abandoned labs.
    pub(super) fn claim(name: &str) -> Result<Self> {
        fs::create_dir_all(root())?;
        let mut claimed = None;
        for number in 1..=SLOTS {
            let known = lock_path(number).exists();
            if claimed.is_some() && !known {
                continue;
            }
            let Some(slot) = Self::try_lock(number)? else { continue };
            if slot.is_dirty()?
                && let Err(error) = slot.clean()
            {
                // The lock file keeps its content, so the next lab repeats the cleanup.
                report::line(&format!("cannot remove the abandoned lab in slot {number}: {error:#}"));
                continue;
            }
            if claimed.is_none() {
                claimed = Some(slot);
            }
        }
        let Some(mut slot) = claimed else { bail!("all {SLOTS} lab slots are in use") };
        writeln!(slot.lock, "{name} of process {}", std::process::id())?;
        fs::create_dir_all(&slot.dir)?;
        Ok(slot)
    }

    /// Returns `None` if another process uses the slot.
    fn try_lock(number: u8) -> Result<Option<Self>> {
        let lock = OpenOptions::new().create(true).append(true).open(lock_path(number))?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
            return Ok(None);
        }
        let dir = root().join(number.to_string());
        Ok(Some(Self { number, lock, dir, cgroup: format!("ring-lab-{number}") }))
    }

    /// Returns true if the last user did not clean up. The lock file is then not empty.
    fn is_dirty(&self) -> Result<bool> {
        Ok(self.lock.metadata()?.len() > 0)
    }

    /// Returns the directory of the lab.
    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the control group above all containers of the lab.
    pub(super) fn cgroup(&self) -> &str {
        &self.cgroup
    }

    /// Returns the name of the namespace of a host or of the switch.
    pub(super) fn namespace(&self, host: &str) -> String {
        format!("{}{host}", self.prefix())
    }

    /// Returns the name of the interface on this machine.
    pub(super) fn uplink(&self) -> String {
        format!("{}up", self.prefix())
    }

    pub(super) fn namespace_file(host_namespace: &str) -> PathBuf {
        Path::new(NAMESPACES).join(host_namespace)
    }

    /// Returns an address of the lab by its number.
    pub(super) fn ip(&self, index: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 213, self.number, index)
    }

    /// Returns the address of this machine.
    pub(super) fn own_ip(&self) -> Ipv4Addr {
        self.ip(254)
    }

    fn prefix(&self) -> String {
        format!("rl{}-", self.number)
    }

    /// Ends all processes of the lab and removes its namespaces, mounts, control groups and files.
    pub(super) fn clean(&self) -> Result<()> {
        let namespaces = self.namespaces();
        let networks: Vec<_> = namespaces.iter().filter_map(|name| cleanup::namespace_id(&Self::namespace_file(name))).collect();
        cleanup::kill_all(|pid| cleanup::in_networks(pid, &networks) || cleanup::in_cgroup(pid, &self.cgroup))?;
        // Network processes and Podman have ended with their hosts. Their control groups are outside the group of the lab.
        for host in fs::read_dir(&self.dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
            for group in super::podman::cgroups(&host).into_iter().chain(flags::network_cgroup(&host.join("data"))) {
                cleanup::kill_all(|pid| cleanup::in_cgroup(pid, &group))?;
                cleanup::remove_cgroup(&group)?;
            }
        }
        cleanup::unmount_below(&self.dir)?;
        self.remove_network(&namespaces)?;
        cleanup::remove_cgroup(&self.cgroup)?;
        match fs::remove_dir_all(&self.dir) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        Ok(self.lock.set_len(0)?)
    }

    fn namespaces(&self) -> Vec<String> {
        let prefix = self.prefix();
        let Ok(entries) = fs::read_dir(NAMESPACES) else { return Vec::new() };
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
        names.filter(|name| name.starts_with(&prefix)).collect()
    }

    /// The uplink must be deleted first. The kernel removes namespaces later, and the name of the uplink would stay in use.
    fn remove_network(&self, namespaces: &[String]) -> Result<()> {
        let uplink = self.uplink();
        if Path::new("/sys/class/net").join(&uplink).exists() {
            command::run(command::command("ip", ["link", "delete", &uplink]))?.ok()?;
        }
        for namespace in namespaces {
            command::run(command::command("ip", ["netns", "delete", namespace]))?.ok()?;
        }
        Ok(())
    }
}

fn lock_path(number: u8) -> PathBuf {
    root().join(format!("{number}.lock"))
}
