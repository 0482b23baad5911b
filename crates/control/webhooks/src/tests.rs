//! Tests of deliveries to a receiver on loopback, with a simulated name resolver.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use axum::Router;
use axum::body::Bytes;
use axum::extract::State as Shared;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use ring_ca::pki::SecretKey;
use ring_ca::webhook_secrets::seal;
use ring_controller::{Deliverer, DeliveryAttempt, DeliveryError};
use ring_state::{Delivery, HookEvent, HookObject, State, Webhook};
use ring_types::{ClusterId, EventFilter, HookKind, MemberId, Name, NodeId, Revision, Timestamp, WebhookFormat, WebhookId};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::deliverer::HttpDeliverer;
use super::resolver::Resolver;
use super::signature::signature;
use super::{WebhookOptions, check_url};

const SECRET: &str = "the webhook's secret";

/// A received request.
struct Seen {
    path: String,
    headers: HeaderMap,
    body: Bytes,
}

struct Receiver {
    address: SocketAddr,
    seen: mpsc::UnboundedReceiver<Seen>,
}

impl Receiver {
    async fn new() -> Self {
        let (sender, seen) = mpsc::unbounded_channel();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let app = Router::new().fallback(receive).with_state(sender);
        tokio::spawn(async move { axum::serve(listener, app).await });
        Self { address, seen }
    }

    fn arrived(&mut self) -> Vec<Seen> {
        std::iter::from_fn(|| self.seen.try_recv().ok()).collect()
    }
}

async fn receive(Shared(sender): Shared<mpsc::UnboundedSender<Seen>>, uri: Uri, headers: HeaderMap, body: Bytes) -> Response {
    let path = uri.path().to_owned();
    let _test_is_over = sender.send(Seen { path: path.clone(), headers, body });
    // A new connection for each attempt causes a new name lookup.
    let close = [(header::CONNECTION, "close")];
    match path.as_str() {
        "/hang" => std::future::pending().await,
        "/redirect" => (StatusCode::FOUND, [(header::LOCATION, "/taken")]).into_response(),
        "/fail" => (StatusCode::INTERNAL_SERVER_ERROR, close, "a secret of the receiver").into_response(),
        "/gone" => (StatusCode::GONE, close, "channel_is_archived").into_response(),
        "/forum" => (StatusCode::BAD_REQUEST, close, r#"{"message": "needs a\nthread"}"#).into_response(),
        "/password" => (StatusCode::BAD_REQUEST, close, r#"{"error": "no hook /password"}"#).into_response(),
        "/unknown" => (StatusCode::OK, close, "OK (not found)").into_response(),
        "/long" => (StatusCode::OK, close, vec![b'x'; 1 << 20]).into_response(),
        _ => (StatusCode::NO_CONTENT, close).into_response(),
    }
}

/// A name resolver that returns one list of addresses after another, and repeats the last one.
struct FakeResolver(Vec<Vec<IpAddr>>, AtomicUsize);

#[async_trait]
impl Resolver for FakeResolver {
    async fn lookup(&self, _: &str) -> std::io::Result<Vec<IpAddr>> {
        let asked = self.1.fetch_add(1, Ordering::SeqCst);
        Ok(self.0[asked.min(self.0.len() - 1)].clone())
    }
}

fn fake_resolver(all: &[&[&str]]) -> Arc<FakeResolver> {
    let addresses = |texts: &&[&str]| texts.iter().map(|text| text.parse().unwrap()).collect();
    Arc::new(FakeResolver(all.iter().map(addresses).collect(), AtomicUsize::new(0)))
}

struct Sender {
    key: SecretKey,
    deliverer: HttpDeliverer,
    resolver: Arc<FakeResolver>,
}

impl Sender {
    fn new(allow_local: bool, names: Arc<FakeResolver>) -> Self {
        let key = SecretKey::generate();
        let options = WebhookOptions { allow_local, timeout: Duration::from_millis(400), ..WebhookOptions::default() };
        Self { deliverer: HttpDeliverer::with_resolver(names.clone(), key.clone(), options), key, resolver: names }
    }

    fn attempt(&self, url: &str) -> DeliveryAttempt {
        let id = WebhookId(Uuid::from_u128(7));
        let (key, sealed) = seal(&self.key, &State::default(), id, SECRET).unwrap();
        let webhook = Webhook {
            id,
            url: url.to_owned(),
            events: vec![EventFilter::All],
            sealed,
            key,
            created_by: "admin".into(),
            created_at: Timestamp(0),
            delivered: 0,
            delivered_at: None,
            dropped: 0,
            dropped_at: None,
            version: Revision(1),
            channel: ring_state::Channel::default(),
        };
        let event = HookEvent {
            kind: HookKind::NodeStatusChanged,
            at: Timestamp(1_776_000_000_123),
            object: HookObject::Node { id: NodeId(Uuid::from_u128(5)), name: Name::new("n1").unwrap() },
            before: Some("ready".into()),
            after: Some("unreachable".into()),
            reason: String::new(),
            message: "ü".into(),
            instance: None,
            node: Some(NodeId(Uuid::from_u128(5))),
        };
        let delivery = Delivery {
            webhook: id,
            number: 77,
            event: Arc::new(event),
            attempts: 2,
            due: Some(Timestamp(0)),
            failed_at: None,
            error: String::new(),
            version: Revision(MemberId(1).0),
        };
        DeliveryAttempt {
            cluster: ClusterId(Uuid::from_u128(9)),
            webhook: Arc::new(webhook),
            delivery: Arc::new(delivery),
            merged: Vec::new(),
            state: State::default(),
        }
    }

    async fn send_as(&self, format: WebhookFormat, url: &str) -> Result<(), DeliveryError> {
        let attempt = self.attempt(url);
        let (key, sealed) = seal(&self.key, &State::default(), attempt.webhook.id, url).unwrap();
        let channel = ring_state::Channel { format: Some(format), namespaces: Vec::new() };
        let webhook = Arc::new(Webhook { key, sealed, channel, ..Webhook::clone(&attempt.webhook) });
        self.deliverer.deliver(DeliveryAttempt { webhook, ..attempt }).await
    }

    async fn send(&self, url: &str) -> Result<(), String> {
        self.deliverer.deliver(self.attempt(url)).await.map_err(|failed| failed.reason)
    }
}

#[tokio::test]
async fn a_delivery_is_signed_named_and_the_same_again() {
    let mut receiver = Receiver::new().await;
    let sender = Sender::new(true, fake_resolver(&[&["127.0.0.1"]]));
    let url = format!("http://receiver.test:{}/taken?x=1", receiver.address.port());
    for _ in 0..2 {
        sender.send(&url).await.unwrap();
    }
    let [first, second] = &receiver.arrived()[..] else { panic!("not two") };
    let header = |name: &str| first.headers[name].to_str().unwrap();
    assert_eq!(header("x-ring-signature"), signature(SECRET.as_bytes(), &first.body));
    assert_eq!(header("x-ring-event"), "node.status_changed");
    assert_eq!(header("content-type"), "application/json");
    assert!(header("user-agent").starts_with("ring/"));
    let body: serde_json::Value = serde_json::from_slice(&first.body).unwrap();
    assert_eq!(header("x-ring-delivery"), body["delivery"].as_str().unwrap());
    assert_eq!(
        body,
        serde_json::json!({
            "delivery": sender.attempt(&url).delivery.id().to_string(),
            "number": 77,
            "kind": "node.status_changed",
            "at": "2026-04-12T13:20:00.123Z",
            "cluster": "00000000-0000-0000-0000-000000000009",
            "object": { "type": "node", "id": "00000000-0000-0000-0000-000000000005", "namespace": null, "name": "n1" },
            "before": "ready",
            "after": "unreachable",
            "reason": "",
            "message": "ü",
            "instance": null,
            "node": "00000000-0000-0000-0000-000000000005",
        })
    );
    assert_eq!((&first.body, &first.headers), (&second.body, &second.headers));
}

#[tokio::test]
async fn errors_and_timeouts_fail_and_the_response_body_is_not_stored() {
    let mut receiver = Receiver::new().await;
    let sender = Sender::new(true, fake_resolver(&[&["127.0.0.1"]]));
    let base = format!("http://{}", receiver.address);
    for (path, wanted) in [
        ("/long", Ok(())),
        ("/fail", Err("answered 500 Internal Server Error")),
        ("/redirect", Err("answered 302 Found: redirects are not followed")),
        ("/hang", Err("no answer within 0.4 s")),
    ] {
        assert_eq!(sender.send(&format!("{base}{path}")).await, wanted.map_err(str::to_owned), "{path}");
    }
    let paths: Vec<_> = receiver.arrived().into_iter().map(|seen| seen.path).collect();
    assert_eq!(paths, ["/long", "/fail", "/redirect", "/hang"], "redirects are not followed");
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let refused = sender.send(&format!("http://{closed}/")).await.unwrap_err();
    assert!(refused.starts_with("no connection: ") && refused.contains("refused"), "{refused}");
}

#[tokio::test]
async fn a_name_that_resolves_to_a_blocked_address_is_never_dialled() {
    let mut receiver = Receiver::new().await;
    let url = format!("http://rebinds.test:{}/taken", receiver.address.port());
    for forbidden in ["127.0.0.1", "::1", "0.0.0.0", "::", "::ffff:127.0.0.1", "169.254.169.254", "fe80::1", "64:ff9b::7f00:1"] {
        let sender = Sender::new(false, fake_resolver(&[&[forbidden]]));
        let error = sender.send(&url).await.unwrap_err();
        assert!(error.contains("'rebinds.test'") && error.contains("may not be reached"), "{forbidden}: {error}");
        assert_eq!(sender.resolver.1.load(Ordering::SeqCst), 1);
    }
    assert_eq!(receiver.arrived().len(), 0);
}

#[tokio::test]
async fn a_name_is_checked_at_each_connection_and_only_allowed_addresses_are_dialled() {
    let mut receiver = Receiver::new().await;
    let url = format!("http://rebinds.test:{}/taken", receiver.address.port());
    // The name first resolves to an allowed address, then to a blocked one.
    let sender = Sender::new(true, fake_resolver(&[&["127.0.0.1"], &["169.254.169.254"], &["0.0.0.0", "127.0.0.1"]]));
    assert_eq!(sender.send(&url).await, Ok(()));
    assert!(sender.send(&url).await.is_err_and(|why| why.contains("169.254.169.254 may not be reached")));
    assert_eq!(sender.send(&url).await, Ok(()));
    assert_eq!((receiver.arrived().len(), sender.resolver.1.load(Ordering::SeqCst)), (2, 3));
}

/// The URL can be older than the current settings, or come from a control node with other settings.
#[tokio::test]
async fn an_address_is_checked_again_before_use() {
    let mut receiver = Receiver::new().await;
    let port = receiver.address.port();
    let sender = Sender::new(false, fake_resolver(&[&["127.0.0.1"]]));
    for host in ["127.0.0.1", "127.1", "2130706433", "0177.0.0.1", "[::ffff:127.0.0.1]", "localhost", "user@receiver.test"] {
        let url = format!("http://{host}:{port}/taken");
        assert_eq!(sender.send(&url).await, check_url(&url, false).map(drop), "{host}");
        assert!(sender.send(&url).await.is_err(), "{host}");
    }
    assert_eq!((receiver.arrived().len(), sender.resolver.1.load(Ordering::SeqCst)), (0, 0));
}

#[tokio::test]
async fn another_key_opens_no_secret_and_nothing_is_sent() {
    let mut receiver = Receiver::new().await;
    let sender = Sender::new(true, fake_resolver(&[&["127.0.0.1"]]));
    let stranger = Sender::new(true, fake_resolver(&[&["127.0.0.1"]]));
    let attempt = stranger.attempt(&format!("http://{}/taken", receiver.address));
    assert!(sender.deliverer.deliver(attempt).await.is_err_and(|failed| failed.reason.contains("cannot decrypt")));
    assert_eq!(receiver.arrived().len(), 0);
}

#[tokio::test]
async fn the_refusal_of_a_chat_or_a_monitor_has_its_cause() {
    let (receiver, sender) = (Receiver::new().await, Sender::new(true, fake_resolver(&[&["127.0.0.1"]])));
    for (format, path, reason, is_final) in [
        (WebhookFormat::Slack, "gone", "answered 410 Gone (channel_is_archived)", true),
        (WebhookFormat::Discord, "forum", "answered 400 Bad Request (needs a thread)", false),
        (WebhookFormat::Ntfy, "password", "answered 400 Bad Request", false),
        (WebhookFormat::Slack, "fail", "answered 500 Internal Server Error", false),
        (WebhookFormat::Heartbeat, "unknown", "answered that it has no such check", false),
    ] {
        let failed = sender.send_as(format, &format!("http://{}/{path}", receiver.address)).await.unwrap_err();
        assert_eq!((failed.reason.as_str(), failed.is_final), (reason, is_final));
    }
    let failed = sender.deliverer.deliver(sender.attempt(&format!("http://{}/gone", receiver.address))).await.unwrap_err();
    assert_eq!((failed.reason.as_str(), failed.is_final), ("answered 410 Gone", false));
}

#[tokio::test]
async fn the_address_of_ntfy_can_set_title_and_priority() {
    let (mut receiver, sender) = (Receiver::new().await, Sender::new(true, fake_resolver(&[&["127.0.0.1"]])));
    for (query, expected) in [("", [true, true]), ("?p=5", [true, false]), ("?priority=5&title=prod", [false, false])] {
        sender.send_as(WebhookFormat::Ntfy, &format!("http://{}/topic{query}", receiver.address)).await.unwrap();
        let headers = receiver.arrived().remove(0).headers;
        assert_eq!(["x-title", "x-priority"].map(|name| headers.contains_key(name)), expected, "{query}");
    }
}
