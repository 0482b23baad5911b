//! A whole Debian server with systemd, Docker and sshd on the network of a lab.
//!
//! A container boots in seconds, and has its own user namespace. It has no resource limits if this machine uses cgroup v1, and its
//! power cut loses no writes. An emulated machine has its own kernel, and is much slower.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use ring_guard::Need;

use super::slot::Slot;
use super::{Lab, SmallDisk};
use crate::command::{Outcome, command, run, run_within};
use crate::place::Place;
use crate::{Process, cleanup, wait};

const SCRIPT: &str = include_str!("server.sh");
/// The limit for a boot or a command. An emulated machine on a busy host needs minutes.
pub const SERVER_TIME: Duration = Duration::from_mins(10);
/// The number of the first address. The hosts of a lab have lower ones.
const FIRST_ADDRESS: u8 = 100;

/// The kind of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerKind {
    Container,
    /// An emulated machine with this number of MiB.
    Machine(u32),
    /// Such a machine with `/dev/kvm`. Its clock is real, so it can be in a cluster with other servers.
    Hypervisor(u32),
}

/// A server. It ends with its lab.
#[derive(Debug)]
pub struct Server {
    name: String,
    ip: Ipv4Addr,
    dir: PathBuf,
    switch: Place,
    /// The variables of the script.
    settings: Vec<(&'static str, String)>,
    cgroup: String,
    running: Mutex<Option<Process>>,
}

/// The root file system of servers. None if this machine cannot run them, which the output of the test then says.
pub fn server_image(kind: ServerKind) -> Option<PathBuf> {
    server_image_with(kind, "")
}

/// Like [`server_image`], with further Debian packages, separated by commas.
pub fn server_image_with(kind: ServerKind, packages: &str) -> Option<PathBuf> {
    let program = if kind == ServerKind::Container { "systemd-nspawn" } else { "qemu-system-x86_64" };
    if !ring_guard::has(&[Need::Mounts, Need::Networks, Need::Cgroups, Need::Program(program), Need::Program("ssh")]) {
        return None;
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../scripts/lib/install-server");
    let built = run_within(command(&script.display().to_string(), [packages]), SERVER_TIME).and_then(Outcome::ok);
    built.map(PathBuf::from).map_err(|error| ring_guard::skip(format!("no image for servers: {error:#}"))).ok()
}

impl Lab {
    /// Starts the servers with these numbers at the same time. Docker gets the images in the archives.
    pub fn start_servers(
        &self,
        numbers: std::ops::RangeInclusive<u8>,
        (kind, image): (ServerKind, &Path),
        archives: &[PathBuf],
        files: &[&Path],
    ) -> Result<Vec<Server>> {
        let images = self.dir().join(format!("for-{}/images", numbers.start()));
        fs::create_dir_all(&images)?;
        for (number, archive) in archives.iter().enumerate() {
            std::os::unix::fs::symlink(archive, images.join(number.to_string()))?;
        }
        let files = [files, &[&images]].concat();
        let start = |number| {
            let server = self.start_server(number, kind, image, &files)?;
            server.ok("find images -type f | xargs -r -n 1 docker load --quiet --input").map(|_| server)
        };
        std::thread::scope(|scope| {
            let starting: Vec<_> = numbers.map(|number| scope.spawn(move || start(number))).collect();
            starting.into_iter().map(|one| one.join().map_err(|_| anyhow!("the start of a server has panicked"))?).collect()
        })
    }

    /// Creates and boots a server. `number` distinguishes the servers of a lab, and `files` are copied to `/root`.
    fn start_server(&self, number: u8, kind: ServerKind, image: &Path, files: &[&Path]) -> Result<Server> {
        let (name, ip) = (format!("s{number}"), self.slot.ip(FIRST_ADDRESS + number));
        let (dir, cgroup) = (self.dir().join(&name), format!("{}/{name}", self.slot.cgroup()));
        fs::create_dir_all(&dir)?;
        let memory = if let ServerKind::Machine(memory) | ServerKind::Hypervisor(memory) = kind {
            memory.to_string()
        } else {
            String::new()
        };
        let (image, gateway) = (image.display().to_string(), self.own_ip().to_string());
        let settings = vec![
            ("name", name.clone()),
            ("ip", ip.to_string()),
            ("gateway", gateway),
            ("image", image),
            ("memory", memory),
            ("nested", matches!(kind, ServerKind::Hypervisor(_)).to_string()),
            ("cgroup", cgroup.clone()),
        ];
        let switch = Place::Network(Slot::namespace_file(&self.slot.namespace(super::network::SWITCH)));
        let server = Server { name, ip, dir, switch, settings, cgroup, running: Mutex::default() };
        let mut create = server.script("create");
        create.args(files);
        run_within(create, SERVER_TIME)?.ok()?;
        server.boot()?;
        Ok(server)
    }
}

impl Server {
    /// The host name.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn ip(&self) -> Ipv4Addr {
        self.ip
    }

    /// The private key with which root logs in.
    pub fn key_file(&self) -> PathBuf {
        self.dir.join("key")
    }

    /// The place on this machine of a relative path of a container.
    pub fn path(&self, path: &str) -> PathBuf {
        self.dir.join("root").join(path)
    }

    /// Boots a container again, with an empty disk in place of a folder.
    pub fn small_disk(&self, folder: &str, bytes: u64) -> Result<SmallDisk> {
        self.cut_power()?;
        let disk = SmallDisk::mount(self.path(folder), bytes)?;
        self.boot().map(|()| disk)
    }

    /// Lets the server resolve names with the name server at this address.
    pub fn use_name_server(&self, address: Ipv4Addr) -> Result<()> {
        self.ok(&format!("echo DNS={address} >>/etc/systemd/resolved.conf && systemctl restart systemd-resolved")).map(drop)
    }

    fn script(&self, action: &str) -> Command {
        let mut script = self.switch.command("unshare");
        script.args(["--mount", "bash", "-euc", SCRIPT, "server", action]).envs(self.settings.clone()).current_dir(&self.dir);
        script
    }

    /// Switches the server on, and waits for the end of its boot.
    pub fn boot(&self) -> Result<()> {
        self.power_on()?;
        self.wait_booted("")
    }

    /// Begins the boot, and does not wait.
    pub fn power_on(&self) -> Result<()> {
        let process = Process::spawn(&self.name, self.script("run"), &self.dir.join("console.log"))?;
        *self.running.lock().map_err(|_| anyhow!("a test has panicked"))? = Some(process);
        Ok(())
    }

    /// Waits for the end of another boot than `earlier`.
    fn wait_booted(&self, earlier: &str) -> Result<()> {
        let booted = wait::eventually(SERVER_TIME, &format!("the boot of {}", self.name), || {
            // A service of ring that waits for its disk delays the end of the boot, but not Docker.
            let id = self.ok("systemctl --quiet is-active docker systemd-user-sessions && ! systemctl list-jobs | grep -q docker && cat /proc/sys/kernel/random/boot_id")?;
            Ok((id != earlier).then_some(()))
        });
        booted.with_context(|| self.console())
    }

    /// The last lines of the console.
    pub fn console(&self) -> String {
        self.running.lock().ok().and_then(|running| running.as_ref().map(Process::tail)).unwrap_or_default()
    }

    /// Runs `systemctl reboot`, and waits for the end of the next boot.
    pub fn reboot(&self) -> Result<()> {
        let earlier = self.ok("cat /proc/sys/kernel/random/boot_id")?;
        // The shutdown can end the connection before the command does.
        self.run("systemctl reboot")?;
        self.wait_booted(&earlier)
    }

    /// Ends all processes of the server at once.
    pub fn cut_power(&self) -> Result<()> {
        cleanup::kill_all(|pid| cleanup::in_cgroup(pid, &self.cgroup))
    }

    /// Runs a shell command as root, in a login session.
    pub fn run(&self, script: &str) -> Result<Outcome> {
        let options = "IdentitiesOnly=yes IdentityAgent=none BatchMode=yes LogLevel=error StrictHostKeyChecking=no \
                       UserKnownHostsFile=/dev/null ConnectTimeout=60 ServerAliveInterval=10 ServerAliveCountMax=12";
        let mut ssh = command("ssh", ["-n", "-F", "/dev/null", "-i"]);
        ssh.arg(self.key_file()).args(options.split(' ').flat_map(|option| ["-o", option])).arg(format!("root@{}", self.ip));
        ssh.arg(script);
        run_within(ssh, SERVER_TIME)
    }

    /// The output of a command that has to succeed.
    pub fn ok(&self, script: &str) -> Result<String> {
        self.run(script)?.ok()
    }

    /// Writes a file.
    pub fn write(&self, path: &str, text: &str) -> Result<()> {
        self.ok(&format!("mkdir -p \"$(dirname {path})\" && cat >{path} <<'END-OF-FILE'\n{text}\nEND-OF-FILE")).map(drop)
    }

    /// The network of a container in its current boot.
    pub fn place(&self) -> Result<Place> {
        let own = self.ok("readlink /proc/1/ns/net")?;
        let script = r#"for link in /proc/[0-9]*/ns/net; do [ "$(readlink "$link")" != "$1" ] || { echo "$link"; break; }; done"#;
        let found = run(command("sh", ["-c", script, "sh", &own]))?.ok()?;
        ensure!(!found.is_empty(), "{} is no container", self.name);
        Ok(Place::Network(found.into()))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let journal =
                self.run("journalctl --no-pager --quiet --output short-precise -n 60 -u 'ring-*'; journalctl -k -q -g Killed");
            crate::report::line(&format!("journal of {}:\n{}", self.name, journal.map_or_default(|done| done.stdout)));
            // A server that no longer answers has its last words only here.
            crate::report::line(&format!("console of {}:\n{}", self.name, self.console()));
        }
        // The lab ends the remaining processes after an error.
        let _ = self.cut_power();
    }
}
