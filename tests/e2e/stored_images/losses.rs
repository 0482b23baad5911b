//! Tests the loss of a control node, of blobs, and of the whole cluster.

use std::fs;
use std::os::unix::fs::FileExt;

use ring_testkit::cluster::Options;
use ring_testkit::flags::ready_nodes;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{self, Workstation};
use ring_testkit::{Cluster, Lab, RingNode, wait};

use super::{Built, MIB};
use crate::e2e::lab_cluster;

#[test]
fn an_image_starts_after_the_loss_of_control_nodes_and_blobs() {
    let hosts = Lab::builder("image-losses").hosts(["c4"]).docker_hosts(["a1", "a2", workstation::HOST]);
    let Some((lab, mut cluster)) = lab_cluster::start(hosts, &[], &Options::default()) else { return };
    let laptop = Workstation::new(&lab, &cluster).unwrap();
    let image = Built::new(&laptop, "app", 3 * MIB);
    a_new_node_needs_no_receiver(&lab, &mut cluster, &laptop, &image);
    one_intact_copy_repairs_the_others(&cluster, &laptop);
    a_push_repairs_an_image_without_an_intact_copy(&cluster, &laptop);
    a_restored_cluster_has_the_image(&lab, cluster, &laptop, &image);
}

fn a_new_node_needs_no_receiver(lab: &Lab, cluster: &mut Cluster, laptop: &Workstation, image: &Built) {
    let receiver = cluster.leader().unwrap();
    image.push(&laptop.ring.clone().env("RING_HOST", cluster.control(receiver).url()), "shop").ok().unwrap();
    cluster.control(receiver).kill9().unwrap();
    cluster.leader_after(receiver).unwrap();
    lab.docker("a1").ok(["image", "prune", "--all", "--force"]).unwrap();
    cluster.add_agents(lab, &["a1"], &Options::default()).unwrap();
    image.assert_runs(&laptop.ring);

    fs::remove_dir_all(cluster.control(receiver).data_dir().join("blobs")).unwrap();
    cluster.control(receiver).start().unwrap();
    image.wait_copies(&laptop.ring, 3);
}

/// Changes bytes of the last layer like a faulty disk, which keeps the size and the modification time.
fn damage(control: &RingNode, image: &Built) {
    let path = control.data_dir().join(format!("blobs/shop/{}.blob", image.layer.trim_start_matches("sha256:")));
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    let before = file.metadata().unwrap();
    file.write_all_at(b"damaged bytes", before.len() * 3 / 4).unwrap();
    file.set_modified(before.modified().unwrap()).unwrap();
}

fn push_and_damage(laptop: &Workstation, name: &'static str, controls: &[RingNode]) -> Built {
    let image = Built::new(laptop, name, 3 * MIB);
    image.push(&laptop.ring, "shop").ok().unwrap();
    image.wait_copies(&laptop.ring, 3);
    for control in controls {
        damage(control, &image);
    }
    image
}

fn one_intact_copy_repairs_the_others(cluster: &Cluster, laptop: &Workstation) {
    let image = push_and_damage(laptop, "scratched", &cluster.controls()[..2]);
    image.assert_runs(&laptop.ring);
    image.wait_copies(&laptop.ring, 3);
}

fn a_push_repairs_an_image_without_an_intact_copy(cluster: &Cluster, laptop: &Workstation) {
    let image = push_and_damage(laptop, "ruined", cluster.controls());
    cluster.ring("run --detach --name early -n shop ring.internal/ruined:1").unwrap();
    image.wait_copies(&laptop.ring, 0);
    let id = cluster.get_any("/deployments?name=early").unwrap()[0]["id"].as_str().unwrap().to_owned();
    let job = cluster.wait_deployment(&id, "the advice to push", |job| job.to_string().contains("ring image push")).unwrap();
    assert!(job["instances"].as_array().unwrap().iter().all(|one| one["started_at"].is_null()), "{job}");
    wait::until(IN_TIME, "the missing image", || laptop.ring.line("status").unwrap().stdout.contains("ruined")).unwrap();

    image.push(&laptop.ring, "shop").ok().unwrap();
    image.assert_runs(&laptop.ring);
}

fn a_restored_cluster_has_the_image(lab: &Lab, cluster: Cluster, laptop: &Workstation, image: &Built) {
    let nas = laptop.folder("nas").unwrap().display().to_string();
    cluster.ring("node cordon a1").unwrap();
    cluster.ring(&format!("backup target create nas --path {nas}")).unwrap();
    cluster.ring("backup cluster --target nas").unwrap();
    let control = Cluster::spare_control(lab, "c4").unwrap();
    fs::copy(cluster.control(0).data_dir().join("secret-key"), control.data_dir().join("secret-key")).unwrap();
    drop(cluster);

    let address = control.cluster_address();
    let restore = format!("cluster snapshot restore --path {nas} --advertise {address} --name c4 --no-agent --keep-access");
    control.cli().line(&restore).unwrap().ok().unwrap();
    control.start().unwrap();
    control.wait_ready().unwrap();
    let ring = laptop.ring.clone().env("RING_HOST", control.url());
    image.wait_copies(&ring, 1);
    let agent = Cluster::spare_agent(lab, "a2").unwrap();
    agent.join(&[address], &ring.ok(["cluster", "token", "create", "--role", "agent"]).unwrap()).unwrap();
    let is_ready = || Ok(ready_nodes(&ring.json(["nodes", "-o", "json"])?).contains(&"a2").then_some(()));
    wait::eventually(IN_TIME, "the new node", is_ready).unwrap();
    image.assert_runs(&ring);
}
