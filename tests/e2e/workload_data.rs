//! Tests configs and secrets as files, secrets as variables, and the data of volumes, on hosts with Docker.

use ring_testkit::cluster::Options;
use ring_testkit::lab::Lab;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, on, worker};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

use crate::e2e::lab_cluster::{self, container};

const MANIFEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../cluster/manifests/carries.yaml");

/// Runs a script in the container of a deployment.
fn exec_in_container(lab: &Lab, host: &str, deployment: &str, script: &str) -> String {
    lab.docker(host).ok(["exec", &container(lab, host, deployment), "sh", "-c", script]).unwrap()
}

/// Returns the newest version of a deployment. During an update there are two versions.
fn newest_version(cluster: &Cluster, name: &str) -> Value {
    let all = cluster.get_any(&format!("/deployments?name={name}")).unwrap();
    let created = |one: &&Value| one["created_at"].as_str().unwrap().to_owned();
    all.as_array().unwrap().iter().max_by_key(created).unwrap().clone()
}

fn wait_running(cluster: &Cluster, name: &str) -> (String, String) {
    let id = newest_version(cluster, name)["id"].as_str().unwrap().to_owned();
    let shown = cluster.wait_status(&id, "running").unwrap();
    let node = shown["instances"][0]["node"].as_str().unwrap().to_owned();
    (id, node)
}

/// Waits until the record of a deployment is removed. Its containers and files on the host are removed first.
fn wait_removed(cluster: &Cluster, id: &str) {
    let path = format!("/deployments/{id}");
    let no_record = || cluster.get_from(0, &path).is_ok_and(|answer| answer.status == 404);
    wait::until(IN_TIME, "the removal of the record", no_record).unwrap();
}

pub(super) fn containers_have_their_files_and_volumes(lab: &Lab, cluster: &Cluster) {
    // The first two steps count the volumes of a host.
    an_anonymous_volume_stays_until_a_user_deletes_its_data(lab, cluster);
    a_new_volume_of_the_same_name_begins_empty(lab, cluster);
    a_database_has_its_settings_its_secrets_and_its_data_wherever_it_is_replaced(lab, cluster);
}

fn a_database_has_its_settings_its_secrets_and_its_data_wherever_it_is_replaced(lab: &Lab, cluster: &Cluster) {
    let ring = cluster.cli().clone();
    let applied = ring.run(["apply", "-f", MANIFEST]).unwrap();
    assert_eq!(applied.code, Some(0));
    assert!(applied.stderr.contains("secret 'db-password' does not exist"), "{}", applied.stderr);
    assert_eq!(newest_version(cluster, "db")["status"], "config_error");
    ring.ok(["secret", "create", "db-password", "-n", "production", "-v", "hush-hush"]).unwrap();
    ring.ok(["secret", "create", "db-tls-key", "-n", "production", "-v", "-----KEY-----"]).unwrap();

    let (id, node) = wait_running(cluster, "db");
    let settings = "max_connections = 50\nlog_level = info\nPrices are shown as $amount, whatever $amount is here.";
    assert_eq!(exec_in_container(lab, &node, &id, "cat /etc/db/db.conf /etc/db/motd"), settings);
    assert_eq!(exec_in_container(lab, &node, &id, "cat /run/db/tls.key; echo \" $DB_PASSWORD\""), "-----KEY----- hush-hush");
    assert_eq!(exec_in_container(lab, &node, &id, "echo x > /run/db/tls.key || echo refused").lines().last(), Some("refused"));
    let mounted = exec_in_container(lab, &node, &id, "grep ' /run/db/tls.key ' /proc/mounts");
    assert!(mounted.contains(" tmpfs "), "a secret must not be on a disk: {mounted}");

    // Two replacements must start on the node that has the data.
    exec_in_container(lab, &node, &id, "echo precious > /data/kept");
    let mut newest = id;
    for _ in 0..2 {
        ring.ok(["apply", "-f", MANIFEST, "--force"]).unwrap();
        let (next, place) = wait_running(cluster, "db");
        assert_eq!(place, node, "the new instance must be on the node with the data");
        assert_eq!(exec_in_container(lab, &place, &next, "cat /data/kept"), "precious");
        newest = next;
    }
    let volume = ring.json(["volume", "inspect", "production/db-data", "-o", "json"]).unwrap();
    assert_eq!((&volume["node"], &volume["used_by"]), (&json!(node), &json!(["db"])));

    // A deployment can be deleted after its secrets and configs. Its data remains.
    ring.ok(["secret", "delete", "-f", "production/db-password"]).unwrap();
    ring.ok(["config", "delete", "-f", "production/db-settings"]).unwrap();
    ring.ok(["deployment", "delete", "production/db"]).unwrap();
    wait_removed(cluster, &newest);
    let stored = format!("ring_{}:/data", volume["id"].as_str().unwrap());
    let kept = ["run", "--rm", "--volume", &stored, ring_testkit::lab::IMAGE, "cat", "/data/kept"];
    assert_eq!(lab.docker(&node).ok(kept).unwrap(), "precious");
    ring.ok(["volume", "delete", "production/db-data"]).unwrap();
    assert_eq!(lab.docker(&node).ok(kept).unwrap(), "precious", "the data must remain without its record");
}

/// Runs a job that mounts the volume `data` at `dir`, deletes it, and returns its output.
fn run_with_volume(cluster: &Cluster, runtime: Runtime, dir: &str, script: &str) -> String {
    let mut one = job("uses", runtime, script);
    one["volumes"] = json!([{ "type": "volume", "source": "data", "destination": dir }]);
    let id = cluster.apply_one(on(one, "a1")).unwrap();
    cluster.wait_status(&id, "completed").unwrap();
    let printed = cluster.cli().ok(["deployment", "logs", &id]).unwrap();
    cluster.cli().ok(["deployment", "delete", &id]).unwrap();
    wait_removed(cluster, &id);
    printed
}

fn a_new_volume_of_the_same_name_begins_empty(lab: &Lab, cluster: &Cluster) {
    let dir = lab.dir().join("data");
    std::fs::create_dir(&dir).unwrap();
    let dir = dir.display().to_string();
    let ring = cluster.cli();
    let (write, read) = (format!("echo precious > {dir}/kept"), format!("ls {dir}"));
    for runtime in [Runtime::Docker, Runtime::Process] {
        run_with_volume(cluster, runtime, &dir, &write);
        assert_eq!(run_with_volume(cluster, runtime, &dir, &read), "kept");
        let deleted = ring.run(["volume", "delete", "test/data"]).unwrap();
        assert!(deleted.stderr.contains("its data stays on a1, stored under the id"), "{}", deleted.stderr);
        ring.ok(["namespace", "delete", "test"]).unwrap();
        assert_eq!(run_with_volume(cluster, runtime, &dir, &read), "", "the new volume has data of a deleted volume");

        run_with_volume(cluster, runtime, &dir, &write);
        let deleted = ring.ok(["volume", "delete", "--delete-data", "test/data"]).unwrap();
        assert_eq!(deleted, "volume test/data deleted, and its data on a1");
        ring.ok(["namespace", "delete", "test"]).unwrap();
    }
    let left = lab.docker("a1").ok(["volume", "ls", "--quiet"]).unwrap();
    assert_eq!(left.lines().count(), 1, "only the data of the first volume may remain: {left}");
    assert!(lab.docker("a1").ok(["network", "ls", "--quiet", "--filter", "label=ring_network"]).unwrap().is_empty());
}

fn an_anonymous_volume_stays_until_a_user_deletes_its_data(lab: &Lab, cluster: &Cluster) {
    let mut scratch = worker("scratch", Runtime::Docker, "echo x > /scratch/x; exec sleep 1000");
    scratch["volumes"] = json!([{ "type": "volume", "destination": "/scratch" }]);
    scratch["stop_grace"] = "1s".into();
    cluster.apply(&manifest([scratch])).unwrap();
    let (id, node) = wait_running(cluster, "scratch");
    let volumes = || lab.docker(&node).ok(["volume", "ls", "--quiet"]);
    assert_eq!(volumes().unwrap().lines().count(), 1);
    let deleted = cluster.cli().run(["deployment", "delete", "test/scratch"]).unwrap();
    assert!(deleted.stderr.contains("ring rm test/scratch --delete-data"), "{deleted:?}");
    wait_removed(cluster, &id);
    assert_eq!(volumes().unwrap().lines().count(), 1);
    cluster.cli().ok(["rm", "test/scratch", "--delete-data"]).unwrap();
    wait::eventually(IN_TIME, "the removal of the volume", || Ok(volumes()?.is_empty().then_some(()))).unwrap();
    assert_eq!(cluster.get_any("/volumes").unwrap(), json!([]));
}

#[test]
fn a_process_has_its_files_and_its_data_on_the_host_that_holds_it() {
    let builder = Lab::builder("carries-process").hosts(["a1", "a2"]);
    let Some((lab, cluster)) = lab_cluster::start(builder, &["a1", "a2"], &Options::default()) else { return };
    let dir = lab.dir().join("seen");
    std::fs::create_dir(&dir).unwrap();
    let at = |name: &str| dir.join(name).display().to_string();
    std::fs::create_dir(dir.join("data")).unwrap();
    for name in ["conf", "key"] {
        std::fs::write(dir.join(name), "of the host").unwrap();
    }
    cluster.cli().ok(["secret", "create", "key", "-n", "test", "-v", "hush-hush"]).unwrap();
    let job_with_mounts = |name: &str, script: &str| {
        let mut one = job(name, Runtime::Process, script);
        one["volumes"] = json!([
            { "type": "volume", "source": "data", "destination": at("data") },
            { "type": "config", "source": "settings", "key": "conf", "destination": at("conf") },
            { "type": "secret", "source": "key", "destination": at("key") },
        ]);
        one
    };
    let write = format!("cat {conf} {key}; echo precious > {data}/kept", conf = at("conf"), key = at("key"), data = at("data"));
    let mut first = manifest([on(job_with_mounts("write", &write), "a2")]);
    let settings = json!({ "namespace": "test", "name": "settings", "data": { "conf": "a = 1\n" } });
    first["configs"] = json!({ "settings": settings });
    let id = cluster.apply(&first).unwrap().remove(0);
    cluster.wait_status(&id, "completed").unwrap();
    assert_eq!(cluster.cli().ok(["deployment", "logs", &id]).unwrap(), "a = 1\nhush-hush");
    for n in 0..3 {
        let read = job_with_mounts(&format!("read{n}"), &format!("cat {}/kept", at("data")));
        let done = cluster.wait_final(&cluster.apply_one(read).unwrap()).unwrap();
        assert_eq!((&done["status"], &done["exit_status"]["node"]), (&json!("completed"), &json!("a2")), "{done}");
        assert_eq!(cluster.cli().ok(["deployment", "logs", done["id"].as_str().unwrap()]).unwrap(), "precious");
    }
    assert_eq!(std::fs::read_to_string(dir.join("key")).unwrap(), "of the host", "only the instance must see the mount");
    assert!(!dir.join("data/kept").exists());
}
