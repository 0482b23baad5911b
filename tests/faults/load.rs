//! The shared state of all clients of a run: the cluster, the elapsed time and the history.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread;
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;
use ring_testkit::Cluster;
use ring_testkit::history::{Event, OperationKind, ReadValue};
use ring_testkit::http::Request;
use ring_testkit::work::new_key;
use serde_json::Value;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two requests of a client.
const CLIENT_PAUSE: Duration = Duration::from_millis(60);
/// How long clients repeat requests without a reply after the end of the run.
const RETRY_TIME: Duration = Duration::from_secs(90);

pub(crate) enum RequestResult {
    /// The cluster accepted the request. The values are the body of the reply and the log index.
    Done(Value, u64),
    /// The cluster rejected the request and changed nothing. The values are the status and the body of the reply.
    Rejected(u16, String),
    /// There was no reply, or it does not show the result.
    Unknown,
}

/// The shared state of all clients.
pub(crate) struct Workload<'a> {
    pub(crate) cluster: &'a Cluster,
    pause: Duration,
    started_at: Instant,
    ended: AtomicBool,
    /// When clients stop repeating requests without a reply. The end of the run sets this time.
    retry_until: Mutex<Option<Instant>>,
    /// Each request holds a read lock. A write lock pauses all clients.
    request_lock: RwLock<()>,
    events: Mutex<Vec<Event>>,
    problems: Mutex<Vec<String>>,
    next_number: AtomicU64,
    /// Names of all applied deployments, for clients that read.
    names: Mutex<Vec<String>>,
    counts: Mutex<BTreeMap<&'static str, usize>>,
}

impl<'a> Workload<'a> {
    pub(crate) fn new(cluster: &'a Cluster) -> Self {
        Self {
            cluster,
            pause: CLIENT_PAUSE,
            started_at: Instant::now(),
            ended: AtomicBool::new(false),
            retry_until: Mutex::default(),
            request_lock: RwLock::new(()),
            events: Mutex::default(),
            problems: Mutex::default(),
            next_number: AtomicU64::new(1),
            names: Mutex::default(),
            counts: Mutex::default(),
        }
    }

    /// Sends a third of the requests.
    pub(crate) fn light(self) -> Self {
        Self { pause: 3 * CLIENT_PAUSE, ..self }
    }

    /// Returns the nanoseconds since the start.
    pub(crate) fn elapsed_nanos(&self) -> u64 {
        self.started_at.elapsed().as_nanos() as u64
    }

    /// Returns a new number for each call.
    pub(crate) fn unique_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::SeqCst)
    }

    /// Ends the run. After a successful run, clients may repeat their last requests until they get a reply.
    pub(crate) fn end(&self, well: bool) {
        let end = Instant::now() + if well { RETRY_TIME } else { Duration::ZERO };
        self.retry_until.lock().unwrap().get_or_insert(end);
        self.ended.store(true, Ordering::SeqCst);
    }

    /// Pauses the client for a moment, and returns whether the run continues.
    pub(crate) fn pause_and_check(&self) -> bool {
        thread::sleep(self.pause);
        !self.ended.load(Ordering::SeqCst)
    }

    /// Pauses all clients until the returned guard is dropped.
    pub(crate) fn pause_clients(&self) -> RwLockWriteGuard<'_, ()> {
        self.request_lock.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_request(&self) -> RwLockReadGuard<'_, ()> {
        self.request_lock.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_event(&self, event: Event) {
        self.events.lock().unwrap().push(event);
    }

    pub(crate) fn add_problem(&self, what: String) {
        self.problems.lock().unwrap().push(what);
    }

    pub(crate) fn add_name(&self, name: &str) {
        self.names.lock().unwrap().push(name.to_owned());
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.names.lock().unwrap().clone()
    }

    pub(crate) fn events(&self) -> Vec<Event> {
        self.events.lock().unwrap().clone()
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        self.problems.lock().unwrap().clone()
    }

    /// Returns the number of requests for each result.
    pub(crate) fn counts(&self) -> BTreeMap<&'static str, usize> {
        self.counts.lock().unwrap().clone()
    }

    /// Sends one request to one control node.
    pub(crate) fn send(&self, control: usize, method: &str, path: &str, body: Option<&Value>, key: &str) -> RequestResult {
        let _under_way = self.lock_request();
        let request = self.cluster.control(control).http(method, path).bearer(self.cluster.token()).timeout(REQUEST_TIMEOUT);
        let request = if method == "GET" { request } else { request.header("Idempotency-Key", key) };
        let answer = body.into_iter().fold(request, Request::json).send();
        let sent = match answer {
            Ok(answer) if answer.status < 300 => match answer.json() {
                Ok(body) => {
                    let labelled = answer.headers.get("ring-revision").and_then(|text| text.parse().ok());
                    // For a change, the body has its log index. The header can have an older one.
                    let revision = if method == "GET" { labelled } else { body["revision"].as_u64() };
                    revision.map_or(RequestResult::Unknown, |revision| RequestResult::Done(body, revision))
                }
                Err(_) => RequestResult::Unknown,
            },
            Ok(answer) if answer.status >= 500 || answer.status == 408 || answer.status == 429 => RequestResult::Unknown,
            Ok(answer) => RequestResult::Rejected(answer.status, answer.body),
            Err(_) => RequestResult::Unknown,
        };
        let outcome = match &sent {
            RequestResult::Done(..) => "done",
            RequestResult::Rejected(..) => "rejected",
            RequestResult::Unknown => "no reply",
        };
        *self.counts.lock().unwrap().entry(outcome).or_default() += 1;
        sent
    }

    pub(crate) fn random_control(&self, rng: &mut StdRng) -> usize {
        rng.random_range(0..self.cluster.controls().len())
    }

    /// Sends a change, and repeats it with the same key until a reply shows the result. Each request goes to a random control
    /// node. `attempts` limits the number of requests. Without it, only the end of the run does. Returns the result and the
    /// number of requests.
    pub(crate) fn send_change(
        &self,
        rng: &mut StdRng,
        request: &ChangeRequest<'_>,
        attempts: Option<usize>,
    ) -> (RequestResult, usize) {
        let key = new_key();
        let mut tried = 0;
        loop {
            let sent = self.send(self.random_control(rng), request.method, &request.path, request.body, &key);
            tried += 1;
            let late = self.retry_until.lock().unwrap().is_some_and(|end| Instant::now() > end);
            if !matches!(sent, RequestResult::Unknown) || attempts.is_some_and(|most| tried >= most) || late {
                return (sent, tried);
            }
            thread::sleep(self.pause);
        }
    }

    /// Records a change that was sent at `call`.
    pub(crate) fn record_change(&self, client: usize, name: &str, call: u64, value: Option<u64>, revision: Option<u64>) {
        let answer = revision.map(|_| self.elapsed_nanos());
        self.record_event(Event { client, key: name.to_owned(), call, answer, deed: OperationKind::Write { value, revision } });
    }

    /// Records a read that was sent at `call`.
    pub(crate) fn record_read(
        &self,
        client: usize,
        name: &str,
        call: u64,
        (revision, found, stale): (u64, Option<ReadValue>, bool),
    ) {
        let answer = Some(self.elapsed_nanos());
        self.record_event(Event {
            client,
            key: name.to_owned(),
            call,
            answer,
            deed: OperationKind::Read { revision, found, stale },
        });
    }
}

/// Ends the run when it is dropped, also by a panic. Otherwise the test would wait for its clients forever.
pub(crate) struct EndOnDrop<'a, 'b>(pub(crate) &'a Workload<'b>);

impl Drop for EndOnDrop<'_, '_> {
    fn drop(&mut self) {
        self.0.end(false);
    }
}

/// A request that changes the state.
pub(crate) struct ChangeRequest<'a> {
    pub(crate) method: &'a str,
    pub(crate) path: String,
    pub(crate) body: Option<&'a Value>,
}
