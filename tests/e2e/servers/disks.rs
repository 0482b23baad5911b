//! Data disks that are mounted late, never, or read-only.

use ring_testkit::eventually;
use ring_testkit::lab::{Server, ServerKind};
use ring_testkit::work::{self, NAMESPACE, Runtime};
use serde_json::{Value, json};

use super::{SOON, Servers, apply, found, install, join, wait_for, wait_ready, wait_status};

const MOUNT: &str = "mount --bind /disk /var/lib/ring";

fn checksums(server: &Server) -> String {
    server.ok("find /disk -type f -exec sha256sum {} + | sort").unwrap()
}

fn wait_journal(server: &Server, unit: &str, text: &str) {
    let search = format!("journalctl --boot --priority warning --unit {unit} | grep '{text}'");
    eventually(SOON, &format!("'{text}' in the journal"), || server.ok(&search).map(Some)).unwrap();
}

/// Reboots without the disk, then mounts it read-only, and then with write access.
fn withhold_disk(server: &Server, unit: &str) {
    server.reboot().unwrap();
    let before = checksums(server);
    wait_journal(server, unit, "waiting for the disk: /var/lib/ring lacks the data");
    assert!(server.ok(&format!("systemctl status {unit}; true")).unwrap().contains("waiting for the disk"));
    let doctor = server.run("ring doctor").unwrap();
    assert!(!doctor.success() && doctor.stdout.contains("mount its disk"), "{}", doctor.stdout);
    assert!(!doctor.stdout.contains("start a node"), "{}", doctor.stdout);
    let by_hand = server.run("ring server start").unwrap();
    assert!(!by_hand.success() && by_hand.stderr.contains("mount its disk"), "{}", by_hand.stderr);
    assert_eq!(server.ok("ls -A /var/lib/ring").unwrap(), "");

    // The first attempt ends without the disk, and systemd repeats it.
    wait_journal(server, unit, "Failed with result");
    server.ok("mount --bind -o ro /disk /mnt && mount --bind /mnt /var/lib/ring").unwrap();
    server.ok(&format!("systemctl restart --no-block {unit}")).unwrap();
    wait_journal(server, unit, "is read-only");
    assert_eq!(checksums(server), before);
    server.ok("mount -o remount,bind,rw /var/lib/ring").unwrap();
}

fn with_folder(mut workload: Value, agent: &Server, source: &str, is_shared: bool) -> Value {
    workload["volumes"] =
        json!([{ "type": "bind", "source": source, "destination": "/data", "create": true, "shared": is_shared }]);
    workload["stop_grace"] = "1s".into();
    work::on(workload, agent.name())
}

/// The disk of the writer hides an old copy of its data.
fn start_with_folders(control: &Server, agent: &Server) {
    agent.ok("mkdir /data /srv/data && echo old >/srv/data/starts && mount --bind /data /srv/data").unwrap();
    let worker = |name| work::worker(name, Runtime::Docker, "echo start >>/data/starts; exec sleep 9999");
    agent.ok("mkdir /tmp/cache && touch /tmp/cache/entry").unwrap();
    let mut writer = with_folder(worker("writer"), agent, "/srv/data", false);
    writer["restart"] = json!({ "max_backoff": "2s" });
    apply(control, [writer, with_folder(worker("cache"), agent, "/tmp/cache", true)]);
}

fn no_instance_uses_a_bare_mount_point(control: &Server, agent: &Server) {
    let late = work::worker("late", Runtime::Docker, "exec sleep 9999");
    apply(control, [with_folder(late, agent, "/srv/data/new", true)]);
    for name in ["writer", "late"] {
        wait_for(control, name, "a wait for its disk", |worker| {
            worker["message"].as_str().is_some_and(|text| text.contains("not mounted at '/srv/data'"))
        });
    }
    assert_eq!(agent.ok("ls -A /srv/data; cat /srv/data/starts").unwrap(), "starts\nold");
    agent.ok("mount --bind /data /srv/data").unwrap();
    for name in ["writer", "late", "cache"] {
        wait_status(control, name, "running");
    }
    let starts = || Ok((agent.ok("cat /data/starts; ls /data")? == "start\nstart\nnew\nstarts").then_some(()));
    eventually(SOON, "a second start on the disk", starts).unwrap();

    let restart_after = |change: &str, problem: &str| {
        agent.ok(&format!("{change} && docker kill $(docker ps -q --filter name=writer)")).unwrap();
        wait_for(control, "writer", problem, |worker| worker["message"].as_str().is_some_and(|text| text.contains(problem)));
    };
    restart_after("cp -r /data /copy && mount --bind /copy /srv/data", "create the file '/srv/data/.ring-accept'");
    assert_eq!(agent.ok("wc -l </copy/starts; touch /srv/data/.ring-accept").unwrap(), "2");
    let starts = || Ok((agent.ok("wc -l </copy/starts; ls -A /copy")? == "3\nnew\nstarts").then_some(()));
    eventually(SOON, "a start on the accepted disk", starts).unwrap();

    // The disk that returns would hide the data since the empty start.
    restart_after("umount --lazy /srv/data && umount --lazy /srv/data", "not mounted at '/srv/data'");
    eventually(SOON, "an empty start", || control.ok(&format!("ring start {NAMESPACE}/writer --empty")).map(Some)).unwrap();
    let starts = || Ok((agent.ok("cat /srv/data/starts")? == "old\nstart").then_some(()));
    eventually(SOON, "a start without the disk", starts).unwrap();
    restart_after("mount --bind /copy /srv/data", "another disk is mounted");
}

fn no_instance_starts_without_a_disk_inside_its_folder(control: &Server, agent: &Server) {
    agent.ok("mkdir -p /inner /srv/app/db && touch /srv/app/config && mount --bind --make-private /inner /srv/app/db").unwrap();
    let mut app = work::worker("app", Runtime::Docker, "echo start >>/data/db/starts; exec sleep 9999");
    app["restart"] = json!({ "max_backoff": "2s" });
    app["stop_grace"] = "1s".into();
    let app = with_folder(app, agent, "/srv/app", false);
    apply(control, [app.clone()]);
    wait_status(control, "app", "running");
    let restart_after = |change: &str, problem: &str| {
        agent.ok(&format!("{change} && docker kill $(docker ps -q --filter name=_app_)")).unwrap();
        wait_for(control, "app", problem, |worker| worker["message"].as_str().is_some_and(|text| text.contains(problem)));
    };
    restart_after("umount --lazy /srv/app/db", "not mounted at '/srv/app/db'");
    assert_eq!(agent.ok("ls -A /srv/app/db; mount --bind --make-private /inner /srv/app/db").unwrap(), "");
    wait_status(control, "app", "running");
    restart_after("mkdir /swapped && mount --bind /swapped /srv/app/db", "another disk is mounted at '/srv/app/db'");
    control.ok("ring stop test/app && ring run --from test/app --with-data -d --name repair -- touch /data/db/repaired").unwrap();
    wait_for(control, "repair", "the disk", |job| job["message"].as_str().is_some_and(|text| text.contains("another disk")));
    control.ok("ring stop test/repair && ring start test/app").unwrap();
    assert_eq!(agent.ok("ls -A /swapped; wc -l </inner/starts; touch /swapped/.ring-accept").unwrap(), "2");
    wait_status(control, "app", "running");

    // The folder also counts for a namespace that is created again.
    let mut again = app;
    again["namespace"] = "again".into();
    let has_message =
        |text: &str| format!("timeout 60 sh -c 'until ring status again/app | grep -q \"{text}\"; do sleep 0.2; done'");
    control.ok("ring rm test/app; ring namespace create again; ring namespace security again privileged").unwrap();
    apply(control, [again.clone()]);
    let deleted = control.ok("ring deployment wait again/app && ring namespace delete again --all --yes 2>&1").unwrap();
    assert!(deleted.contains(&format!("host folder /srv/app of app: stays on {}", agent.name())), "{deleted}");
    agent.ok("umount --lazy /srv/app/db && umount --lazy /srv/app/db").unwrap();
    control.ok("ring namespace create again; ring namespace security again privileged").unwrap();
    apply(control, [again]);
    control.ok(&has_message("not mounted")).unwrap();
    assert_eq!(agent.ok("ls -A /srv/app/db").unwrap(), "");
}

fn the_hint_of_an_accidental_init_brings_the_node_back(control: &Server) {
    control.ok("systemctl stop ring-server && mkdir /bare && mount --bind /bare /var/lib/ring").unwrap();
    let init = format!("ring cluster init --advertise {} >init.log 2>&1 &", control.ip());
    control
        .ok(&format!("{init} until grep -q 'To log in' init.log; do kill -0 $! || exit; sleep 0.2; done; kill $!; wait"))
        .unwrap();
    control.ok("umount --lazy /var/lib/ring").unwrap();
    assert!(control.run("ring doctor").unwrap().stdout.contains("has the data of cluster"));
    control.ok("rm $(sed -n 's/.*mount it, and delete //p' init.log) && systemctl start ring-server").unwrap();
    wait_ready(control, control);
}

#[test]
fn a_node_waits_for_its_disk_and_keeps_every_byte() {
    let Some(Servers { all, .. }) = &Servers::start("disks", ServerKind::Container, 2, None) else { return };
    let (control, agent) = (&all[0], &all[1]);
    for server in all {
        server.ok(&format!("mkdir /disk /var/lib/ring /input /srv/input && {MOUNT}")).unwrap();
    }
    install(control);
    assert!(!control.run("systemctl start ring-server").unwrap().success(), "the service must create no cluster");
    assert_eq!(control.ok("systemctl stop ring-server; ls -A /var/lib/ring").unwrap(), "");
    found(control);
    join(agent, control, "agent");
    agent.ok("echo content >/input/file && mount --bind /input /srv/input").unwrap();
    let mut reader = work::on(work::worker("reader", Runtime::Docker, "exec sleep 9999"), agent.name());
    reader["volumes"] = json!([{ "type": "bind", "source": "/srv/input", "destination": "/input", "permission": "ro" }]);
    reader["stop_grace"] = "1s".into();
    let keeper = |server: &Server| {
        let script = "echo start >>/srv/kept/starts; exec sleep 9999";
        let mut keeper = work::on(work::worker(server.name(), Runtime::Process, script), server.name());
        keeper["volumes"] = json!([{ "type": "volume", "source": server.name(), "destination": "/srv/kept" }]);
        keeper
    };
    apply(control, [reader, keeper(control), keeper(agent)]);
    start_with_folders(control, agent);
    for name in ["reader", "writer", "cache", control.name(), agent.name()] {
        wait_status(control, name, "running");
    }

    std::thread::scope(|scope| {
        scope.spawn(|| withhold_disk(agent, "ring-agent"));
        withhold_disk(control, "ring-server");
    });
    for server in all {
        wait_ready(control, server);
        let starts = || Ok((server.ok("cat $(find /disk/agent/volumes -name starts)")? == "start\nstart").then_some(()));
        eventually(SOON, "a second start with the same volume", starts).unwrap();
    }
    wait_for(control, "reader", "a wait for its folder", |reader| {
        reader["message"].as_str().is_some_and(|text| text.contains("not mounted"))
    });
    agent.ok("mount --bind /input /srv/input").unwrap();
    wait_status(control, "reader", "running");
    no_instance_uses_a_bare_mount_point(control, agent);
    no_instance_starts_without_a_disk_inside_its_folder(control, agent);

    // Another disk hides the directory of the running node. It has files with the names of RocksDB.
    control
        .ok("mkdir -p /other/store/db && echo table >/other/store/db/000001.sst && mount --bind /other /var/lib/ring")
        .unwrap();
    wait_journal(control, "ring-server", "was replaced or removed");
    assert_eq!(control.ok("find /other -type f; umount /var/lib/ring").unwrap(), "/other/store/db/000001.sst");
    wait_ready(control, control);
    wait_status(control, control.name(), "running");

    the_hint_of_an_accidental_init_brings_the_node_back(control);

    // A password for a first start has stayed in the settings, and the data directory gets a typing error.
    control.write("/etc/ring/ring.env", "RING_ADMIN_PASSWORD=a-long-password\nRING_DATA_DIR=/var/lib/rnig").unwrap();
    control.ok("systemctl restart --no-block ring-server").unwrap();
    wait_journal(control, "ring-server", "but /var/lib/ring had the data");
    assert!(control.run("ring doctor").unwrap().stdout.contains("correct RING_DATA_DIR"));
    control.ok("test ! -e /var/lib/rnig/store").unwrap();
}
