//! Follows `docs/how-to/compose.md`: writes its files, runs its commands, and compares the output that it shows.

use std::fs;

use ring_testkit::Lab;
use ring_testkit::authority::Authority;
use ring_testkit::lab::has_programs;
use ring_testkit::network::{CONTROL, NetworkLab};
use ring_testkit::public_images::{self, REGISTRY};
use ring_testkit::workstation::{self, Workstation};

use super::HOSTS;
use crate::e2e::ingress::pebble::{self, Pebble};

const PAGE: &str = include_str!("../../../docs/how-to/compose.md");
const DOMAIN: &str = "shop.example.test";

#[test]
fn the_tutorial_leads_from_a_laptop_to_three_hosts() {
    let name = "compose-tutorial";
    if !public_images::are_installed() || !has_programs(&["pebble", "pebble-challtestsrv", "openssl", "unshare"]) {
        return;
    }
    let Some(compose) = workstation::compose_or_skip() else { return };
    let hosts = Lab::builder(name).docker_hosts(HOSTS).docker_hosts([workstation::HOST]).hosts([pebble::HOST]);
    let Some(mut net) = NetworkLab::start_with(hosts, &[CONTROL], pebble::with_test_resolver).unwrap() else { return };
    net.join(&HOSTS).unwrap();
    let laptop = Workstation::new(&net.lab, &net.cluster).unwrap();
    let _registry = public_images::serve(&net.lab, &laptop).unwrap();
    let _dns = pebble::start_dns(&net.lab);
    pebble::point(&net.lab, DOMAIN, &HOSTS);
    let acme = Pebble::start(&net, &Authority::new(net.lab.dir()).unwrap(), 14000, 90 * 86_400);

    let curl = format!("$ curl --cacert {} --resolve {DOMAIN}:443:{}", acme.root.display(), net.lab.host("h2").ip());
    let page = (PAGE.replace("shop.example.com", DOMAIN).replace("$ curl", &curl))
        .replace("$ docker compose", &format!("$ '{}'", compose.display()))
        .replace("image: ", &format!("image: {REGISTRY}/"))
        .replace(" busybox ", &format!(" {REGISTRY}/busybox:1 "))
        .replace("FROM ", &format!("FROM {REGISTRY}/"))
        .replace("/mnt/nas/backups", laptop.folder("nas").unwrap().to_str().unwrap());
    follow(&page, &laptop);

    assert_eq!(acme.orders(), 1);
    assert_eq!(net.deployment("web").unwrap()["ready_replicas"], 3);
}

/// A `console` block has commands with their output. Any other block is a file with its name in the first line.
fn follow(page: &str, laptop: &Workstation) {
    let folder = laptop.folder("shop").unwrap();
    for block in page.split("```").skip(1).step_by(2) {
        let (language, text) = block.split_once('\n').unwrap();
        if language != "console" {
            fs::write(folder.join(text.split_whitespace().nth(1).unwrap()), text).unwrap();
            continue;
        }
        for step in block.trim_end().split("\n$ ").skip(1) {
            let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
            let printed = laptop.shell(&folder, command).unwrap().ok().unwrap();
            assert!(shown.is_empty() || printed == shown, "`{command}` printed {printed:?}, but the page shows {shown:?}");
        }
    }
}
