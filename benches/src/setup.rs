//! Measures the time from three empty servers with Docker to an answer over HTTPS.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::Result;
use ring_testkit::Lab;
use ring_testkit::authority::Authority;
use ring_testkit::command::run;
use ring_testkit::http::Request;
use ring_testkit::ingress::wait_status;
use ring_testkit::lab::{IMAGE, Server, ServerKind, has_programs, server_image};
use ring_testkit::operator::Operator;
use ring_testkit::pebble::{self, Pebble};

use crate::table::Table;

const DOMAIN: &str = "shop.example.test";

/// Returns `None` if the lab cannot run. The servers have the image already, and the time includes the start of Pebble.
pub fn measure() -> Result<Option<Table>> {
    let Some(image) = server_image(ServerKind::Container).filter(|_| has_programs(&["pebble", "pebble-challtestsrv"])) else {
        return Ok(None);
    };
    let Some(lab) = Lab::builder("setup-figures").hosts([pebble::HOST]).start_or_skip() else { return Ok(None) };
    let mut archive = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/test-image"));
    archive.arg("--archive");
    let servers = lab.start_servers(1..=3, (ServerKind::Container, &image), &[PathBuf::from(run(archive)?.ok()?)], &[])?;
    let (operator, _dns) = (Operator::new(&lab, "shop", &servers)?, pebble::start_dns(&lab)?);
    servers.iter().try_for_each(|server| server.use_name_server(lab.host(pebble::HOST).ip()))?;
    pebble::point_to(&lab, DOMAIN, &servers.iter().map(Server::ip).collect::<Vec<_>>())?;
    let compose = serde_json::json!({ "services": { "web": {
        "image": IMAGE,
        "command": ["sh", "-c", "echo ok >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"],
        "deploy": { "replicas": 3 },
        "x-ring": { "routes": [{ "host": DOMAIN, "port": 8080 }] },
    }}});
    fs::write(operator.dir().join("compose.yaml"), compose.to_string())?;
    let authority = Authority::new(lab.dir())?;

    let (start, mut table) = (Instant::now(), Table::new(&["three empty servers with Docker", "time from the start"]));
    let mut reached = |step: &str| table.row([step.to_owned(), format!("{:.0} s", start.elapsed().as_secs_f64())]);
    operator.ring.line("host add s1 s2 s3 --new production --ingress --yes")?.ok()?;
    reached("`ring host add` has returned");
    let acme = Pebble::start(&lab, &operator.ring, &authority, 14000, 90 * 86_400)?;
    operator.ring.line("apply compose.yaml --wait")?.ok()?;
    reached("`ring apply --wait` has returned");
    for server in &servers {
        wait_status(&Request::get(format!("https://{DOMAIN}/")).via(server.ip()).authority(&acme.root), 200)?;
    }
    reached("each server answers over HTTPS");
    Ok(Some(table))
}
