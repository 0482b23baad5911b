//! Tests that a rolling update and a smaller number of replicas lose no request of constantly active clients.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use ring_testkit::lab::Lab;
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, report, wait};
use serde_json::{Value, json};

use crate::e2e::lab_cluster;

/// The time between two updates of the list of instances in the proxy.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two requests of a client.
const CLIENT_PAUSE: Duration = Duration::from_millis(5);
/// The timeout of a request. A slower request counts as lost.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a web server that sends its version. It stops immediately on SIGTERM.
fn web_server(version: &str, replicas: u32) -> Value {
    let script =
        "mkdir -p /tmp/www; echo $VERSION > /tmp/www/index.html; trap 'exit 0' TERM; httpd -f -p 8080 -h /tmp/www & wait";
    let mut web = worker("web", Runtime::Docker, script);
    web["replicas"] = replicas.into();
    web["environment"] = json!({ "VERSION": version });
    web["health_checks"] = json!([{
        "type": "http", "url": "http://localhost:8080/", "interval": "500ms", "timeout": "2s", "on_failure": "alert",
        "readiness": true, "min_healthy_time": "1s",
    }]);
    web
}

/// Returns the addresses of all ready instances of all versions, by host.
fn ready_addresses(list: &Value) -> BTreeMap<String, Vec<SocketAddr>> {
    let mut found: BTreeMap<String, Vec<SocketAddr>> = BTreeMap::new();
    for instance in list.as_array().unwrap().iter().flat_map(|one| one["instances"].as_array().unwrap()) {
        let (node, address) = (instance["node"].as_str().unwrap(), instance["address"].as_str());
        if let (true, Some(address)) = (instance["ready"] == true, address) {
            found.entry(node.to_owned()).or_default().push(SocketAddr::new(address.parse().unwrap(), 8080));
        }
    }
    found
}

/// The results of all requests from one host.
#[derive(Default)]
struct ClientResults {
    /// The number of replies from each version.
    replies: BTreeMap<String, usize>,
    lost: Vec<String>,
}

/// A proxy that sends requests only to ready instances.
#[derive(Default)]
struct Proxy {
    ready: Mutex<BTreeMap<String, Vec<SocketAddr>>>,
    /// The smallest number of ready instances in all updates.
    min_ready: Mutex<Option<usize>>,
    stopped: AtomicBool,
    results: Mutex<BTreeMap<String, ClientResults>>,
}

impl Proxy {
    /// Updates the list of instances until the proxy stops.
    fn poll_instances(&self, look: impl Fn() -> Option<Value>) {
        while !self.stopped.load(Ordering::SeqCst) {
            if let Some(list) = look() {
                let now = ready_addresses(&list);
                let count = now.values().map(Vec::len).sum();
                let mut fewest = self.min_ready.lock().unwrap_or_else(PoisonError::into_inner);
                *fewest = Some(fewest.map_or(count, |fewest: usize| fewest.min(count)));
                *self.ready.lock().unwrap() = now;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Sends requests to the instances of one host in turn, until the proxy stops.
    fn send_requests(&self, host: &str) {
        let mut turn = 0;
        while !self.stopped.load(Ordering::SeqCst) {
            let here = self.ready.lock().unwrap().get(host).cloned().unwrap_or_default();
            if !here.is_empty() {
                turn += 1;
                let to = here[turn % here.len()];
                let outcome = fetch(to);
                let mut accounts = self.results.lock().unwrap();
                let account = accounts.entry(host.to_owned()).or_default();
                match outcome {
                    Ok(version) => *account.replies.entry(version).or_default() += 1,
                    Err(error) => account.lost.push(format!("{to} on {host}: {error}")),
                }
            }
            thread::sleep(CLIENT_PAUSE);
        }
    }

    fn count_replies(&self, version: &str) -> usize {
        self.results.lock().unwrap().values().filter_map(|account| account.replies.get(version)).sum()
    }
}

/// Sends one request on a new connection, and returns the page.
fn fetch(to: SocketAddr) -> Result<String, String> {
    let exchange = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&to, REQUEST_TIMEOUT)?;
        stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    };
    let answer = exchange().map_err(|error| error.to_string())?;
    let (head, page) = answer.split_once("\r\n\r\n").ok_or_else(|| format!("incomplete reply: {answer:?}"))?;
    if head.split(' ').nth(1) == Some("200") && page.ends_with('\n') {
        Ok(page.trim().to_owned())
    } else {
        Err(format!("unexpected reply: {answer:?}"))
    }
}

fn list_versions(cluster: &Cluster) -> Option<Value> {
    cluster.get_any("/deployments?name=web").ok()
}

/// Waits until only one version exists and has this number of ready instances.
fn wait_only_version(cluster: &Cluster, id: &str, replicas: u64) {
    wait::eventually(2 * IN_TIME, &format!("{replicas} replicas of the new version, and no others"), || {
        let all = list_versions(cluster).unwrap_or_default();
        let all = all.as_array().map_or_default(Vec::as_slice);
        let alone = all.len() == 1 && all[0]["id"] == id && all[0]["ready_replicas"] == replicas;
        Ok((alone && all[0]["instances"].as_array().unwrap().len() as u64 == replicas).then_some(()))
    })
    .unwrap_or_else(|error| panic!("{error:#}: {:#}", list_versions(cluster).unwrap_or_default()));
}

fn hosts_of(cluster: &Cluster, id: &str) -> BTreeSet<String> {
    let shown = cluster.deployment(id).unwrap();
    shown["instances"].as_array().unwrap().iter().map(|one| one["node"].as_str().unwrap().to_owned()).collect()
}

/// Runs `work` while two clients on each host send requests through the proxy.
fn under_load(lab: &Lab, cluster: &Cluster, work: impl FnOnce(&Proxy)) -> Arc<Proxy> {
    let proxy = Arc::new(Proxy::default());
    let mut clients = Vec::new();
    for host in ["a1", "a1", "a2", "a2"] {
        let proxy = Arc::clone(&proxy);
        clients.push(lab.host(host).inside(move || proxy.send_requests(host)));
    }
    thread::scope(|scope| {
        scope.spawn(|| proxy.poll_instances(|| list_versions(cluster)));
        let worked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(&proxy)));
        proxy.stopped.store(true, Ordering::SeqCst);
        if let Err(panic) = worked {
            std::panic::resume_unwind(panic);
        }
    });
    for client in clients {
        client.join().unwrap().unwrap();
    }
    proxy
}

#[test]
fn a_rolling_update_over_two_hosts_loses_no_request() {
    let Some((lab, cluster)) = lab_cluster::with_docker("steady") else { return };
    let old = cluster.apply_one(web_server("one", 3)).unwrap();
    wait_only_version(&cluster, &old, 3);
    assert_eq!(hosts_of(&cluster, &old).len(), 2);
    let proxy = under_load(&lab, &cluster, |proxy| {
        wait::until(IN_TIME, "replies of the old version", || proxy.count_replies("one") > 200).unwrap();
        let new = cluster.apply_one(web_server("two", 3)).unwrap();
        wait_only_version(&cluster, &new, 3);
        assert_eq!(hosts_of(&cluster, &new).len(), 2);
        let before = proxy.count_replies("two");
        wait::until(IN_TIME, "replies of the new version", || proxy.count_replies("two") > before + 200).unwrap();
        // With fewer replicas, ring must remove the instances from the list before it stops them.
        let same = cluster.apply_one(web_server("two", 1)).unwrap();
        assert_eq!(same, new);
        wait_only_version(&cluster, &new, 1);
        let before = proxy.count_replies("two");
        wait::until(IN_TIME, "replies of the remaining instance", || proxy.count_replies("two") > before + 100).unwrap();
    });
    let accounts = proxy.results.lock().unwrap();
    let lost: Vec<_> = accounts.values().flat_map(|account| &account.lost).collect();
    let answered: usize = accounts.values().flat_map(|account| account.replies.values()).sum();
    report::line(&format!("{answered} requests during an update and a reduction to one replica, {} lost", lost.len()));
    assert!(lost.is_empty(), "{} of {} requests: {lost:#?}", lost.len(), answered + lost.len());
    assert!(answered > 500, "{answered}");
    let fewest = proxy.min_ready.lock().unwrap();
    assert_eq!(*fewest, Some(1), "three instances must be ready until the reduction");
    let versions: BTreeSet<_> = accounts.values().flat_map(|account| account.replies.keys()).collect();
    assert_eq!(versions, ["one".to_owned(), "two".to_owned()].iter().collect());
}
