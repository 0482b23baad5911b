//! Control nodes in this process, and requests to them.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use reqwest::{Method, StatusCode};
use ring_api::errors::ErrorCode;
use ring_server::JoinRole;
use ring_server::node::{ControlNode, InitOptions, JoinOptions, Settings, StartOptions, init, join};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub(crate) const PASSWORD: &str = "first password";
const PATIENCE: Duration = Duration::from_secs(30);

/// A control node in this process.
pub(crate) struct TestControlNode {
    pub(crate) dir: TempDir,
    pub(crate) api: SocketAddr,
    pub(crate) cluster: SocketAddr,
    /// The store, for commands without a route.
    pub(crate) store: ring_store::Store,
    login: String,
    stop: CancellationToken,
    running: JoinHandle<Result<(), ring_server::node::NodeError>>,
}

/// An unused address that is reserved for this process.
pub(crate) fn free_address() -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), ring_testkit::ports::free_one().unwrap())
}

impl TestControlNode {
    /// A cluster with one control node and no nodes.
    pub(crate) async fn first() -> Self {
        Self::first_with(Settings::default()).await
    }

    pub(crate) async fn first_with(settings: Settings) -> Self {
        Self::try_first(settings).await.unwrap()
    }

    /// As [`Self::first_with`], but returns the error.
    pub(crate) async fn try_first(settings: Settings) -> Result<Self, String> {
        let dir = tempfile::tempdir().unwrap();
        let (cluster, api) = (free_address(), free_address());
        let options = InitOptions {
            data_dir: dir.path().to_owned(),
            name: Some("c1".into()),
            advertise: cluster,
            api_listen: Some(api),
            labels: BTreeMap::new(),
            with_agent: false,
            address_plan: None,
            admin_password: Some(PASSWORD.to_owned().into()),
            prepared_key: None,
            settings,
        };
        let (node, _) = init(options).await.map_err(|error| error.to_string())?;
        Ok(Self::run(dir, node, cluster))
    }

    /// A control node that joins with `token`.
    pub(crate) async fn joined(name: &str, token: &str, members: &[SocketAddr]) -> Self {
        Self::joined_with(name, token, members, Settings::default()).await
    }

    pub(crate) async fn joined_with(name: &str, token: &str, members: &[SocketAddr], settings: Settings) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (cluster, api) = (free_address(), free_address());
        let options = JoinOptions {
            advertise: Some(cluster),
            api_listen: Some(api),
            ..join_options(dir.path(), token, JoinRole::Control, name, members)
        };
        join(&options).await.unwrap();
        let node = ControlNode::start(StartOptions { settings, ..start_options(dir.path()) }).await.unwrap();
        Self::run(dir, node, cluster)
    }

    fn run(dir: TempDir, node: ControlNode, cluster: SocketAddr) -> Self {
        let (api, login, stop) = (node.api_address(), node.api_notice().login.clone(), CancellationToken::new());
        let store = node.store().clone();
        let running = tokio::spawn(node.run(stop.clone().cancelled_owned()));
        Self { dir, api, cluster, store, login, stop, running }
    }

    /// The login command that the control node prints.
    pub(crate) fn login_command(&self) -> &str {
        &self.login
    }

    /// Stops the control node. Its directory remains.
    pub(crate) async fn stop(self) -> (TempDir, SocketAddr) {
        self.stop.cancel();
        self.running.await.unwrap().unwrap();
        (self.dir, self.cluster)
    }

    /// Stops a removed control node, which may have noticed its removal already.
    pub(crate) async fn stop_removed(self) {
        self.stop.cancel();
        let result = self.running.await.unwrap();
        assert!(matches!(result, Ok(()) | Err(ring_server::node::NodeError::Removed { .. })), "{result:?}");
    }

    /// Starts the control node again from its directory.
    pub(crate) async fn restart((dir, cluster): (TempDir, SocketAddr)) -> Self {
        let node = ControlNode::start(start_options(dir.path())).await.unwrap();
        Self::run(dir, node, cluster)
    }

    /// A new join token.
    pub(crate) async fn token(&self, role: JoinRole) -> String {
        let role = if role == JoinRole::Control { "control" } else { "agent" };
        let made = self.admin().await.post("/cluster/tokens", &json!({ "role": role })).await.expect(200);
        made["token"].as_str().unwrap().to_owned()
    }

    pub(crate) async fn ready(&self) {
        eventually("ready", async || self.anonymous().get("/readyz").await.status == 200).await;
    }

    pub(crate) fn anonymous(&self) -> Api {
        Api { base: format!("http://{}", self.api), token: None, http: http() }
    }

    /// A client with a login session of `admin`.
    pub(crate) async fn admin(&self) -> Api {
        self.ready().await;
        self.anonymous().login("admin", PASSWORD).await
    }
}

fn http() -> reqwest::Client {
    // Another test in this process can have installed the provider.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    reqwest::Client::builder().timeout(PATIENCE).build().unwrap()
}

pub(crate) fn join_options(dir: &Path, token: &str, role: JoinRole, name: &str, members: &[SocketAddr]) -> JoinOptions {
    JoinOptions {
        data_dir: dir.to_owned(),
        addresses: members.iter().map(ToString::to_string).collect(),
        token: token.to_owned(),
        role,
        name: Some(name.to_owned()),
        advertise: None,
        api_listen: None,
        labels: BTreeMap::new(),
        with_agent: false,
        replace: None,
    }
}

pub(crate) fn start_options(dir: &Path) -> StartOptions {
    StartOptions {
        data_dir: dir.to_owned(),
        advertise: None,
        control_nodes: Vec::new(),
        api_listen: None,
        moved: false,
        settings: Settings::default(),
    }
}

/// Waits until `ask` returns true. `what` describes the expected state for the error message.
pub(crate) async fn eventually<F: Future<Output = bool>>(what: &str, mut ask: impl FnMut() -> F) {
    let asking = async {
        while !ask().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, asking).await.unwrap_or_else(|_| panic!("timeout before this state: {what}"));
}

/// A client of the REST API.
#[derive(Clone)]
pub(crate) struct Api {
    base: String,
    token: Option<String>,
    http: reqwest::Client,
}

/// A reply.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) headers: reqwest::header::HeaderMap,
    pub(crate) body: Value,
}

impl Answer {
    /// Returns the body, and asserts the status.
    #[track_caller]
    pub(crate) fn expect(self, status: u16) -> Value {
        assert_eq!(self.status, status, "{}", self.body);
        self.body
    }

    pub(crate) fn code(&self) -> &str {
        self.body["code"].as_str().unwrap_or_default()
    }
}

impl Api {
    pub(crate) async fn login(&self, username: &str, password: &str) -> Self {
        let body = json!({ "username": username, "password": password });
        let reply = self.post("/login", &body).await.expect(200);
        self.with_token(reply["token"].as_str().unwrap())
    }

    /// A client as the CLI uses it, with the same token.
    pub(crate) fn client(&self) -> ring_api::client::Client {
        let hosts = ring_api::client::Hosts::parse(&self.base, "http", 0).unwrap();
        ring_api::client::Client::new(hosts, self.token.clone(), ring_api::client::ClientTimeouts::default()).unwrap()
    }

    pub(crate) fn token(&self) -> &str {
        self.token.as_deref().unwrap()
    }

    /// A caller with a new API token of this user.
    pub(crate) async fn new_token(&self, name: &str, scopes: &[&str]) -> Self {
        let made = self.post("/tokens", &json!({ "name": name, "scopes": scopes })).await.expect(200);
        self.with_token(made["token"].as_str().unwrap())
    }

    pub(crate) async fn set_level(&self, namespace: &str, level: Option<&str>) -> Answer {
        self.send(Method::PUT, &format!("/namespaces/{namespace}/security"), Some(&json!({ "level": level })), &[]).await
    }

    pub(crate) fn with_token(&self, token: &str) -> Self {
        Self { token: Some(token.to_owned()), ..self.clone() }
    }

    fn request(&self, method: Method, path: &str, body: Option<&Value>, headers: &[(&str, &str)]) -> reqwest::RequestBuilder {
        let mut request = self.http.request(method, format!("{}{path}", self.base));
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        request
    }

    pub(crate) async fn send(&self, method: Method, path: &str, body: Option<&Value>, headers: &[(&str, &str)]) -> Answer {
        Self::answer(self.request(method, path, body, headers).send().await.unwrap()).await
    }

    /// As [`Self::send`], but reads only the headers of a stream.
    pub(crate) async fn begin(&self, method: Method, path: &str, body: Option<&Value>, headers: &[(&str, &str)]) -> Answer {
        let response = self.request(method, path, body, headers).send().await.unwrap();
        if response.headers().get("content-type").is_some_and(|kind| kind == "text/event-stream") {
            return Answer { status: response.status().as_u16(), headers: response.headers().clone(), body: Value::Null };
        }
        Self::answer(response).await
    }

    /// Opens a stream.
    pub(crate) async fn open(&self, path: &str) -> reqwest::Response {
        let response = self.request(Method::GET, path, None, &[]).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        response
    }

    async fn answer(response: reqwest::Response) -> Answer {
        let (status, headers) = (response.status(), response.headers().clone());
        let text = response.text().await.unwrap();
        let body = serde_json::from_str(&text).unwrap_or(Value::String(text));
        if status.is_client_error() || status.is_server_error() {
            assert_problem(status, &headers, &body);
        }
        Answer { status: status.as_u16(), headers, body }
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.send(Method::GET, path, None, &[]).await
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Answer {
        self.send(Method::POST, path, Some(body), &[]).await
    }

    pub(crate) async fn delete(&self, path: &str) -> Answer {
        self.send(Method::DELETE, path, None, &[]).await
    }

    /// Reads a stream until its end.
    pub(crate) async fn stream(&self, path: &str, headers: &[(&str, &str)]) -> String {
        let mut request = self.http.get(format!("{}{path}", self.base)).bearer_auth(self.token.as_deref().unwrap());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.send().await.unwrap().text().await.unwrap()
    }
}

/// Asserts that an error has the common format. Health checks have their own format.
fn assert_problem(status: StatusCode, headers: &reqwest::header::HeaderMap, body: &Value) {
    if body.get("node").is_some() {
        return;
    }
    assert_eq!(headers["content-type"], "application/problem+json", "{body}");
    assert_eq!(body["status"], status.as_u16(), "{body}");
    let code = body["code"].as_str().unwrap_or_default();
    assert_eq!(ErrorCode::named(code).map(ErrorCode::status), Some(status.as_u16()), "{body}");
    assert_eq!(body["type"], format!("/errors/{code}"), "{body}");
}

/// A manifest with one job for the process runtime.
pub(crate) fn job(namespace: &str, name: &str) -> Value {
    json!({ "deployments": { name: {
        "name": name, "namespace": namespace, "runtime": "process", "kind": "job", "command": ["true"],
    } } })
}
