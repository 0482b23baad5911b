//! ring and restic use a repository at the same time.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::{fs, thread};

use ring_guard::Need;
use ring_restic::{Keep, Progress, Repository};

use crate::common::{Fixture, PASSWORD, PATH, assert_fails, describe, noise, wait_until};
use crate::relay::Relay;
use crate::server::{Kind, Server, with_each_server};

/// Runs `during` while restic has its lock, and waits for an index file. The function that `during` gets lets restic continue.
fn while_restic_runs(server: &Server, arguments: &str, during: impl FnOnce(&(dyn Fn() + Sync))) {
    let (relay, flags) = (Relay::start(server), Arc::<[AtomicBool; 2]>::default());
    let ([is_held, is_released], shared) = (&*flags, flags.clone());
    relay.set(move |request| {
        if request.is("GET", "index") {
            shared[0].store(true, Relaxed);
            wait_until("the release of restic", || shared[1].load(Relaxed));
        }
        None
    });
    thread::scope(|scope| {
        let restic = scope.spawn(|| server.restic(relay.port, arguments).output().unwrap());
        wait_until("the lock of restic", || is_held.load(Relaxed) || restic.is_finished());
        let result = catch_unwind(AssertUnwindSafe(|| during(&|| is_released.store(true, Relaxed))));
        is_released.store(true, Relaxed);
        result.unwrap();
        let output = restic.join().unwrap();
        assert!(output.status.success(), "{output:?}");
    });
}

fn wait_for_notice(progress: &Progress) {
    wait_until("the notice", || progress.waiting().is_some_and(|line| line.starts_with("restic has locked the repository")));
}

#[test]
fn a_backup_and_a_restore_wait_for_a_prune() {
    if !ring_guard::has(&[Need::Program("restic")]) {
        return;
    }
    with_each_server(|server| {
        let mut test = Fixture::in_target(server.target(server.port));
        let (backup, restored) = (test.run_all_operations(), test.empty_folder());
        let progresses: [Arc<Progress>; 3] = Default::default();
        let [mut writer, reader, cancelled] =
            progresses.clone().map(|progress| Repository::open(&test.target, PATH, PASSWORD, progress).unwrap().unwrap());
        while_restic_runs(server, "prune", |release| {
            assert_eq!(test.repository.list().unwrap().len(), 1);
            thread::scope(|scope| {
                scope.spawn(|| writer.store_folder(&test.volume, None).and_then(|draft| writer.commit(draft, &[])).unwrap());
                scope.spawn(|| reader.restore(&backup.id, &restored).unwrap());
                let ended = scope.spawn(|| assert_fails(cancelled.check(1, 1), "cancelled"));
                for progress in &progresses {
                    wait_for_notice(progress);
                }
                progresses[2].cancelled.store(true, Relaxed);
                ended.join().unwrap();
                release();
            });
        });
        assert_eq!(describe(&restored), describe(&test.volume));
        // restic has deleted the packs that the retention had marked.
        test.run_all_operations();
        server.assert_restic("check --read-data");
    });
}

#[test]
fn a_reader_delays_only_the_retention() {
    let Some(server) = ring_guard::has(&[Need::Program("restic")]).then(|| Server::start(Kind::Rclone)).flatten() else { return };
    let (mut test, keep) = (Fixture::in_target(server.target(server.port)), Keep { last: 1, ..Keep::default() });
    test.back_up();
    while_restic_runs(&server, "stats", |_| {
        test.back_up();
        assert_eq!(test.repository.forget(|all| keep.expired(all, |_| Some(()))).unwrap(), 0);
    });
    assert_eq!(test.repository.forget(|all| keep.expired(all, |_| Some(()))).unwrap(), 1);
}

#[test]
fn no_prune_damages_a_running_backup() {
    if !ring_guard::has(&[Need::Program("restic")]) {
        return;
    }
    with_each_server(|server| {
        let mut test = Fixture::in_target(server.target(server.port));
        test.write("file", noise(100_000));
        let draft = test.repository.store_folder(&test.volume, None).unwrap();
        // This must neither remove the lock nor send a signal to its process.
        server.assert_restic("unlock");
        let refused = server.restic(server.port, "prune").output().unwrap();
        assert!(String::from_utf8_lossy(&refused.stderr).contains("already locked"), "{refused:?}");
        let backup = test.repository.commit(draft, &[]).unwrap();
        test.assert_restores(&backup);

        test.write("file", noise(100_000));
        let draft = test.repository.store_folder(&test.volume, None).unwrap();
        server.assert_restic("unlock --remove-all");
        server.assert_restic("prune");
        assert_fails(
            test.repository.store_folder(&test.volume, Some(&draft)).and_then(|draft| test.repository.commit(draft, &[])),
            "start the backup again",
        );
        assert_eq!(test.repository.list().unwrap().len(), 1);
        test.run_all_operations();
        server.assert_restic("check --read-data");
    });
}

#[test]
fn a_draft_without_its_packs_is_not_committed() {
    let mut test = Fixture::new();
    test.write("file", noise(100_000));
    let draft = test.repository.store_folder(&test.volume, None).unwrap();
    let files = describe(&test.stored).into_keys().map(|path| test.stored.join(path));
    fs::remove_file(files.max_by_key(|path| path.metadata().unwrap().len()).unwrap()).unwrap();
    assert_fails(test.repository.commit(draft, &[]), "was deleted from the target");
    assert!(test.repository.list().unwrap().is_empty());
    let backup = test.back_up();
    test.assert_restores(&backup);
}
