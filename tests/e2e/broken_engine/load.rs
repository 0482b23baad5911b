//! Sends 200 requests per second to an ingress node, and never repeats one.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ring_testkit::wait;
use ring_testkit::work::IN_TIME;

const RATE: u32 = 200;
/// With this number of clients, a few requests can hang without lowering the rate much.
const CLIENTS: u32 = 50;
const TIMEOUT: Duration = Duration::from_secs(20);

struct Request {
    sent: Instant,
    /// The body of the response, or the error. None while the request is open.
    result: Option<Result<String>>,
}

type Requests = Mutex<Vec<Request>>;

/// The clients. They end when this value is dropped.
pub(super) struct Load {
    requests: Arc<Requests>,
    started: Instant,
}

impl Load {
    pub(super) fn start(ingress: Ipv4Addr, site: &'static str) -> Self {
        let (requests, started) = (Arc::default(), Instant::now());
        for client in 0..CLIENTS {
            let (requests, first) = (Arc::downgrade(&requests), started + Duration::from_secs(1) * client / RATE);
            thread::spawn(move || run_client(&requests, (ingress, 80).into(), site, first));
        }
        Self { requests, started }
    }

    /// Waits until the last second of responses has only this body.
    pub(super) fn wait_only(&self, body: &str) -> Result<()> {
        wait::until(IN_TIME, &format!("only responses with '{body}'"), || {
            let requests = self.requests.lock().unwrap();
            let mut newest = requests.iter().rev().filter_map(|request| request.result.as_ref()).take(RATE as usize);
            requests.len() > 2 * RATE as usize && newest.all(|result| result.as_ref().is_ok_and(|found| found == body))
        })
    }

    /// Waits for the open requests, and checks that none has failed that was sent after `deadline`.
    pub(super) fn check_failures_before(&self, deadline: Instant) -> Result<()> {
        let count = self.requests.lock().unwrap().len();
        let answered = || self.requests.lock().unwrap()[..count].iter().all(|request| request.result.is_some());
        wait::until(IN_TIME, "the open requests", answered)?;
        let requests = self.requests.lock().unwrap();
        let late = requests.iter().filter(|request| request.sent >= deadline);
        let failed: Vec<_> = late.filter_map(|one| Some((one.sent - deadline, one.result.as_ref()?.as_ref().err()?))).collect();
        let shown = failed.last().map(|(delay, error)| format!("{delay:?} too late: {error:#}"));
        ensure!(failed.is_empty(), "{} requests failed, the last one {}", failed.len(), shown.unwrap_or_default());
        Ok(())
    }

    /// Ends the clients and returns a summary. A busy machine reaches a lower rate.
    pub(super) fn finish(self) -> String {
        let requests = self.requests.lock().unwrap();
        let failed = requests.iter().filter(|request| matches!(request.result, Some(Err(_)))).count();
        let rate = requests.len() as f64 / self.started.elapsed().as_secs_f64();
        format!("{} sent, {rate:.0} per second, {failed} failed", requests.len())
    }
}

fn run_client(requests: &Weak<Requests>, ingress: SocketAddr, site: &str, mut due: Instant) {
    loop {
        thread::sleep(due.saturating_duration_since(Instant::now()));
        let Some(requests) = requests.upgrade() else { return };
        let sent = Instant::now();
        let index = {
            let mut requests = requests.lock().unwrap();
            requests.push(Request { sent, result: None });
            requests.len() - 1
        };
        let result = get(ingress, site);
        requests.lock().unwrap()[index].result = Some(result);
        due = (due + Duration::from_secs(1) * CLIENTS / RATE).max(sent);
    }
}

fn get(ingress: SocketAddr, site: &str) -> Result<String> {
    let mut stream = TcpStream::connect_timeout(&ingress, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("GET / HTTP/1.1\r\nHost: {site}\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (head, body) = response.split_once("\r\n\r\n").context("no complete response")?;
    ensure!(head.starts_with("HTTP/1.1 200"), "{response}");
    Ok(body.trim().to_owned())
}
