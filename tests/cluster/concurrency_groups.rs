//! Tests the queue of a concurrency group.

use ring_testkit::Cluster;
use ring_testkit::work::{Runtime, job, on};

#[test]
fn jobs_of_a_group_run_in_order_on_two_nodes() {
    let cluster = Cluster::loopback(1, 2).unwrap();
    let dir = tempfile::tempdir().unwrap();
    // The order of the queue differs from that of the names. A failed job frees the group too.
    let jobs = [("d", "a1", 0), ("b", "a2", 3), ("c", "a1", 0), ("a", "a2", 0)];
    let ids = jobs.map(|(name, node, code)| {
        let script = format!(
            "cd {}; echo +{name} >> order; until test -e {name}; do sleep 0.1; done; echo /{name} >> order; exit {code}",
            dir.path().display()
        );
        let mut spec = on(job(name, Runtime::Process, &script), node);
        spec["concurrency"] = "migrations".into();
        cluster.apply_one(spec).unwrap()
    });

    let mut unrelated = job("unrelated", Runtime::Process, "true");
    unrelated["namespace"] = "other".into();
    unrelated["concurrency"] = "migrations".into();
    cluster.wait_status(&cluster.apply_one(unrelated).unwrap(), "completed").unwrap();

    for (position, (name, _, code)) in jobs.into_iter().enumerate() {
        cluster.wait_status(&ids[position], "running").unwrap();
        for later in &ids[position + 1..] {
            cluster.wait_deployment(later, "a queued job", |d| d["status"] == "pending" && d["reason"] == "queued").unwrap();
        }
        std::fs::write(dir.path().join(name), "").unwrap();
        assert_eq!(cluster.wait_final(&ids[position]).unwrap()["exit_status"]["code"], code);
    }
    let order = std::fs::read_to_string(dir.path().join("order")).unwrap();
    assert_eq!(order.lines().collect::<Vec<_>>(), ["+d", "/d", "+b", "/b", "+c", "/c", "+a", "/a"]);
}

#[test]
fn one_apply_queues_jobs_in_the_order_of_its_files() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let order = dir.path().join("order");
    let entry = |name| {
        let mut spec = job(name, Runtime::Process, &format!("printf {name} >> {}", order.display()));
        spec["concurrency"] = "migrations".into();
        format!("  {name}: {spec}\n")
    };
    let [first, second, third] = [["f", "e"], ["d", "b"], ["c", "a"]].map(|names| {
        let path = dir.path().join(format!("{}.yaml", names[0]));
        std::fs::write(&path, format!("deployments:\n{}", names.map(entry).concat())).unwrap();
        path.display().to_string()
    });
    cluster.cli().ok(["apply", &first, "--wait"]).unwrap();
    cluster.cli().ok(["apply", &second, &third, "--wait"]).unwrap();
    assert_eq!(std::fs::read_to_string(&order).unwrap(), "fedbca");
}
