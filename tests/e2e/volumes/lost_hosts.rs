//! Deletes all hosts, and restores the cluster on new ones with the commands of the guide.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use ring_testkit::s3::{S3Server, TARGET, with_credentials};
use ring_testkit::volumes::with_volume;
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, Lab, RingCli, RingNode, wait};
use serde_json::json;

/// The workers with their first nodes. Each has a volume of its name.
const WORKERS: [(&str, &str); 2] = [("orders", "a1"), ("photos", "a2")];

#[test]
fn the_bucket_and_the_key_restore_cluster_secrets_and_volumes() {
    let Some(lab) = Lab::builder("lost-hosts").hosts(["c1", "a1", "a2", "c2", "a3"]).start_or_skip() else { return };
    let Some(s3) = S3Server::start_or_skip(lab.own_ip()).unwrap() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1", "a2"]).unwrap();
    deploy_and_back_up(&lab, &cluster, &s3).unwrap();
    let key = fs::read(cluster.control(0).data_dir().join("secret-key")).unwrap();
    let (control, agent) = (Cluster::spare_control(&lab, "c2").unwrap(), Cluster::spare_agent(&lab, "a3").unwrap());
    let ring = cluster.cli().clone().env("RING_HOST", control.url());
    drop(cluster);
    for host in ["c1", "a1", "a2"].map(|name| lab.host(name)) {
        host.kill_processes().unwrap();
        fs::remove_dir_all(host.dir().join("data")).unwrap();
    }

    let refusal = restore_cluster(&control, &s3, &key).unwrap();
    let token = ring.ok(["cluster", "token", "create", "--role", "agent"]).unwrap();
    agent.join(&[control.cluster_address()], &token).unwrap();
    wait::eventually(IN_TIME, "the new agent", || {
        agent.start_if_enrolled()?;
        Ok(ring_testkit::flags::ready_nodes(&ring.json(["node", "list", "-o", "json"])?).contains(&"a3").then_some(()))
    })
    .unwrap();
    restore_volumes(&lab, &ring).unwrap();
    assert!(refusal.contains("secret key"), "{refusal}");
}

fn deploy_and_back_up(lab: &Lab, cluster: &Cluster, s3: &S3Server) -> Result<()> {
    s3.create_target(cluster.cli())?;
    cluster.ring("secret create password -n test -v hush")?;
    for (name, node) in WORKERS {
        cluster.import_file(name, node, name.as_bytes())?;
        let mount = lab.dir().join(name);
        let script = format!("echo $PASSWORD $(cat {0}/file) >>{0}.starts; exec sleep 100000", mount.display());
        let mut worker = with_volume(worker(name, Runtime::Process, &script), name, &mount);
        worker["environment"] = json!({ "PASSWORD": { "secretRef": "password" } });
        worker["volumes"][0]["backup"] = json!({ "target": TARGET, "mode": "live" });
        cluster.wait_status(&cluster.apply_one(worker)?, "running")?;
    }
    wait_starts(lab, 1)?;
    cluster.ring("backup create test/orders")?;
    cluster.ring(&format!("backup cluster --target {TARGET} --schedule @yearly"))?;
    // The snapshot does not know this backup, so only the bucket can list it.
    cluster.ring("backup create test/photos").map(drop)
}

/// Tries a wrong key first, and returns its error.
fn restore_cluster(control: &RingNode, s3: &S3Server, key: &[u8]) -> Result<String> {
    let restore = |key: &[u8]| {
        let file = control.data_dir().join("secret-key");
        fs::write(&file, key)?;
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600))?;
        let (location, address) = (s3.location(), control.cluster_address());
        with_credentials(control.cli())
            .line(&format!("cluster snapshot restore {location} --advertise {address} --name c2 --no-agent --keep-access"))
    };
    let mut wrong = key.to_vec();
    wrong[10] = if key[10] == b'0' { b'1' } else { b'0' };
    let error = restore(&wrong)?.error()?;
    ensure!(fs::read_dir(control.data_dir())?.count() == 1, "a wrong key must leave the data directory unchanged");
    restore(key)?.ok()?;
    control.start()?;
    control.wait_ready()?;
    Ok(error)
}

fn restore_volumes(lab: &Lab, ring: &RingCli) -> Result<()> {
    // The new leader first waits for the nodes of the snapshot.
    wait::eventually(IN_TIME, "unreachable nodes", || ring.line("node lost a1 a2 --yes")?.ok().map(Some))?;
    ring.line("volume restore --lost --yes")?.ok()?;
    wait_starts(lab, 2)?;
    let error = ring.line("backup create test/orders")?.error()?;
    ensure!(error.contains("ring backup target resume"), "{error}");
    ring.line(&format!("backup target resume {TARGET}"))?.ok()?;
    ring.line("backup create test/orders")?.ok()?;
    ring.line(&format!("backup cluster --target {TARGET}"))?.ok()?;
    let backups = ring.line("backup list test/orders -o json")?.json()?;
    ensure!(backups.as_array().map(Vec::len) == Some(2), "the repository must continue: {backups}");
    WORKERS.iter().try_for_each(|(_, node)| ring.line(&format!("node remove {node}"))?.ok().map(drop))
}

/// Each start records the secret and the data, so a start without one of them stays visible.
fn wait_starts(lab: &Lab, count: usize) -> Result<()> {
    wait::eventually(IN_TIME, "the start of the workers", || {
        for (name, _) in WORKERS {
            let starts = fs::read_to_string(lab.dir().join(format!("{name}.starts")))?;
            ensure!(starts == format!("hush {name}\n").repeat(count), "{name} has started with {starts:?}");
        }
        Ok(Some(()))
    })
}
