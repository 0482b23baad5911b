//! Tests containers that a user starts again with the command line of the engine.

use ring_testkit::work::{IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Lab, wait};

#[test]
fn a_container_that_a_user_starts_again_gives_way_to_its_successor() {
    let Some(lab) = Lab::builder("revived").hosts(["c1"]).docker_hosts(["a1"]).start_or_skip() else { return };
    let (cluster, docker) = (Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap(), lab.docker("a1"));
    cluster.apply(&manifest([worker("db", Runtime::Docker, "trap exit TERM; sleep 100000 & wait")])).unwrap();
    let successor_of = |old: &str| {
        wait::eventually(IN_TIME, "one other container that is ready", || {
            let running = docker.ok(["ps", "--quiet"])?;
            let found = &cluster.get_any("/deployments?name=db")?[0];
            let is_ready = found["ready_replicas"] == 1 && found["status"] == "running";
            Ok((is_ready && running.lines().count() == 1 && running != old).then_some(running))
        })
        .unwrap()
    };
    let first = successor_of("");
    docker.ok(["stop", &first]).unwrap();
    let second = successor_of(&first);
    docker.ok(["start", &first]).unwrap();
    assert_eq!(successor_of(&first), second);
    docker.ok(["restart", &second]).unwrap();
    assert_ne!(successor_of(&second), first);
}
