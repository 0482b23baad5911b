//! Runs BIND as a primary and a secondary name server. The secondary copies a zone only when a test tells it to.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, Process, wait};

use ring_testkit::pebble;

pub(super) const PRIMARY: &str = pebble::HOST;
pub(super) const SECONDARY: &str = "ns2";
/// Both servers have this zone.
pub(super) const COPIED: &str = "example.test";
/// Only the primary has this zone.
pub(super) const SINGLE: &str = "single.test";
/// Its challenge has a CNAME record that leads to [`ALIAS_TARGET`].
pub(super) const ALIASED: &str = "private.example.test";
pub(super) const ALIAS_TARGET: &str = "delegated.single.test";
/// The secret of the key `test`, for updates and for rndc.
pub(super) const SECRET: &str = "dGVzdC1vbmx5LWtleS1vZi10aGUtbGFiLTEyMzQ1Njc=";

pub(super) struct ZoneServers<'a> {
    lab: &'a Lab,
    _processes: [Process; 2],
}

impl<'a> ZoneServers<'a> {
    pub(super) fn start(lab: &'a Lab) -> Self {
        let [primary, secondary] = [PRIMARY, SECONDARY].map(|host| lab.host(host).ip());
        let copied = format!("@ NS ns2\nns2 A {secondary}\nacme A {primary}\n_acme-challenge.private CNAME {ALIAS_TARGET}.\n");
        // BIND follows an alias into another zone only with recursion. With its own root zone, it asks no other server.
        let zones = [(COPIED, copied.as_str()), (SINGLE, ""), (".", "")].map(|(zone, records)| {
            let head = format!("$TTL 1\n@ SOA ns1 admin 1 86400 86400 604800 1\n@ NS ns1\nns1 A {primary}\n");
            fs::write(lab.host(PRIMARY).dir().join(format!("db{zone}")), head + records).unwrap();
            format!(r#"zone "{zone}" {{ type primary; file "db{zone}"; allow-update {{ key test; }}; }};"#)
        });
        let copy = format!(r#"zone "{COPIED}" {{ type secondary; primaries {{ {primary}; }}; }};"#);
        Self { lab, _processes: [named(lab, PRIMARY, &zones.join("\n")), named(lab, SECONDARY, &copy)] }
    }

    /// Makes the secondary copy its zone.
    pub(super) fn transfer(&self) {
        let host = self.lab.host(SECONDARY);
        let key = host.dir().join("key.conf").display().to_string();
        host.exec("rndc", ["-k", &key, "-s", "127.0.0.1", "retransfer", COPIED]).unwrap().ok().unwrap();
    }

    /// Waits until the primary has this number of TXT values for a name.
    pub(super) fn wait_values(&self, name: &str, count: usize) {
        self.wait_at(PRIMARY, name, count);
    }

    /// Like [`Self::wait_values`], for the secondary.
    pub(super) fn wait_copied(&self, name: &str, count: usize) {
        self.wait_at(SECONDARY, name, count);
    }

    fn wait_at(&self, host: &str, name: &str, count: usize) {
        wait::eventually(IN_TIME, &format!("{count} values of {name}"), || {
            let found = dig(self.lab, host, name, "TXT")?;
            ensure!(found.lines().count() == count, "{found}");
            Ok(Some(()))
        })
        .unwrap();
    }
}

fn dig(lab: &Lab, host: &str, name: &str, kind: &str) -> Result<String> {
    lab.host(host).exec("dig", ["+short", "+tries=1", "@127.0.0.1", name, kind])?.ok()
}

fn named(lab: &Lab, name: &str, zones: &str) -> Process {
    let host = lab.host(name);
    let (dir, config): (&Path, _) = (host.dir(), host.dir().join("named.conf"));
    let key = format!(r#"key test {{ algorithm hmac-sha256; secret "{SECRET}"; }};"#);
    fs::write(dir.join("key.conf"), &key).unwrap();
    let options = "pid-file none; session-keyfile none; notify no; dnssec-validation no; allow-transfer { any; };";
    let options = format!("{options} recursion {};", name == PRIMARY);
    let controls = "controls { inet 127.0.0.1 allow { 127.0.0.1; } keys { test; }; };";
    fs::write(&config, format!("{key}\n{controls}\noptions {{ directory \"{}\"; {options} }};\n{zones}\n", dir.display()))
        .unwrap();
    let mut command = host.command("named", ["-g", "-4", "-n", "1", "-c"]);
    command.arg(config);
    let process = host.spawn("named", command).unwrap();
    let has_zone = wait::until(IN_TIME, "the zone", || dig(lab, name, COPIED, "NS").is_ok_and(|found| found.contains("ns2")));
    has_zone.unwrap_or_else(|error| panic!("{error}: {}", process.tail()));
    process
}
