//! Tests the life of the ingress process. The test answers on the loopback port of the worker.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, geteuid, kill_process};

use super::User;

const DEADLINE: Duration = Duration::from_mins(1);
const DIR: &str = "data/dev/agent/ingress";

fn until(condition: &str, mut check: impl FnMut() -> bool) {
    let start = Instant::now();
    while !check() {
        assert!(start.elapsed() < DEADLINE, "timed out: {condition}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// The kernel gives its port to no other test after it is closed.
fn reserved_socket() -> TcpListener {
    TcpListener::bind(("127.0.0.1", ring_testkit::ports::free_one().unwrap())).unwrap()
}

fn head(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let (mut head, mut byte) = (Vec::new(), [0]);
    while !head.ends_with(b"\r\n\r\n") {
        stream.read_exact(&mut byte)?;
        head.extend(byte);
    }
    Ok(head)
}

fn answer(listener: TcpListener) {
    for mut stream in listener.incoming().map_while(Result::ok) {
        std::thread::spawn(
            move || while head(&mut stream).and_then(|_| stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")).is_ok() {},
        );
    }
}

fn get(stream: &mut TcpStream, host: &str) -> bool {
    let sent = stream.write_all(format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes());
    sent.and_then(|()| head(stream)).is_ok_and(|head| head.starts_with(b"HTTP/1.1 204"))
}

/// A connection after one successful request.
fn served(port: u16, host: &str) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    get(&mut stream, host).then_some(stream)
}

fn is_running(pid: i32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

fn kill(pid: i32) {
    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    until("the killed process ends", || !is_running(pid));
}

/// The first value of a field in JSON.
fn field<'a>(json: &'a str, name: &str) -> &'a str {
    json.split_once(&format!("\"{name}\":")).unwrap().1.split(',').next().unwrap().trim_matches([' ', '"'])
}

fn assert_unprivileged(pid: i32) {
    for thread in std::fs::read_dir(format!("/proc/{pid}/task")).unwrap() {
        let status = std::fs::read_to_string(thread.unwrap().path().join("status")).unwrap();
        assert!(status.contains("NoNewPrivs:\t1"), "{status}");
        if geteuid().is_root() {
            assert!(status.contains("Uid:\t65521\t65521\t65521") && status.contains("CapPrm:\t0000000000000400"), "{status}");
        }
    }
}

impl User {
    fn ingress_pid(&self) -> i32 {
        self.read(format!("{DIR}/pid")).parse().unwrap()
    }

    fn start_node(&self, http: u16, https: u16, threads: u8) {
        let config = format!("[server.ingress]\nhttp_port = {http}\nhttps_port = {https}\nthreads = {threads}\n");
        std::fs::create_dir_all(self.0.path().join("data/dev")).unwrap();
        std::fs::write(self.0.path().join("data/dev/config.toml"), config).unwrap();
        self.ok(&["dev"]);
    }

    /// The worker ends with the test process.
    fn publish(&self, name: &str, route: &str) {
        let command = format!("[sh, -c, 'while test -d /proc/{}; do sleep 1; done']", std::process::id());
        let worker = format!("name: {name}, namespace: demo, runtime: process, command: {command}, routes: [{{{route}}}]");
        let path = self.0.path().join("worker.yaml");
        std::fs::write(&path, format!("deployments:\n  {name}: {{{worker}}}\n")).unwrap();
        self.ok(&["apply", "-f", path.to_str().unwrap(), "--wait"]);
    }
}

#[test]
fn the_ingress_follows_its_role_and_survives_upgrades_and_crashes() {
    let user = User(tempfile::tempdir().unwrap());
    let sockets = [(); 4].map(|()| reserved_socket());
    let [port, http, https, tcp] = sockets.each_ref().map(|socket| socket.local_addr().unwrap().port());
    let [backend, occupied @ ..] = sockets;
    std::thread::spawn(move || answer(backend));
    user.start_node(http, https, 1);
    user.publish("a", &format!("host: a.test, port: {port}, tls: false"));
    assert!(!user.0.path().join(DIR).exists());

    let nodes = user.ok(&["node", "list", "-o", "json"]);
    let node = field(&nodes, "id");
    user.ok(&["ingress", "enable", node]);
    until("the status names the occupied port", || {
        String::from_utf8_lossy(&user.ring(&["ingress", "status", "-o", "json"]).stdout).contains(&format!("{http} is in use"))
    });
    drop(occupied);
    user.publish("raw", &format!("protocol: tcp, listen: {tcp}, port: {port}"));
    until("both routes work", || served(http, "a.test").and(served(tcp, "")).is_some());
    let log = user.0.path().join(DIR).join("logs/access.log");
    until("the access log has a line", || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("a.test")));
    let first = user.ingress_pid();
    assert_unprivileged(first);

    let mut tunnel = served(tcp, "").unwrap();
    let mut old: Vec<_> = (0..50).map(|_| served(http, "a.test").unwrap()).collect();
    for threads in [2, 3] {
        let before = user.ingress_pid();
        kill(field(&user.read("data/dev/process.json"), "id").parse().unwrap());
        assert!(served(http, "a.test").is_some(), "the process outlives the agent");
        user.start_node(http, https, threads);
        until("a successor serves", || {
            assert!(served(http, "a.test").is_some());
            user.ingress_pid() != before
        });
    }
    user.publish("b", &format!("host: b.test, port: {port}, tls: false"));
    until("the newest process has the route", || served(http, "b.test").is_some());
    until("the first process has the route", || get(&mut old.pop().unwrap(), "b.test"));
    assert!(get(&mut tunnel, ""));
    drop((old, tunnel));
    until("the first process ends", || !is_running(first));

    let crashed = user.ingress_pid();
    kill(crashed);
    until("the agent restarts the process", || user.ingress_pid() != crashed && served(http, "a.test").is_some());
    for stop in [&["ingress", "disable", node][..], &["dev", "stop"][..]] {
        user.ok(&["ingress", "enable", node]);
        until("the route works", || served(http, "a.test").is_some());
        let pid = user.ingress_pid();
        user.ok(stop);
        until("the process ends", || !is_running(pid));
    }
}

#[test]
fn a_route_takes_the_port_of_another_program_only_with_permission() {
    let user = User(tempfile::tempdir().unwrap());
    let sockets = [(); 5].map(|()| reserved_socket());
    let [port, busy, http, https, later] = sockets.each_ref().map(|socket| socket.local_addr().unwrap().port());
    let [backend, service, free @ ..] = sockets;
    drop(free);
    std::thread::spawn(move || answer(backend));
    user.start_node(http, https, 1);
    user.ok(&["ingress", "enable", field(&user.ok(&["node", "list", "-o", "json"]), "id")]);
    user.publish("raw", &format!("protocol: tcp, listen: {busy}, port: {port}"));
    let is_reported = || user.ok(&["ingress", "status", "-o", "json"]).contains(&format!("--takeover-ports {busy}"));
    until("the status names the port", is_reported);
    assert!(user.ok(&["route", "list", "-o", "json"]).contains(&format!("has not opened port {busy}")));
    assert!(TcpStream::connect(("::1", busy)).is_err(), "the route must not get the IPv6 clients of the service");

    // The service and the ingress process restart at the same time. Another route proves that the new process opens ports.
    drop(service);
    kill(user.ingress_pid());
    user.publish("later", &format!("protocol: tcp, listen: {later}, port: {port}"));
    until("the other route works", || served(later, "").is_some());
    until("the new process names the port", is_reported);
    drop(TcpListener::bind(("127.0.0.1", busy)).expect("the service gets its port again"));

    user.ok(&["ingress", "configure", "--takeover-ports", &busy.to_string()]);
    until("the route works", || served(busy, "").is_some());
    user.ok(&["dev", "stop"]);
}
