//! Sends HTTP requests to a proxy on loopback, inside the network of a lab host.
//!
//! Each client has one connection and its own address, because the ingress chooses the version of a canary by this address.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use crate::place::Place;
use crate::wait;
use crate::work::IN_TIME;

/// With a weight of 10 %, the chance that no client reaches the canary is below one in a billion.
const CLIENTS: u8 = 200;
const FLOOD_CLIENTS: u8 = 64;
const TIMEOUT: Duration = Duration::from_secs(10);

/// A route of the proxy at port 80 of a network.
#[derive(Debug, Clone)]
pub struct Target {
    pub place: Place,
    pub host: String,
}

/// The result of one request.
#[derive(Debug, Clone)]
pub struct Reply {
    pub sent: Instant,
    /// `None` if no response has arrived.
    pub status: Option<u16>,
    /// The header `Version` of the instance. Empty if the proxy itself has answered.
    pub version: String,
}

impl Reply {
    pub fn has_failed(&self) -> bool {
        self.status != Some(200)
    }
}

/// Requests at a constant rate. No client repeats a request, so each failure is visible.
#[derive(Debug)]
pub struct Traffic {
    replies: Arc<Mutex<Vec<Reply>>>,
    stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<Result<Vec<()>>>>,
}

impl Traffic {
    /// Sends `rate` requests per second until the value is dropped.
    pub fn start(target: &Target, rate: u32) -> Self {
        let (replies, stopping) = (Arc::new(Mutex::new(Vec::new())), Arc::new(AtomicBool::new(false)));
        let (all, stop, gap) = (replies.clone(), stopping.clone(), Duration::from_secs(1) / rate);
        let thread = spawn_clients(target, CLIENTS, move |mut client| {
            let (all, stop) = (all.clone(), stop.clone());
            async move {
                // After a slow response, the ticks catch up, so that a slow proxy cannot lower the rate.
                let first = tokio::time::Instant::now() + gap * u32::from(client.number);
                let mut ticks = tokio::time::interval_at(first, gap * u32::from(CLIENTS));
                while !stop.load(Ordering::Relaxed) {
                    ticks.tick().await;
                    let reply = client.request().await;
                    all.lock().unwrap_or_else(PoisonError::into_inner).push(reply);
                }
            }
        });
        Self { replies, stopping, thread: Some(thread) }
    }

    /// Returns the replies to the requests that were sent at `start` or later, in the order of their arrival.
    pub fn since(&self, start: Instant) -> Vec<Reply> {
        let replies = self.replies.lock().unwrap_or_else(PoisonError::into_inner);
        replies.iter().filter(|reply| reply.sent >= start).cloned().collect()
    }

    /// Waits for the replies to at least `count` new requests.
    pub fn sample(&self, count: usize) -> Result<Vec<Reply>> {
        let start = Instant::now();
        wait::eventually(IN_TIME, &format!("{count} replies"), || Ok(Some(self.since(start)).filter(|all| all.len() >= count)))
    }

    /// Waits until a request of each client in a row has reached `version` and has succeeded.
    pub fn wait_only(&self, version: &str) -> Result<()> {
        wait::eventually(IN_TIME, &format!("replies of only version {version}"), || {
            let other = self.sample(CLIENTS.into())?.into_iter().find(|reply| reply.has_failed() || reply.version != version);
            ensure!(other.is_none(), "{other:?}");
            Ok(Some(()))
        })
    }

    /// Waits for the open requests, and returns the replies since `start`.
    pub fn finish(mut self, start: Instant) -> Result<Vec<Reply>> {
        self.stopping.store(true, Ordering::Relaxed);
        self.thread.take().map(join).transpose()?;
        Ok(self.since(start))
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(join);
    }
}

/// Sends 64 concurrent requests without a pause, and returns their number. Fails if a request fails.
pub fn flood(target: &Target, duration: Duration) -> Result<u64> {
    let end = Instant::now() + duration;
    let counts = join(spawn_clients(target, FLOOD_CLIENTS, move |mut client| async move {
        let mut count = 0_u64;
        while Instant::now() < end {
            let reply = client.request().await;
            ensure!(!reply.has_failed(), "a request failed: {reply:?}");
            count += 1;
        }
        Ok(count)
    }))?;
    counts.into_iter().sum()
}

/// Runs all clients on one new thread, because a thread cannot return from the network of another host.
fn spawn_clients<F>(target: &Target, count: u8, work: impl Fn(Client) -> F + Send + 'static) -> JoinHandle<Result<Vec<F::Output>>>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    let target = target.clone();
    thread::spawn(move || {
        target.place.enter()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let request = format!("GET / HTTP/1.1\r\nHost: {}\r\n\r\n", target.host);
        let clients = (1..=count).map(|number| work(Client { number, request: request.clone(), connection: None }));
        Ok(runtime.block_on(async { clients.collect::<JoinSet<_>>().join_all().await }))
    })
}

fn join<T>(thread: JoinHandle<Result<T>>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("a client has panicked"))?
}

struct Client {
    number: u8,
    request: String,
    connection: Option<BufReader<TcpStream>>,
}

impl Client {
    async fn request(&mut self) -> Reply {
        let sent = Instant::now();
        match tokio::time::timeout(TIMEOUT, self.exchange()).await {
            Ok(Ok((status, version))) => Reply { sent, status: Some(status), version },
            _ => Reply { sent, status: None, version: String::new() },
        }
    }

    /// Returns the status and the version. The connection stays open only after a complete response.
    async fn exchange(&mut self) -> Result<(u16, String)> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => connect(self.number).await?,
        };
        connection.write_all(self.request.as_bytes()).await?;
        let mut line = String::new();
        connection.read_line(&mut line).await?;
        let status = line.split(' ').nth(1).context("the response has no status")?.parse()?;
        let (mut version, mut length, mut closes) = (String::new(), 0, false);
        loop {
            line.clear();
            connection.read_line(&mut line).await?;
            line.make_ascii_lowercase();
            match line.trim_end().split_once(": ") {
                Some(("version", value)) => value.clone_into(&mut version),
                Some(("content-length", value)) => length = value.parse()?,
                Some(("connection", "close")) => closes = true,
                Some(_) => {}
                None => break,
            }
        }
        ensure!(line == "\r\n", "the response is incomplete");
        connection.read_exact(&mut vec![0; length]).await?;
        self.connection = (!closes).then_some(connection);
        Ok((status, version))
    }
}

async fn connect(client: u8) -> Result<BufReader<TcpStream>> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from(([127, 0, client, 2], 0)))?;
    Ok(BufReader::new(socket.connect((Ipv4Addr::LOCALHOST, 80).into()).await?))
}
