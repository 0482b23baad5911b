//! The division of clients between two versions, and the counts for the leader.

use std::net::SocketAddr;
use std::time::Duration;

use ring_proxy::{Limits, ListenerKind};
use ring_types::DeploymentId;
use ring_types::ingress::{IngressEntry, IngressUpdate, Outcomes, Route, RouteProtocol, ServedCanary, ServedRoute};
use tokio::io::AsyncWriteExt;

use crate::support::{GET, Instance, Lab, Message, POST, SHORT, Wire, listen, reserve, root, route, served, until};

const ID: &str = "0199c0de-0000-7000-8000-00000000000a";
const OTHER_ID: &str = "0199c0de-0000-7000-8000-00000000000b";

fn entry(route: Route, stable: &[SocketAddr], (id, weight): (&str, u32), canary: &[SocketAddr]) -> IngressEntry {
    let deployment: DeploymentId = id.parse().unwrap();
    let canary = ServedCanary { deployment, weight, backends: served(route.clone(), canary).backends };
    IngressEntry::Route(ServedRoute { canary: Some(canary), ..served(route, stable) })
}

/// A proxy that takes the address of the client from `X-Forwarded-For`.
fn behind_balancer() -> Lab {
    let mut lab = Lab::start(Limits { backend_wait: SHORT, ..Limits::default() }, 2, None);
    lab.options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    lab
}

fn versions() -> (SocketAddr, SocketAddr) {
    (Instance::new().named("old"), Instance::new().named("new"))
}

/// The clients among 400 that reach the canary.
async fn canary_clients(lab: &Lab, host: &str) -> Vec<u32> {
    let (mut wire, mut clients) = (Wire::connect(lab.http).await, Vec::new());
    for client in 0..400 {
        wire.send(format!("GET / HTTP/1.1\r\nhost: {host}\r\nx-forwarded-for: 10.0.{}.{}\r\n\r\n", client / 256, client % 256))
            .await;
        if wire.read().await.body == "new /" {
            clients.push(client);
        }
    }
    clients
}

async fn smoke_test(lab: &Lab, id: &str) -> Message {
    lab.send(format!("GET / HTTP/1.1\r\nhost: a.test\r\nRing-Canary: {id}\r\n\r\n")).await.read().await
}

/// Answers, server errors and failed connections of the stable version and of the canary.
fn outcomes(lab: &Lab) -> [[u64; 3]; 2] {
    let [counts] = lab.proxy.traffic().canaries[..] else { panic!("expected one canary") };
    [counts.stable, counts.canary]
        .map(|Outcomes { answered, server_errors, failed_connections }| [answered, server_errors, failed_connections])
}

#[tokio::test]
async fn a_client_keeps_its_version_on_all_routes_and_nodes() {
    let (first, second, (old, new)) = (behind_balancer(), behind_balancer(), versions());
    first.put(entry(root(), &[old], (ID, 25), &[new]));
    second.put(entry(route("b.test", "/"), &[old, Instance::new().named("old")], (ID, 25), &[new]));
    let clients = canary_clients(&first, "a.test").await;
    assert!((75..=125).contains(&clients.len()), "{} of 400 clients", clients.len());
    assert_eq!(canary_clients(&second, "b.test").await, clients);
    assert_eq!(outcomes(&first), [[400 - clients.len() as u64, 0, 0], [clients.len() as u64, 0, 0]]);
    first.put(entry(root(), &[old], (OTHER_ID, 25), &[new]));
    assert_ne!(canary_clients(&first, "a.test").await, clients, "each update tries other clients");
}

#[tokio::test]
async fn only_a_trusted_proxy_names_the_client() {
    let (lab, (old, new)) = (Lab::start(Limits::default(), 1, None), versions());
    lab.put(entry(root(), &[old], (ID, 50), &[new]));
    assert!([0, 400].contains(&canary_clients(&lab, "a.test").await.len()));
}

#[tokio::test]
async fn without_a_weight_only_the_header_reaches_the_canary() {
    let (lab, (old, new)) = (behind_balancer(), versions());
    lab.put(entry(root(), &[old], (ID, 0), &[new]));
    assert!(canary_clients(&lab, "a.test").await.is_empty());
    let (named, other) = (smoke_test(&lab, ID).await, smoke_test(&lab, OTHER_ID).await);
    assert_eq!([named.field("ring-canary"), named.body], [ID, "new /"]);
    assert_eq!([other.field("ring-canary"), other.body], ["", "old /"]);
    let closed = reserve([127, 0, 0, 1]);
    for (stable, status) in [(vec![closed.local_addr().unwrap()], "502"), (Vec::new(), "503")] {
        lab.put(entry(root(), &stable, (ID, 0), &[new]));
        assert_eq!(lab.get("a.test", "/").await.word(), status);
    }
}

#[tokio::test]
async fn the_stable_version_never_answers_for_a_named_canary() {
    let (lab, old, closed) = (behind_balancer(), Instance::new().named("old"), reserve([127, 0, 0, 1]));
    lab.put(entry(root(), &[old], (ID, 10), &[]));
    assert_eq!(smoke_test(&lab, ID).await.word(), "503");
    lab.put(entry(root(), &[old], (ID, 10), &[closed.local_addr().unwrap()]));
    assert_eq!(smoke_test(&lab, ID).await.word(), "502");
    assert_eq!(outcomes(&lab), [[0, 0, 0], [0, 0, 1]], "all retries of a request count once");
}

#[tokio::test]
async fn a_version_without_a_usable_instance_leaves_its_clients_to_the_other() {
    let (lab, old) = (behind_balancer(), Instance::new().named("old"));
    let new = Instance::on(reserve([127, 0, 0, 2])).named("new");
    lab.put(entry(root(), &[old], (ID, 100), &[]));
    assert_eq!(lab.get("a.test", "/").await.body, "old /");
    assert_eq!(outcomes(&lab), [[0; 3]; 2], "the comparison starts with the first instance of the canary");
    lab.put(entry(root(), &[], (ID, 1), &[new]));
    assert_eq!(canary_clients(&lab, "a.test").await.len(), 400);
    lab.put(entry(root(), &[old], (ID, 100), &[new]));
    lab.proxy.set_unreachable(vec!["127.0.0.2/32".parse().unwrap()]);
    assert_eq!(lab.get("a.test", "/").await.body, "old /");
}

#[tokio::test]
async fn each_failed_connection_counts_although_the_retry_succeeds() {
    let (lab, old, closed) = (behind_balancer(), Instance::new().named("old"), reserve([127, 0, 0, 1]));
    lab.put(entry(root(), &[old], (ID, 100), &[closed.local_addr().unwrap()]));
    for request in [GET, POST, GET] {
        assert_eq!(lab.send(request).await.read().await.body, "old /");
    }
    assert_eq!(outcomes(&lab), [[3, 0, 0], [0, 0, 3]]);
}

#[tokio::test]
async fn a_retry_prefers_the_same_version() {
    let (lab, (old, new), closed) = (behind_balancer(), versions(), reserve([127, 0, 0, 1]));
    lab.put(entry(root(), &[old], (ID, 100), &[closed.local_addr().unwrap(), new]));
    assert_eq!(lab.get("a.test", "/").await.body, "new /");
    assert_eq!(outcomes(&lab), [[0, 0, 0], [0, 0, 1]]);
}

#[tokio::test]
async fn only_a_status_from_500_is_an_error() {
    let (lab, new) = (behind_balancer(), Instance::new());
    lab.put(entry(root(), &[], (ID, 100), &[new.address]));
    for status in [200, 404, 500, 503] {
        let mut client = lab.send(GET).await;
        let _held = new.answer(&format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")).await;
        assert_eq!(client.read().await.word(), status.to_string());
    }
    assert_eq!(outcomes(&lab), [[0, 0, 0], [2, 2, 0]]);
}

#[tokio::test]
async fn an_open_connection_leaves_an_aborted_canary_with_its_next_request() {
    let (lab, (old, new)) = (behind_balancer(), versions());
    lab.put(entry(root(), &[old], (ID, 100), &[new]));
    let mut client = lab.send(GET).await;
    assert_eq!(client.read().await.body, "new /");
    lab.serve(root(), &[old]);
    client.send(GET).await;
    assert_eq!([client.read().await.body, smoke_test(&lab, ID).await.body], ["old /", "old /"]);
    until(|| lab.proxy.traffic().canaries.is_empty()).await;
}

#[tokio::test]
async fn a_tcp_route_divides_and_counts_connections() {
    let (lab, (old, new), closed) = (behind_balancer(), versions(), reserve([127, 0, 0, 1]));
    let tcp = Route { listen: Some(5), protocol: RouteProtocol::Tcp, ..root() };
    let address = listen(&lab.proxy, ListenerKind::Tcp(5));
    for (weight, canary, answer) in [(0, new, "old /"), (100, new, "new /"), (100, closed.local_addr().unwrap(), "old /")] {
        lab.put(entry(tcp.clone(), &[old], (ID, weight), &[canary]));
        let mut client = Wire::connect(address).await;
        client.send(GET).await;
        assert_eq!(client.read().await.body, answer);
        client.0.shutdown().await.unwrap();
    }
    assert_eq!(outcomes(&lab), [[2, 0, 0], [1, 0, 1]]);
}

#[tokio::test]
async fn counters_keep_their_series_until_they_start_again() {
    let (lab, successor, (old, new)) = (behind_balancer(), behind_balancer(), versions());
    let entries = [root(), route("b.test", "/")].map(|route| entry(route, &[old], (ID, 100), &[new])).to_vec();
    let view = IngressUpdate { complete: true, entries, ..IngressUpdate::default() };
    lab.proxy.apply(view.clone());
    lab.get("a.test", "/").await;
    let series = lab.proxy.traffic().canaries[0].series;
    lab.proxy.apply(view.clone());
    lab.get("b.test", "/").await;
    assert_eq!((lab.proxy.traffic().canaries[0].series, outcomes(&lab)), (series, [[0, 0, 0], [2, 0, 0]]));
    successor.proxy.apply(view);
    assert_ne!(successor.proxy.traffic().canaries[0].series, series);
}

#[tokio::test]
async fn each_request_of_a_route_is_in_one_period() {
    let lab = Lab::start(Limits { report_period: Duration::ZERO, ..Limits::default() }, 1, None);
    lab.serve(root(), &[Instance::new().named("old")]);
    for requests in [3, 0, 2] {
        for _ in 0..requests {
            lab.get("a.test", "/").await;
        }
        let routes = lab.proxy.traffic().period.unwrap().routes;
        let counts: Vec<_> =
            routes.iter().map(|one| (one.route.as_str(), one.requests, one.responses[1], one.latency.iter().sum())).collect();
        assert_eq!(counts, Vec::from_iter((requests > 0).then_some(("a.test/", requests, requests, requests))));
    }
}
