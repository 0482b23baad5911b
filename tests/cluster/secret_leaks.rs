//! Checks that secrets are not readable in data directories, in logs with the level `trace`, or in replies of the API.
//!
//! The test searches for long random texts. They remain readable in compressed blocks, because compressors such as LZ4 copy new
//! text unchanged. The test also searches for public texts, to prove that the search works in each place.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use memchr::memmem;
use ring_guard::Need;
use ring_testkit::cluster::Options;
use ring_testkit::flags::Role;
use ring_testkit::issuer::Issuer;
use ring_testkit::s3::{self, S3Server};
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, new_key, worker};
use ring_testkit::{Cluster, RingNode, wait};
use serde_json::{Value, json};

/// Returns a random text that cannot occur by chance.
pub(crate) fn text(label: &str) -> String {
    format!("{label}+/{:032x}", rand::random::<u128>())
}

/// A text in all encodings in which it can occur. Base64 depends on the position of the text in its input, so there are three
/// variants. They omit the characters that depend on adjacent bytes.
pub(crate) struct SearchText {
    label: &'static str,
    forms: Vec<Vec<u8>>,
}

impl SearchText {
    pub(crate) fn new(what: &'static str, text: &str) -> Self {
        let bytes = text.as_bytes();
        let url = percent_encode(text);
        let mut forms = vec![text.to_owned(), hex::encode(bytes), hex::encode_upper(bytes), url.to_lowercase(), url];
        for skipped in 0..3 {
            let whole = bytes[skipped..].as_chunks::<3>().0.iter().flatten().copied().collect::<Vec<_>>();
            forms.extend([STANDARD.encode(&whole), URL_SAFE.encode(&whole)]);
        }
        // JSON with escaped slashes, and a list of numbers, which is the derived debug output of bytes.
        forms.push(text.replace('/', "\\/"));
        forms.push(bytes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "));
        let forms = forms.into_iter().map(String::into_bytes).collect::<BTreeSet<_>>();
        Self { label: what, forms: forms.into_iter().collect() }
    }

    pub(crate) fn occurs_in(&self, bytes: &[u8]) -> bool {
        self.forms.iter().any(|form| memmem::find(bytes, form).is_some())
    }
}

pub(crate) fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap());
    let below = |entry: std::fs::DirEntry| {
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            files(&entry.path())
        } else if kind.is_file() {
            vec![entry.path()]
        } else {
            Vec::new()
        }
    };
    entries.flat_map(below).collect()
}

/// Returns the files of a directory that contain one of the texts.
pub(crate) fn find_texts<'a>(dir: &Path, texts: &'a [SearchText]) -> BTreeSet<(&'a str, PathBuf)> {
    let mut found = BTreeSet::new();
    for path in files(dir) {
        let bytes = std::fs::read(&path).unwrap();
        found.extend(texts.iter().filter(|text| text.occurs_in(&bytes)).map(|text| (text.label, path.clone())));
    }
    found
}

/// The secrets and the public texts of the test.
struct TestTexts {
    environment: String,
    file: String,
    registry: String,
    typed: String,
    user: String,
    /// Occurs only in rejected requests.
    refused: String,
    /// Public texts: the content of a config, a label, and a name.
    config: String,
    label: String,
    name: String,
}

impl TestTexts {
    fn new() -> Self {
        Self {
            environment: text("environment"),
            file: text("file"),
            registry: text("registry"),
            typed: text("typed"),
            user: text("user"),
            refused: text("refused"),
            config: text("config"),
            label: format!("label-{:032x}", rand::random::<u128>()),
            name: format!("name-{:032x}", rand::random::<u128>()),
        }
    }

    fn secrets(&self) -> Vec<SearchText> {
        vec![
            SearchText::new("a secret in the environment", &self.environment),
            SearchText::new("a secret in a file", &self.file),
            SearchText::new("a registry password", &self.registry),
            SearchText::new("the input of a command", &self.typed),
            SearchText::new("the password of a user", &self.user),
            SearchText::new("a password in a refused request", &self.refused),
        ]
    }

    fn public_texts(&self) -> [SearchText; 3] {
        [SearchText::new("config", &self.config), SearchText::new("label", &self.label), SearchText::new("name", &self.name)]
    }
}

pub(crate) fn post(cluster: &Cluster, path: &str, body: &Value, status: u16) -> Value {
    let answer = cluster.post(0, path, body, &new_key()).unwrap();
    assert_eq!(answer.status, status, "{path}: {}", answer.body);
    if answer.body.is_empty() { Value::Null } else { answer.json().unwrap() }
}

/// Adds all kinds of secrets to a deployment.
fn with_secrets(mut deployment: Value, texts: &TestTexts) -> Value {
    deployment["environment"] = json!({ "SECRET": { "secretRef": "environment" } });
    deployment["labels"] = json!({ "found": texts.label });
    deployment["config"] = json!({ "username": "robot", "password": texts.registry });
    if ring_guard::has(&[Need::Mounts]) {
        deployment["volumes"] = json!([
            { "type": "secret", "source": "file", "destination": "/etc/ring-test/secret" },
            { "type": "config", "source": "settings", "key": "app", "destination": "/etc/ring-test/config" },
        ]);
    }
    deployment
}

/// Creates and uses secrets. Returns all created tokens.
fn use_secrets(cluster: &Cluster, texts: &TestTexts) -> Vec<SearchText> {
    for (name, value) in [("environment", &texts.environment), ("file", &texts.file)] {
        post(cluster, "/secrets", &json!({ "namespace": "test", "name": name, "value": value }), 200);
    }
    let settings = json!({ "namespace": "test", "name": "settings", "data": { "app": texts.config } });
    post(cluster, "/configs", &settings, 200);
    let checked = format!(": {}; test ${{#SECRET}} -gt 40", texts.label);
    let once = job(&texts.name, Runtime::Process, &checked);
    let serves = worker("serves", Runtime::Process, &format!("{checked} && exec sleep 1000"));
    let ids = cluster.apply(&manifest([once, serves].map(|one| with_secrets(one, texts)))).unwrap();
    for (id, status) in ids.iter().zip(["completed", "running"]) {
        cluster.wait_status(id, status).unwrap();
    }
    exec_commands(cluster, texts);
    let tokens = create_credentials(cluster, texts);
    send_invalid(cluster, texts);
    cluster.cli().ok(["secret", "rotate-key"]).unwrap();
    tokens
}

/// Stores and restores a backup, and stores a snapshot. Returns the secrets of the bucket and of the repository.
fn use_bucket(cluster: &Cluster, server: &S3Server) -> [SearchText; 2] {
    server.create_target(cluster.cli()).unwrap();
    cluster.import_file("notes", "a1", b"content").unwrap();
    for line in ["backup create test/notes --mode live", "volume restore test/notes", "backup cluster"] {
        cluster.ring(&format!("{line} --target {}", s3::TARGET)).unwrap();
    }
    let key = cluster.cli().json(["backup", "key", "test/notes", "-o", "json"]).unwrap();
    [SearchText::new("an S3 secret", s3::SECRET_KEY), SearchText::new("a repository password", key["password"].as_str().unwrap())]
}

/// Sends secrets through the output of one command, and through the input of another one.
fn exec_commands(cluster: &Cluster, texts: &TestTexts) {
    let shown = cluster.cli().ok(["deployment", "exec", "test/serves", "--", "printenv", "SECRET"]).unwrap();
    assert_eq!(shown, texts.environment);
    let dir = tempfile::tempdir().unwrap();
    let typed = dir.path().join("typed");
    std::fs::write(&typed, &texts.typed).unwrap();
    let mut reads = cluster.cli().command(["deployment", "exec", "-i", "test/serves", "--", "cat"]);
    let echo = reads.stdin(std::fs::File::open(&typed).unwrap()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&echo.stdout), texts.typed);
}

/// Creates a user, a login session, an API token and a join token. Returns the tokens.
fn create_credentials(cluster: &Cluster, texts: &TestTexts) -> Vec<SearchText> {
    post(cluster, "/users", &json!({ "username": "ann", "password": texts.user, "role": "operator" }), 200);
    let session = post(cluster, "/login", &json!({ "username": "ann", "password": texts.user }), 200);
    let token = post(cluster, "/tokens", &json!({ "name": "ci", "scopes": ["deployments:read"] }), 200);
    let join = cluster.join_token(Role::Agent).unwrap();
    let clear = |answer: &Value| answer["token"].as_str().unwrap().to_owned();
    // The fifth part of a join token is the secret. The other parts are public: its role, its id, and the fingerprint of the
    // authority.
    let join = join.split('_').nth(4).unwrap().to_owned();
    for answer in [&session, &token] {
        let own = cluster.control(1).http("GET", "/users/me").bearer(&clear(answer)).send().unwrap();
        assert!(own.status == 200 || own.status == 403, "{}", own.body);
    }
    vec![
        SearchText::new("the token of a session", &clear(&session)),
        SearchText::new("an API token", &clear(&token)),
        SearchText::new("a join token", &join),
    ]
}

/// Sends an accepted and a rejected ID token, and redeems a code with a client secret.
fn use_trust_rules(cluster: &Cluster) -> Vec<SearchText> {
    let (dir, secret) = (tempfile::tempdir().unwrap(), format!("{:032x}", rand::random::<u128>()));
    let issuer = Issuer::start(dir.path()).unwrap();
    let audience = issuer.create_rule(cluster, "jobs", json!({})).unwrap();
    issuer.create_rule(cluster, "people", json!({ "provider": "oidc", "client_id": "ring", "client_secret": secret })).unwrap();
    let [good, bad] = [audience.as_str(), "other"].map(|audience| issuer.token(audience, json!({})).unwrap());
    let login = post(cluster, "/login/oidc", &json!({ "rule": "jobs", "id_token": good }), 200);
    post(cluster, "/trust-rules/jobs/test", &json!({ "id_token": good }), 200);
    post(cluster, "/login/oidc", &json!({ "rule": "jobs", "id_token": bad }), 401);
    post(cluster, "/login/oidc", &json!({ "rule": good, "id_token": "jobs" }), 401);
    post(
        cluster,
        "/login/oidc",
        &json!({ "rule": "people", "code": bad, "verifier": "v", "redirect_uri": "http://localhost/" }),
        401,
    );
    assert_eq!(issuer.requests("/token"), 1);
    // Only the signature is secret, and a shortened copy counts too.
    let signature = |token: &str| token.rsplit('.').next().unwrap()[..40].to_owned();
    vec![
        SearchText::new("an ID token", &signature(&good)),
        SearchText::new("a rejected ID token", &signature(&bad)),
        SearchText::new("the token of a trust rule", login["token"].as_str().unwrap()),
        SearchText::new("a client secret", &secret),
    ]
}

/// Sends requests that contain a secret, and that the API rejects for different reasons.
fn send_invalid(cluster: &Cluster, texts: &TestTexts) {
    let value = &texts.refused;
    post(cluster, "/secrets", &json!({ "namespace": "test", "name": "no name", "value": value }), 422);
    post(cluster, "/secrets", &json!({ "namespace": "test", "name": "a", "value": value, "more": value }), 400);
    post(cluster, "/users", &json!({ "username": "ann", "password": value, "role": "operator" }), 409);
    post(cluster, "/login", &json!({ "username": "ann", "password": value }), 401);
    let mut wrong = job("wrong", Runtime::Process, "true");
    wrong["config"] = json!({ "username": "robot", "password": value, "image_pull_secret": "file" });
    post(cluster, "/deployments", &manifest([wrong]), 422);
}

/// Sends a request to each GET route on all control nodes, and writes the replies to files in `dir`.
pub(crate) fn save_replies(cluster: &Cluster, dir: &Path) {
    let description = cluster.get_any("/openapi.json").unwrap();
    let paths = description["paths"].as_object().unwrap().iter().filter(|(_, item)| item.get("get").is_some());
    let mut read = 0;
    // These routes are streams, except the last one, whose purpose is to return a password.
    let omitted = ["/exec", "/forward", "/export", "/imports/{namespace}/{name}", "/overview", "/backups/{namespace}/{name}/key"];
    for path in paths.map(|(path, _)| path).filter(|path| !omitted.iter().any(|end| path.ends_with(end))) {
        for (n, path) in fill_path(cluster, path).into_iter().enumerate() {
            for control in 0..cluster.controls().len() {
                let answer = cluster.get_from(control, &path).unwrap();
                assert!(answer.status < 500, "{path}: {}", answer.body);
                let file = dir.join(format!("{}-{n}-{control}", path.replace(['/', '?'], "_")));
                std::fs::write(file, format!("{:?}\n{}", answer.headers, answer.body)).unwrap();
                read += 1;
            }
        }
    }
    assert!(read > 20 * cluster.controls().len(), "only {read} replies were checked");
    std::fs::write(dir.join("overview"), first_overview_event(cluster)).unwrap();
}

/// The stream never ends, and its first event contains all rows.
fn first_overview_event(cluster: &Cluster) -> String {
    let mut stream = TcpStream::connect(cluster.control(0).api()).unwrap();
    stream.set_read_timeout(Some(IN_TIME)).unwrap();
    write!(stream, "GET /overview HTTP/1.0\r\nAuthorization: Bearer {}\r\n\r\n", cluster.token()).unwrap();
    BufReader::new(stream).lines().map(Result::unwrap).find(|line| line.starts_with("data:")).unwrap()
}

/// Returns a path for each existing id.
fn fill_path(cluster: &Cluster, path: &str) -> Vec<String> {
    if path == "/backups/{namespace}/{name}" {
        return vec!["/backups/test/notes".to_owned()];
    }
    let Some((before, rest)) = path.split_once('{') else { return vec![path.to_owned()] };
    let (field, after) = rest.split_once('}').unwrap();
    if field == "code" {
        return vec![format!("{before}auth.forbidden{after}")];
    }
    let list = cluster.get_any(before.trim_end_matches('/')).unwrap();
    let value = |one: &Value| one[field].to_string().trim_matches('"').to_owned();
    list.as_array().unwrap().iter().map(|one| format!("{before}{}{after}", value(one))).collect()
}

/// Returns the directory with the data, the configuration and the log of a node.
pub(crate) fn node_dir(node: &RingNode) -> &Path {
    node.data_dir().parent().unwrap()
}

pub(crate) fn snapshots(node: &RingNode) -> Vec<PathBuf> {
    let begins = |path: &PathBuf| std::fs::read(path).is_ok_and(|bytes| bytes.starts_with(b"RINGSNAP"));
    files(node.data_dir()).into_iter().filter(begins).collect()
}

#[test]
fn secrets_never_appear_in_plaintext() {
    let options = Options::default().env("RUST_LOG", "trace").env("RING_SNAPSHOT_EVERY", "50");
    let cluster = Cluster::loopback_with(3, 1, &options).unwrap();
    let (texts, replies) = (TestTexts::new(), tempfile::tempdir().unwrap());
    let mut secrets = texts.secrets();
    secrets.extend(use_secrets(&cluster, &texts));
    secrets.extend(use_trust_rules(&cluster));
    save_replies(&cluster, replies.path());
    for control in cluster.controls() {
        // Each snapshot that is newer than this moment has all objects.
        let earlier = snapshots(control);
        wait::until(IN_TIME, "a new snapshot", || {
            post(&cluster, "/namespaces/test/prune", &json!({}), 200);
            snapshots(control).iter().any(|path| !earlier.contains(path))
        })
        .unwrap();
    }
    // One control node is killed. The others stop normally, and write the data in their memory to the disk.
    cluster.control(0).kill9().unwrap();
    for node in cluster.controls()[1..].iter().chain(cluster.agents()) {
        node.stop().unwrap();
    }

    let controls = texts.public_texts();
    let holds = |dir: &Path, what: &str| find_texts(dir, &controls).iter().any(|(name, _)| *name == what);
    for control in cluster.controls() {
        assert!(!holds(&control.data_dir().join("store"), "config"), "{} must encrypt all rows", control.name());
    }
    assert!(holds(cluster.agent(0).data_dir(), "label"), "the agent must store its instances");
    assert!(holds(replies.path(), "config") && holds(replies.path(), "label"), "the API must show public texts");
    let logged = find_texts(node_dir(cluster.control(0)), &controls);
    assert!(logged.iter().any(|(name, path)| *name == "name" && path.extension().is_some_and(|e| e == "log")), "{logged:?}");

    for node in cluster.controls().iter().chain(cluster.agents()) {
        assert_eq!(find_texts(node_dir(node), &secrets), BTreeSet::new(), "{}", node.name());
    }
    assert_eq!(find_texts(replies.path(), &secrets), BTreeSet::new());
}

/// The cluster has one control node, because trace logs on a busy machine cause elections, which end transfers.
#[test]
fn the_secrets_of_backups_never_appear_in_plaintext() {
    let Some(server) = S3Server::start_or_skip(Ipv4Addr::LOCALHOST).unwrap() else { return };
    let cluster = Cluster::loopback_with(1, 1, &Options::default().env("RUST_LOG", "trace")).unwrap();
    let (secrets, replies) = (use_bucket(&cluster, &server), tempfile::tempdir().unwrap());
    save_replies(&cluster, replies.path());
    let (control, agent) = (cluster.control(0), cluster.agent(0));
    agent.stop().unwrap();
    control.stop().unwrap();
    for dir in [node_dir(control), replies.path()] {
        assert!(!find_texts(dir, &[SearchText::new("target", s3::TARGET)]).is_empty(), "the search must find public texts");
    }
    for dir in [node_dir(control), node_dir(agent), replies.path(), &server.bucket_dir()] {
        assert_eq!(find_texts(dir, &secrets), BTreeSet::new());
    }
}

#[test]
fn the_search_finds_every_form() {
    let secret = text("x");
    let plaintext = SearchText::new("it", &secret);
    for padding in ["", "a", "ab"] {
        let whole = format!("{padding}{secret}tail");
        for form in [whole.clone(), hex::encode(&whole), STANDARD.encode(&whole), URL_SAFE.encode(&whole), percent_encode(&whole)]
        {
            assert!(plaintext.occurs_in(format!("before {form} after").as_bytes()), "{form}");
        }
    }
    assert!(plaintext.occurs_in(format!("{:?}", secret.as_bytes()).as_bytes()));
    assert!(!plaintext.occurs_in(text("x").as_bytes()));
}

fn percent_encode(text: &str) -> String {
    text.replace('+', "%2B").replace('/', "%2F")
}
