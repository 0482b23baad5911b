//! Follows the ten guides in their order. The first three use the node of `ring dev`, and the others a cluster on empty servers.

use std::fs;

use ring_testkit::Lab;
use ring_testkit::authority::Authority;
use ring_testkit::lab::{Server, ServerKind, has_programs, server_image};
use ring_testkit::operator::Operator;
use ring_testkit::pebble::{self, Pebble};
use ring_testkit::public_images::{self, REGISTRY};
use ring_testkit::s3::{ACCESS_KEY, S3Server, SECRET_KEY};
use ring_testkit::workstation::{self, Workstation};

use super::guide_reader::{Reader, guides};

const DOMAINS: [&str; 2] = ["shop.example.test", "staging.example.test"];

#[test]
fn the_guides_lead_from_a_first_job_to_production() {
    if !public_images::are_installed() || !has_programs(&["pebble", "pebble-challtestsrv", "openssl", "unshare"]) {
        return;
    }
    let Some(compose) = workstation::compose_or_skip() else { return };
    let Some(image) = server_image(ServerKind::Container) else { return };
    let Some(lab) = Lab::builder("guides").docker_hosts([workstation::HOST]).hosts([pebble::HOST]).start_or_skip() else {
        return;
    };
    let Some(s3) = S3Server::start_or_skip(lab.own_ip()).unwrap() else { return };
    let servers = lab.start_servers(1..=4, (ServerKind::Container, &image), &[], &[]).unwrap();
    let operator = Operator::new(&lab, "operator", &servers).unwrap();
    let ring = operator.ring.clone().env("RING_DATA_DIR", operator.dir().join("data").display().to_string());
    let laptop = Workstation::with(&lab, &ring).unwrap();
    let mut processes = public_images::serve(&lab, &laptop).unwrap();
    processes.push(pebble::start_dns(&lab).unwrap());
    for server in &servers {
        processes.push(public_images::serve_on(server, &laptop).unwrap());
        server.use_name_server(lab.host(pebble::HOST).ip()).unwrap();
    }
    for domain in DOMAINS {
        pebble::point_to(&lab, domain, &servers[..3].iter().map(Server::ip).collect::<Vec<_>>()).unwrap();
    }

    let mut reader = Reader::new(&laptop);
    reader.replace("image: ", &format!("image: {REGISTRY}/"));
    reader.replace("FROM ", &format!("FROM {REGISTRY}/"));
    reader.replace(" busybox ", &format!(" {REGISTRY}/busybox:1 "));
    for domain in DOMAINS {
        reader.replace(&domain.replace(".test", ".com"), domain);
    }
    reader.replace("$ docker compose", &format!("$ '{}'", compose.display()));
    reader.replace("--endpoint https://s3.example.com --bucket backups", &s3.location());
    reader.follow("first", &["start", "jobs-in-ci"]);
    reader.follow("shop", &["compose", "hosts"]);

    let acme = Pebble::start(&lab, &operator.ring, &Authority::new(lab.dir()).unwrap(), 14000, 90 * 86_400).unwrap();
    let addresses = DOMAINS.map(|domain| format!("--resolve {domain}:443:{}", servers[1].ip())).join(" ");
    reader.replace("$ curl", &format!("$ curl --cacert {} {addresses}", acme.root.display()));
    let keys = format!("AWS_ACCESS_KEY_ID={ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY={SECRET_KEY}\n");
    fs::write(laptop.folder("shop").unwrap().join("s3.env"), keys).unwrap();
    reader.follow("shop", &["https", "releases", "data", "staging", "go-live", "outage"]);

    // `e2e::postgres` follows one further guide.
    assert_eq!(reader.followed + 1, fs::read_dir(guides()).unwrap().count(), "add the new guide to this test");
    assert_eq!(acme.orders().unwrap(), DOMAINS.len());
    assert_eq!(operator.ring.line("deployment inspect shop/web -o json").unwrap().json().unwrap()["ready_replicas"], 3);
}
