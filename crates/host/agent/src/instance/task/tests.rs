//! Tests of single steps of a task.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use ring_runtime::{FakeCall, FakeRuntime};
use ring_types::{ExitOutcome, HostPaths, InstanceState, MountSpec, NodeId, Permission, StartFailure, VolumeDriver, VolumeKind};
use tokio::sync::mpsc;

use super::*;
use crate::host::path_resolver::PathResolver;
use crate::instance::instances::Instances;
use crate::instance::step::cases::{assignment, record};
use crate::{AgentConfig, AgentTiming, ConnectError, ControlConnector, DiskRules, HostRules, Ledger};

const DEADLINE: Duration = Duration::from_secs(30);

/// The shared state of an agent that allows only `/mnt`.
fn context(dir: &std::path::Path, runtime: &FakeRuntime, path_resolver: PathResolver) -> Context {
    let node = NodeId(uuid::Uuid::from_u128(1));
    let config = AgentConfig {
        data_dir: dir.to_owned(),
        node,
        control_addresses: Vec::new(),
        connector: Arc::new(Offline),
        runtimes: vec![Arc::new(runtime.clone())],
        network: None,
        ingress: None,
        labels: BTreeMap::new(),
        address: String::new(),
        capacity: None,
        drain_on_stop: None,
        rules: HostRules { paths: Some(HostPaths::new(vec!["/mnt".to_owned()]).unwrap()), ..HostRules::default() },
        disk: DiskRules::default(),
        timing: AgentTiming::default(),
        host: crate::HostProcess::default(),
        max_instances: None,
    };
    let (ledger, connection) = (Ledger::open(dir, node).unwrap().0, tokio::sync::watch::Sender::default().subscribe());
    Context { path_resolver, ..crate::agent::open_context(&config, ledger, connection, None, Default::default()) }
}

struct Offline;

#[async_trait::async_trait]
impl ControlConnector for Offline {
    async fn connect(&self, address: &str) -> Result<tonic::transport::Channel, ConnectError> {
        Err(ConnectError(format!("{address} is offline")))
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
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    });
    let mut stop = assignment(InstanceState::Claimed, Goal::Stop);
    stop.spec = Arc::clone(&run.spec);
    let (context, mailbox) = (Arc::new(context(dir.path(), &runtime, resolver)), Arc::new(Mailbox::default()));
    let claimed = record(Phase::Claimed);
    let mut task = InstanceTask::new(
        (context, Weak::<Instances>::new()),
        run.instance,
        (Arc::clone(&mailbox), Arc::default()),
        Some(claimed),
    );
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
