//! Sends requests during a whole sequence, and compares their results with the problems of the namespace.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use super::world::{INGRESS, World};

const PAUSE: Duration = Duration::from_millis(400);
const PROBLEMS_INTERVAL: Duration = Duration::from_secs(2);
/// Longer than the window of the rates, together with an election.
pub(super) const NOTICE_TIME: Duration = Duration::from_secs(75);

#[derive(Default)]
pub(super) struct Visitor {
    pub(super) is_visiting: AtomicBool,
    /// A request has failed after the first answer.
    pub(super) has_failed: AtomicBool,
    /// The last request has failed, and the namespace has a critical problem.
    pub(super) sees_problem: AtomicBool,
    pub(super) was_unnoticed: AtomicBool,
}

impl Visitor {
    pub(super) fn visit(&self, world: &World, namespace: &str, host: &str) {
        let (mut explained_at, mut asked_at) = (None, Instant::now());
        while self.is_visiting.load(Relaxed) {
            if get(world, host).is_some_and(|answer| answer.starts_with("HTTP/1.1 200")) {
                self.sees_problem.store(false, Relaxed);
                explained_at = Some(Instant::now());
            } else if let Some(at) = &mut explained_at {
                self.has_failed.store(true, Relaxed);
                if asked_at.elapsed() > PROBLEMS_INTERVAL {
                    let is_listed = has_critical_problem(world, namespace);
                    self.sees_problem.store(is_listed, Relaxed);
                    asked_at = Instant::now();
                    *at = if is_listed { asked_at } else { *at };
                    self.was_unnoticed.fetch_or(at.elapsed() > NOTICE_TIME, Relaxed);
                }
            }
            thread::sleep(PAUSE);
        }
    }
}

/// A process for each request would starve the cluster.
pub(super) fn get(world: &World, host: &str) -> Option<String> {
    let (mut stream, mut answer) = (TcpStream::connect((world.net.lab.host(INGRESS).ip(), 80)).ok()?, String::new());
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    write!(stream, "GET /visit HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n").ok()?;
    stream.read_to_string(&mut answer).ok().map(|_| answer)
}

fn has_critical_problem(world: &World, namespace: &str) -> bool {
    let all = world.net.cluster.get_any(&format!("/problems?namespace={namespace}")).unwrap_or_default();
    all.as_array().into_iter().flatten().any(|one| one["critical"] == true && one["subject"]["namespace"] == namespace)
}

/// The alerts that name the namespace or its route.
pub(super) fn alerts(world: &World, namespace: &str) -> Vec<String> {
    let names = ["DOWN ", "WARN "].map(|word| ["", "release ", "route "].map(|kind| format!("{word}{kind}{namespace}"))).concat();
    let is_own = |text: &String| names.iter().any(|name| ['/', '.'].iter().any(|end| text.contains(&format!("{name}{end}"))));
    world.alerts.texts().into_iter().filter(is_own).collect()
}
