//! Updates three members of etcd with `per_replica` under writes. A member is ready only with a quorum, so the members must find
//! each other before they are ready.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ring_testkit::lab::{IMAGE, has_programs};
use ring_testkit::network::{NetworkLab, PYTHON, with_readiness};
use ring_testkit::work::{IN_TIME, manifest};
use ring_testkit::{Lab, wait};
use serde_json::json;

const HOSTS: [&str; 3] = ["a1", "a2", "a3"];
const NEXT: &str = "ring-test/etcd:next";
/// Its instances run, and never become ready.
const BROKEN: &str = "ring-test/etcd:broken";

#[test]
fn three_members_keep_their_quorum_in_an_update_and_a_rollback() {
    if !has_programs(&["etcd", "etcdctl"]) {
        return;
    }
    let Some(mut net) = NetworkLab::start(Lab::builder("etcd").docker_hosts(HOSTS)).unwrap() else { return };
    net.join(&HOSTS).unwrap();
    if let Err(error) = create_images(&net).and_then(|()| update_and_roll_back(&net)) {
        let logs = net.cluster.ring("logs test/etcd --tail 20").unwrap_or_default();
        panic!("{error:?}\n{:?}\n{logs}\n{}", lines(&net, "events"), net.cluster.log_tails());
    }
}

fn create_images(net: &NetworkLab) -> Result<()> {
    let docker = net.lab.docker(HOSTS[0]);
    let container = docker.ok(["create", IMAGE, "true"])?;
    docker.ok(["commit", "--change", "ENV VERSION=2", &container, NEXT])?;
    docker.ok(["commit", "--change", "ENV SERVER='sleep 100000'", &container, BROKEN])?;
    HOSTS[1..].iter().try_for_each(|host| docker.copy_images(&[NEXT, BROKEN], net.lab.docker(host)))
}

fn update_and_roll_back(net: &NetworkLab) -> Result<()> {
    let shared = net.lab.dir().join("shared");
    fs::write(shared.join("member.sh"), include_str!("etcd_member.sh"))?;
    let mut writer = net.worker("writer", "docker", &["a1"]);
    writer["command"] = json!([PYTHON, "-Sc", include_str!("etcd_writer.py"), shared.join("acknowledged")]);
    net.cluster.apply_one(writer)?;
    apply(net, IMAGE, "--wait")?;
    check_writes(net)?;
    let volumes = || [0, 1, 2].map(|slot| net.cluster.volume(&format!("data-{slot}")).map(|(_, id)| id)).into_iter();
    let first_volumes = volumes().collect::<Result<Vec<_>>>()?;

    fs::write(shared.join("events"), "")?;
    apply(net, NEXT, "--wait")?;
    check_writes(net)?;
    ensure!(replaced_slots(net)?.iter().collect::<BTreeSet<_>>().len() == 3);

    fs::write(shared.join("events"), "")?;
    apply(net, BROKEN, "--detach")?;
    wait::until(IN_TIME, "the start of a broken member", || lines(net, "events").len() >= 2)?;
    wait_writes(net)?;
    net.cluster.ring("deployment rollback test/etcd --wait")?;
    check_writes(net)?;
    let slots = replaced_slots(net)?;
    ensure!(slots.len() == 2 && slots[0] == slots[1], "the broken image must reach only one slot");
    ensure!(volumes().collect::<Result<Vec<_>>>()? == first_volumes);
    Ok(())
}

fn apply(net: &NetworkLab, image: &str, flag: &str) -> Result<()> {
    let shared = net.lab.dir().join("shared");
    let mut members = with_readiness(net.worker("etcd", "docker", &HOSTS));
    members["image"] = image.into();
    members["command"] = json!(["sh", shared.join("member.sh"), shared.join("events")]);
    members["health_checks"][0]["url"] = "http://localhost:2379/health".into();
    members["stop_grace"] = "1m".into();
    let data = json!({ "type": "volume", "source": "data", "destination": "/data", "per_replica": true });
    members["volumes"].as_array_mut().context("no mounts")?.push(data);
    let file = net.lab.dir().join("etcd.json");
    fs::write(&file, manifest([members]).to_string())?;
    net.cluster.cli().clone().deadline(Duration::from_mins(5)).line(&format!("apply {} {flag}", file.display()))?.ok().map(drop)
}

fn lines(net: &NetworkLab, file: &str) -> Vec<String> {
    fs::read_to_string(net.lab.dir().join("shared").join(file)).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Returns the slots in the order of their replacement. Fails if a member stopped while another one was missing.
fn replaced_slots(net: &NetworkLab) -> Result<Vec<String>> {
    let slot = |pair: &[String]| {
        let stopped = pair[0].strip_prefix("stop ")?;
        (pair.get(1)?.strip_prefix("start ")? == stopped).then(|| stopped.to_owned())
    };
    lines(net, "events").chunks(2).map(slot).collect::<Option<_>>().context("two members were missing at the same time")
}

fn wait_writes(net: &NetworkLab) -> Result<()> {
    let before = lines(net, "acknowledged").len();
    wait::until(IN_TIME, "more acknowledged writes", || lines(net, "acknowledged").len() >= before + 10)
}

fn check_writes(net: &NetworkLab) -> Result<()> {
    wait_writes(net)?;
    let acknowledged = lines(net, "acknowledged");
    for slot in 0..3 {
        let get = format!(
            "deployment exec test/writer -- /usr/bin/etcdctl --endpoints http://{slot}.etcd:2379 get --prefix --keys-only key"
        );
        let keys = wait::eventually(IN_TIME, "the keys of a member", || net.cluster.ring(&get).map(Some))?;
        let stored: BTreeSet<&str> = keys.lines().collect();
        let lost: Vec<_> = acknowledged.iter().filter(|key| !stored.contains(key.as_str())).collect();
        ensure!(lost.is_empty(), "member {slot} has lost {lost:?}");
    }
    Ok(())
}
