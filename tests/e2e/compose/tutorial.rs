//! Follows `docs/how-to/compose.md`: writes its files, runs its commands, and compares the output that it shows.
//! `ring host add` creates the cluster on empty servers.

use std::fs;

use ring_testkit::Lab;
use ring_testkit::authority::Authority;
use ring_testkit::lab::{Server, ServerKind, has_programs, server_image};
use ring_testkit::operator::Operator;
use ring_testkit::public_images::{self, REGISTRY};
use ring_testkit::workstation::{self, Workstation};

use ring_testkit::pebble::{self, Pebble};

const PAGE: &str = include_str!("../../../docs/how-to/compose.md");
const DOMAIN: &str = "shop.example.test";

#[test]
fn the_tutorial_leads_from_a_laptop_to_three_hosts() {
    let name = "compose-tutorial";
    if !public_images::are_installed() || !has_programs(&["pebble", "pebble-challtestsrv", "openssl", "unshare"]) {
        return;
    }
    let Some(compose) = workstation::compose_or_skip() else { return };
    let Some(image) = server_image(ServerKind::Container) else { return };
    let Some(lab) = Lab::builder(name).docker_hosts([workstation::HOST]).hosts([pebble::HOST]).start_or_skip() else { return };
    let servers = lab.start_servers(1..=3, (ServerKind::Container, &image), &[], &[]).unwrap();
    let operator = Operator::new(&lab, "operator", &servers).unwrap();
    let laptop = Workstation::with(&lab, &operator.ring).unwrap();
    let mut processes = public_images::serve(&lab, &laptop).unwrap();
    processes.push(pebble::start_dns(&lab).unwrap());
    for server in &servers {
        processes.push(public_images::serve_on(server, &laptop).unwrap());
        server.use_name_server(lab.host(pebble::HOST).ip()).unwrap();
        server.ok("mkdir -p /mnt/nas/backups").unwrap();
    }
    pebble::point_to(&lab, DOMAIN, &servers.iter().map(Server::ip).collect::<Vec<_>>()).unwrap();
    operator.run("host add s1 s2 s3 --new production --yes").unwrap().ok().unwrap();
    let acme = Pebble::start(&lab, &operator.ring, &Authority::new(lab.dir()).unwrap(), 14000, 90 * 86_400).unwrap();

    let curl = format!("$ curl --cacert {} --resolve {DOMAIN}:443:{}", acme.root.display(), servers[1].ip());
    let page = (PAGE.replace("shop.example.com", DOMAIN).replace("$ curl", &curl))
        .replace("$ docker compose", &format!("$ '{}'", compose.display()))
        .replace("image: ", &format!("image: {REGISTRY}/"))
        .replace(" busybox ", &format!(" {REGISTRY}/busybox:1 "))
        .replace("FROM ", &format!("FROM {REGISTRY}/"))
        .replace("h1 h2 h3", "s1 s2 s3");
    follow(&page, &laptop);

    assert_eq!(acme.orders().unwrap(), 1);
    assert_eq!(operator.ring.line("deployment inspect shop/web -o json").unwrap().json().unwrap()["ready_replicas"], 3);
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
