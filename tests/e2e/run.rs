//! Tests the options of `ring run` with containers.

use ring_testkit::lab::IMAGE;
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
