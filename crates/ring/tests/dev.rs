//! Tests the first minute of a new user: `ring dev`, a job, and the end of the node.
#![cfg(all(feature = "node", target_os = "linux"))]

mod ingress;

use std::path::Path;
use std::process::{Command, Output, Stdio};

const JOB: &str = r#"
deployments:
  hello:
    name: hello
    namespace: demo
    runtime: process
    kind: job
    command: ["sh", "-c", "echo hello from the background"]
"#;

/// Two nodes that start at the same time would both select the default ports. Each test has its own process, so the lock is a file.
fn lock_start() -> std::fs::File {
    let file = std::fs::File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join("dev-start.lock")).unwrap();
    file.lock().unwrap();
    file
}

/// A user with an empty home directory. The node stops at the end of the test.
struct User(tempfile::TempDir);

impl User {
    fn ring(&self, arguments: &[&str]) -> Output {
        let _starting = (arguments == ["dev"]).then(lock_start);
        let mut command = Command::new(env!("CARGO_BIN_EXE_ring"));
        command.args(arguments).env_clear().env("PATH", "/usr/bin:/bin").env("HOME", self.0.path());
        command.env("RING_DATA_DIR", self.0.path().join("data")).stdin(Stdio::null()).output().unwrap()
    }

    /// Runs a command that must succeed, and returns its standard output.
    fn ok(&self, arguments: &[&str]) -> String {
        let output = self.ring(arguments);
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn read(&self, path: impl AsRef<Path>) -> String {
        std::fs::read_to_string(self.0.path().join(path)).unwrap()
    }
}

impl Drop for User {
    fn drop(&mut self) {
        self.ring(&["dev", "stop"]);
    }
}

#[test]
fn a_node_starts_in_the_background_and_accepts_a_job() {
    let user = User(tempfile::tempdir().unwrap());
    assert_eq!(user.ring(&["dev", "status"]).status.code(), Some(3));
    let started = user.ok(&["dev"]);
    assert!(started.starts_with("node started at http://127.0.0.1:"), "{started}");
    let manifest = user.0.path().join("job.yaml");
    std::fs::write(&manifest, JOB).unwrap();
    let output = user.ok(&["apply", "-f", manifest.to_str().unwrap(), "--wait", "--logs"]);
    assert!(output.contains("hello from the background"), "{output}");

    let address = started.trim().rsplit(' ').next().unwrap();
    assert_eq!(user.ok(&["dev"]).trim(), format!("node is already running at {address}"));
    assert!(user.ok(&["dev", "status"]).contains(address));

    user.ok(&["dev", "stop"]);
    assert_eq!(user.ok(&["dev", "stop"]).trim(), "no node is running");
    assert_eq!(user.ring(&["dev", "status"]).status.code(), Some(3));
    user.ok(&["dev"]);
    assert!(user.ok(&["deployment", "list"]).contains("completed"), "the state must survive the restart");

    let password = user.read("data/dev/admin-password");
    for log in ["data/dev/node.log", "data/dev/node.log.old"] {
        let text = user.read(log);
        assert!(!text.contains(password.trim()) && !text.contains("ring_join_"), "{text}");
    }
}

#[test]
fn a_node_that_cannot_start_shows_the_cause() {
    let user = User(tempfile::tempdir().unwrap());
    std::fs::create_dir_all(user.0.path().join("data/dev")).unwrap();
    std::fs::write(user.0.path().join("data/dev/config.toml"), "[server.tls]\nmode = \"none\"\n").unwrap();
    let output = user.ring(&["dev"]);
    let message = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(message.starts_with("error: the node has stopped") && message.contains("config.toml"), "{message}");
}
