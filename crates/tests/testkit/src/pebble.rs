//! Runs the ACME test server and its DNS server on one host of a lab.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use crate::authority::Authority;
use crate::cluster::Options;
use crate::http::Request;
use crate::ingress::wait_status;
use crate::{Lab, Process, RingCli, cli};
use anyhow::{Result, ensure};
use serde_json::json;

/// The host of both servers.
pub const HOST: &str = "ca";
const NAME: &str = "acme.example.test";

/// Starts nodes in their own mount namespaces, where `/etc/resolv.conf` names the DNS server of the test.
pub fn with_test_resolver(lab: &Lab, options: Options) -> Result<Options> {
    let (resolver, wrapper) = (lab.dir().join("test-resolv.conf"), lab.dir().join("ring-with-resolver"));
    fs::write(&resolver, format!("nameserver {}\n", lab.host(HOST).ip()))?;
    let unshare = r#"unshare --mount --propagation slave sh -ec 'mount --bind "$0" /etc/resolv.conf; exec "$@"'"#;
    fs::write(&wrapper, format!("#!/bin/sh\nexec {unshare} '{}' '{}' \"$@\"\n", resolver.display(), cli::binary()?.display()))?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    Ok(options.binary(&wrapper))
}

/// Starts the DNS server. Names without a record point to [`HOST`], where an unrelated web server answers.
pub fn start_dns(lab: &Lab) -> Result<Process> {
    let host = lab.host(HOST);
    let mut server =
        host.command("pebble-challtestsrv", ["-dns01=:53", "-http01=:80", "-https01=", "-tlsalpn01=", "-defaultIPv6="]);
    server.arg(format!("-defaultIPv4={}", host.ip()));
    let process = host.spawn("dns", server)?;
    point(lab, NAME, &[HOST])?;
    Ok(process)
}

/// Replaces the addresses of a name with those of hosts.
pub fn point(lab: &Lab, name: &str, hosts: &[&str]) -> Result<()> {
    point_to(lab, name, &hosts.iter().map(|host| lab.host(host).ip()).collect::<Vec<_>>())
}

/// Replaces the addresses of a name.
pub fn point_to(lab: &Lab, name: &str, addresses: &[Ipv4Addr]) -> Result<()> {
    let body = json!({ "host": name, "addresses": addresses });
    ["/clear-a", "/add-a"]
        .into_iter()
        .try_for_each(|path| wait_status(&lab.http(HOST, "POST", 8055, path).json(&body), 200).map(drop))
}

#[derive(Debug)]
pub struct Pebble {
    pub process: Process,
    /// The root of the issued certificates.
    pub root: PathBuf,
}

impl Pebble {
    /// Starts a server on `port` and the next port, and makes it the ACME service of the cluster.
    pub fn start(lab: &Lab, ring: &RingCli, authority: &Authority, port: u16, lifetime_seconds: u32) -> Result<Self> {
        let host = lab.host(HOST);
        let (config, root) = (host.dir().join(format!("{port}.json")), host.dir().join(format!("{port}.pem")));
        let (pem, management) = (authority.issue(NAME)?, port + 1);
        let settings = json!({ "pebble": {
            "listenAddress": format!(":{port}"), "managementListenAddress": format!(":{management}"), "httpPort": 80,
            "tlsPort": 443, "certificate": pem, "privateKey": pem, "certificateValidityPeriod": lifetime_seconds,
        }});
        fs::write(&config, settings.to_string())?;
        let mut pebble = host.command("pebble", ["-dnsserver", "127.0.0.1:53", "-config"]);
        pebble.arg(config).envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0"), ("PEBBLE_AUTHZREUSE", "0")]);
        let process = host.spawn(&format!("pebble-{port}"), pebble)?;
        let get = |url: &str| {
            wait_status(&Request::get(url).via(host.ip()).authority(&authority.root()), 200).map(|response| response.body)
        };
        fs::write(&root, get(&format!("https://{NAME}:{management}/roots/0"))?)?;
        let (directory, ca) = (format!("https://{NAME}:{port}/dir"), authority.root().display().to_string());
        ensure!(get(&directory)?.contains("newOrder"), "{directory} is no ACME directory");
        ring.ok(["ingress", "configure", "--acme-directory", &directory, "--acme-ca", &ca])?;
        Ok(Self { process, root })
    }

    pub fn orders(&self) -> Result<usize> {
        Ok(self.process.log()?.matches("Added order ").count())
    }
}
