//! Tests of orders with the challenge DNS-01. The tests play the part of the hook.

use std::sync::Arc;

use ring_ca::certificates::served_pem;
use ring_state::{Action, Command, DnsChallenge, IngressCommand};
use ring_types::ingress::{DnsHook, DnsZone};
use ring_types::{DeploymentId, DeploymentStatus, Kind, Name, RuntimeKind, Schedule, Span, Specification};

use super::attempts::{HOST, NOW, World};
use super::name_server::NameServers;
use crate::acme::cluster::Cluster;
use crate::acme::dns::{Dns, Spread};
use crate::acme::hook::{self, Progress, SPREAD_TIME};
use crate::acme::schedule::{self, Outcome, Step};

const RECORD: &str = "_acme-challenge.a.test";

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

impl World {
    async fn with_zone() -> (Arc<Self>, NameServers) {
        let (world, servers) = (Self::start().await, NameServers::start().await);
        *world.dns_port.lock().unwrap() = servers.resolver.port();
        world.deploy_hook();
        let hook = DnsHook { namespace: name("infra"), name: name("dns") };
        let zone = DnsZone { name: HOST.into(), hook, namespaces: vec![name("shop")], resolver: Some(servers.resolver) };
        world.apply(Command::Ingress(IngressCommand::PutDnsZone { zone, replace: false }));
        (world, servers)
    }

    fn deploy_hook(&self) {
        let job = Specification::new(name("infra"), name("dns"), Kind::Job, RuntimeKind::Process, "");
        self.deploy(Specification { schedule: Some(Schedule::new("@yearly")), ..job });
    }

    fn delete(&self, namespace: &str, deployment: &str) {
        let id = self.state().deployment_named(&name(namespace), &name(deployment)).unwrap().id;
        self.apply(Command::DeleteDeployments { ids: vec![id] });
    }

    fn planned(&self) -> Step {
        let (state, row) = (self.state(), self.row());
        let has_hook = row.open_challenge().is_some_and(|open| state.dns_hook(&open.hook).is_ok());
        let user = state.tls_host(HOST).map(|tls| tls.namespace);
        schedule::plan(Some(&row), user.as_ref(), has_hook, state.ingress_settings().directory(), NOW).step
    }

    /// Runs the step that the leader would choose.
    async fn step(self: &Arc<Self>, expected: Step) -> Outcome {
        assert_eq!(self.planned(), expected, "{:?}", self.row());
        self.run(expected).await
    }

    async fn start_order(self: &Arc<Self>) -> DnsChallenge {
        assert_eq!(self.step(Step::Order).await, Outcome::Done);
        self.row().open_challenge().cloned().unwrap_or_else(|| panic!("{:?}", self.row()))
    }

    async fn assert_waits(self: &Arc<Self>) {
        assert!(matches!(self.step(Step::Order).await, Outcome::Wait(_)), "{:?}", self.row());
        assert_eq!(self.authority().status, "pending");
    }

    fn end_run(&self, deployment: DeploymentId, status: DeploymentStatus) {
        let (reason, message, conditions, exit) = Default::default();
        self.apply(Command::Plan {
            actions: vec![Action::SetStatus { deployment, status, reason, message, conditions, exit, verdict: None }],
        });
    }

    async fn finish_order(self: &Arc<Self>, servers: &NameServers, challenge: &DnsChallenge) {
        self.end_run(challenge.present, DeploymentStatus::Completed);
        for server in 0..2 {
            self.assert_waits().await;
            servers.add_text(server, &challenge.name, &challenge.value);
        }
        self.step(Step::Order).await;
    }

    fn failure(&self) -> String {
        let failure = self.row().failure.unwrap();
        format!("{}; {}", failure.message, failure.next_step)
    }
}

#[tokio::test]
async fn the_validation_waits_for_the_run_and_all_name_servers() {
    let (world, servers) = World::with_zone().await;
    (0..2).for_each(|server| servers.add_text(server, RECORD, "of the wildcard"));
    let challenge = world.start_order().await;
    assert_eq!((challenge.name.as_str(), challenge.zone.as_str()), (RECORD, HOST));
    world.assert_waits().await;
    world.finish_order(&servers, &challenge).await;
    world.served();
    world.step(Step::CleanUp).await;
    assert_eq!((world.planned(), world.authority().orders.len()), (Step::ReadWindow, 1));
    assert_eq!(world.state().runs_of(&name("infra"), &name("dns")).count(), 2);
}

/// The world skips the name check, so these addresses get no request.
#[tokio::test]
async fn a_public_host_below_a_wildcard_record_gets_a_text_record_only_after_a_failure() {
    for (address, fails, uses_http) in
        [([192, 0, 2, 1], false, true), ([192, 0, 2, 1], true, false), ([10, 0, 0, 1], false, false)]
    {
        let (world, servers) = World::with_zone().await;
        servers.add_address("*.test", address);
        world.authority().fail_validation = fails;
        for _ in 0..=u8::from(fails) {
            world.step(Step::Order).await;
        }
        let row = world.row();
        assert_eq!((row.issued.is_some(), row.challenge.is_none()), (uses_http, uses_http), "{address:?}: {row:?}");
    }
}

#[tokio::test]
async fn a_certificate_from_a_zone_stays_in_its_namespace() {
    let (world, servers) = World::with_zone().await;
    let challenge = world.start_order().await;
    world.finish_order(&servers, &challenge).await;
    world.delete("shop", "web");
    world.publish("blog");
    let state = world.state();
    assert_eq!(served_pem(&world.secret, &state, &state.tls_host(HOST).unwrap()), Ok(None));
    world.step(Step::CleanUp).await;
    world.step(Step::Delete).await;
    assert!(world.state().certificate(HOST).is_none());
}

#[tokio::test]
async fn each_failure_names_its_cause_and_is_cleaned_up() {
    for expected in
        ["`ring logs infra/dns-", "has not ended after 10m", "is missing at ns2.test;", "was deleted", "same name servers"]
    {
        let (world, servers) = World::with_zone().await;
        let challenge = world.start_order().await;
        servers.add_text(0, RECORD, &challenge.value);
        match expected {
            "`ring logs infra/dns-" => world.end_run(challenge.present, DeploymentStatus::Failed),
            "is missing at ns2.test;" => world.end_run(challenge.present, DeploymentStatus::Completed),
            "was deleted" => world.apply(Command::DeleteDeployments { ids: vec![challenge.present] }),
            "same name servers" => {
                world.end_run(challenge.present, DeploymentStatus::Completed);
                servers.add_text(1, RECORD, &challenge.value);
                world.authority().fail_validation = true;
            }
            _ => {}
        }
        *world.now.lock().unwrap() = NOW + SPREAD_TIME;
        world.step(Step::Order).await;
        assert!(world.failure().contains(expected), "{}", world.failure());
        world.step(Step::CleanUp).await;
        let state = world.state();
        assert!(state.deployment(world.row().challenge.unwrap().cleanup.unwrap()).is_some());
        assert_eq!((world.planned(), world.row().due), (Step::Order, world.now() + Span::seconds(60)));
    }
}

#[tokio::test]
async fn an_order_ends_with_its_zone_route_or_hook() {
    let (world, _servers) = World::with_zone().await;
    world.start_order().await;
    world.delete("infra", "dns");
    world.step(Step::Order).await;
    *world.now.lock().unwrap() = NOW + Span::seconds(60);
    world.run_after_grace().await;
    assert!(world.failure().contains("the DNS hook 'infra/dns' does not exist; apply its manifest"), "{}", world.failure());
    world.deploy_hook();
    world.step(Step::CleanUp).await;

    world.start_order().await;
    world.delete("shop", "web");
    assert_eq!(world.planned(), Step::CleanUp);
    world.publish("shop");
    world.apply(Command::Ingress(IngressCommand::DeleteDnsZone { name: HOST.into() }));
    world.step(Step::Order).await;
    world.step(Step::CleanUp).await;
    assert_eq!(world.authority().orders.len(), 2);
}

#[tokio::test]
async fn aliases_are_followed_unless_they_come_from_a_wildcard() {
    let servers = NameServers::start().await;
    servers.add_alias("_acme-challenge.x.a.test", "hop.a.test");
    servers.add_alias("hop.a.test", "x.Acme.b.test");
    servers.add_alias("*.w.a.test", "cdn.b.test");
    servers.add_alias("_acme-challenge.loop.a.test", "_acme-challenge.loop.a.test");
    servers.add_alias("_acme-challenge.odd.a.test", "two words.b.test");
    let dns = Dns::new(Some(servers.resolver), servers.resolver.port()).await;
    for (host, record, zone) in [("*.x.a.test", "x.acme.b.test", "b.test"), ("*.w.a.test", "_acme-challenge.w.a.test", "a.test")]
    {
        let place = dns.locate(host).await.unwrap();
        assert_eq!((place.name.as_str(), place.zone.as_str()), (record, zone));
    }
    for (host, expected) in [("loop.a.test", "more than 10"), ("odd.a.test", "unusable name"), ("c.test", "no name servers")] {
        assert!(dns.locate(host).await.unwrap_err().message.contains(expected), "{host}");
    }
}

#[tokio::test]
async fn the_hook_gets_a_subzone_on_the_servers_of_its_parent() {
    let (world, servers) = World::with_zone().await;
    servers.add_subzone(RECORD);
    (0..2).for_each(|server| servers.add_text(server, RECORD, "of the wildcard"));
    assert_eq!(world.start_order().await.zone, RECORD);
}

#[tokio::test]
async fn a_silent_name_server_delays_an_order_but_is_never_enough() {
    let (world, _servers) = World::with_zone().await;
    let challenge = world.start_order().await;
    let decide = |complete: &[String], now| {
        let servers = Spread { complete: complete.to_vec(), behind: Vec::new(), silent: vec!["ns2.test".into()] };
        hook::spread(&challenge, Ok(servers), NOW, now)
    };
    assert!(matches!(decide(&["ns1.test".into()], NOW), Ok(Progress::Wait(_))));
    assert_eq!(decide(&["ns1.test".into()], NOW + SPREAD_TIME), Ok(Progress::Ready(())));
    assert!(decide(&[], NOW + SPREAD_TIME).unwrap_err().message.contains("ns2.test (no answer)"));
}
