//! A release with a build, a migration and a route, and a Compose service.

use std::io::{Read, Write};
use std::net::TcpStream;

use ring_testkit::eventually;
use ring_testkit::lab::{IMAGE, SERVER_TIME};

use super::super::SHOP;
use super::{RUNTIME, Site};

fn deploy(site: &Site, version: &str) -> String {
    site.client().write("shop/Dockerfile", &format!("FROM {IMAGE}\nRUN echo {version} >/www/index.html")).unwrap();
    let manifest = format!(
        r#"release: shop
deployments:
  migrate:
    {RUNTIME}
    kind: job
    build: .
    command: [sh, -c, 'grep -qv broken /www/index.html || exit 9']
  web:
    {RUNTIME}
    build: .
    command: [sh, -c, 'trap "exit 0" TERM; httpd -f -p 8080 -h /www & wait']
    depends_on: [{{deployment: migrate}}]
    routes: [{{host: {SHOP}, port: 8080, tls: false}}]
    health_checks: [{{type: http, url: "http://localhost:8080/", readiness: true, timeout: 10s}}]"#
    );
    site.client().write("shop/ring.yaml", &manifest).unwrap();
    "ring apply -n shop shop/ring.yaml --wait --timeout 8m".to_owned()
}

#[test]
fn a_release_migrates_serves_its_route_and_rolls_back() {
    let Some(site) = &Site::start("vm-release", 1) else { return };
    site.ok("ring ingress configure --acme-directory https://127.0.0.1:9/dir && ring ingress enable s1");
    let page = format!("curl -sS -H 'Host: {SHOP}' http://127.0.0.1/");
    for version in ["first", "second"] {
        site.ok(&deploy(site, version));
        site.expect(&page, 0, version);
    }
    site.expect("ring release rollback -n shop shop --wait --timeout 8m", 0, "");
    site.expect(&page, 0, "first");
    site.expect("ring run --from shop/web -- sh -c 'wget -qO- http://web:8080/; exit 5'", 5, "first");
    site.expect(&deploy(site, "broken"), 1, "code 9");
    site.expect(&page, 0, "first");
}

#[test]
fn a_compose_service_moves_with_one_line_and_its_port_and_names_outlive_the_agent() {
    let Some(site) = &Site::start("vm-compose", 1) else { return };
    let file = |runtime: &str, volume: &str| {
        // With a host folder, the container would tie the service to the first server.
        let folder = if volume == "new" { ", /srv/missing:/host" } else { "" };
        let text = format!(
            r#"services:
  back:
    build: .
    command: [httpd, -f, -p, "80", -h, /www]
  echo:
    {runtime}
    build: .
    command: [nc, -ll, -p, "7000", -e, sh, -c, 'while read -r line; do wget -qO- http://back/; cat /www/note; done']
    ports: ["7000:7000"]
    volumes: ["{volume}:/www"{folder}]
volumes:
  {volume}: {{}}"#
        );
        site.client().write("app/compose.yaml", &text).unwrap();
        "ring apply -n app app/compose.yaml --wait --timeout 3m"
    };
    site.client()
        .write("app/Dockerfile", &format!("FROM {IMAGE}\nRUN echo page >/www/index.html; echo image >/www/note"))
        .unwrap();
    site.ok("ring node cordon s2");
    site.ok(file("", "old"));
    site.ok("ring exec app/echo -- sh -c 'echo data >/www/note' && ring node uncordon s2");
    let copy = "ring volume export app/old - | ring volume import app/NEW - --runtime cloud-hypervisor";
    site.expect(file(RUNTIME, "old"), 1, copy);
    site.ok(&format!("ring stop app/echo && {}", copy.replace("NEW", "new")));
    // ring cannot know that the new volume is a copy of the old one.
    let accept = "--accept data-hidden:app/echo";
    site.expect(file(RUNTIME, "new"), 5, accept);
    site.ok(&format!("{} {accept}", file(RUNTIME, "new")));

    let host = site.host(0);
    let ask = |mut stream: &TcpStream| {
        let mut answer = [0; 10];
        stream.set_read_timeout(Some(SERVER_TIME / 10))?;
        stream.write_all(b"\n").and_then(|()| stream.read_exact(&mut answer))?;
        anyhow::ensure!(&answer == b"page\ndata\n", "{answer:?}");
        Ok(())
    };
    let connect =
        || TcpStream::connect((host.ip(), 7000)).map_err(anyhow::Error::from).and_then(|stream| ask(&stream).map(|()| stream));
    let open = eventually(SERVER_TIME, "the port", || connect().map(Some)).unwrap();
    for step in ["systemctl stop ring-agent", "systemctl start ring-agent", "systemctl kill --kill-whom=main -s KILL ring-agent"]
    {
        host.ok(step).unwrap();
        ask(&open).and_then(|()| connect()).unwrap_or_else(|error| panic!("after {step}: {error:#}"));
    }
}
