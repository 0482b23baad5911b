//! Tests that `ring run` passes each byte of a job, or fails.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use ring_testkit::lab::DockerOptions;
use ring_testkit::work::{IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Lab, cli};
use serde_json::json;

/// More than each runtime keeps in its log.
const LARGE: u64 = 40 << 20;
/// A control node drops a client that is silent for 15 seconds.
const LONG_PAUSE: Duration = Duration::from_secs(17);
const CONTROLS: [&str; 3] = ["c1", "c2", "c3"];
const RUNTIMES: [&str; 3] = ["docker", "podman", "process"];

struct Site {
    cluster: Cluster,
    dir: PathBuf,
    noise: Vec<u8>,
    lab: Lab,
}

/// A running `ring run`, and what the test has read from it.
struct Client {
    process: Child,
    output: Vec<u8>,
}

impl Client {
    fn read(&mut self, bytes: u64) {
        self.process.stdout.as_mut().unwrap().take(bytes).read_to_end(&mut self.output).unwrap();
    }

    /// Returns the exit code, the output and the error output.
    fn finish(self) -> (Option<i32>, Vec<u8>, String) {
        let end = self.process.wait_with_output().unwrap();
        (end.status.code(), [self.output, end.stdout].concat(), String::from_utf8_lossy(&end.stderr).into_owned())
    }
}

fn read_each(clients: &mut [Client], bytes: u64) {
    for client in clients {
        client.read(bytes);
    }
}

#[test]
fn each_byte_arrives_or_the_command_fails() {
    // The containerd store does not record that an image was loaded here, so it would need an answer of Docker Hub.
    let docker = DockerOptions { classic_store: true, live_restore: true, ..DockerOptions::default() };
    let builder = Lab::builder("output").docker_options(docker).hosts(CONTROLS).docker_hosts(["a1"]).with_podman();
    let Some(lab) = builder.start_or_skip() else { return };
    let (cluster, dir) = (Cluster::in_lab(&lab, &CONTROLS, &["a1"]).unwrap(), lab.dir().join("data"));
    let mut noise = Vec::new();
    File::open("/dev/urandom").unwrap().take(LARGE).read_to_end(&mut noise).unwrap();
    fs::create_dir(&dir).and_then(|()| fs::write(dir.join("noise"), &noise)).unwrap();
    let template = |runtime: &str| {
        let mut template = worker(runtime, if runtime == "process" { Runtime::Process } else { Runtime::Docker }, "true");
        (template["runtime"], template["replicas"]) = (runtime.into(), 0.into());
        if runtime != "process" {
            template["volumes"] = json!([{ "type": "bind", "source": dir, "destination": dir, "permission": "ro" }]);
        }
        template
    };
    cluster.apply(&manifest(RUNTIMES.map(template))).unwrap();
    let site = Site { cluster, dir, noise, lab };
    site.survives_a_paused_reader_and_the_loss_of_each_control_node();
    site.the_log_continues_text_after_a_restart_of_the_agent();
    site.a_restart_that_loses_bytes_fails_the_command();
}

impl Site {
    fn start(&self, runtime: &str, script: &str) -> Client {
        let (ring, script) = (cli::binary().unwrap(), format!("cd {}; {script}", self.dir.display()));
        // The test blocks on the pipe, so the client has the deadline.
        let line = format!("-sKILL {} {} run --from test/{runtime} -- sh -c", 3 * IN_TIME.as_secs(), ring.display());
        let mut command =
            self.cluster.cli().clone().binary(Path::new("timeout")).command(line.split(' ').chain([script.as_str()]));
        Client { process: command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap(), output: Vec::new() }
    }

    fn survives_a_paused_reader_and_the_loss_of_each_control_node(&self) {
        let mut clients = RUNTIMES.map(|runtime| self.start(runtime, "cat noise; echo done >&2; exit 3"));
        read_each(&mut clients, 1);
        std::thread::sleep(LONG_PAUSE);
        for control in self.cluster.controls() {
            control.kill9().unwrap();
            read_each(&mut clients, LARGE / 4);
            control.start().and_then(|()| control.wait_ready()).unwrap();
        }
        for (runtime, (code, output, errors)) in RUNTIMES.into_iter().zip(clients.map(Client::finish)) {
            assert!(code == Some(3) && output == self.noise && errors.contains("done\n"), "{runtime}: {} {errors}", output.len());
        }
    }

    fn the_log_continues_text_after_a_restart_of_the_agent(&self) {
        // Docker gives all parts of a long line the time of the first one, so the error output makes its times run backwards.
        let script = "x() { head -c 20000 /dev/zero | tr '\\0' x; }; x; until test -e text; do sleep 0.1; done; sleep 1; \
                      echo note >&2; sleep 1; x; printf '\nend'";
        let mut clients = RUNTIMES.map(|runtime| self.start(runtime, script));
        read_each(&mut clients, 20_000);
        self.cluster.agent(0).kill9().unwrap();
        fs::write(self.dir.join("text"), "").unwrap();
        self.cluster.agent(0).start().unwrap();
        for (runtime, (code, output, errors)) in RUNTIMES.into_iter().zip(clients.map(Client::finish)) {
            let is_exact = output == ("x".repeat(40_000) + "\nend").as_bytes();
            assert!(code == Some(0) && is_exact && errors.contains("note\n"), "{runtime}: {} bytes, {errors}", output.len());
        }
    }

    fn a_restart_that_loses_bytes_fails_the_command(&self) {
        let (agent, docker) = (self.cluster.agent(0), self.lab.docker("a1"));
        for (runtime, subject) in [("docker", "engine"), ("docker", "agent"), ("process", "agent")] {
            let mut client = self.start(runtime, "cat noise");
            client.read(1);
            if subject == "agent" {
                agent.kill9().and_then(|()| agent.start())
            } else {
                docker.kill9().and_then(|()| docker.up())
            }
            .unwrap();
            let (code, output, errors) = client.finish();
            assert!(code == Some(1) && errors.contains("its output is incomplete"), "{subject}, {runtime}: {code:?} {errors}");
            assert!(self.noise.starts_with(&output), "{subject}, {runtime}: wrong bytes follow the gap");
        }
    }
}
