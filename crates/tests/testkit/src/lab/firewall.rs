//! Runs firewalld and ufw inside the network namespace of a host. Their files and their system bus are private too.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use super::host::Host;
use crate::command::{command, run};
use crate::process::Process;
use crate::wait;
use crate::work::IN_TIME;

/// A host on which the commands of both firewalls work. Neither firewall is active at first.
#[derive(Debug)]
pub struct Firewalls {
    host: Host,
    /// Its mount namespace has the programs.
    bus: Process,
}

impl Firewalls {
    /// Returns false after a `SKIPPED:` line if the packages are missing.
    pub fn are_unpacked() -> bool {
        let found = packages().is_dir();
        if !found {
            ring_guard::skip("firewalld and ufw are missing (scripts/setup --tests unpacks them)");
        }
        found
    }

    pub fn on(host: &Host) -> Result<Self> {
        let mut sandbox = host.command("unshare", ["--mount", "sh", "-euc", include_str!("firewall.sh"), "firewall"]);
        sandbox.arg(packages()).arg(host.dir().join("firewall")).arg(bus_socket(host));
        let bus = host.spawn("dbus", sandbox)?;
        bus.wait_log("guid=", IN_TIME)?;
        Ok(Self { host: host.clone(), bus })
    }

    /// Runs a shell script on the host, and returns its output.
    pub fn shell(&self, script: &str) -> Result<String> {
        run(self.command(script))?.ok()
    }

    /// Starts firewalld with the configuration of its package, and waits until its rules are in effect.
    pub fn start_firewalld(&self) -> Result<Process> {
        let daemon = self.host.spawn("firewalld", self.command("exec firewalld --nofork --nopid --log-target console"))?;
        let is_running = || self.shell("firewall-cmd --state").map(Some);
        wait::eventually(IN_TIME, "firewalld to run", is_running).with_context(|| daemon.tail())?;
        Ok(daemon)
    }

    fn command(&self, script: &str) -> Command {
        let mut shell = command("nsenter", ["--mount", "--net", "--target", &self.bus.pid().to_string(), "sh", "-ec", script]);
        shell.env("DBUS_SYSTEM_BUS_ADDRESS", bus_address(&self.host)).env("PATH", "/usr/sbin:/usr/bin");
        shell
    }
}

/// Docker uses the firewalld on this bus, if one runs at its start. It must never find that of this machine.
pub(super) fn bus_address(host: &Host) -> String {
    format!("unix:path={}", bus_socket(host).display())
}

fn bus_socket(host: &Host) -> PathBuf {
    host.dir().join("dbus.sock")
}

fn packages() -> PathBuf {
    let home = || PathBuf::from(std::env::var_os("HOME").unwrap_or_default()).join(".cache");
    std::env::var_os("XDG_CACHE_HOME").map_or_else(home, PathBuf::from).join("ring-tests/firewalls")
}
