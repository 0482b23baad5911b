//! Tests the files that jobs pass on, between hosts and runtimes.

use std::fs;

use ring_testkit::cluster::Options;
use ring_testkit::work::{Gate, IN_TIME, Runtime, job, manifest, on};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::{Value, json};

use crate::cluster::chains::{after, scheduled};
use crate::cluster::schedules::LEAP_DAY;

fn writer(name: &str, script: &str) -> Value {
    let mut job = job(name, Runtime::Docker, script);
    job["artifacts"] = "/out".into();
    job
}

#[test]
fn artifacts_reach_dependents_and_users() {
    let Some(lab) = Lab::builder("artifacts").hosts(["c1"]).docker_hosts(["a1", "a2"]).with_podman().start_or_skip() else {
        return;
    };
    let options = Options::default().config("[server.image_store]\nquota = \"24Mi\"\n");
    let cluster = Cluster::in_lab_with(&lab, &["c1"], &["a1", "a2"], &options).unwrap();
    each_run_has_its_own_files(&lab, &cluster);
    a_job_without_its_artifacts_fails(&lab, &cluster);
    all_indexes_get_the_files_of_the_first(&lab, &cluster);
    a_restarted_agent_stores_them(&lab, &cluster);
    a_deletion_frees_the_store(&cluster);
}

fn each_run_has_its_own_files(lab: &Lab, cluster: &Cluster) {
    let gate = Gate::new(&lab.dir().join("gate")).unwrap();
    let extract = scheduled(on(writer("extract", "umask 077; echo $NIGHT >/out/night"), "a1"), LEAP_DAY.into());
    let script = format!(
        "echo $(cat /artifacts/extract/night)$RING_INDEX >/out/part; [ $RING_INDEX = 0 -o -e {}/open ]",
        lab.dir().join("gate").display()
    );
    let mut part = after(writer("part", &script), &["extract"]);
    (part["completions"], part["user"]) = (2.into(), "1000".into());
    part["volumes"] = gate.job("part", Runtime::Docker, 0)["volumes"].take();
    let mut merge = writer("merge", "! touch /artifacts/part/0/new && cat /artifacts/part/*/part >/out/all");
    merge["runtime"] = "podman".into();
    cluster.apply(&manifest([extract, part, after(on(merge, "a2"), &["part"])])).unwrap();
    cluster.ring("namespace security test privileged").unwrap();
    let token = cluster.ring("token create ci -n test -s deployments:write").unwrap();
    let ring = cluster.cli().clone().env("RING_TOKEN", &token);
    let fetch = |name: &str, file: &str| {
        let dir = tempfile::tempdir().unwrap();
        ring.ok(["deployment", "artifacts", name, dir.path().to_str().unwrap()]).unwrap();
        fs::read_to_string(dir.path().join(file)).unwrap()
    };

    assert_eq!(ring.line("schedule run test/extract -e NIGHT=a --wait").unwrap().code, Some(1));
    assert_eq!(fetch("test/part", "1/part"), "a1\n", "a failed job keeps its reports");
    let first = ring.ok(["schedule", "runs", "test/extract", "-o", "name"]).unwrap();
    gate.open().unwrap();
    ring.ok(["schedule", "run", "test/extract", "-e", "NIGHT=b", "--wait"]).unwrap();
    assert_eq!(fetch("test/merge", "all"), "b0\nb1\n");
    ring.ok(["deployment", "rerun", &first, "--failed", "--wait"]).unwrap();
    assert_eq!(fetch(&first.replace("extract", "merge"), "all"), "a0\na1\n");
    assert_eq!(cluster.cli().json(["image", "list", "-o", "json"]).unwrap(), json!([]));
}

fn a_job_without_its_artifacts_fails(lab: &Lab, cluster: &Cluster) {
    for (name, script, cause) in [
        ("link", "ln -s /etc/passwd /out/link", "can leave the folder"),
        ("pipe", "mkfifo /out/pipe", "only files, folders and symbolic links"),
        ("huge", "dd if=/dev/zero of=/out/huge bs=1M seek=20000 count=1", "exceed the limit"),
        ("quota", "head -c 30000000 /dev/urandom >/out/data", "quota"),
    ] {
        let ended = cluster.wait_final(&cluster.apply_one(writer(name, script)).unwrap()).unwrap();
        assert!(ended["reason"] == "artifacts_lost" && ended["message"].as_str().unwrap().contains(cause), "{ended}");
        let fetched = cluster.cli().line(&format!("deployment artifacts test/{name} {}", lab.dir().join(name).display()));
        assert!(fetched.unwrap().error().unwrap().contains(cause));
    }
}

fn all_indexes_get_the_files_of_the_first(lab: &Lab, cluster: &Cluster) {
    let dir = lab.dir().join("inputs");
    let gate = Gate::new(&dir).unwrap();
    let mut reader = after(gate.job("indexes", Runtime::Docker, 0), &["source"]);
    let script = format!("cat /artifacts/source/file >>{}/seen; {}", dir.display(), reader["command"][2].as_str().unwrap());
    (reader["command"][2], reader["completions"], reader["parallelism"]) = (script.into(), 2.into(), 1.into());
    let ids = cluster.apply(&manifest([writer("source", "echo first >/out/file"), reader])).unwrap();
    gate.wait_started("indexes").unwrap();
    cluster.wait_status(&cluster.apply_one(writer("source", "echo second >/out/file")).unwrap(), "completed").unwrap();
    cluster.ring("deployment delete test/source").unwrap();
    gate.open().unwrap();
    cluster.wait_status(&ids[0], "completed").unwrap();
    assert_eq!(fs::read_to_string(dir.join("seen")).unwrap(), "first\nfirst\n");
}

fn a_restarted_agent_stores_them(lab: &Lab, cluster: &Cluster) {
    let gate = Gate::new(&lab.dir().join("late")).unwrap();
    let mut late = on(gate.job("late", Runtime::Docker, 0), "a1");
    late["command"][2] = format!("echo late >/out/file; {}", late["command"][2].as_str().unwrap()).into();
    late["artifacts"] = "/out".into();
    let mut reader = after(job("reader", Runtime::Process, "grep late /artifacts/late/file"), &["late"]);
    reader["artifacts"] = json!(lab.dir().join("of-process"));
    let ids = cluster.apply(&manifest([late, reader])).unwrap();
    gate.wait_started("late").unwrap();
    cluster.agent(0).kill9().unwrap();
    gate.open().and_then(|()| gate.wait_ended("late")).unwrap();
    cluster.agent(0).start().unwrap();
    for id in ids {
        cluster.wait_status(&id, "completed").unwrap();
    }
    // The hosts of the lab share these mount points with this one.
    drop(fs::remove_dir("/artifacts/late").and_then(|()| fs::remove_dir("/artifacts")));
}

/// The quota has room for only one of these.
fn a_deletion_frees_the_store(cluster: &Cluster) {
    for name in ["first", "second"] {
        let id = cluster.apply_one(writer(name, "head -c 15000000 /dev/urandom >/out/data")).unwrap();
        assert_eq!(cluster.wait_final(&id).unwrap()["status"], "completed");
        cluster.ring(&format!("deployment delete {id}")).unwrap();
        let is_gone = || cluster.get_from(0, &format!("/deployments/{id}")).is_ok_and(|reply| reply.status == 404);
        wait::until(IN_TIME, "the deletion", is_gone).unwrap();
    }
    let is_empty = |agent: usize| fs::read_dir(cluster.agent(agent).data_dir().join("agent/artifacts")).unwrap().next().is_none();
    wait::until(IN_TIME, "the deletion of the files on the nodes", || is_empty(0) && is_empty(1)).unwrap();
}
