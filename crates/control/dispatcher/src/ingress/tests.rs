//! Tests of the content and the size of ingress updates.

use futures::FutureExt as _;
use ring_ca::pki::SecretKey;
use ring_state::{Command, IngressCommand, State, TlsHost};
use ring_types::ingress::{IngressEntry, IngressKey, IngressOptions, RouteDefinition, RouteTls, ServedCertificate, ServedRoute};
use ring_types::{KeyId, SecretId};
use uuid::Uuid;

use super::*;
use crate::fixtures::{DEPLOYMENT, NODE, cluster_with, name, run};

fn route(label: &str) -> RouteDefinition {
    RouteDefinition {
        host: format!("{label}.example.com"),
        port: 80,
        tls: RouteTls::Secret(label.into()),
        ..RouteDefinition::default()
    }
}

fn certificate(label: &str, pem: &str) -> IngressEntry {
    IngressEntry::Certificate(ServedCertificate { host: route(label).host, pem: pem.into() })
}

fn cluster() -> State {
    cluster_with(|spec| spec.routes = vec![route("one"), route("two")])
}

fn set_role(state: &mut State, enabled: bool) {
    run(state, Command::Ingress(IngressCommand::SetRole { node: NODE, enabled }));
}

fn put_secret(state: &mut State, value: u8) {
    let (id, sealed) = (SecretId(Uuid::from_u128(7)), vec![value; 64]);
    run(state, Command::PutSecret { id, namespace: name("ns"), name: name("one"), sealed, key: KeyId(0), create: false });
}

fn never(host: &TlsHost) -> Result<Option<String>, String> {
    panic!("decrypted the key of {}", host.host)
}

#[test]
fn only_a_node_with_the_role_gets_routes_and_keys() {
    let (mut state, mut sent) = (cluster(), SentView::new(NODE));
    for value in 0..2 {
        assert_eq!(
            sent.advance(&SecretKey::generate(), &state, true, never),
            Some(IngressUpdate { complete: true, ..IngressUpdate::default() })
        );
        put_secret(&mut state, value);
        assert_eq!(sent.advance(&SecretKey::generate(), &state, true, never), None);
        set_role(&mut state, true);
        let update = sent.advance(&SecretKey::generate(), &state, false, |_| Ok(Some("key".into()))).unwrap();
        assert!(update.complete && update.options.is_some());
        assert_eq!(update.entries[2..], [certificate("one", "key"), certificate("two", "key")]);
        set_role(&mut state, false);
    }
}

#[test]
fn only_changed_certificates_are_decrypted_and_unusable_ones_are_not_removed() {
    let (mut state, mut sent) = (cluster(), SentView::new(NODE));
    set_role(&mut state, true);
    let options = sent.advance(&SecretKey::generate(), &state, true, |_| Ok(None)).unwrap().options;
    for (value, result, pem) in [(1, Ok(Some("new".to_owned())), "new"), (2, Err("no key".to_owned()), "")] {
        put_secret(&mut state, value);
        let expected =
            IngressUpdate { options: options.clone(), entries: vec![certificate("one", pem)], ..IngressUpdate::default() };
        assert_eq!(sent.advance(&SecretKey::generate(), &state, true, |_| result.clone()), Some(expected));
        assert_eq!(sent.advance(&SecretKey::generate(), &state, true, never), None);
    }
    run(&mut state, Command::DeleteDeployments { ids: vec![DEPLOYMENT] });
    assert!(
        sent.advance(&SecretKey::generate(), &state, true, never)
            .unwrap()
            .removed
            .contains(&IngressKey::Certificate(route("one").host))
    );
}

#[test]
fn a_certificate_does_not_follow_its_host_to_another_namespace() {
    let (mut state, mut sent) = (cluster(), SentView::new(NODE));
    set_role(&mut state, true);
    sent.advance(&SecretKey::generate(), &state, true, |_| Ok(Some("key".into())));
    let spec = ring_types::Specification { namespace: name("other"), ..(*state.deployment(DEPLOYMENT).unwrap().spec).clone() };
    run(&mut state, Command::DeleteDeployments { ids: vec![DEPLOYMENT] });
    let deployments = vec![ring_state::ApplyDeployment::new(ring_types::DeploymentId(Uuid::from_u128(77)), spec.into())];
    run(&mut state, Command::apply_deployments(deployments));
    let update = sent.advance(&SecretKey::generate(), &state, true, |_| Ok(None)).unwrap();
    assert!(
        update.removed.contains(&IngressKey::Certificate(route("one").host)) && update.entries.contains(&certificate("one", ""))
    );
}

#[tokio::test]
async fn a_large_view_has_small_parts_that_do_not_fill_the_queue() {
    let pem = "x".repeat(7000);
    let entries = (0..10_000).flat_map(|number| {
        let label = format!("host{number}");
        let served = ServedRoute::new(route(&label).into(), name("ns"), name("w"));
        [IngressEntry::Route(served), certificate(&label, &pem)]
    });
    let options = Some(IngressOptions::default());
    let parts = split(IngressUpdate { complete: true, options, entries: entries.collect(), removed: Vec::new() });
    let mut count = 0;
    for part in &parts {
        let update = IngressUpdate::from_wire(part.update.clone().unwrap()).unwrap();
        assert!(update.encode().len() < 2 * PART_BYTES);
        count += update.entries.len();
        assert_eq!([!part.more, update.complete, update.options.is_some()], [count == 20_000; 3]);
    }
    assert_eq!(count, 20_000);
    let (out, queue) = tokio::sync::mpsc::channel(256);
    assert_eq!(send_parts(&out, parts).now_or_never(), None);
    assert_eq!(queue.len(), MAX_QUEUED);
}
