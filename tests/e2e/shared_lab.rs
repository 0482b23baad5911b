//! Runs the cases that need the usual cluster with Docker and cause no fault of a host. They share one lab, because its start takes
//! longer than most of them.

use ring_testkit::work::{Gate, IN_TIME, Runtime, job, manifest, on};
use ring_testkit::{Cluster, Lab};
use serde_json::{Value, json};

use crate::e2e::lab_cluster::{self, container, starts_in_docker};
use crate::e2e::workload_data::containers_have_their_files_and_volumes;

#[test]
fn containers_have_their_data_their_output_and_their_exit_status() {
    let Some((lab, cluster)) = lab_cluster::with_docker("shared") else { return };
    // This case expects hosts without volumes and networks.
    containers_have_their_files_and_volumes(&lab, &cluster);
    output_is_followed_from_another_host_through_every_control_node(&lab, &cluster);
    exit_codes_out_of_memory_and_kills_are_distinguished(&lab, &cluster);
}

fn output_is_followed_from_another_host_through_every_control_node(lab: &Lab, cluster: &Cluster) {
    let gate = Gate::new(&lab.dir().join("gate")).unwrap();
    let id = cluster.apply_one(on(gate.job("talker", Runtime::Docker, 0), "a1")).unwrap();
    let followers: Vec<_> = (0..3)
        .map(|index| {
            let log = lab.host("a2").dir().join(format!("follow-{index}.log"));
            let cli = cluster.cli_to(index).at(lab.host("a2").place());
            cli.spawn(&format!("follower {index}"), &log, ["deployment", "logs", &id, "--follow"]).unwrap()
        })
        .collect();
    for follower in &followers {
        follower.wait_log("started", IN_TIME).unwrap();
        assert!(follower.exited().unwrap().is_none(), "the follower stopped: {}", follower.tail());
    }
    gate.open().unwrap();
    for follower in &followers {
        assert!(follower.wait_exit(IN_TIME).unwrap().success(), "{}", follower.tail());
        let lines: Vec<String> = follower.log().unwrap().lines().map(str::to_owned).collect();
        assert!(lines.len() == 2 && lines[0].ends_with("started") && lines[1].ends_with("ended"), "{lines:?}");
    }
}

fn exit_codes_out_of_memory_and_kills_are_distinguished(lab: &Lab, cluster: &Cluster) {
    // containerd begins to watch the memory after the start of the program, so the program waits for a file.
    let grow = "until test -e /go; do sleep 0.1; done; x=0123456789abcdef; while :; do x=$x$x; done";
    let mut hungry = on(job("hungry", Runtime::Docker, grow), "a1");
    hungry["resources"] = json!({ "limits": { "memory": "32Mi" } });
    let coded = job("coded", Runtime::Docker, "echo out; echo err >&2; exit 3");
    let killed = on(job("killed", Runtime::Docker, "sleep 1000"), "a1");
    let ids = cluster.apply(&manifest([coded, hungry, killed])).unwrap();
    cluster.wait_status(&ids[1], "running").unwrap();
    lab.docker("a1").ok(["exec", "--detach", &container(lab, "a1", &ids[1]), "touch", "/go"]).unwrap();
    cluster.wait_status(&ids[2], "running").unwrap();
    lab.docker("a1").ok(["kill", &container(lab, "a1", &ids[2])]).unwrap();

    let exit = |id: &String| cluster.wait_status(id, "failed").unwrap()["exit_status"].clone();
    let (coded, hungry, killed) = (exit(&ids[0]), exit(&ids[1]), exit(&ids[2]));
    assert_eq!((&coded["code"], &coded["signal"], &coded["oom_killed"]), (&json!(3), &Value::Null, &json!(false)));
    assert_eq!((&hungry["code"], &hungry["oom_killed"]), (&json!(137), &json!(true)), "{hungry}");
    assert_eq!((&killed["code"], &killed["oom_killed"]), (&json!(137), &json!(false)), "{killed}");
    for id in &ids {
        assert_eq!(starts_in_docker(lab, id), 1);
    }
    let text = cluster.cli().ok(["deployment", "logs", &ids[0]]).unwrap();
    assert!(text.lines().count() == 2 && text.contains("out") && text.contains("err"), "{text}");
}
