//! Tests that a container gets the files of its predecessor.

use std::process::Command;
use std::sync::Arc;

use ring_runtime::conformance::{outcome, texts};
use ring_runtime::{LogRequest, MountedFile, Runtime, Workload};
use ring_types::ExitOutcome;
use serde_json::json;

use crate::common::{Daemon, workload};

const IMAGE: &str = "ring-test/files:1";
const SCRIPT: &str = include_str!("files.sh");

#[tokio::test(flavor = "multi_thread")]
async fn docker_passes_files_on() {
    let Some(daemon) = Daemon::get() else { return };
    check(&daemon).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn podman_passes_files_on() {
    let Some(daemon) = Daemon::podman() else { return };
    check(&daemon).await;
}

/// Its mounts are behind the link `/var/run`, where the list of changes has other names for them.
fn service(commands: &str, secret: &'static str) -> Workload {
    let mut service = workload(&["sh", "-c", &format!("files() {{ sh -c \"$0\" files $1; }}; set -e; {commands}"), SCRIPT]);
    let spec = Arc::make_mut(&mut service.spec);
    IMAGE.clone_into(&mut spec.image);
    (spec.kind, spec.stable_name) = (ring_types::Kind::Worker, true);
    let mount = |kind: &str, destination: &str| {
        let fields = json!({"type": kind, "source": "files", "destination": destination, "driver": "local", "permission": "rw"});
        serde_json::from_value(fields).unwrap()
    };
    spec.volumes = vec![mount("volume", "/var/run/data"), mount("secret", "/var/run/keys/key")];
    service.files = vec![MountedFile { destination: "/var/run/keys/key".to_owned(), content: secret.into(), secret: true }];
    service
}

async fn run(runtime: &dyn Runtime, last: Option<&Workload>, next: &Workload) -> Vec<String> {
    runtime.prepare(next).await.unwrap();
    if let Some(last) = last {
        // A restarted agent repeats the copy.
        for _ in 0..2 {
            runtime.inherit_files(last.instance, next.instance).await.unwrap();
        }
        runtime.remove(last.instance).await.unwrap();
    }
    runtime.start(next.instance).await.unwrap();
    let (outcome, output) = (outcome(runtime, next.instance).await, texts(runtime, next.instance, LogRequest::default()).await);
    assert_eq!(outcome, ExitOutcome::Code(0), "{output:?}");
    output
}

async fn check(daemon: &Daemon) {
    daemon.import_with(IMAGE, &[], |root| {
        assert!(Command::new("sh").args(["-c", SCRIPT, "files", "image"]).current_dir(root).status().unwrap().success());
    });
    let runtime = daemon.runtime();
    let look = "files list; busybox stat -c '%n %a' /run/data /run/data/row; cat /run/keys/key";
    let mut last = service(&format!("files change; echo >/run/data/row; busybox chmod 701 /run/data; {look}"), "first\n");
    let mut expected = run(&runtime, None, &last).await;
    assert_eq!(expected.pop().unwrap(), "first");
    // The second successor gets only files that its predecessor has not written itself.
    for secret in ["second\n", "third\n"] {
        let next = service(look, secret);
        let mut found = run(&runtime, Some(&last), &next).await;
        assert_eq!(found.pop().unwrap(), secret.trim());
        assert_eq!(found, expected);
        last = next;
    }
    let next = service(look, "");
    runtime.prepare(&next).await.unwrap();
    runtime.remove(last.instance).await.unwrap();
    runtime.inherit_files(last.instance, next.instance).await.unwrap_err();
    runtime.remove(next.instance).await.unwrap();
}
