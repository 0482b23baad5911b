//! Tests of single steps of a task.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicU32;
use std::thread;

use ring_runtime::{FakeCall, FakeRuntime};
use ring_types::{ExitOutcome, HostPaths, MountSpec, NodeId, Permission, VolumeDriver, VolumeKind};
use tokio::sync::mpsc;

use super::*;
use crate::config::AgentTiming;
use crate::drain_on_stop::DrainOnStop;
use crate::host_rules::HostRules;
use crate::host_usage::HostHistory;
use crate::last_heartbeat::LastHeartbeat;
use crate::ledger::Ledger;
use crate::metrics::StatsCache;
use crate::outbox::Outbox;
use crate::path_resolver::PathResolver;
use crate::stats::Sampler;
use crate::step::cases::{assignment, record};
use crate::usage::UsageBuffer;

const DEADLINE: Duration = Duration::from_secs(30);

/// The shared state of an agent that allows only `/mnt`.
fn context(dir: &std::path::Path, runtime: &FakeRuntime, path_resolver: PathResolver) -> Context {
    let node = NodeId(uuid::Uuid::from_u128(1));
    Context {
        disks: crate::disk::Disks::open(dir, crate::DiskRules::default(), Vec::new()),
        node,
        host_boot: String::new(),
        ledger: Ledger::open(dir, node).unwrap().0,
        outbox: Outbox::default(),
        stats: Sampler::default(),
        stats_cache: StatsCache::default(),
        host_usage: HostHistory::default(),
        searches: crate::search::Searches::default(),
        export: None,
        usage: UsageBuffer::default(),
        drain_on_stop: DrainOnStop::default(),
        last_heartbeat: LastHeartbeat::open(dir, "", since_boot()),
        runtimes: BTreeMap::from([(RuntimeKind::Docker, Arc::new(runtime.clone()) as Arc<dyn Runtime>)]),
        rules: HostRules { paths: Some(HostPaths::new(vec!["/mnt".to_owned()]).unwrap()), ..HostRules::default() },
        path_resolver,
        storage: crate::data::Storage::open(dir),
        folders: Folders::open(dir),
        volumes: crate::volumes::Volumes::default(),
        freezer: crate::freezer::Freezer::open(dir, AgentTiming::default(), Default::default()),
        connection: tokio::sync::watch::Sender::default().subscribe(),
        timing: AgentTiming::default(),
        cluster_version: AtomicU32::new(0),
        network: None,
        ingress: crate::ingress::HostIngress::new(None),
    }
}

#[tokio::test]
async fn a_stop_does_not_wait_for_a_hung_host_path() {
    let (called, mut calls) = mpsc::unbounded_channel();
    let resolver = PathResolver::new(
        move |path| -> std::io::Result<PathBuf> {
            called.send(path.to_owned()).unwrap();
            loop {
                thread::park();
            }
        },
        Duration::MAX,
    );
    let (dir, runtime) = (tempfile::tempdir().unwrap(), FakeRuntime::new(RuntimeKind::Docker));
    let mut run = assignment(InstanceState::Claimed, Goal::Run);
    Arc::make_mut(&mut run.spec).volumes.push(MountSpec {
        kind: VolumeKind::Bind,
        source: "/mnt/data".to_owned(),
        destination: "/data".to_owned(),
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadWrite,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    });
    let mut stop = assignment(InstanceState::Claimed, Goal::Stop);
    stop.spec = Arc::clone(&run.spec);
    let (context, mailbox) = (Arc::new(context(dir.path(), &runtime, resolver)), Arc::new(Mailbox::default()));
    let claimed = record(Phase::Claimed);
    let mut task = InstanceTask::new((context, Weak::new()), run.instance, (Arc::clone(&mailbox), Arc::default()), Some(claimed));
    task.desired = Desired::Assigned(run);
    task.run_state.claim = Claim::Granted;
    assert_eq!(task.next(), Step::Prepare);

    let stopping = async {
        assert_eq!(calls.recv().await.unwrap(), PathBuf::from("/mnt/data"));
        mailbox.put(|update| update.desired = Some(Desired::Assigned(stop)));
    };
    let both = async { tokio::join!(task.prepare(), stopping).0 };
    tokio::time::timeout(DEADLINE, both).await.expect("the stop waits for the host path").unwrap();

    let Step::Write(written, _) = task.next() else { panic!("the task does not continue with the stop") };
    let outcome = written.exit.unwrap().outcome;
    assert!(matches!(outcome, ExitOutcome::NotStarted { cause: StartFailure::Cancelled, .. }), "{outcome:?}");
    assert!(!runtime.calls().iter().any(|call| matches!(call, FakeCall::Prepare(_))));
}
