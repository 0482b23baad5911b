//! Simulates a guest with a process.

use std::os::unix::net::UnixListener;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;

use crate::Result;
use crate::options::Options;

/// Exit code of a disk image that simulates a reset.
const RESET: i32 = 100;

/// Exit code of a disk image that simulates a kernel panic.
const PANIC: i32 = 101;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuestEnd {
    Off,
    Reset,
    Panic,
}

/// A simulated guest. It ends when it is dropped or when the VMM is killed.
pub(crate) struct Guest {
    /// None if a test acts as the guest.
    process: Option<Child>,
    image: bool,
    vsock: Option<(UnixListener, PathBuf)>,
}

impl Guest {
    pub(crate) fn start(options: &Options, config: &Value) -> Result<Self> {
        check(config)?;
        let Some(vsock) = config["vsock"]["socket"].as_str() else {
            let disk = config["disks"][0]["path"].as_str().ok_or("the configuration has no disk")?;
            let mut command = child_command();
            command.args(["sh", disk]);
            return Ok(Self { process: Some(run(command)?), image: false, vsock: None });
        };
        // Like the real VMM, the boot fails if the socket exists.
        let listener = UnixListener::bind(vsock)?;
        let process = options.root.as_ref().map(|root| {
            let mut command = child_command();
            command.args(["unshare", "--mount", "--pid", "--fork", "--kill-child", "--uts", "--ipc", "--net"]);
            command.arg(env!("RING_GUEST_INIT")).arg("--test-socket").arg(format!("{vsock}_1024"));
            command.arg("--test-root").arg(root);
            for share in config["fs"].as_array().into_iter().flatten() {
                let tag = share["tag"].as_str().unwrap_or_default();
                let served = format!("{}.dir", share["socket"].as_str().unwrap_or_default());
                let dir = std::fs::read_to_string(&served).unwrap_or_default();
                command.arg("--test-share").arg(format!("{tag}={dir}"));
            }
            run(command)
        });
        Ok(Self { process: process.transpose()?, image: true, vsock: Some((listener, vsock.into())) })
    }

    /// Returns None while the guest is running.
    pub(crate) fn ended(&mut self) -> Result<Option<GuestEnd>> {
        let Some(process) = &mut self.process else { return Ok(None) };
        let Some(status) = process.try_wait()? else { return Ok(None) };
        Ok(Some(match (self.image, status.code()) {
            // If the init exits with an error, the kernel panics.
            (true, Some(0)) => GuestEnd::Off,
            (true, _) => GuestEnd::Panic,
            (false, Some(RESET)) => GuestEnd::Reset,
            (false, Some(PANIC)) => GuestEnd::Panic,
            (false, _) if status.signal() == Some(9) => GuestEnd::Panic,
            (false, _) => GuestEnd::Off,
        }))
    }

    /// Presses the power button.
    pub(crate) fn press_power_button(&self) -> Result<()> {
        let pid = self.process.as_ref().map(Pid::from_child).ok_or("the guest has no power button")?;
        Ok(kill_process(pid, Signal::TERM)?)
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = kill_process_group(Pid::from_child(process), Signal::KILL);
            let _ = process.wait();
        }
        if let Some((_, path)) = &self.vsock {
            let _ = std::fs::remove_file(path);
        }
    }
}

/// Creates a command that is killed when this process ends.
fn child_command() -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]);
    command
}

fn run(mut command: Command) -> Result<Child> {
    command.env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    Ok(command.stdin(Stdio::null()).process_group(0).spawn()?)
}

/// Rejects configurations that the real VMM rejects or cannot run.
fn check(config: &Value) -> Result<()> {
    let payload = &config["payload"];
    if payload["kernel"].is_null() && payload["firmware"].is_null() {
        return Err("no payload".into());
    }
    for disk in config["disks"].as_array().into_iter().flatten() {
        if disk["image_type"] != "Raw" {
            return Err("the image type of a disk is missing".into());
        }
        std::fs::metadata(disk["path"].as_str().unwrap_or_default())?;
    }
    for share in config["fs"].as_array().into_iter().flatten() {
        if ["tag", "socket", "num_queues", "queue_size"].iter().any(|field| share[field].is_null()) {
            return Err("a field of fs is missing".into());
        }
        if config["memory"]["shared"] != true {
            return Err("virtiofs needs shared memory".into());
        }
    }
    if config["cpus"]["boot_vcpus"].as_u64().unwrap_or_default() == 0
        || config["memory"]["size"].as_u64().unwrap_or_default() == 0
    {
        return Err("no processors or no memory".into());
    }
    Ok(())
}
