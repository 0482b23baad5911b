//! Slow and faulty paths to real servers. `RING_S3_FULL=1` selects sizes that take about twelve minutes.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use crate::common::{Fixture, assert_fails, noise, wait_until};
use crate::relay::{Fault, Relay, Request};
use crate::server::{Kind, Server, with_each_server};

const AWS_NAMESPACE: &str = "xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";

fn is_full_size() -> bool {
    std::env::var_os("RING_S3_FULL").is_some_and(|value| value == "1")
}

fn through_relay(server: &Server) -> (Arc<Relay>, Fixture) {
    let relay = Relay::start(server);
    let test = Fixture::in_target(server.target(relay.port));
    (relay, test)
}

/// Passes the rule the number of earlier requests with the same method and kind.
fn counted(rule: impl Fn(&Request, usize) -> Option<Fault>) -> impl Fn(&Request) -> Option<Fault> {
    let counts = Mutex::new(HashMap::new());
    move |request| {
        let key = (request.method.clone(), request.kind, request.is_list);
        let count = *counts.lock().unwrap().entry(key).and_modify(|count| *count += 1).or_insert(0);
        rule(request, count)
    }
}

#[test]
fn a_slow_link_carries_a_backup_and_a_restore() {
    with_each_server(|server| {
        let ((relay, mut test), sent, indexes) =
            (through_relay(server), Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let (size, counters) = (if is_full_size() { 40_000_000 } else { 100_000 }, (sent.clone(), indexes.clone()));
        relay.set(move |request| {
            counters.0.fetch_add(request.length, Relaxed);
            counters.1.fetch_add(request.is("PUT", "index").into(), Relaxed);
            None
        });
        relay.slow_down();
        test.write("file", noise(size));
        let backup = test.back_up();
        assert!(sent.load(Relaxed) < size as usize + 50_000, "an upload was repeated");
        assert!(!is_full_size() || indexes.load(Relaxed) > 1, "only the end wrote an index");
        test.assert_restores(&backup);
        server.assert_restic("check --read-data");
    });
}

#[test]
fn a_backup_and_a_restore_outlast_an_outage() {
    with_each_server(|server| {
        let (relay, mut test) = through_relay(server);
        let (length, progress) = (Duration::from_millis(if is_full_size() { 300_000 } else { 500 }), test.progress.clone());
        let outage = |method| {
            let (start, shown, progress) = (OnceLock::new(), Arc::new(OnceLock::new()), progress.clone());
            let line = shown.clone();
            relay.set(move |request| {
                if request.is(method, "data") {
                    start.get_or_init(Instant::now);
                }
                progress.waiting().map(|waiting| line.set(waiting));
                start.get().filter(|start| start.elapsed() < length).map(|_| Fault::Refuse(503, "SlowDown"))
            });
            shown
        };
        test.write("file", noise(100_000));
        let (in_backup, backup) = (outage("PUT"), test.back_up());
        let (in_restore, _) = (outage("GET"), test.assert_restores(&backup));
        for line in [in_backup, in_restore] {
            assert_eq!(line.get().unwrap(), "the target answers 503; retrying");
        }
        assert_eq!(test.progress.waiting(), None);
    });
}

#[test]
fn flipped_bits_damage_nothing() {
    with_each_server(|server| {
        let relay = Relay::start(server);
        relay.set(counted(|request, count| match (&*request.method, count % 3) {
            ("PUT", 0) => Some(Fault::FlipRequest),
            ("GET", 0) if request.kind != "config" && !request.is_list => Some(Fault::FlipReply),
            _ => None,
        }));
        let mut test = Fixture::in_target(server.target(relay.port));
        test.write("file", noise(100_000));
        let backup = test.back_up();
        test.assert_restores(&backup);
        test.repository.check(1, 1).unwrap();
        for kind in ["config", "data"] {
            relay.set(counted(move |request, count| (request.is("GET", kind) && count < 2).then_some(Fault::FlipReply)));
            test.run_all_operations();
        }
        server.assert_restic("check --read-data");
    });
}

#[test]
fn a_cut_in_each_phase_is_repeated() {
    with_each_server(|server| {
        let (relay, cuts) = (Relay::start(server), [Fault::CutBeforeReply, Fault::CutRequest, Fault::CutReply]);
        relay.set(counted(move |_, count| cuts.get(count / 2).copied().filter(|_| count % 2 == 0)));
        Fixture::in_target(server.target(relay.port)).run_all_operations();
        server.assert_restic("check --read-data");
    });
}

#[test]
fn the_lists_of_other_services_work() {
    with_each_server(|server| {
        let (relay, mut test) = through_relay(server);
        for namespace in ["xmlns='http://doc.s3.amazonaws.com/2006-03-01'", ""] {
            relay.set(move |request| request.is_list.then_some(Fault::Replace(AWS_NAMESPACE, namespace)));
            test.target.verify().unwrap();
            test.run_all_operations();
        }
        relay.set(|request| request.is_list.then_some(Fault::Replace("ListBucketResult", "html")));
        assert_fails(test.repository.list(), "invalid list");
    });
}

#[test]
fn a_wrong_etag_is_damage_only_if_the_object_differs() {
    let Some(server) = Server::start(Kind::Rclone) else { return };
    let ((relay, mut test), reads) = (through_relay(&server), Arc::new(AtomicUsize::new(0)));
    relay.set(counted(|request, count| (request.method == "PUT" && count == 0).then_some(Fault::Lose)));
    test.run_all_operations();
    let counter = reads.clone();
    relay.set(move |request| {
        counter.fetch_add(request.is("GET", "data").into(), Relaxed);
        (request.method == "PUT").then_some(Fault::OpaqueTag)
    });
    test.repository.store_stream("dump", std::io::Cursor::new(noise(1000))).unwrap();
    assert_eq!(reads.load(Relaxed), 0, "the small lock file shows that the ETags are no MD5");
}

#[test]
fn the_next_backup_reuses_the_packs_of_a_failed_or_cancelled_one() {
    let Some(server) = Server::start(Kind::Rclone) else { return };
    let (relay, mut test) = through_relay(&server);
    test.write("file", noise(100_000));
    // The small pack has the trees, and comes last.
    relay.set(|request| (request.is("PUT", "data") && request.length < 50_000).then_some(Fault::Refuse(400, "QuotaExceeded")));
    assert_fails(test.repository.store_folder(&test.volume, None), "raise the quota");
    relay.set(|_| None);
    assert!(test.back_up().added < 50_000);

    test.write("file", noise(100_000));
    let (progress, has_returned) = (test.progress.clone(), Arc::new(AtomicBool::new(false)));
    let returned = has_returned.clone();
    relay.set(move |request| {
        let is_first = request.is("PUT", "index") && !progress.cancelled.swap(true, Relaxed);
        wait_until("the end of the call", || !request.is("PUT", "index") || returned.load(Relaxed));
        is_first.then_some(Fault::CutRequest)
    });
    assert_fails(test.repository.store_folder(&test.volume, None), "cancelled");
    has_returned.store(true, Relaxed);
    test.reopen(server.target(server.port));
    let locks = server.bucket.join("my site/volumes/shop/db/locks");
    wait_until("the removal of the lock", || locks.read_dir().map_or(0, Iterator::count) == 0);
    let backup = test.back_up();
    assert!(backup.added < 50_000);
    test.assert_restores(&backup);
    server.assert_restic("check --read-data");
}
