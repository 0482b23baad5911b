//! Tests a cluster whose API uses TLS, with the commands that a user types.

use std::path::Path;

use ring_testkit::cluster::{Options, PASSWORD};
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, RingCli, wait};

fn cluster() -> Cluster {
    Cluster::loopback_with(3, 1, &Options::default().tls(true)).unwrap()
}

/// Returns `ring` with an empty configuration.
fn new_cli(home: &Path) -> RingCli {
    RingCli::new().unwrap().env("RING_CONFIG_DIR", home.display().to_string())
}

fn hosts(cluster: &Cluster) -> String {
    cluster.controls().iter().map(ring_testkit::RingNode::url).collect::<Vec<_>>().join(",")
}

#[test]
fn a_login_pins_the_authority_and_every_later_command_trusts_it() {
    let cluster = cluster();
    let dir = tempfile::tempdir().unwrap();
    let (ring, pin) = (new_cli(dir.path()), cluster.control(0).pin().unwrap().unwrap());
    let login = |more: &[&str]| ring.run(["login", "-u", "admin", "-p", PASSWORD, "--host"].iter().chain(more)).unwrap();
    let hosts = hosts(&cluster);

    let unknown = login(&[&hosts]);
    assert_eq!(unknown.code, Some(3), "{}", unknown.stderr);
    let next = format!("--ca-fingerprint {pin}");
    assert!(unknown.stderr.contains("error: no trusted connection") && unknown.stderr.contains(&next), "{}", unknown.stderr);
    let wrong = login(&[&hosts, "--ca-fingerprint", &"0".repeat(64)]);
    assert!(wrong.code == Some(3) && wrong.stderr.contains("not the pinned one"), "{}", wrong.stderr);
    let none = login(&[&hosts, "--ca-fingerprint", "nonsense"]);
    assert!(none.code == Some(1) && none.stderr.contains("64 hexadecimal digits"), "{}", none.stderr);
    assert!(!dir.path().join("config.toml").exists(), "a failed login must not create a configuration");

    let done = login(&[&hosts, "--ca-fingerprint", &pin]);
    assert!(done.success(), "{}", done.stderr);
    let members = ring.ok(["cluster", "members"]).unwrap();
    assert!(members.contains("c1") && members.contains("c3"), "{members}");
    let kept = std::fs::read_to_string(dir.path().join("config.toml")).unwrap();
    assert!(kept.contains(&pin) && kept.contains("https"), "{kept}");

    // If a control node is down, `ring` must use the next one.
    cluster.control(0).kill9().unwrap();
    ring.ok(["node", "list"]).unwrap();
    cluster.control(0).start().unwrap();
    cluster.control(0).wait_ready().unwrap();

    let file = cluster.control(1).data_dir().join("identity/ca.crt").display().to_string();
    let by_file = login(&[&cluster.control(1).url(), "--ca-file", &file]);
    assert!(by_file.success(), "{}", by_file.stderr);
    ring.ok(["cluster", "status"]).unwrap();
    let twice = login(&[&cluster.control(1).url(), "--ca-file", &file, "--ca-fingerprint", &pin]);
    assert_eq!(twice.code, Some(1), "{}", twice.stderr);
}

#[test]
fn a_pipeline_trusts_the_authority_from_its_environment() {
    let cluster = cluster();
    let dir = tempfile::tempdir().unwrap();
    let ring = new_cli(dir.path()).env("RING_TOKEN", cluster.token());
    let bare: Vec<String> = cluster.controls().iter().map(|node| node.api().to_string()).collect();
    let pin = cluster.control(0).pin().unwrap().unwrap();
    // With a fingerprint, `ring` uses TLS for addresses without a scheme.
    let pinned = ring.clone().env("RING_HOST", bare.join(",")).env("RING_CA_FINGERPRINT", &pin);
    pinned.ok(["node", "list"]).unwrap();
    let file = cluster.control(2).data_dir().join("identity/ca.crt").display().to_string();
    ring.clone().env("RING_HOST", hosts(&cluster)).env("RING_CA_FILE", file).ok(["node", "list"]).unwrap();

    let other = pinned.clone().env("RING_CA_FINGERPRINT", "0".repeat(64)).run(["node", "list"]).unwrap().stderr;
    assert!(other.contains("hint: RING_CA_FINGERPRINT names another") && !other.contains("ring login --host"), "{other}");

    let clear = format!("http://{}", cluster.control(0).api());
    let refused = pinned.clone().env("RING_HOST", &clear).run(["node", "list"]).unwrap();
    assert!(refused.code == Some(1) && refused.stderr.contains("plain HTTP address"), "{}", refused.stderr);
    let told = ring.env("RING_HOST", &clear).run(["node", "list"]).unwrap();
    assert!(told.code == Some(1) && told.stderr.contains("this port requires HTTPS"), "{}", told.stderr);
    let plain = Cluster::loopback(1, 0).unwrap();
    let wrong = pinned.env("RING_HOST", format!("https://{}", plain.control(0).api())).run(["node", "list"]).unwrap();
    assert!(wrong.code == Some(3) && wrong.stderr.contains("the server does not use TLS"), "{}", wrong.stderr);
}

#[test]
fn output_and_commands_pass_through_tls() {
    let cluster = cluster();
    let dir = tempfile::tempdir().unwrap();
    let counts = "i=0; while :; do i=$((i+1)); echo count-$i; sleep 0.05; done";
    let id = cluster.apply_one(worker("w", Runtime::Process, counts)).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    let follower = cluster.cli().spawn("follower", &dir.path().join("log"), ["deployment", "logs", "w", "-f"]).unwrap();
    follower.wait_log("count-20", IN_TIME).unwrap();
    for control in 0..3 {
        let script = ["deployment", "exec", "test/w", "--", "sh", "-c", "seq 1 50000; exit 3"];
        let ran = cluster.cli_to(control).run(script).unwrap();
        assert!(ran.code == Some(3) && ran.stdout.lines().count() == 50_000, "{:?} {}", ran.code, ran.stderr);
    }
    // The stream must continue at another control node.
    cluster.control(0).kill9().unwrap();
    let count = |log: &str| log.lines().filter(|line| line.contains("count-")).count();
    let before = count(&follower.log().unwrap());
    wait::until(IN_TIME, "more lines", || count(&follower.log().unwrap()) > before + 20).unwrap();
}

#[test]
fn curl_gets_the_early_reply_to_a_large_upload() {
    if !ring_testkit::lab::has_programs(&["curl"]) {
        return;
    }
    let cluster = Cluster::loopback_with(1, 0, &Options::default().tls(true)).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, vec![b' '; 8 << 20]).unwrap();
    for (token, status) in [("wrong", "401"), (cluster.token(), "413")] {
        for version in ["--http2", "--http1.1"].repeat(4) {
            let mut curl = std::process::Command::new("curl");
            curl.args([
                version,
                "-sSk",
                "--noproxy",
                "*",
                "-o/dev/null",
                "-w%{http_code}",
                "-HExpect:",
                "--oauth2-bearer",
                token,
            ]);
            curl.arg("--data-binary").arg(format!("@{}", file.path().display()));
            curl.arg(format!("{}/deployments", cluster.control(0).url()));
            assert_eq!(ring_testkit::command::run(curl).unwrap().ok().unwrap(), status, "{version}");
        }
    }
}
