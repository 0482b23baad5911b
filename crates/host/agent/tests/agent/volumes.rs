//! The volumes of replicas, exports, imports, moves and sizes.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use ring_proto::Wire as _;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::exec_input::Event as Input;
use ring_proto::agent::v1::exec_output::Event as Output;
use ring_proto::agent::v1::question::{About, MeasureVolumes};
use ring_proto::agent::v1::volume_stream::{self, Export, Fetch, Work};
use ring_proto::agent::v1::{ExecStart, NewData, StreamCancel, VolumeData, VolumeStream, answer};
use ring_runtime::{FakeCall, FakeRuntime};
use ring_types::{
    BackupMode, BackupPolicy, EnvValue, FINAL_PASS, Goal, InstanceId, InstanceState, LIVE_PASS, MountSpec, RuntimeKind,
    Specification, VolumeKind, VolumeNote,
};
use uuid::Uuid;

use crate::data::{mount, worker};
use crate::exec::{end, events, input, written};
use crate::host::Host;

pub(crate) const WRITER: InstanceId = InstanceId(Uuid::from_u128(1));

pub(crate) fn member() -> Specification {
    worker(vec![MountSpec { per_replica: true, ..mount(VolumeKind::Volume, "data") }])
}

/// A host on which [`WRITER`] runs, and the volume `data-0` has one file.
pub(crate) async fn with_data(spec: Specification) -> Host {
    let mut host = Host::of(spec).await;
    host.runtime.set_volumes_dir(host.dir.path().join("volumes"));
    fs::create_dir_all(folder(&host, "data-0")).unwrap();
    fs::write(folder(&host, "data-0").join("page"), "first").unwrap();
    host.start();
    host.plane.reaches(host.plane.assign(1), InstanceState::Running).await;
    host
}

pub(crate) fn folder(host: &Host, name: &str) -> PathBuf {
    host.dir.path().join("volumes/ns").join(name)
}

fn volume(name: &str) -> VolumeData {
    VolumeData { volume_id: String::new(), namespace: "ns".into(), name: name.into(), known_successors: Vec::new() }
}

pub(crate) fn new_data() -> NewData {
    NewData { runtime: "docker".into(), disk_bytes: 1 }
}

pub(crate) fn open(host: &Host, stream: u64, name: &str, work: Work) {
    let volume = Some(VolumeStream { volume: Some(volume(name)), work: Some(work) });
    host.plane.push(Message::ExecStart(ExecStart { stream, stdin: true, volume, ..ExecStart::default() }));
}

pub(crate) fn notes(host: &Host, stream: u64) -> Vec<VolumeNote> {
    let note = |event| if let Output::Stderr(json) = event { Some(serde_json::from_slice(&json).unwrap()) } else { None };
    events(host, stream).into_iter().filter_map(note).collect()
}

pub(crate) async fn succeeds(host: &Host, stream: u64) {
    assert_eq!(end(host, stream).await.error, "");
    assert_eq!(events(host, stream).last(), Some(&Output::ExitCode(0)));
}

pub(crate) async fn fails(host: &Host, stream: u64, cause: &str) {
    let error = end(host, stream).await.error;
    assert!(error.contains(cause), "{error}");
    assert!(!events(host, stream).contains(&Output::ExitCode(0)));
}

async fn archive(host: &Host) -> Input {
    open(host, 1, "data-0", Work::Export(Export {}));
    succeeds(host, 1).await;
    Input::Data(written(host, 1))
}

#[tokio::test]
async fn a_member_gets_the_volume_and_the_name_of_its_slot() {
    let mut spec = member();
    spec.volumes[0].backup = Some(Box::new(BackupPolicy::new("disk".into(), BackupMode::Live)));
    let mut host = Host::of(spec).await;
    host.plane.assign(1);
    host.plane.state().instances.get_mut(&WRITER).unwrap().slot = 2;
    host.start();
    host.plane.reaches(WRITER, InstanceState::Running).await;
    let workload = host.runtime.workload(WRITER).unwrap();
    assert_eq!(
        ["RING_NAMESPACE", "RING_DEPLOYMENT", "RING_NODE_NAME"].map(|name| &workload.environment[name]),
        ["ns", "job", "node-1"]
    );
    assert_eq!(workload.spec.volumes, [mount(VolumeKind::Volume, "data-2")]);
    assert_eq!((workload.hostname.as_deref(), &*workload.environment["RING_SLOT"]), (Some("job-2"), "2"));
}

#[tokio::test]
async fn the_slot_variable_of_a_manifest_has_priority() {
    let environment = [("RING_SLOT".into(), EnvValue::Plain("blue".into()))].into();
    let host = with_data(Specification { environment, ..member() }).await;
    assert_eq!(host.runtime.workload(WRITER).unwrap().environment["RING_SLOT"], "blue");
}

#[tokio::test]
async fn an_export_can_be_imported_into_new_storage_with_enough_space() {
    let host = with_data(member()).await;
    open(&host, 2, "copy", Work::Import(new_data()));
    host.plane.push(input(2, archive(&host).await));
    host.plane.push(input(2, Input::Close(true)));
    succeeds(&host, 2).await;
    assert!(matches!(notes(&host, 1)[..], [VolumeNote::Size { bytes: 5, .. }, VolumeNote::Exported { changed: 0 }]));
    open(&host, 3, "copy", Work::Import(new_data()));
    fails(&host, 3, "exists").await;
    assert_eq!(fs::read(folder(&host, "copy").join("page")).unwrap(), b"first");
    open(&host, 4, "huge", Work::Import(NewData { disk_bytes: u64::MAX, ..new_data() }));
    fails(&host, 4, "free space").await;
}

#[tokio::test]
async fn missing_and_uncertain_data_is_not_copied() {
    let mut host = with_data(member()).await;
    let other = FakeRuntime::new(RuntimeKind::Podman);
    other.set_volumes_dir(host.dir.path().join("volumes"));
    host.other_runtimes.push(Arc::new(other.clone()));
    host.stop().await;
    let sessions = host.plane.state().sessions;
    host.start();
    host.plane.wait("a session", |state| state.sessions > sessions).await;
    for (stream, name, cause) in [(1, "none", "missing"), (2, "data-0", "two runtimes"), (3, "data-0", "podman: down")] {
        other.set_problem((stream == 3).then_some("down"));
        open(&host, stream, name, Work::Export(Export {}));
        fails(&host, stream, cause).await;
    }
}

#[tokio::test]
async fn a_deletion_is_refused_until_a_cancelled_import_has_ended() {
    let host = with_data(member()).await;
    open(&host, 2, "copy", Work::Import(new_data()));
    host.plane.push(input(2, archive(&host).await));
    host.poll("the storage", || folder(&host, "copy").exists()).await;
    let delete = async |stream| host.plane.ask(stream, WRITER, About::DeleteVolume(volume("copy"))).await.error;
    assert!(delete(3).await.contains("still uses"));
    host.plane.push(Message::StreamCancel(StreamCancel { stream: 2 }));
    for stream in 4..100_000 {
        if delete(stream).await.is_empty() {
            break;
        }
    }
    assert!(!folder(&host, "copy").exists() && !events(&host, 2).contains(&Output::ExitCode(0)));
}

#[tokio::test]
async fn the_last_pass_of_a_move_waits_for_the_writer() {
    let host = with_data(member()).await;
    open(&host, 1, "data-0", Work::Send(volume_stream::Send {}));
    open(&host, 2, "copy", Work::Receive(new_data()));
    let relayed = std::cell::Cell::new(0);
    let relay = |passes| {
        let all = written(&host, 1);
        for piece in all[relayed.replace(all.len())..].chunks(16 << 10) {
            host.plane.push(input(2, Input::Data(piece.to_vec())));
        }
        notes(&host, 2) == vec![VolumeNote::Applied; passes]
    };
    host.plane.push(input(1, Input::Data(vec![LIVE_PASS, FINAL_PASS])));
    host.poll("the live pass", || relay(1)).await;
    assert_eq!(fs::read(folder(&host, "copy").join("page")).unwrap(), b"first");
    fs::write(folder(&host, "data-0").join("page"), "later").unwrap();
    host.plane.set_goal(WRITER, Goal::Stop);
    host.poll("the last pass", || relay(2)).await;
    succeeds(&host, 1).await;
    succeeds(&host, 2).await;
    assert_eq!(fs::read(folder(&host, "copy").join("page")).unwrap(), b"later");
}

#[tokio::test]
async fn a_fetch_checks_bind_mounts() {
    let host = Host::connected().await;
    for (stream, path) in [(1, host.dir.path().to_owned()), (2, host.dir.path().join("none"))] {
        let spec = Some(worker(vec![mount(VolumeKind::Bind, path.to_str().unwrap())]).to_wire());
        open(&host, stream, "", Work::Fetch(Fetch { spec, ..Fetch::default() }));
    }
    succeeds(&host, 1).await;
    fails(&host, 2, "create the path").await;
    assert_eq!(crate::health::calls(&host, FakeCall::FetchImage), 1);
}

#[tokio::test]
async fn only_existing_data_has_a_size() {
    let host = with_data(member()).await;
    for stream in 1..40 {
        let request = About::MeasureVolumes(MeasureVolumes { volumes: vec![volume("none"), volume("data-0")] });
        let Some(answer::About::VolumeSizes(sizes)) = host.plane.ask(stream, WRITER, request).await.about else { break };
        if sizes.bytes.keys().eq(&[1]) {
            return;
        }
    }
    panic!("the size is missing");
}
