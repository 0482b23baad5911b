//! Tests that output outlives updates, restarts and its deployment.

use std::fs;

use ring_testkit::work::{IN_TIME, Runtime, on, worker};
use ring_testkit::{Cluster, wait};
use serde_json::json;

const UPDATES: usize = 10;
/// Number of crashes of the last version. The cluster keeps only the last ended instance.
const CRASHES: usize = 3;
const LINES: usize = 20;

/// Returns the number of updates. `RING_TEST_UPDATES` changes it.
fn updates() -> usize {
    std::env::var("RING_TEST_UPDATES").map_or(UPDATES, |text| text.parse().unwrap())
}

fn wait_versions(cluster: &Cluster, count: usize) {
    let versions = || cluster.get_any("/deployments?name=web").ok().and_then(|list| list.as_array().map(Vec::len));
    wait::until(IN_TIME, "the removal of old versions", || versions() == Some(count)).unwrap();
}

/// Runs all versions on the three nodes in turn, and returns the number of instances. Each instance continues the numbered lines.
fn write_lines(cluster: &Cluster) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("starts");
    let (starts, last) = (file.display(), updates());
    let total = last + 1 + CRASHES;
    for version in 0..=last {
        let script = format!(
            "touch {starts}; n=$(wc -l < {starts}); seq $((n * {LINES} + 1)) $((n * {LINES} + {LINES})); echo >> {starts}; \
             if [ $n -ge {last} ] && [ $n -lt {} ]; then exit 1; fi; exec sleep 100000",
            total - 1
        );
        let mut web = on(worker("web", Runtime::Process, &script), cluster.agent(version % 3).name());
        web["environment"] = json!({ "VERSION": version.to_string() });
        web["restart"] = json!({ "backoff": "100ms", "max_backoff": "100ms" });
        cluster.apply_one(web).unwrap();
        let expected = if version == last { total } else { version + 1 };
        let started = || fs::read_to_string(&file).is_ok_and(|text| text.lines().count() == expected);
        wait::until(IN_TIME, &format!("start {expected}"), started).unwrap();
        wait_versions(cluster, 1);
    }
    total
}

#[test]
fn each_line_outlives_updates_and_crashes_but_not_its_namespace() {
    let cluster = Cluster::loopback(1, 3).unwrap();
    let ring = cluster.cli();
    let total = write_lines(&cluster);
    let numbers: Vec<_> = (1..=total * LINES).map(|number| number.to_string()).collect();
    let all = || {
        let logs = ring.run(["logs", "test/web", "--all", "--raw"]).unwrap();
        assert!(logs.success() && !logs.stderr.contains("warning"), "{}", logs.stderr);
        logs.stdout
    };
    wait::until(IN_TIME, "the last line", || all().lines().last() == numbers.last().map(String::as_str)).unwrap();
    assert_eq!(all().lines().collect::<Vec<_>>(), numbers);
    ring.ok(["deployment", "delete", "test/web"]).unwrap();
    wait_versions(&cluster, 0);
    assert_eq!(all().lines().collect::<Vec<_>>(), numbers, "the deployment is deleted");
    ring.ok(["namespace", "create", "other"]).unwrap();
    assert_eq!(ring.ok(["logs", "-n", "other", "--all"]).unwrap(), "");
    let same_name = ring.run(["logs", "other/web", "--all"]).unwrap();
    assert_eq!((same_name.code, same_name.stdout.as_str()), (Some(4), ""), "{}", same_name.stderr);

    let invalid = ring.run(["logs", "-n", "test", "--grep", "("]).unwrap();
    assert!(invalid.code == Some(1) && invalid.stderr.contains("'grep': the pattern"), "{}", invalid.stderr);
    assert!(invalid.stderr.contains("that is plain text"), "{}", invalid.stderr);

    // Line 1 is on the first node, line 21 on the second one, and line 41 on the third one.
    let away = &cluster.agents()[1..];
    for agent in away {
        agent.stop().unwrap();
    }
    let partly = ring.run(["logs", "-n", "test", "--all", "--raw", "--grep", "^[24]?1$"]).unwrap();
    assert_eq!((partly.code, partly.stdout.as_str()), (Some(1), "1\n"), "{}", partly.stderr);
    let named: Vec<_> =
        cluster.agents().iter().map(|agent| partly.stderr.contains(&format!("node '{}'", agent.name()))).collect();
    assert_eq!(named, [false, true, true], "{}", partly.stderr);

    ring.ok(["namespace", "delete", "test"]).unwrap();
    ring.ok(["namespace", "create", "test"]).unwrap();
    for agent in away {
        agent.start().unwrap();
    }
    let found = wait::eventually(IN_TIME, "a complete search", || ring.ok(["logs", "-n", "test", "--all"]).map(Some));
    assert_eq!(found.unwrap(), "", "a new namespace must not inherit output");
    for agent in cluster.agents() {
        let is_empty = || fs::read_dir(agent.data_dir().join("agent/log-archive")).is_ok_and(|mut files| files.next().is_none());
        wait::until(IN_TIME, "an empty archive", is_empty).unwrap();
    }
}
