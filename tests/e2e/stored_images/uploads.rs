//! Tests an interrupted upload, the quota and the borders of namespaces.

use ring_testkit::cluster::Options;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{self, Workstation};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::{Value, json};

use super::relay::Relay;
use super::{Built, MIB};

#[test]
fn uploads_resume_and_stay_within_their_quota_and_namespace() {
    let hosts = Lab::builder("image-uploads").hosts(["c1"]).docker_hosts(["a1", workstation::HOST]);
    let Some(lab) = hosts.start_or_skip() else { return };
    let options = Options::default().config("[server.image_store]\nquota = \"24Mi\"\n");
    let cluster = Cluster::in_lab_with(&lab, &["c1"], &["a1"], &options).unwrap();
    let laptop = Workstation::new(&lab, &cluster).unwrap();
    let large = Built::new(&laptop, "large", 16 * MIB);
    an_interrupted_upload_continues(&lab, &cluster, &laptop, &large);
    another_namespace_gets_no_layer(&cluster, &laptop, &large);
    a_deletion_makes_room_below_the_quota(&laptop, &large);
}

fn an_interrupted_upload_continues(lab: &Lab, cluster: &Cluster, laptop: &Workstation, large: &Built) {
    let through_relay = |limit| {
        let relay = Relay::start(lab.host("c1"), cluster.control(0).api(), limit);
        (laptop.ring.clone().env("RING_HOST", &relay.url), relay)
    };
    let (ring, relay) = through_relay(12 * MIB);
    let push = lab.host(workstation::HOST).spawn("push", ring.command(["image", "push", "large:1", "-n", "shop"])).unwrap();
    wait::until(IN_TIME, "the upload to stall", || relay.received() >= 12 * MIB).unwrap_or_else(|_| panic!("{}", push.tail()));
    push.kill9().unwrap();
    assert_eq!(large.listed(&laptop.ring), None);
    let error = laptop.ring.line("run -n shop ring.internal/large:1").unwrap().error().unwrap();
    assert!(error.contains("ring image push"), "{error}");

    // The second image shares only the base layer, which has about 1 MiB after compression.
    for (image, expected) in [(large, 4 * MIB..10 * MIB), (&Built::new(laptop, "small", MIB / 4), MIB / 4..MIB / 2)] {
        let (ring, relay) = through_relay(usize::MAX);
        image.push(&ring, "shop").ok().unwrap();
        assert!(expected.contains(&relay.received()), "the push of {} has sent {} bytes", image.name, relay.received());
        image.assert_runs(&laptop.ring);
    }
}

/// The node already has the image, so only the control node can keep it from the other namespace.
fn another_namespace_gets_no_layer(cluster: &Cluster, laptop: &Workstation, image: &Built) {
    cluster.ring("namespace create blog").unwrap();
    let token = cluster.ring("token create blog -n blog -s deployments:read -s deployments:write").unwrap();
    let ring = laptop.ring.clone().env("RING_TOKEN", &token);
    assert_eq!(ring.json(["image", "list", "-o", "json"]).unwrap(), json!([]));
    for reference in ["large:1".to_owned(), format!("large@{}", image.digest)] {
        let error = ring.line(&format!("run -n blog ring.internal/{reference}")).unwrap().error().unwrap();
        assert!(error.contains("ring image push"), "{error}");
    }
    let post = |path: &str, body: &Value| cluster.control(0).http("POST", path).bearer(&token).json(body).send().unwrap();
    let layers = json!({ "digests": [image.layer] });
    assert_eq!(post("/namespaces/blog/blobs", &layers).json().unwrap(), json!([{ "digest": image.layer, "offset": 0 }]));
    let denied = post("/namespaces/shop/blobs", &layers);
    assert!([403, 404].contains(&denied.status), "{denied:?}");
    let commit = post("/namespaces/blog/images", &json!({ "name": "copy", "digest": image.digest })).json().unwrap();
    assert!(commit["image"].is_null() && commit["missing"][0]["digest"] == image.digest, "{commit}");
    ring.line("image delete large -n shop").unwrap().error().unwrap();
    assert!(image.listed(&laptop.ring).is_some());
}

fn a_deletion_makes_room_below_the_quota(laptop: &Workstation, large: &Built) {
    let (ring, next) = (&laptop.ring, Built::new(laptop, "next", 10 * MIB));
    let error = next.push(ring, "shop").error().unwrap();
    assert!(error.contains("quota") && error.contains("ring image delete"), "{error}");
    assert_eq!(next.listed(ring), None);
    large.wait_copies(ring, 1);

    ring.ok(["image", "delete", "large:1", "-n", "shop"]).unwrap();
    next.push(ring, "shop").ok().unwrap();
    next.assert_runs(ring);
}
