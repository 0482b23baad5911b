//! Floods the API of the leader with connections and requests, with and without a token. The leader must keep its role, and
//! another control node must accept writes.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ring_testkit::work::new_key;
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

/// The length of the flood.
const DURATION: Duration = Duration::from_secs(8);
/// The number of connections without requests.
const IDLE_CONNECTIONS: usize = 3000;
/// The number of threads that send requests.
const CLIENT_THREADS: usize = 6;
/// The number of concurrent requests on each connection.
const BATCH_SIZE: usize = 50;
/// The timeout for a connection and for each reply.
const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
struct FloodResults {
    replies: AtomicU64,
    rate_limited: AtomicU64,
    connections: AtomicU64,
    stopped: AtomicBool,
}

impl FloodResults {
    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }
}

fn request(path: &str, token: Option<&str>) -> String {
    let token = token.map_or_default(|token| format!("authorization: Bearer {token}\r\n"));
    format!("GET {path} HTTP/1.1\r\nhost: flood\r\n{token}\r\n")
}

/// Sends batches of requests until the flood ends. It opens a new connection when the server closes the old one.
fn send_requests(api: SocketAddr, request: &str, seen: &FloodResults) {
    let many = request.repeat(BATCH_SIZE);
    let mut buffer = vec![0; 256 << 10];
    while !seen.is_stopped() {
        let Ok(mut tcp) = TcpStream::connect_timeout(&api, TIMEOUT) else { continue };
        tcp.set_read_timeout(Some(TIMEOUT)).unwrap();
        tcp.set_write_timeout(Some(TIMEOUT)).unwrap();
        seen.connections.fetch_add(1, Ordering::Relaxed);
        while !seen.is_stopped() && tcp.write_all(many.as_bytes()).is_ok() {
            if !read_replies(&mut tcp, &mut buffer, seen) {
                break;
            }
        }
    }
}

/// Reads the replies to one batch. Returns false if the server has closed the connection.
fn read_replies(tcp: &mut TcpStream, buffer: &mut [u8], seen: &FloodResults) -> bool {
    let (mut answers, mut left) = (0, Vec::new());
    while answers < BATCH_SIZE {
        match tcp.read(buffer) {
            Ok(0) | Err(_) => return false,
            Ok(count) => left.extend_from_slice(&buffer[..count]),
        }
        let text = String::from_utf8_lossy(&left);
        let found = text.matches("HTTP/1.1 ").count();
        seen.rate_limited.fetch_add(text.matches("HTTP/1.1 429 ").count() as u64, Ordering::Relaxed);
        seen.replies.fetch_add(found as u64, Ordering::Relaxed);
        answers += found;
        // An incomplete status line is checked again with the next bytes.
        let keep = left.len().min("HTTP/1.1 429".len());
        let tail = left.split_off(left.len() - keep);
        left = if tail.windows(9).any(|window| window == b"HTTP/1.1 ") { Vec::new() } else { tail };
    }
    true
}

/// Opens idle connections and keeps them, up to the limit of the server.
fn open_connections(api: SocketAddr, seen: &FloodResults) {
    let mut held = Vec::with_capacity(IDLE_CONNECTIONS);
    while !seen.is_stopped() {
        held.retain_mut(is_open);
        while held.len() < IDLE_CONNECTIONS && !seen.is_stopped() {
            let Ok(tcp) = TcpStream::connect_timeout(&api, TIMEOUT) else { break };
            tcp.set_nonblocking(true).unwrap();
            seen.connections.fetch_add(1, Ordering::Relaxed);
            held.push(tcp);
            if held.len().is_multiple_of(100) {
                held.retain_mut(is_open);
            }
            if seen.connections.load(Ordering::Relaxed) > 4 * IDLE_CONNECTIONS as u64 {
                // The server has rejected enough connections.
                return wait_stopped(seen);
            }
        }
    }
}

fn wait_stopped(seen: &FloodResults) {
    // The flood has its own time limit.
    let _ = wait::until(DURATION * 4, "the end of the flood", || seen.is_stopped());
}

fn is_open(tcp: &mut TcpStream) -> bool {
    !matches!(tcp.read(&mut [0]), Ok(0))
        && tcp.take_error().is_ok_and(|error| error.is_none_or(|e| e.kind() == ErrorKind::WouldBlock))
}

/// Returns the leader and the term, as a control node reports them.
fn leader_and_term(cluster: &Cluster, control: usize) -> (Value, String) {
    let leader = cluster.status_of(control).unwrap()["leader"].clone();
    let figures = cluster.get_from(control, "/metrics").unwrap().body;
    let term = figures.lines().find_map(|line| line.strip_prefix("ring_raft_term ")).expect("no ring_raft_term in the metrics");
    (leader, term.to_owned())
}

#[test]
fn a_flood_on_the_leader_causes_no_election_or_failed_writes() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let leader = cluster.leader().unwrap();
    let other = (leader + 1) % 3;
    let before = leader_and_term(&cluster, other);
    let (api, seen) = (cluster.control(leader).api(), FloodResults::default());
    let requests = [
        request("/deployments", Some(cluster.token())),
        request("/users/me", None),
        request("/users/me", Some("ring_pat_of_nobody")),
        request("/healthz", None),
        request("/cluster", Some(cluster.token())),
        request("/nothing/there", None),
    ];
    let mut took = Vec::new();
    std::thread::scope(|scope| {
        for number in 0..CLIENT_THREADS {
            let (request, seen) = (&requests[number % requests.len()], &seen);
            scope.spawn(move || send_requests(api, request, seen));
        }
        scope.spawn(|| open_connections(api, &seen));
        let start = Instant::now();
        // On a busy machine, the flood lasts until enough writes have passed it.
        while start.elapsed() < DURATION || (took.len() < 8 && start.elapsed() < DURATION * 4) {
            let (begin, name) = (Instant::now(), format!("n{}", took.len()));
            let answer = cluster.post(other, "/namespaces", &json!({ "name": name }), &new_key());
            took.push((begin.elapsed(), answer.map(|answer| answer.status)));
        }
        seen.stopped.store(true, Ordering::Relaxed);
    });
    let (answers, refused) = (seen.replies.into_inner(), seen.rate_limited.into_inner());
    let connections = seen.connections.into_inner();
    println!("{answers} answers, {refused} of them 429; {connections} connections; {} writes", took.len());
    // The limits are low, because the machine can be busy.
    assert!(answers > 1000 && refused > 300 && connections > 300, "the flood was too small: {answers} {refused} {connections}");
    assert!(took.iter().all(|(_, status)| matches!(status, Ok(200))), "{took:?}");
    assert!(took.len() >= 8, "too few writes succeeded: {took:?}");
    assert_eq!(leader_and_term(&cluster, other), before, "{}", cluster.log_tails());
    // After the flood, the leader must serve normal clients again.
    wait::until(TIMEOUT * 4, "a reply of the leader", || cluster.get_from(leader, "/namespaces").is_ok_and(|a| a.status == 200))
        .unwrap();
}
