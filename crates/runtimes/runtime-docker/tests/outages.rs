//! Tests with a real daemon that starts late or hangs, and with containers of other nodes.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::common::{Daemon, workload};
use futures::{FutureExt as _, StreamExt as _};
use ring_runtime::conformance::mounts::volume;
use ring_runtime::conformance::{finish, launch, outcome, running};
use ring_runtime::{LogRequest, Observed, Runtime, RuntimeErrorKind};
use ring_runtime_docker::SocketSearch;
use ring_types::{ExitOutcome, Permission, StartFailure, VolumeKind};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread")]
async fn outages_of_a_real_daemon() {
    let Some(daemon) = Daemon::get() else { return };
    a_late_socket_is_found(&daemon).await;
    a_container_of_another_node_keeps_its_folder(&daemon).await;
    the_output_after_a_damaged_log_entry_is_readable(&daemon).await;
    an_exit_is_seen_while_the_daemon_is_frozen(&daemon).await;
}

async fn the_output_after_a_damaged_log_entry_is_readable(daemon: &Daemon) {
    if daemon.data().is_none() {
        return;
    }
    let script = "trap 'echo fourth; exit 0' HUP; echo first; echo second; echo third; while :; do sleep 0.05; done";
    let (runtime, job) = (daemon.runtime(), workload(&["sh", "-c", script]));
    let lines = async |tail, follow| {
        let output = runtime.logs(job.instance, LogRequest { tail, since: None, follow }).await.unwrap();
        output.map(|line| String::from_utf8(line.unwrap().line.to_vec()).unwrap())
    };
    launch(&runtime, &job).await;
    assert_eq!(lines(None, true).await.take(3).count().await, 3);
    let id = daemon.docker(&["ps", "--quiet", "--filter", &format!("label=ring_instance={}", job.instance)]);
    let path = daemon.docker(&["inspect", "--format", "{{.LogPath}}", id.trim()]);
    let text = std::fs::read_to_string(path.trim()).unwrap();
    let sizes: Vec<_> = text.split_inclusive('\n').map(str::len).collect();
    // A power failure leaves zeros in place of bytes that had not reached the disk.
    File::options().write(true).open(path.trim()).unwrap().write_all_at(&vec![0; sizes[1]], sizes[0] as u64).unwrap();
    for (tail, expected) in [(None, &["first", "third"][..]), (Some(100), &["first", "third"]), (Some(1), &["third"])] {
        assert_eq!(lines(tail, false).await.collect::<Vec<_>>().await, expected, "{tail:?}");
    }
    let follower = lines(None, true).await;
    daemon.docker(&["kill", "--signal", "HUP", id.trim()]);
    assert_eq!(timeout(Duration::from_mins(1), follower.collect::<Vec<_>>()).await.unwrap(), ["first", "third", "fourth"]);
    runtime.remove(job.instance).await.unwrap();
}

async fn a_late_socket_is_found(daemon: &Daemon) {
    let Some(real) = daemon.host.strip_prefix("unix://") else { return };
    let earlier = running(&daemon.runtime(), &workload).await;
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("docker.sock");
    let runtime = daemon.runtime_with(|config| {
        (config.host, config.sockets, config.optional) = (None, SocketSearch::new(vec![socket.clone()]), true);
    });
    assert!(!runtime.is_present() && runtime.ping().await.is_err());
    let stored = earlier.stored_volume(ring_types::Name::new("pages").unwrap());
    runtime.delete_volume(&stored).await.expect("a host without the engine has no data in it");
    std::os::unix::fs::symlink(real, &socket).unwrap();
    assert!(runtime.is_present() && runtime.ping().await.is_ok());
    assert!(runtime.list().await.unwrap().iter().any(|found| found.instance == earlier.instance));
    finish(&runtime, &earlier).await;
    std::fs::remove_file(&socket).unwrap();
    assert!(!runtime.is_present());
}

async fn a_container_of_another_node_keeps_its_folder(daemon: &Daemon) {
    let node = |n: u8| daemon.runtime_with(|config| config.node = format!("00000000-0000-0000-0000-00000000000{n}").parse().ok());
    let (former, current, dir) = (node(1), node(2), tempfile::tempdir().unwrap());
    let writer = |shared| {
        let mut writer = workload(&["sh", "-c", "trap 'exit 0' TERM; while :; do sleep 0.05; done"]);
        let mut folder = volume(VolumeKind::Bind, dir.path().to_str().unwrap(), Path::new("/data"), Permission::ReadWrite);
        folder.shared = shared;
        Arc::make_mut(&mut writer.spec).volumes = vec![folder];
        writer
    };
    let (old, new, sharing) = (writer(false), writer(false), writer(true));
    launch(&former, &old).await;
    let refused = current.prepare(&new).await.unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
    assert!(refused.message.contains("`docker stop shop_job_"), "{refused}");
    current.prepare(&sharing).await.unwrap();
    assert!(current.list().await.unwrap().iter().all(|found| found.instance != old.instance));
    assert!(matches!(former.inspect(old.instance).await.unwrap(), Observed::Running { .. }));
    finish(&former, &old).await;
    current.prepare(&new).await.unwrap();
    for unstarted in [new, sharing] {
        current.remove(unstarted.instance).await.unwrap();
    }
}

async fn an_exit_is_seen_while_the_daemon_is_frozen(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let worker = running(&runtime, &workload).await;
    let process = runtime.process(worker.instance).await.unwrap().expect("the process of a local container must be visible");
    if !daemon.signal(Signal::STOP) {
        return finish(&runtime, &worker).await;
    }
    assert_eq!(runtime.ping().await.unwrap_err().kind, RuntimeErrorKind::Unavailable);
    assert!(runtime.wait_ended(&process).now_or_never().is_none(), "the process still runs");
    let pid = process.split_once(':').unwrap().0.parse().unwrap();
    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    timeout(Duration::from_mins(1), runtime.wait_ended(&process)).await.expect("the end of the process was not seen");
    daemon.signal(Signal::CONT);
    assert_eq!(outcome(&runtime, worker.instance).await, ExitOutcome::Signal { signal: 9, oom_killed: false });
    finish(&runtime, &worker).await;
}
