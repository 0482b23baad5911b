//! Tests orders, renewals and client addresses behind nginx as a CDN, and behind HAProxy as a load balancer.

use std::fs;

use anyhow::{Context, ensure};
use ring_testkit::authority::Authority;
use ring_testkit::http::Request;
use ring_testkit::ingress::wait_status;
use ring_testkit::lab::has_programs;
use ring_testkit::network::{CONTROL, NetworkLab};
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, Process, wait};
use serde_json::json;

use super::{backend, wait_entry};
use ring_testkit::pebble::{self, Pebble};

const EDGE: &str = "i1";
const FRONT: &str = "front";
/// The CDN forwards port 80 of `pass`, and redirects it for all other names. It uses TLS to the origin, except for `flex`.
const CDN: &str = r"daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http { access_log off; ssl_certificate PEM; ssl_certificate_key PEM; proxy_ssl_server_name on; proxy_ssl_name $host;
  proxy_set_header Host $host; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
  proxy_set_header X-Forwarded-Proto $scheme;
  server { listen 80; return 301 https://$host$request_uri; }
  server { listen 80; server_name pass.example.test; location / { proxy_pass http://ORIGIN; } }
  server { listen 443 ssl; return 403 'private text of the CDN'; }
  server { listen 443 ssl; server_name flex.example.test; location / { proxy_pass http://ORIGIN; } }
  server { listen 443 ssl; server_name full.example.test pass.example.test; location / { proxy_pass https://ORIGIN; } }
}";
/// The load balancer has its own certificate, and names the client in a header.
const HTTP_BALANCER: &str = "listen web
  mode http
  bind :80
  bind :443 ssl crt PEM
  option forwardfor
  http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
  server edge ORIGIN:80";
const TCP_BALANCER: &str = "listen plain
  bind :80
  server edge ORIGIN:80 send-proxy
listen tls
  bind :443
  server edge ORIGIN:443 send-proxy-v2";

struct Test<'a> {
    net: &'a NetworkLab,
    authority: Authority,
    acme: Pebble,
}

#[test]
fn orders_renewals_and_client_addresses_pass_a_cdn_and_a_load_balancer() {
    if !has_programs(&["pebble", "pebble-challtestsrv", "nginx", "haproxy", "openssl", "unshare"]) {
        return;
    }
    let hosts = Lab::builder("front-proxies").hosts([EDGE, FRONT, pebble::HOST]);
    let Some(mut net) = NetworkLab::start_with(hosts, &[CONTROL], pebble::with_test_resolver).unwrap() else { return };
    net.join(&[EDGE]).unwrap();
    net.enable_ingress(&[EDGE]).unwrap();
    let (authority, _dns) = (Authority::new(net.lab.dir()).unwrap(), pebble::start_dns(&net.lab).unwrap());
    let test =
        Test { acme: Pebble::start(&net.lab, net.cluster.cli(), &authority, 14000, 90 * 86_400).unwrap(), net: &net, authority };
    let cli = net.cluster.cli();
    cli.ok(["ingress", "configure", "--trusted-proxies", &net.lab.host(FRONT).ip().to_string()]).unwrap();

    // Nothing listens on the second address yet.
    test.publish("two", &[EDGE, FRONT]);
    test.wait_error("two", &format!("{} (no answer on port 80)", net.lab.host(FRONT).ip()));
    assert_eq!(test.acme.orders().unwrap(), 0);
    let balancer = test.start_haproxy(HTTP_BALANCER);
    test.check("two", &test.authority.root());
    balancer.stop(IN_TIME).unwrap();

    let cdn = test.start_nginx();
    for name in ["pass", "flex", "full"] {
        test.publish(name, &[FRONT]);
    }
    for name in ["pass", "flex", "full"] {
        test.check(name, &test.authority.root());
    }
    test.publish("denied", &[FRONT]);
    let denied = test.wait_error("denied", "redirect, then a wrong answer with status 403");
    assert!(denied.contains("let the CDN") && !denied.contains("private text"), "{denied}");
    cdn.stop(IN_TIME).unwrap();

    cli.ok(["ingress", "configure", "--proxy-protocol", "true"]).unwrap();
    let _balancer = test.start_haproxy(TCP_BALANCER);
    test.publish("tcp", &[FRONT]);
    test.check("tcp", &test.acme.root);
}

fn host(name: &str) -> String {
    format!("{name}.example.test")
}

impl Test<'_> {
    fn start(&self, program: &str, arguments: &[&str], config: &str) -> Process {
        let (front, pem) = (self.net.lab.host(FRONT), self.authority.issue("*.example.test").unwrap());
        let (file, copy) = (front.dir().join(format!("{program}.conf")), front.dir().join("front.pem"));
        fs::copy(pem, &copy).unwrap();
        let origin = self.net.lab.host(EDGE).ip().to_string();
        fs::write(&file, config.replace("PEM", &copy.display().to_string()).replace("ORIGIN", &origin) + "\n").unwrap();
        let mut command = front.command(program, arguments);
        command.arg(file);
        front.spawn(program, command).unwrap()
    }

    fn start_nginx(&self) -> Process {
        self.start("nginx", &["-e", "stderr", "-p", &self.net.lab.host(FRONT).dir().display().to_string(), "-c"], CDN)
    }

    fn start_haproxy(&self, config: &str) -> Process {
        let defaults = "global\n  maxconn 100\ndefaults\n  timeout connect 5s\n  timeout client 30s\n  timeout server 30s";
        self.start("haproxy", &["-db", "-f"], &format!("{defaults}\n{config}"))
    }

    fn publish(&self, name: &str, addresses: &[&str]) {
        pebble::point(&self.net.lab, &host(name), addresses).unwrap();
        let routes = json!([{ "host": host(name), "port": 8080 }]);
        self.net.cluster.apply_one(backend(self.net, name, "process", &[EDGE], routes)).unwrap();
    }

    fn wait_error(&self, name: &str, text: &str) -> String {
        let has_error = |one: &serde_json::Value| one["error"].as_str().is_some_and(|error| error.contains(text));
        wait_entry(self.net, "/certificates", &host(name), has_error).unwrap().to_string()
    }

    /// Waits until the ingress node has a certificate from Pebble that differs from `old`.
    fn wait_served(&self, host: &str, old: &str) -> String {
        wait::eventually(IN_TIME, &format!("a new certificate of {host}"), || {
            let served = super::certificates::served_by(self.net, EDGE, host, &self.acme.root)?;
            ensure!(served != old, "the certificate has not changed");
            Ok(Some(served))
        })
        .with_context(|| format!("{:?}", self.net.cluster.get_any("/certificates")))
        .unwrap()
    }

    /// Checks the order, a renewal and the client address. `root` signs the certificate that clients see.
    fn check(&self, name: &str, root: &std::path::Path) {
        let (host, lab) = (host(name), &self.net.lab);
        let first = self.wait_served(&host, "");
        self.net.cluster.cli().ok(["certificate", "renew", &host]).unwrap();
        self.wait_served(&host, &first);
        let request = Request::get(format!("https://{host}/")).via(lab.host(FRONT).ip()).authority(root);
        let request = request.from(lab.host(CONTROL).place()).header("x-forwarded-for", "203.0.113.9");
        let reply = wait_status(&request, 200).unwrap().json().unwrap();
        assert_eq!(reply["name"], name);
        assert_eq!(reply["headers"]["x-real-ip"], lab.host(CONTROL).ip().to_string(), "{reply}");
        assert_eq!(reply["headers"]["x-forwarded-proto"], "https", "{reply}");
    }
}
