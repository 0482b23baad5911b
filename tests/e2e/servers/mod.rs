//! Whole servers with systemd, on which the real script installs the real package.

mod disks;
mod host_changes;
mod host_setup;
mod machine;
mod micro_vms;
mod other_software;
mod reboots;
mod service;
mod upgrade;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use ring_testkit::command::run_within;
use ring_testkit::lab::{SERVER_TIME, Server, ServerKind, server_image};
use ring_testkit::operator::Operator;
use ring_testkit::traffic::{Target, Traffic};
use ring_testkit::work::{self, NAMESPACE, Runtime};
use ring_testkit::{Lab, cli, eventually, postgres};
use serde_json::{Value, json};

const PASSWORD: &str = "a-password-for-tests";
const SHOP: &str = "shop.example.test";
/// The limit for a change of the cluster. It includes a wait for a missing disk.
const SOON: Duration = Duration::from_mins(3);

/// Servers with the release in `/root`, and the test images in Docker. They end before their lab.
struct Servers {
    all: Vec<Server>,
    lab: Lab,
}

fn script(name: &str, arguments: &[&Path]) -> PathBuf {
    let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts").join(name));
    command.args(arguments);
    run_within(command, SERVER_TIME * 2).unwrap().ok().unwrap().into()
}

impl Servers {
    /// With `earlier`, the servers also have `previous.deb` with that program.
    fn start(name: &str, kind: ServerKind, count: u8, earlier: Option<&Path>) -> Option<Self> {
        let image = server_image(kind).filter(|_| postgres::is_installed())?;
        let program = cli::binary().unwrap();
        let cache = script("lib/test-release", &[Some(program.as_path()), earlier].into_iter().flatten().collect::<Vec<_>>());
        let lab = Lab::builder(name).start_or_skip()?;
        let files: Vec<PathBuf> =
            [cache.join("release")].into_iter().chain(earlier.map(|_| cache.join("previous.deb"))).collect();
        let files: Vec<&Path> = files.iter().map(PathBuf::as_path).collect();
        Some(Self { all: lab.start_servers(1..=count, (kind, &image), &image_archives(), &files).unwrap(), lab })
    }

    /// Containers without any file of ring.
    fn empty(name: &str, count: u8, archives: &[PathBuf]) -> Option<Self> {
        let image = server_image(ServerKind::Container)?;
        let lab = Lab::builder(name).start_or_skip()?;
        Some(Self { all: lab.start_servers(1..=count, (ServerKind::Container, &image), archives, &[]).unwrap(), lab })
    }
}

fn image_archives() -> [PathBuf; 2] {
    [script("test-image", &[Path::new("--archive")]), postgres::image_archive().unwrap().into()]
}

/// Signs a release in the folder `name` of the operator. Its program is this file with the name at its end, so its bytes differ.
fn sign_release(operator: &Operator, name: &str, program: &Path) {
    const PACK: &str = r#"mkdir -p "$1" "$1.files/ring-$3/bin"; { cat "$2"; printf %s "$1"; } >"$1.files/ring-$3/bin/ring"
        tar -C "$1.files" -c . --transform 's|^\./||' | gzip -1 >"$1/ring-$3-linux-$(uname -m).tar.gz"; rm -r "$1.files"
        [ -e key.pem ] || openssl genpkey -algorithm ed25519 -out key.pem"#;
    let mut pack = Command::new("sh");
    pack.args(["-ec", PACK, "sh", name]).arg(program).arg(env!("CARGO_PKG_VERSION")).current_dir(operator.dir());
    run_within(pack, SERVER_TIME).unwrap().ok().unwrap();
    let (key, folder) = (operator.dir().join("key.pem"), operator.dir().join(name));
    script(
        "release",
        &[Path::new("--sign"), Path::new("--url"), Path::new("file:///release"), Path::new("--key"), &key, &folder],
    );
}

/// The output of a command that has to succeed.
fn succeeds(operator: &Operator, line: &str) -> String {
    let outcome = operator.run(line).unwrap();
    assert!(outcome.success(), "{outcome:?}");
    outcome.stdout + &outcome.stderr
}

/// Runs a command that has to fail with this text.
fn fails(operator: &Operator, line: &str, text: &str) {
    let outcome = operator.run(line).unwrap();
    assert!(!outcome.success() && outcome.stderr.contains(text), "{text:?} is missing in {outcome:?}");
}

fn ask(operator: &Operator, line: &str) -> Value {
    operator.ring.line(&format!("{line} -o json")).unwrap().json().unwrap()
}

fn on_each(servers: &[Server], script: &str) -> Vec<String> {
    servers.iter().map(|server| server.ok(script).unwrap()).collect()
}

/// Changes with each restart of a service.
fn service_pids(servers: &[Server]) -> Vec<String> {
    on_each(servers, "systemctl show --value -p MainPID ring-server ring-agent")
}

fn install(server: &Server) {
    server.ok("sh release/install.sh").unwrap();
}

/// Runs a command that keeps running as a node until `ready` succeeds, as the manual says, and then enables the service.
fn set_up(server: &Server, command: &str, ready: &str, unit: &str) {
    let until_ready = format!("until {ready} >/dev/null 2>&1; do kill -0 $! || {{ cat setup.log; exit 1; }}; sleep 0.2; done");
    server.ok(&format!("{command} >setup.log 2>&1 & {until_ready}; kill $!; wait; systemctl enable --now {unit}")).unwrap();
}

/// Creates a cluster, and logs root in.
fn found(server: &Server) {
    let init = format!("RING_ADMIN_PASSWORD={PASSWORD} ring cluster init --advertise {}", server.ip());
    set_up(server, &init, "grep 'To log in' setup.log", "ring-server");
    log_in(server, server);
}

fn log_in(server: &Server, first: &Server) {
    let login =
        first.ok("sed -n 's/^To log in: //p' setup.log").unwrap().replace(&first.ip().to_string(), &server.ip().to_string());
    eventually(SOON, "a login", || server.ok(&format!("echo {PASSWORD} | {login}")).map(Some)).unwrap();
}

/// The arguments of `ring cluster join`.
fn join_arguments(first: &Server, role: &str) -> String {
    let token = first.ok(&format!("ring cluster token create --role {role}")).unwrap();
    format!("{} --token {token} --role {role}", first.ip())
}

/// Installs ring and joins the cluster, with one command.
fn join(server: &Server, first: &Server, role: &str) {
    server.ok(&format!("sh release/install.sh join {}", join_arguments(first, role))).unwrap();
    if role == "control" {
        log_in(server, first);
    }
    wait_ready(first, server);
}

fn ring(server: &Server, arguments: &str) -> anyhow::Result<Value> {
    server.run(&format!("ring {arguments} -o json"))?.json()
}

fn wait_ready(asked: &Server, node: &Server) {
    eventually(SERVER_TIME, &format!("{} to be ready", node.name()), || {
        let node = ring(asked, &format!("node inspect {}", node.name()))?;
        let has_runtimes =
            node["runtimes"].as_array().is_some_and(|all| all.len() > 1 && all.iter().all(|one| one["problem"].is_null()));
        anyhow::ensure!(node["status"] == "ready" && node["schedulable"] == true && has_runtimes, "{node}");
        Ok(Some(()))
    })
    .unwrap();
}

fn apply(server: &Server, deployments: impl IntoIterator<Item = Value>) {
    server.write("ring.json", &work::manifest(deployments).to_string()).unwrap();
    server.ok("ring apply --detach -f ring.json").unwrap();
}

fn wait_for(server: &Server, name: &str, what: &str, is_reached: impl Fn(&Value) -> bool) -> Value {
    let reached = eventually(SOON, &format!("{name}: {what}"), || {
        let deployment = ring(server, &format!("deployment inspect {NAMESPACE}/{name}"))?;
        anyhow::ensure!(is_reached(&deployment), "{deployment}");
        Ok(Some(deployment))
    });
    reached.unwrap()
}

fn wait_status(server: &Server, name: &str, status: &str) -> Value {
    wait_for(server, name, status, |deployment| deployment["status"] == status)
}

/// Waits for the end of a job, and returns its status, reason and exit code.
fn result(server: &Server, name: &str) -> Value {
    let job = wait_for(server, name, "its end", |job| job["status"] == "failed" || job["status"] == "completed");
    json!([job["status"], job["reason"], job["exit_status"]["code"]])
}

/// A job that exits with 0 at SIGTERM, as many programs do, and at the signal USR1, which stands for the end of its work.
fn polite_job(name: &str, runtime: Runtime) -> Value {
    work::job(name, runtime, &format!(": {name}; trap 'exit 0' TERM USR1; while :; do sleep 1 & wait $!; done"))
}

fn database(node: &Server) -> Value {
    let mut database = work::on(postgres::worker_with_volume("db", "rows"), node.name());
    database["ports"] = json!([{ "published": 5432, "target": 5432 }]);
    database["stop_signal"] = "SIGINT".into();
    database
}

fn database_client(node: &Server) -> postgres::Client {
    let client = postgres::Client::at("db", &[(node.ip(), 5432).into()]);
    eventually(SERVER_TIME, "the database", || client.wait_progress().map(Some)).unwrap();
    client
}

fn shop(replicas: usize) -> Value {
    let mut web =
        work::worker("web", Runtime::Docker, "echo ok >/tmp/index.html; trap 'exit 0' TERM; httpd -f -p 8080 -h /tmp & wait");
    web["replicas"] = replicas.into();
    web["routes"] = json!([{ "host": SHOP, "port": 8080, "tls": false }]);
    web["health_checks"] = json!([{
        "type": "tcp", "port": 8080, "interval": "500ms", "timeout": "5s", "on_failure": "alert", "readiness": true, "min_healthy_time": "0s",
    }]);
    web
}

/// Deploys a web server with a route, and makes all servers ingress nodes.
fn deploy_shop(servers: &[Server]) {
    let names: Vec<_> = servers.iter().map(Server::name).collect();
    let configure = "ring ingress configure --acme-directory https://127.0.0.1:9/dir";
    servers[0].ok(&format!("{configure} && ring ingress enable {}", names.join(" "))).unwrap();
    apply(&servers[0], [shop(servers.len())]);
    wait_shop(&servers[0]);
}

fn wait_shop(asked: &Server) {
    asked.ok(&format!("ring deployment wait {NAMESPACE}/web --timeout 3m")).unwrap();
}

/// Calls `action` during 200 requests per second through an ingress node. No request may fail.
fn under_requests(ingress: &Server, action: impl FnOnce()) {
    let traffic = Traffic::start(&Target { place: ingress.place().unwrap(), host: SHOP.to_owned() }, 200);
    traffic.wait_only("").unwrap();
    let start = std::time::Instant::now();
    action();
    let replies = traffic.finish(start).unwrap();
    let failed: Vec<_> =
        replies.iter().filter(|reply| reply.has_failed()).map(|reply| (reply.sent - start, reply.status)).collect();
    assert!(failed.is_empty(), "{} of {} requests through {} failed: {failed:?}", failed.len(), replies.len(), ingress.name());
    ring_testkit::report::line(&format!("0 of {} requests failed within {:.0?}", replies.len(), start.elapsed()));
}
