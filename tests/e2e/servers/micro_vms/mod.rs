//! Micro-VMs with the real Cloud Hypervisor and the kernel of Debian, on emulated servers without any setting for them.

mod database;
mod release;
mod seed;

use std::path::{Path, PathBuf};
use std::process::Command;

use ring_testkit::lab::{Server, ServerKind, server_image};
use ring_testkit::{Lab, cli, postgres, report};

use super::{Servers, found, image_archives, install, join, script};

const RUNTIME: &str = "runtime: cloud-hypervisor";
const DIAGNOSIS: &str =
    "ring status; ring ps; for name in $(ring namespace list -q); do ring logs -n $name --all --tail 20; done";

/// A fast server with the control node and the client, followed by the emulated hosts.
struct Site(Servers);

fn program(name: &str, variable: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let in_path = || std::env::split_paths(&path).map(|dir| dir.join(name)).find(|file| file.exists());
    let found = std::env::var_os(variable).map(PathBuf::from).or_else(in_path);
    found.ok_or_else(|| ring_guard::skip(format!("{name} is missing; set {variable} to its path"))).ok()
}

/// QEMU 7.2 can run code that the other processor has just replaced. KVM does that when a guest ends, so the host would panic.
fn require_current_qemu() -> Option<()> {
    let output = Command::new("qemu-system-x86_64").arg("--version").output().map_or_default(|done| done.stdout);
    let major = String::from_utf8_lossy(&output).split([' ', '.']).find_map(|word| word.parse::<u32>().ok());
    (major >= Some(10))
        .then_some(())
        .ok_or_else(|| ring_guard::skip("QEMU 10 is missing; Debian 12 has it in its backports"))
        .ok()
}

impl Site {
    fn start(name: &str, hosts: u8) -> Option<Self> {
        require_current_qemu()?;
        let (vmm, virtiofsd) =
            (program("cloud-hypervisor", "RING_TEST_CLOUD_HYPERVISOR")?, program("virtiofsd", "RING_TEST_VIRTIOFSD")?);
        // One job of the seed page asks for 4 GiB.
        let kind = ServerKind::Hypervisor(6144);
        let image = server_image(ServerKind::Container).and(server_image(kind)).filter(|_| postgres::is_installed())?;
        let release = script("lib/test-release", &[&cli::binary().unwrap()]).join("release");
        let lab = Lab::builder(name).start_or_skip()?;
        let mut all = lab.start_servers(1..=1, (ServerKind::Container, &image), &image_archives(), &[&release]).unwrap();
        install(&all[0]);
        found(&all[0]);
        all.extend(lab.start_servers(2..=1 + hosts, (kind, &image), &[], &[&release, &vmm, &virtiofsd]).unwrap());
        let file = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
        let copy =
            format!("mv {} /usr/local/bin/cloud-hypervisor && mv {} /usr/local/bin/virtiofsd", file(&vmm), file(&virtiofsd));
        std::thread::scope(|scope| {
            for host in &all[1..] {
                scope.spawn(|| {
                    host.ok(&copy).unwrap();
                    join(host, &all[0], "agent");
                });
            }
        });
        Some(Self(Servers { all, lab }))
    }

    fn client(&self) -> &Server {
        &self.0.all[0]
    }

    fn host(&self, number: usize) -> &Server {
        &self.0.all[1 + number]
    }

    /// Runs a command on the client, and returns its exit code with all its output.
    fn run(&self, line: &str) -> (i32, String) {
        let (begun, done) = (std::time::Instant::now(), self.client().run(&format!("exec 2>&1; {line}")).unwrap());
        report::line(&format!("$ {line}\n{}[{:?} after {:.0?}]", done.stdout, done.code, begun.elapsed()));
        (done.code.unwrap(), done.stdout)
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, text: &str) {
        let (found, output) = self.run(line);
        assert!(found == code && output.contains(text), "{line}: {code} and {text:?} were expected\n{}", self.run(DIAGNOSIS).1);
    }

    #[track_caller]
    fn ok(&self, line: &str) {
        self.expect(line, 0, "");
    }
}
