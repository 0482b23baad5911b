//! Tests the files, listeners and sessions of the dashboard.

use std::time::Duration;

use futures::StreamExt as _;
use reqwest::Method;
use ring_runtime::{FakeExec, FakeScript};
use ring_server::JoinRole;
use ring_server::node::{ApiTlsMode, DashboardFile, DashboardSettings, Settings};
use ring_server::pki::HostFiles;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

use crate::host::{Host, deployment};
use crate::support::{Answer, PASSWORD, TestControlNode, eventually, free_address, job};

const HEADER: (&str, &str) = ("x-ring-dashboard", "1");

fn settings(listen_address: Option<String>) -> Settings {
    let files = vec![
        DashboardFile { path: "index.html", content_type: "text/html", content: b"page __NONCE__", gzip: None },
        DashboardFile { path: "assets/a.js", content_type: "text/javascript", content: b"script", gzip: Some(b"short") },
    ];
    let mut settings = Settings::default();
    settings.api.dashboard = DashboardSettings { files, listen_address };
    settings
}

async fn start() -> TestControlNode {
    let control = TestControlNode::first_with(settings(None)).await;
    control.ready().await;
    control
}

fn password() -> Value {
    json!({ "username": "admin", "password": PASSWORD })
}

async fn create(control: &TestControlNode, body: &Value) -> Answer {
    control.anonymous().send(Method::POST, "/session", Some(body), &[HEADER]).await
}

fn cookie_of(answer: &Answer) -> String {
    assert_eq!(answer.status, 200, "{}", answer.body);
    let all = format!("{answer:?}");
    assert!(!all.contains("ring_ses_") && !all.contains("ring_pat_"), "{all}");
    answer.headers["set-cookie"].to_str().unwrap().strip_suffix("; Path=/; HttpOnly; SameSite=Strict").unwrap().to_owned()
}

async fn call(control: &TestControlNode, method: Method, path: &str, cookie: &str) -> Answer {
    control.anonymous().send(method, path, None, &[HEADER, ("cookie", &format!("other=1; {cookie}"))]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn files_have_security_and_cache_headers() {
    let control = start().await;
    let api = control.anonymous();
    let page = api.get("/ui").await;
    let nonce = page.body.as_str().unwrap().strip_prefix("page ").unwrap();
    let policy = page.headers["content-security-policy"].to_str().unwrap();
    assert!(policy.starts_with("default-src 'none'") && policy.contains(&format!("'nonce-{nonce}'")), "{policy}");
    assert_eq!(page.headers["cache-control"], "no-store");
    assert_ne!(api.get("/ui/").await.expect(200), page.body);
    for (encodings, body) in [("br, gzip", "short"), ("gzip;q=0", "script"), ("identity", "script")] {
        let file = api.send(Method::GET, "/ui/assets/a.js", None, &[("accept-encoding", encodings)]).await;
        assert_eq!(file.headers["cache-control"], "max-age=31536000, immutable");
        assert_eq!(file.headers["content-type"], "text/javascript");
        assert_eq!(file.headers.contains_key("content-encoding"), body == "short");
        assert_eq!(file.expect(200), body);
    }
    api.get("/ui/assets/b.js").await.expect(404);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cookie_needs_the_header_and_is_no_bearer_token() {
    let control = start().await;
    let api = control.anonymous();
    api.post("/session", &password()).await.expect(403);
    create(&control, &json!({ "username": "admin", "password": "wrong" })).await.expect(401);
    let cookie = cookie_of(&create(&control, &password()).await);
    api.send(Method::GET, "/nodes", None, &[("cookie", &cookie)]).await.expect(401);
    api.with_token(cookie.split_once('=').unwrap().1).get("/nodes").await.expect(401);
    let audit = call(&control, Method::GET, "/cluster/audit?action=session.login", &cookie).await;
    assert_eq!(audit.headers["cache-control"], "no-store");
    assert!(audit.expect(200).as_array().unwrap().iter().any(|entry| entry["user"] == "admin"));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_api_token_keeps_its_scopes_and_survives_the_logout() {
    let control = start().await;
    let admin = control.admin().await;
    let token = admin.post("/tokens", &json!({ "name": "ci", "scopes": ["nodes:read"] })).await.expect(200);
    let cookie = cookie_of(&create(&control, &json!({ "token": token["token"] })).await);
    assert_eq!(call(&control, Method::GET, "/session", &cookie).await.expect(200)["scopes"], json!(["nodes:read"]));
    call(&control, Method::GET, "/secrets", &cookie).await.expect(403);
    let logout = call(&control, Method::DELETE, "/session", &cookie).await;
    assert!(logout.headers["set-cookie"].to_str().unwrap().ends_with("Max-Age=0"));
    admin.with_token(token["token"].as_str().unwrap()).get("/nodes").await.expect(200);
    admin.delete(&format!("/tokens/{}", token["id"].as_str().unwrap())).await.expect(200);
    call(&control, Method::GET, "/nodes", &cookie).await.expect(401);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ticket_continues_the_session_on_a_peer_until_the_logout() {
    let first = start().await;
    let cookie = cookie_of(&create(&first, &password()).await);
    let second =
        TestControlNode::joined_with("c2", &first.token(JoinRole::Control).await, &[first.cluster], settings(None)).await;
    second.ready().await;
    let (session, url) = (call(&first, Method::GET, "/session", &cookie).await.expect(200), format!("http://{}", second.api));
    assert_eq!(session["peers"], json!([{ "name": "c2", "url": url }]));
    assert!(first.anonymous().get("/ui/").await.headers["content-security-policy"].to_str().unwrap().ends_with(&url));
    let ticket = json!({ "ticket": session["ticket"] });
    let moved = cookie_of(&create(&second, &ticket).await);
    call(&second, Method::DELETE, "/session", &moved).await.expect(200);
    call(&first, Method::GET, "/session", &cookie).await.expect(401);
    create(&first, &ticket).await.expect(401);
    second.stop().await;
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_websocket_needs_the_own_origin_and_ends_with_the_logout() {
    let control = start().await;
    let (admin, host) = (control.admin().await, Host::join("a1", &control).await);
    host.runtime.script_default(FakeScript { exec: FakeExec::Hangs, ..FakeScript::default() });
    let mut worker = job("ns", "w");
    worker["deployments"]["w"]["kind"] = json!("worker");
    admin.post("/deployments", &worker).await.expect(200);
    eventually("running", async || deployment(&admin, "w").await["status"] == "running").await;
    let path = format!("/deployments/{}/exec?command=it", deployment(&admin, "w").await["id"].as_str().unwrap());
    let cookie = cookie_of(&create(&control, &password()).await);
    let foreign = [("cookie", cookie.as_str()), ("upgrade", "websocket"), ("origin", "http://127.0.0.1")];
    control.anonymous().send(Method::GET, &path, None, &foreign).await.expect(401);
    control.anonymous().send(Method::GET, &path, None, &foreign[..2]).await.expect(401);

    let mut request = format!("ws://{}{path}", control.api).into_client_request().unwrap();
    request.headers_mut().insert("cookie", cookie.parse().unwrap());
    request.headers_mut().insert("origin", format!("http://{}", control.api).parse().unwrap());
    request.headers_mut().insert("sec-websocket-protocol", ring_api::exec::PROTOCOL.parse().unwrap());
    let tcp = tokio::net::TcpStream::connect(control.api).await.unwrap();
    let (mut socket, _) = tokio_tungstenite::client_async(request, tcp).await.unwrap();
    call(&control, Method::DELETE, "/session", &cookie).await.expect(200);
    let revoked =
        async { while !String::from_utf8_lossy(&socket.next().await.unwrap().unwrap().into_data()).contains("auth.required") {} };
    tokio::time::timeout(Duration::from_secs(30), revoked).await.unwrap();
    drop(socket);
    host.stop.cancel();
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_separate_address_serves_page_and_api_with_tls() {
    let address = free_address();
    let mut settings = settings(Some(address.to_string()));
    settings.api.tls = ApiTlsMode::Cluster;
    let control = TestControlNode::first_with(settings).await;
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let (_, authority) = HostFiles::new(control.dir.path()).certificates().unwrap();
    let authority = reqwest::Certificate::from_pem(authority.as_bytes()).unwrap();
    let http =
        reqwest::Client::builder().tls_certs_only([authority]).no_proxy().timeout(Duration::from_secs(30)).build().unwrap();
    let get = |path: &str| http.get(format!("https://{address}{path}"));
    eventually("ready", async || get("/readyz").send().await.is_ok_and(|reply| reply.status() == 200)).await;
    assert_eq!(get("/ui/").send().await.unwrap().status(), 200);
    let login = http.post(format!("https://{address}/session")).header(HEADER.0, HEADER.1).json(&password());
    let login = login.send().await.unwrap();
    let (cookie, attributes) = login.headers()["set-cookie"].to_str().unwrap().split_once(';').unwrap();
    assert!(cookie.starts_with("__Host-ring-") && attributes.ends_with("; Secure"), "{cookie};{attributes}");
    for (listener, status) in [(address, 200_u16), (control.api, 401)] {
        let request = http.get(format!("https://{listener}/nodes")).header(HEADER.0, HEADER.1).header("cookie", cookie);
        assert_eq!(request.send().await.unwrap().status(), status);
    }
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_dashboard_or_an_unusable_address_admits_no_browser() {
    let used = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (invalid, taken) = (settings(Some("no address".into())), settings(Some(used.local_addr().unwrap().to_string())));
    for (settings, status_with_token) in [(Settings::default(), 404), (invalid, 200), (taken, 200)] {
        let control = TestControlNode::first_with(settings).await;
        let admin = control.admin().await;
        assert_eq!(admin.get("/session").await.expect(200)["ticket"], Value::Null);
        admin.get("/ui/").await.expect(status_with_token);
        control.anonymous().get("/ui/").await.expect(404);
        create(&control, &password()).await.expect(403);
        control.stop().await;
    }
}
