//! Simulates slow and stalled connections between hosts with a proxy, because some kernels have no `netem`.
//!
//! The proxy runs on the sending host. During the fault, packet filter rules redirect connections to a port of another host to
//! the proxy. It delays the data in both directions. Existing connections are reset, so that clients connect again through the
//! proxy. The connections of the proxy use reserved local ports, which the rules ignore.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddrV4, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketType, bind, connect, ipproto, socket};

use super::{Host, Lab};

/// The local ports of the proxy. The kernel uses lower ones, see `ip_local_port_range`.
const PROXY_PORTS: (u16, u16) = (61_000, 65_000);
/// The interval in which the threads of the proxy check whether the fault has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The delay of a stalled connection, which transfers nothing.
const STALLED: u64 = u64::MAX;
/// The highest number of delayed chunks for each direction of a connection. The proxy then stops reading.
const MAX_QUEUED_CHUNKS: usize = 256;

/// A slow connection. Dropping it ends the fault, removes the rules and closes the connections of the proxy.
#[derive(Debug)]
pub struct SlowConnection {
    host: Host,
    rules: Vec<Vec<String>>,
    line: Arc<ProxyState>,
    proxy: Option<JoinHandle<Result<Result<()>>>>,
}

/// The shared state of the proxy threads.
#[derive(Debug, Default)]
struct ProxyState {
    /// The delay of each chunk in milliseconds.
    delay: AtomicU64,
    ended: AtomicBool,
    /// The number of bytes that the proxy received.
    received: AtomicU64,
    open: Mutex<Vec<TcpStream>>,
}

impl Lab {
    /// Delays all data between one host and a port of another host by `delay`, in both directions.
    pub fn slow(&self, from: &str, to: &str, port: u16, delay: Duration) -> Result<SlowConnection> {
        self.start_proxy(from, to, port, u64::try_from(delay.as_millis())?)
    }

    /// Accepts connections from one host to a port of another host and transfers nothing.
    pub fn stall(&self, from: &str, to: &str, port: u16) -> Result<SlowConnection> {
        self.start_proxy(from, to, port, STALLED)
    }

    fn start_proxy(&self, from: &str, to: &str, port: u16, delay: u64) -> Result<SlowConnection> {
        let (host, target) = (self.host(from).clone(), SocketAddrV4::new(self.host(to).ip(), port));
        let line = Arc::new(ProxyState { delay: AtomicU64::new(delay), ..ProxyState::default() });
        let (ready, listening) = channel();
        let shared = Arc::clone(&line);
        let proxy = host.inside(move || serve(&shared, target, &ready));
        let own = listening.recv_timeout(Duration::from_secs(10)).context("the proxy does not accept connections")?;
        // From here on, dropping this value removes the rules and the proxy.
        let mut slow = SlowConnection { host, rules: Vec::new(), line, proxy: Some(proxy) };
        let (ip, port, own) = (target.ip().to_string(), port.to_string(), own.to_string());
        let ports = format!("{}:{}", PROXY_PORTS.0, PROXY_PORTS.1);
        let matches = ["--protocol", "tcp", "--destination", &ip, "--dport", &port, "!", "--sport", &ports];
        let rule = |table: &str, jump: &[&str]| -> Vec<String> {
            let start = ["--table", table, "OUTPUT"];
            start.iter().chain(&matches).chain(jump).map(|word| (*word).to_owned()).collect()
        };
        slow.add(rule("nat", &["--jump", "REDIRECT", "--to-ports", &own]))?;
        slow.add(rule("filter", &["--jump", "REJECT", "--reject-with", "tcp-reset"]))?;
        Ok(slow)
    }
}

impl SlowConnection {
    /// Returns the number of bytes that the proxy received. It shows that the fault had an effect.
    pub fn received_bytes(&self) -> u64 {
        self.line.received.load(Ordering::SeqCst)
    }

    fn add(&mut self, rule: Vec<String>) -> Result<()> {
        self.iptables("--insert", &rule)?;
        self.rules.push(rule);
        Ok(())
    }

    /// `rule` is `--table NAME CHAIN MATCHES…`. The command must be before the chain.
    fn iptables(&self, verb: &str, rule: &[String]) -> Result<()> {
        let mut words = vec!["--wait".to_owned(), rule[0].clone(), rule[1].clone(), verb.to_owned()];
        words.extend_from_slice(&rule[2..]);
        self.host.exec("iptables", words)?.ok().map(drop)
    }

    /// Ends the fault.
    pub fn heal(mut self) -> Result<()> {
        self.end()
    }

    fn end(&mut self) -> Result<()> {
        let mut first = Ok(());
        for rule in std::mem::take(&mut self.rules) {
            first = first.and(self.iptables("--delete", &rule));
        }
        self.line.ended.store(true, Ordering::SeqCst);
        for stream in self.line.open().drain(..) {
            let _ = stream.shutdown(Shutdown::Both);
        }
        if let Some(proxy) = self.proxy.take() {
            first = first.and(proxy.join().map_err(|_| anyhow!("the proxy panicked")).flatten().flatten());
        }
        first
    }
}

impl Drop for SlowConnection {
    fn drop(&mut self) {
        if let Err(error) = self.end() {
            crate::report::line(&format!("cannot end a slow connection: {error:#}"));
        }
    }
}

impl ProxyState {
    fn open(&self) -> std::sync::MutexGuard<'_, Vec<TcpStream>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_ended(&self) -> bool {
        self.ended.load(Ordering::SeqCst)
    }
}

/// Accepts connections until the end of the fault. All threads run in the network of the sending host.
fn serve(line: &Arc<ProxyState>, target: SocketAddrV4, ready: &Sender<u16>) -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    listener.set_nonblocking(true)?;
    ready.send(listener.local_addr()?.port())?;
    while !line.has_ended() {
        match listener.accept() {
            Ok((client, _)) => {
                let line = Arc::clone(line);
                thread::spawn(move || proxy_connection(&line, &client, target));
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(POLL_INTERVAL),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Opens a connection that the rules do not redirect.
fn connect_from_reserved_port(target: SocketAddrV4) -> Result<TcpStream> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let count = PROXY_PORTS.1 - PROXY_PORTS.0;
    for _ in 0..count {
        let port = PROXY_PORTS.0 + NEXT.fetch_add(1, Ordering::Relaxed) % count;
        let socket = socket(AddressFamily::INET, SocketType::STREAM, Some(ipproto::TCP))?;
        // Another connection may still use this port.
        if bind(&socket, &SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, port)).is_ok() {
            match connect(&socket, &target) {
                Err(Errno::ADDRINUSE | Errno::ADDRNOTAVAIL) => continue,
                connected => connected?,
            }
            return Ok(TcpStream::from(socket));
        }
    }
    bail!("no free local port for the proxy")
}

/// Transfers the data of one connection in both directions. An error ends the connection.
fn proxy_connection(line: &Arc<ProxyState>, client: &TcpStream, target: SocketAddrV4) -> Result<()> {
    client.set_nonblocking(false)?;
    // Connecting can take long, so the end of the fault must be able to close the client before.
    line.open().push(client.try_clone()?);
    let server = connect_from_reserved_port(target)?;
    line.open().push(server.try_clone()?);
    if line.has_ended() {
        let _ = (client.shutdown(Shutdown::Both), server.shutdown(Shutdown::Both));
    }
    let (back_from, back_to) = (server.try_clone()?, client.try_clone()?);
    let back = Arc::clone(line);
    thread::spawn(move || copy_delayed(&back, &back_from, &back_to));
    copy_delayed(line, client, &server)
}

fn copy_delayed(line: &Arc<ProxyState>, mut from: &TcpStream, to: &TcpStream) -> Result<()> {
    let (pieces, arriving) = channel::<(Instant, Vec<u8>)>();
    let waiting = Arc::new(AtomicU64::new(0));
    let (shared, left, onward) = (Arc::clone(line), Arc::clone(&waiting), to.try_clone()?);
    thread::spawn(move || deliver(&shared, &arriving, &left, &onward));
    let mut buffer = vec![0; 16 * 1024];
    while !line.has_ended() {
        if waiting.load(Ordering::SeqCst) >= MAX_QUEUED_CHUNKS as u64 {
            thread::sleep(POLL_INTERVAL);
            continue;
        }
        let read = from.read(&mut buffer)?;
        if read == 0 {
            break;
        }
        line.received.fetch_add(read as u64, Ordering::SeqCst);
        waiting.fetch_add(1, Ordering::SeqCst);
        pieces.send((Instant::now(), buffer[..read].to_vec()))?;
    }
    Ok(())
}

/// Forwards each chunk after its delay, and closes the connection after the last one.
fn deliver(line: &ProxyState, arriving: &Receiver<(Instant, Vec<u8>)>, waiting: &AtomicU64, mut to: &TcpStream) {
    let mut queue = VecDeque::new();
    let mut ended = false;
    while !line.has_ended() && (!ended || !queue.is_empty()) {
        match arriving.recv_timeout(Duration::from_millis(1)) {
            Ok(piece) => queue.push_back(piece),
            Err(RecvTimeoutError::Disconnected) => {
                ended = true;
                thread::sleep(Duration::from_millis(1));
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
        let delay = line.delay.load(Ordering::SeqCst);
        while queue.front().is_some_and(|(since, _)| delay != STALLED && since.elapsed().as_millis() >= u128::from(delay)) {
            let Some((_, piece)) = queue.pop_front() else { break };
            waiting.fetch_sub(1, Ordering::SeqCst);
            if to.write_all(&piece).is_err() {
                return;
            }
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
