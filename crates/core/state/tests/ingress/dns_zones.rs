//! DNS zones, wildcard routes and the runs of hooks.

use ring_state::DnsChallenge;
use ring_types::ingress::{DnsHook, DnsZone};
use ring_types::{EnvValue, Schedule};

use super::*;
use crate::common::job;

const WILDCARD: &str = "*.a.test";

fn hook() -> DnsHook {
    DnsHook { namespace: name("infra"), name: name("dns") }
}

fn put_zone(world: &mut World, zone: &str, namespace: &str, replace: bool) -> Reply {
    let zone = DnsZone { name: zone.into(), hook: hook(), namespaces: vec![name(namespace)], resolver: None };
    ingress(world, IngressCommand::PutDnsZone { zone, replace })
}

fn with_hook() -> World {
    let mut world = cluster();
    world.apply(1, Specification { namespace: name("infra"), schedule: Some(Schedule::new("@yearly")), ..job("dns") });
    world
}

fn wildcard(namespace: &str) -> Command {
    manifest(2, vec![web(namespace, "web", vec![RouteDefinition { host: WILDCARD.into(), ..route("/") }])])
}

fn published() -> World {
    let mut world = with_hook();
    assert_eq!(put_zone(&mut world, "a.test", "shop", false), Reply::Done);
    assert!(matches!(world.run(wildcard("shop")), Reply::Deployments(_)));
    world
}

fn problem(world: &World) -> String {
    world.state.route_list().remove(0).problem.unwrap_or_default()
}

fn run_hook(world: &mut World, present: u128, cleanup: Option<u128>) -> Reply {
    if world.state.certificate(WILDCARD).is_none() {
        let (host, due, key, sealed, version) = (WILDCARD.into(), Timestamp(0), KeyId(0), Vec::new(), Revision(0));
        let (issued, order, failure, challenge, owner) = Default::default();
        let row = Certificate { host, issued, order, failure, due, key, sealed, challenge, owner, version };
        ingress(world, IngressCommand::PutCertificate(row));
    }
    let (present, cleanup) = (deployment_id(present), cleanup.map(deployment_id));
    let (name, zone, value) = ("_acme-challenge.a.test".into(), "a.test".into(), "digest".into());
    let challenge = DnsChallenge { name, zone, value, hook: hook(), present, cleanup };
    let version = world.state.certificate(WILDCARD).unwrap().version;
    ingress(world, IngressCommand::RunDnsHook { host: WILDCARD.into(), version, challenge })
}

#[test]
fn a_zone_needs_a_template_and_suspends_it() {
    assert_rejected(put_zone(&mut cluster(), "a.test", "shop", false), "job 'infra/dns' does not exist or has no schedule");
    let mut world = with_hook();
    for _ in 0..2 {
        assert_eq!(put_zone(&mut world, "a.test", "shop", false), Reply::Done);
    }
    assert!(world.state.deployment(deployment_id(1)).unwrap().schedule.unwrap().suspended);
    assert_rejected(put_zone(&mut world, "a.test", "blog", false), "--replace");
    assert_rejected(ingress(&mut world, IngressCommand::DeleteDnsZone { name: "b.test".into() }), "does not exist");
    for number in 1..limits::DNS_ZONES {
        assert_eq!(put_zone(&mut world, &format!("z{number}.test"), "shop", false), Reply::Done);
    }
    assert_rejected(put_zone(&mut world, "b.test", "shop", false), "the limit");
    assert_eq!(put_zone(&mut world, "a.test", "blog", true), Reply::Done);
}

#[test]
fn a_wildcard_needs_a_zone_of_its_namespace() {
    let mut world = with_hook();
    assert_rejected(world.run(wildcard("shop")), "routes[0].host: a certificate for *.a.test needs a DNS zone");
    put_zone(&mut world, "test", "shop", false);
    put_zone(&mut world, "a.test", "blog", false);
    assert_rejected(world.run(wildcard("shop")), "namespace 'shop' may use");
    assert_eq!(world.state.certificate_zone("www.a.test", &name("shop")), Ok(None));
    assert_eq!(world.state.certificate_zone("b.test", &name("shop")).unwrap().unwrap().name, "test");
    assert!(matches!(world.run(wildcard("blog")), Reply::Deployments(_)));
}

#[test]
fn a_route_shows_the_loss_of_its_hook_access_or_zone() {
    let mut world = published();
    assert_eq!(problem(&world), "");
    put_zone(&mut world, "a.test", "blog", true);
    assert!(problem(&world).contains("namespace 'shop' may not use DNS zone 'a.test'; ask an administrator"));
    assert_rejected(run_hook(&mut world, 10, None), "has changed");
    put_zone(&mut world, "a.test", "shop", true);
    world.run(Command::DeleteDeployments { ids: vec![deployment_id(1)] });
    assert!(problem(&world).contains("the DNS hook 'infra/dns' does not exist; apply its manifest"));
    ingress(&mut world, IngressCommand::DeleteDnsZone { name: "a.test".into() });
    assert!(problem(&world).contains("`ring ingress dns-zone add a.test --hook NAMESPACE/JOB -n shop`"));
}

#[test]
fn runs_wait_for_each_other_and_a_cleanup_replaces_its_unfinished_run() {
    let mut world = published();
    assert_eq!(run_hook(&mut world, 10, None), Reply::Done);
    ingress(&mut world, IngressCommand::DeleteDnsZone { name: "a.test".into() });
    assert_eq!(run_hook(&mut world, 10, Some(11)), Reply::Done);
    let [present, cleanup] = [10, 11].map(|n| world.state.deployment(deployment_id(n)).unwrap().clone());
    for (run, action) in [(&present, "present"), (&cleanup, "cleanup")] {
        for (key, value) in [("ACTION", action), ("NAME", "_acme-challenge.a.test"), ("VALUE", "digest"), ("ZONE", "a.test")] {
            assert_eq!(run.spec.environment[&format!("RING_DNS_{key}")], EnvValue::Plain(value.into()));
        }
        assert_eq!(run.spec.timeout, Some(limits::DNS_HOOK_TIMEOUT));
    }
    assert!(present.is_replaced_run() && !cleanup.is_replaced_run());
    assert_eq!(world.state.blocking_run(&cleanup).unwrap().id, present.id);
}

#[test]
fn labels_order_no_wildcard() {
    let mut world = published();
    let mut spec = labelled("shop", "old", "/");
    spec.labels.extend([("sozune.http.w.host".into(), "*.b.a.test".into()), ("sozune.http.w.tls".into(), "true".into())]);
    world.apply(5, spec);
    assert!(world.state.tls_host("*.b.a.test").is_none());
    assert!(world.state.route_list().pop().unwrap().problem.unwrap().contains("use routes"));
}
