//! Runs the ACME test server and its DNS server on one host of a lab.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use anyhow::Result;
use ring_testkit::authority::Authority;
use ring_testkit::cluster::Options;
use ring_testkit::ingress::wait_status;
use ring_testkit::network::NetworkLab;
use ring_testkit::{Lab, Process, cli};
use serde_json::json;

/// The host of both servers.
pub(crate) const HOST: &str = "ca";
const NAME: &str = "acme.example.test";

/// Starts nodes in their own mount namespaces, where `/etc/resolv.conf` names the DNS server of the test.
pub(crate) fn with_test_resolver(lab: &Lab, options: Options) -> Result<Options> {
    let (resolver, wrapper) = (lab.dir().join("test-resolv.conf"), lab.dir().join("ring-with-resolver"));
    fs::write(&resolver, format!("nameserver {}\n", lab.host(HOST).ip()))?;
    let unshare = r#"unshare --mount --propagation slave sh -ec 'mount --bind "$0" /etc/resolv.conf; exec "$@"'"#;
    fs::write(&wrapper, format!("#!/bin/sh\nexec {unshare} '{}' '{}' \"$@\"\n", resolver.display(), cli::binary()?.display()))?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    Ok(options.binary(&wrapper))
}

/// Starts the DNS server. Names without a record point to [`HOST`], where an unrelated web server answers.
pub(crate) fn start_dns(lab: &Lab) -> Process {
    let host = lab.host(HOST);
    let mut server =
        host.command("pebble-challtestsrv", ["-dns01=:53", "-http01=:80", "-https01=", "-tlsalpn01=", "-defaultIPv6="]);
    server.arg(format!("-defaultIPv4={}", host.ip()));
    let process = host.spawn("dns", server).unwrap();
    point(lab, NAME, &[HOST]);
    process
}

/// Replaces the addresses of a name with those of hosts.
pub(crate) fn point(lab: &Lab, name: &str, hosts: &[&str]) {
    let addresses: Vec<String> = hosts.iter().map(|host| lab.host(host).ip().to_string()).collect();
    for path in ["/clear-a", "/add-a"] {
        wait_status(&lab.http(HOST, "POST", 8055, path).json(&json!({ "host": name, "addresses": addresses })), 200).unwrap();
    }
}

pub(crate) struct Pebble {
    pub(crate) process: Process,
    /// The root of the issued certificates.
    pub(crate) root: PathBuf,
}

impl Pebble {
    /// Starts a server on `port` and the next port, and makes it the ACME service of the cluster.
    pub(crate) fn start(net: &NetworkLab, authority: &Authority, port: u16, lifetime_seconds: u32) -> Self {
        let host = net.lab.host(HOST);
        let (config, root) = (host.dir().join(format!("{port}.json")), host.dir().join(format!("{port}.pem")));
        let (pem, management) = (authority.issue(NAME).unwrap(), port + 1);
        let settings = json!({ "pebble": {
            "listenAddress": format!(":{port}"), "managementListenAddress": format!(":{management}"), "httpPort": 80,
            "tlsPort": 443, "certificate": pem, "privateKey": pem, "certificateValidityPeriod": lifetime_seconds,
        }});
        fs::write(&config, settings.to_string()).unwrap();
        let mut pebble = host.command("pebble", ["-dnsserver", "127.0.0.1:53", "-config"]);
        pebble.arg(config).envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0"), ("PEBBLE_AUTHZREUSE", "0")]);
        let process = host.spawn(&format!("pebble-{port}"), pebble).unwrap();
        let get = |url: &str| wait_status(&net.request(HOST, url).authority(&authority.root()), 200).unwrap().body;
        fs::write(&root, get(&format!("https://{NAME}:{management}/roots/0"))).unwrap();
        let (directory, ca) = (format!("https://{NAME}:{port}/dir"), authority.root().display().to_string());
        assert!(get(&directory).contains("newOrder"));
        net.cluster.cli().ok(["ingress", "configure", "--acme-directory", &directory, "--acme-ca", &ca]).unwrap();
        Self { process, root }
    }

    pub(crate) fn orders(&self) -> usize {
        self.process.log().unwrap().matches("Added order ").count()
    }
}
