//! Tests the options and the output of `ring run` with containers.

use ring_testkit::lab::{DockerOptions, IMAGE};
use ring_testkit::workstation::{self, Workstation};
use ring_testkit::{Cluster, Lab};

#[test]
fn a_command_gets_its_entrypoint_folder_and_mounts() {
    let Some(lab) = Lab::builder("run").hosts(["c1"]).docker_hosts(["a1", workstation::HOST]).start_or_skip() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    let laptop = Workstation::new(&lab, &cluster).unwrap();
    let folder = laptop.folder("tool").unwrap();
    let shell = |script: &str| laptop.shell(&folder, script).unwrap();
    let dockerfile = format!("FROM {IMAGE}\nENTRYPOINT [\"echo\", \"entrypoint\"]\nCMD [\"command\"]\n");
    std::fs::write(folder.join("Dockerfile"), dockerfile).unwrap();
    shell("docker build -qt tool:1 .; ring image push tool:1; mkdir input; echo rows >input/dump").ok().unwrap();
    let run = |options: &str, command: &str| shell(&format!("ring run --rm {options} ring.internal/tool:1 {command}"));

    assert_eq!(run("", "").ok().unwrap(), "entrypoint command");
    assert_eq!(run("--entrypoint echo", "").ok().unwrap(), "");
    assert_eq!(run("--entrypoint '' --workdir /www", "pwd").ok().unwrap(), "/www");
    run("--entrypoint cp -v ./input:/input:ro -v kept:/kept", "/input/dump /kept").ok().unwrap();
    let read = run("--entrypoint sh --workdir /kept -v kept:/kept:ro", "-- -c 'cat dump; rm -f dump 2>/dev/null || exit 9'");
    assert_eq!((read.code, read.stdout.trim()), (Some(9), "rows"), "{read:?}");
}

#[test]
fn output_is_exact_or_the_command_fails() {
    // The containerd store does not record that an image was loaded here, so it would need an answer of Docker Hub.
    let builder = Lab::builder("output").docker_options(DockerOptions { classic_store: true, ..DockerOptions::default() });
    let Some(lab) = builder.hosts(["c1"]).docker_hosts(["a1", workstation::HOST]).start_or_skip() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    let laptop = Workstation::new(&lab, &cluster).unwrap();
    let folder = laptop.folder("dump").unwrap();
    let shell = |script: &str| laptop.shell(&folder, script).unwrap();
    let rows = |count: u32| format!(r#"{IMAGE} awk 'BEGIN {{ for (i = 0; i < {count}; i++) printf "%8000d\n", i }}'"#);

    let unterminated = shell(&format!("ring run --rm {IMAGE} printf abc"));
    assert_eq!(
        (unterminated.code, unterminated.stdout.as_str(), unterminated.stderr.contains("warning")),
        (Some(0), "abc", false)
    );
    // This output fills two log files and a part of the third, so Docker deletes none.
    assert_eq!(shell(&format!("ring run --rm {} | wc -c", rows(3000))).ok().unwrap(), (3000 * 8001).to_string());

    // The reader pauses until the job has written far more than the log files and all buffers hold.
    let reader = "(read -r _; ring deployment wait large >&2; wc -l)";
    let large = shell(&format!("ring run --rm --name large {} | {reader}", rows(20_000)));
    assert!(large.stdout.trim().parse::<u32>().unwrap() < 19_999, "Docker has not deleted output: {large:?}");
    assert!(large.code == Some(1) && large.stderr.contains("its output is incomplete"), "{large:?}");
}
