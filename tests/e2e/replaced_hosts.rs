//! Tests hosts that reboot, lose their data directory or were removed, and continue as their former node.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use ring_testkit::command::{command, run};
use ring_testkit::flags::{self, Role};
use ring_testkit::node::NodeConfig;
use ring_testkit::work::{IN_TIME, Runtime, job, on, worker};
use ring_testkit::{Cluster, Lab, Process, RingNode, postgres, wait};
use serde_json::{Value, json};

/// Deletes all files of a stopped host. The volumes of Docker are not among them.
fn wipe(node: &RingNode) {
    fs::remove_dir_all(node.data_dir()).unwrap();
    fs::create_dir(node.data_dir()).unwrap();
}

fn spawn<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(node: &RingNode, name: &str, line: I) -> Process {
    node.cli().spawn(name, &node.data_dir().with_file_name(format!("{name}.log")), line).unwrap()
}

/// Creates a token for a replacement, and runs the join command that it prints.
fn replace(cluster: &Cluster, host: &RingNode, node: &str, more: &[&str]) -> Process {
    let role = if more.is_empty() { "agent" } else { "control" };
    let created = cluster.cli().run(["cluster", "token", "create", "--role", role, "--replace", node]).unwrap();
    let line = created.stderr.lines().find_map(|line| line.split_once("run on the new host: ring "));
    let (_, line) = line.unwrap_or_else(|| panic!("{created:?}"));
    spawn(host, "replacement", line.split(' ').chain(more.iter().copied()))
}

/// Waits until the cluster has exactly one node, which is ready, and returns its id and name.
fn only_node(nodes: impl Fn() -> anyhow::Result<Value>) -> (Value, Value) {
    let node = wait::eventually(IN_TIME, "one ready node", || {
        let nodes = nodes()?;
        anyhow::ensure!(nodes.as_array().map(Vec::len) == Some(1) && nodes[0]["status"] == "ready", "{nodes}");
        Ok(Some(nodes[0].clone()))
    });
    node.map(|node| (node["id"].clone(), node["name"].clone())).unwrap()
}

#[test]
fn a_wiped_host_and_a_removed_host_continue_with_their_database() {
    let Some(lab) = Lab::builder("replace").hosts(["c1"]).docker_hosts(["a1"]).start_or_skip() else { return };
    if !postgres::is_installed() {
        return;
    }
    postgres::load_image(&lab).unwrap();
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    let (agent, nodes) = (cluster.agent(0), || cluster.get_any("/nodes"));
    let id = cluster.apply_one(postgres::worker_with_volume("db", "data")).unwrap();
    let client = postgres::Client::start(&lab, "db");
    client.wait_progress().unwrap();
    let (node, server) = (only_node(nodes), format!("{:?}", client.server().unwrap()));

    agent.kill9().unwrap();
    let former = lab.dir().join("former-identity");
    fs::rename(agent.data_dir(), &former).unwrap();
    let members = [cluster.control(0).cluster_address()];
    let plain = flags::join("a1", Role::Agent, &members, &cluster.join_token(Role::Agent).unwrap(), None);
    let refused = agent.cli().run(plain.into_iter().chain(["--replace".to_owned(), "a1".to_owned()])).unwrap();
    assert!(refused.code == Some(1) && refused.stderr.contains("admits only new nodes"), "{refused:?}");
    let process = replace(&cluster, agent, "a1", &[]);
    process.wait_log("connected to a control node", IN_TIME).unwrap();
    assert_eq!(only_node(nodes), node);
    client.check().unwrap();
    assert_eq!(format!("{:?}", client.server().unwrap()), server, "the agent must adopt the running container");

    // The former certificate gets no session, even while no other agent has one.
    process.kill9().unwrap();
    let old = agent.cli().clone().env("RING_DATA_DIR", former.display().to_string()).run(["agent", "start"]).unwrap();
    assert!(old.code == Some(6) && old.stderr.contains("another host has replaced node 'a1'"), "{old:?}");

    // A host that joins as a new node learns what it has left behind.
    let removal = cluster.control(0).http("DELETE", &format!("/nodes/{}?abandon_data=true", node.0.as_str().unwrap()));
    assert_eq!(removal.bearer(cluster.token()).send().unwrap().status, 200);
    wipe(agent);
    agent.join(&members, &cluster.join_token(Role::Agent).unwrap()).unwrap();
    for text in ["docker still runs 1 container of the former node 'a1'", "does not get the data of the former node 'a1'"] {
        agent.wait_log(text, IN_TIME).unwrap();
    }
    cluster.wait_agents().unwrap();
    agent.stop().unwrap();
    cluster.cli().ok(["node", "remove", "a1"]).unwrap();
    let _process = replace(&cluster, agent, "a1", &[]);
    assert_eq!(only_node(nodes), node);
    let is_replaced = || client.server().is_ok_and(|now| format!("{now:?}") != server);
    wait::until(IN_TIME, "a new instance", is_replaced).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    client.check().unwrap();
}

/// Starts one host with a control node, an agent and Docker. Returns it with a logged-in command line.
fn single_host(lab: &Lab) -> (RingNode, ring_testkit::RingCli) {
    let host = lab.host("h1");
    let site = NodeConfig {
        name: "h1".to_owned(),
        place: host.place().clone(),
        ip: host.ip().into(),
        ports: Some((3030, 3031)),
        dir: host.dir().to_owned(),
        data_dir: host.dir().join("data"),
        docker: Some(lab.docker("h1").url()),
        variables: Vec::new(),
        config: flags::podman_config(None) + flags::tls_mode(false),
        tls: false,
        binary: None,
    };
    let node = RingNode::new(site, Role::Standalone, ring_testkit::cluster::PASSWORD).unwrap();
    node.start().unwrap();
    node.wait_ready().unwrap();
    let login = flags::login_request(&node, ring_testkit::cluster::PASSWORD).send().unwrap().json().unwrap();
    let cli = node.cli().clone().env("RING_HOST", node.url()).env("RING_TOKEN", flags::token_in(&login).unwrap());
    (node, cli)
}

#[test]
fn the_only_host_gets_its_database_back_from_a_snapshot() {
    let Some(lab) = Lab::builder("restore").docker_hosts(["h1"]).start_or_skip() else { return };
    if !postgres::is_installed() {
        return;
    }
    postgres::load_image(&lab).unwrap();
    let (host, ring) = single_host(&lab);
    let file = |name: &str| lab.dir().join(name).display().to_string();
    let apply = |version: &str| {
        let mut database = postgres::worker_with_volume("db", "data");
        database["environment"] = json!({ "VERSION": version });
        fs::write(file("db.json"), ring_testkit::work::manifest([database]).to_string()).unwrap();
        ring.clone().deadline(2 * IN_TIME).ok(["apply", "-f", &file("db.json"), "--wait"]).unwrap();
    };
    apply("1");
    let client = postgres::Client::start(&lab, "db");
    client.wait_progress().unwrap();
    let node = only_node(|| ring.json(["nodes", "-o", "json"]));
    ring.ok(["cluster", "snapshot", "save", &file("snapshot")]).unwrap();
    // The snapshot does not know the container of this version, which keeps running on the volume.
    apply("2");
    client.wait_progress().unwrap();
    let newer = format!("{:?}", client.server().unwrap());

    host.kill9().unwrap();
    let key = fs::read(host.data_dir().join("secret-key")).unwrap();
    wipe(&host);
    fs::write(host.data_dir().join("secret-key"), key).unwrap();
    let advertise = host.cluster_address().to_string();
    let restored = host
        .cli()
        .run(["cluster", "snapshot", "restore", &file("snapshot"), "--advertise", &advertise, "--keep-access"])
        .unwrap();
    assert!(restored.success() && restored.stderr.contains("This host continues as node"), "{restored:?}");
    host.start().unwrap();
    host.wait_ready().unwrap();
    assert_eq!(only_node(|| ring.json(["nodes", "-o", "json"])), node);
    let is_restored = || client.server().is_ok_and(|now| format!("{now:?}") != newer);
    wait::until(2 * IN_TIME, "the version of the snapshot", is_restored)
        .unwrap_or_else(|error| panic!("{error}\n{}", host.tail()));
    client.check().unwrap();
}

/// Returns a job that mounts the volume `data` at `dir` and runs a script there.
fn on_volume(name: &str, dir: &Path, script: &str) -> Value {
    let mut job = job(name, Runtime::Process, &format!("cd {} && {script}", dir.display()));
    job["volumes"] = json!([{ "type": "volume", "source": "data", "destination": dir }]);
    job
}

#[test]
fn a_control_node_is_replaced_with_the_volumes_in_its_data_directory() {
    let Some(lab) = Lab::builder("control").hosts(["c1", "h2"]).start_or_skip() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["h2"]).unwrap();
    let (host, nodes) = (cluster.agent(0), || cluster.get_any("/nodes"));
    let mount = tempfile::tempdir().unwrap();
    let complete = |name, script| {
        let id = cluster.apply_one(on_volume(name, mount.path(), script)).unwrap();
        assert_eq!(cluster.wait_final(&id).unwrap()["status"], "completed", "{name}");
    };
    complete("writes", "echo kept > file");
    let node = only_node(nodes);
    let busy = replace(&cluster, host, "h2", &[]);
    busy.wait_log("is in use: stop ring on this host first", IN_TIME).unwrap();
    host.stop().unwrap();

    // The host becomes a control node, and is then replaced as one.
    let first = replace(&cluster, host, "h2", &["--advertise", &lab.host("h2").ip().to_string()]);
    let voters = || cluster.get_any("/cluster").map_or(0, |status| flags::voters_in(&status));
    wait::until(IN_TIME, "two voters", || voters() == 2).unwrap_or_else(|error| panic!("{error}\n{}", first.tail()));
    complete("reads-first", "grep kept file");
    let refused = cluster.cli().run(["cluster", "token", "create", "--replace", "h2"]).unwrap();
    assert!(!refused.success() && refused.stderr.contains("ring cluster remove h2"), "{refused:?}");
    cluster.cli().ok(["cluster", "remove", "h2"]).unwrap();
    first.wait_exit(IN_TIME).unwrap();
    let second = replace(&cluster, host, "h2", &["--advertise", &lab.host("h2").ip().to_string()]);
    wait::until(IN_TIME, "two voters", || voters() == 2).unwrap_or_else(|error| panic!("{error}\n{}", second.tail()));
    complete("reads-second", "grep kept file");
    assert_eq!(only_node(nodes), node);
    assert_eq!(cluster.get_any("/cluster/members").unwrap()[1]["name"], "h2");

    // A volume for this node gets the data that a deleted one has left there.
    cluster.cli().ok(["volume", "delete", "-f", "test/data"]).unwrap();
    let created = cluster.cli().run(["volume", "create", "data", "-n", "test", "--node", "h2"]).unwrap();
    assert!(created.stderr.contains("continues with the data of the deleted volume"), "{created:?}");
    complete("reads-third", "grep kept file");
}

#[test]
fn a_rebooted_host_returns_without_an_operator() {
    let Some(lab) = Lab::builder("reboot").hosts(["c1", "a1"]).start_or_skip() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    // In a mount namespace, the program reads another boot id.
    let (boot_id, script) = (lab.dir().join("boot-id"), lab.dir().join("rebooted-ring"));
    fs::write(&boot_id, "another boot\n").unwrap();
    let (boot_id, ring) = (boot_id.display(), ring_testkit::cli::binary().unwrap());
    let inside = format!("mount --bind {boot_id} /proc/sys/kernel/random/boot_id && exec {} \"$@\"", ring.display());
    fs::write(&script, format!("#!/bin/sh\nexec unshare --mount sh -c '{inside}' sh \"$@\"\n")).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    for node in [cluster.agent(0), cluster.control(0)] {
        node.use_binary(Some(&script));
        node.restart().unwrap();
    }
    cluster.control(0).wait_ready().unwrap();
    let id = cluster.apply_one(job("runs", Runtime::Process, "exit 0")).unwrap();
    cluster.wait_status(&id, "completed").unwrap();
    let runs = fs::read_to_string(cluster.agent(0).data_dir().join("agent/runs.json")).unwrap();
    assert!(!runs.contains("rejection"), "{runs}");
}

#[test]
fn a_replacement_refuses_to_run_beside_processes_without_files() {
    let Some(lab) = Lab::builder("orphans").hosts(["c1", "a1"]).start_or_skip() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    let id = cluster.apply_one(on(worker("sleeps", Runtime::Process, "exec sleep 1000"), "a1")).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    let agent = cluster.agent(0);
    agent.kill9().unwrap();
    run(command("rm", ["-r".as_ref(), agent.data_dir().as_os_str()])).unwrap().ok().unwrap();
    let process = replace(&cluster, agent, "a1", &[]);
    process.wait_log("were deleted still run below the processes", IN_TIME).unwrap();
    assert_eq!(process.wait_exit(IN_TIME).unwrap().code(), Some(1));
}
