//! Tests certificates with the challenge DNS-01: Pebble, BIND and the example hook for nsupdate.
//!
//! The test kills the leader in two steps of an order. `RING_DNS_FAULTS=all` kills it in all steps.

use std::fs;

use anyhow::{Context, ensure};
use ring_testkit::authority::Authority;
use ring_testkit::ingress::wait_status;
use ring_testkit::lab::has_programs;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::{self, IN_TIME, NAMESPACE, Runtime};
use ring_testkit::{Lab, wait};
use serde_json::{Value, json};

use super::certificates::served_by;
use super::zone_servers::{ALIAS_TARGET, ALIASED, COPIED, PRIMARY, SECONDARY, SECRET, SINGLE, ZoneServers};
use super::{backend, wait_entry};
use ring_testkit::pebble::{self, Pebble};

const CONTROLS: [&str; 3] = ["c1", "c2", "c3"];
const EDGE: &str = "i1";
const HOOKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../cluster/dns-hooks");
const WILDCARD: &str = "*.example.test";
const RECORD: &str = "_acme-challenge.example.test";
const KEEP: usize = 2;

struct Test<'a> {
    net: &'a NetworkLab,
    servers: ZoneServers<'a>,
    acme: Pebble,
}

#[test]
fn a_hook_gets_wildcard_and_private_certificates_through_failures() {
    if !has_programs(&["pebble", "named", "rndc", "nsupdate", "dig", "openssl", "unshare"]) {
        return;
    }
    let hosts = Lab::builder("dns-zones").hosts([EDGE, PRIMARY, SECONDARY]);
    let Some(mut net) = NetworkLab::start_with(hosts, &CONTROLS, pebble::with_test_resolver).unwrap() else { return };
    net.join(&[EDGE]).unwrap();
    net.enable_ingress(&[EDGE]).unwrap();
    let servers = ZoneServers::start(&net.lab);
    let acme = Pebble::start(&net.lab, net.cluster.cli(), &Authority::new(net.lab.dir()).unwrap(), 14000, 90 * 86_400).unwrap();
    let test = Test { net: &net, servers, acme };
    test.a_wildcard_and_its_parent_share_a_record();
    test.a_private_host_follows_its_alias();
    test.a_failed_hook_is_named_and_cleaned_up();
    test.lost_hooks_and_zones_are_shown();
}

impl Test<'_> {
    /// The file `hold-ACTION` delays a run before the example script, and `fail` lets a run fail after it.
    fn apply_hook(&self) {
        let script = format!(
            "cd {}; while test -e hold-$RING_DNS_ACTION; do sleep 0.1; done; sh {HOOKS}/nsupdate.sh || exit; \
             if test -e fail -a $RING_DNS_ACTION = present; then echo 'the provider says no'; exit 3; fi",
            self.net.lab.dir().join("shared").display()
        );
        let mut hook = work::job("dns-hook", Runtime::Process, &script);
        hook["namespace"] = "infra".into();
        hook["schedule"] = json!({ "cron": "@yearly", "keep": KEEP });
        hook["environment"] =
            json!({ "DNS_SERVER": self.net.lab.host(PRIMARY).ip(), "TSIG_KEY": format!("hmac-sha256:test {SECRET}") });
        self.net.cluster.apply_one(hook).unwrap();
    }

    fn set(&self, file: &str, exists: bool) {
        let path = self.net.lab.dir().join("shared").join(file);
        if exists { fs::write(path, "") } else { fs::remove_file(path) }.unwrap();
    }

    fn ring(&self, line: &str) -> String {
        let outcome = self.net.cluster.cli().line(line).unwrap();
        let text = format!("{outcome:?}");
        outcome.ok().unwrap();
        text
    }

    fn publish(&self, name: &str, hosts: &[&str]) -> anyhow::Result<String> {
        let routes = hosts.iter().map(|host| json!({ "host": host, "port": 8080 })).collect();
        self.net.cluster.apply_one(backend(self.net, name, "process", &[EDGE], routes))
    }

    fn wait(&self, host: &str, field: &str, text: &str) -> Value {
        wait_entry(self.net, "/certificates", host, |one| one[field].as_str().is_some_and(|found| found.contains(text))).unwrap()
    }

    fn wait_served(&self, host: &str) {
        wait::eventually(IN_TIME, host, || served_by(self.net, EDGE, host, &self.acme.root).map(Some))
            .with_context(|| format!("{:?}", self.net.cluster.get_any("/certificates")))
            .unwrap();
    }

    /// Replaces the leader, if the step is selected. The old one returns as a follower, so that the next step has a quorum.
    fn kill_leader(&self, step: &str) {
        if !["spread", "cleanup"].contains(&step) && std::env::var("RING_DNS_FAULTS").as_deref() != Ok("all") {
            return;
        }
        let cluster = &self.net.cluster;
        let old = cluster.leader().unwrap();
        cluster.control(old).kill9().unwrap();
        cluster.leader_after(old).unwrap();
        cluster.control(old).start().unwrap();
        cluster.control(old).wait_ready().unwrap();
    }

    fn a_wildcard_and_its_parent_share_a_record(&self) {
        let refused = format!("{:#}", self.publish("shop", &[WILDCARD, COPIED]).unwrap_err());
        assert!(refused.contains("ring ingress dns-zone add"), "{refused}");
        self.apply_hook();
        self.ring(&format!("ingress dns-zone add {COPIED} --hook infra/dns-hook -n {NAMESPACE}"));
        self.set("hold-present", true);
        self.set("hold-cleanup", true);
        self.acme.process.pause().unwrap();
        self.publish("shop", &[WILDCARD, COPIED]).unwrap();
        self.kill_leader("order");
        self.acme.process.resume().unwrap();

        for host in [WILDCARD, COPIED] {
            self.wait(host, "next_step", "a run creates the TXT record");
        }
        self.kill_leader("present");
        self.set("hold-present", false);
        self.servers.wait_values(RECORD, 2);
        for host in [WILDCARD, COPIED] {
            self.wait(host, "next_step", "the name servers");
        }
        self.kill_leader("spread");
        assert!(!self.acme.process.log().unwrap().contains("Pulled a task"), "the secondary has no value yet");

        self.acme.process.pause().unwrap();
        self.servers.transfer();
        self.servers.wait_copied(RECORD, 2);
        self.kill_leader("validation");
        self.acme.process.resume().unwrap();
        self.wait_served("any.example.test");
        self.wait_served(COPIED);
        self.kill_leader("cleanup");
        self.set("hold-cleanup", false);
        self.servers.wait_values(RECORD, 0);
        assert_eq!(self.acme.orders().unwrap(), 2);
        assert_eq!(self.wait(WILDCARD, "status", "valid")["names"], json!([WILDCARD]));
        let request = self.net.request(EDGE, "https://any.example.test/").authority(&self.acme.root);
        assert_eq!(wait_status(&request, 200).unwrap().json().unwrap()["name"], "shop");
    }

    /// The host has no address, so no request to port 80 could validate it.
    fn a_private_host_follows_its_alias(&self) {
        self.set("hold-cleanup", true);
        self.publish("private", &[ALIASED]).unwrap();
        self.wait(ALIASED, "status", "valid");
        self.wait_served(ALIASED);
        self.servers.wait_values(ALIAS_TARGET, 1);
        self.set("hold-cleanup", false);
        self.servers.wait_values(ALIAS_TARGET, 0);
    }

    fn a_failed_hook_is_named_and_cleaned_up(&self) {
        let (host, primary) = (format!("*.{SINGLE}"), self.net.lab.host(PRIMARY).ip());
        self.ring(&format!("ingress dns-zone add {SINGLE} --hook infra/dns-hook -n {NAMESPACE} --resolver {primary}"));
        self.set("fail", true);
        self.publish("single", &[&host]).unwrap();
        let error = self.wait(&host, "error", "of the DNS hook has failed")["error"].as_str().unwrap().to_owned();
        let run = error.split('\'').nth(1).unwrap();
        assert!(self.ring("certificate list").contains(run));
        let output = self.ring(&format!("logs {run}"));
        assert!(
            output.contains("present _acme-challenge.single.test: done") && output.contains("the provider says no"),
            "{output}"
        );
        self.servers.wait_values("_acme-challenge.single.test", 0);

        self.set("fail", false);
        self.ring(&format!("certificate renew {host}"));
        self.wait_served("any.single.test");
        wait::eventually(IN_TIME, "only the newest runs", || {
            let all = self.net.cluster.get_any("/deployments?namespace[]=infra")?;
            ensure!(all.as_array().is_some_and(|all| all.len() == 1 + KEEP), "{all}");
            Ok(Some(()))
        })
        .unwrap();
    }

    fn lost_hooks_and_zones_are_shown(&self) {
        self.ring("deployment delete infra/dns-hook");
        self.wait(WILDCARD, "error", "the DNS hook 'infra/dns-hook' does not exist");
        assert!(self.ring("ingress dns-zone list").contains("does not exist"));
        self.apply_hook();
        self.ring(&format!("ingress dns-zone add {COPIED} --hook infra/dns-hook -n other --replace"));
        self.wait(WILDCARD, "error", "may not use DNS zone");
        self.ring(&format!("ingress dns-zone remove {COPIED}"));
        assert_eq!(self.wait(WILDCARD, "next_step", "ring ingress dns-zone add example.test")["status"], "valid");
        self.wait(ALIASED, "next_step", "orders use port 80");
        self.wait_served("any.example.test");
        for example in ["nsupdate", "cloudflare"] {
            self.ring(&format!("apply --dry-run -f {HOOKS}/{example}.yaml"));
        }
    }
}
