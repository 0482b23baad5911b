//! Uploads as read-only mounts and in named volumes.

use std::fs;
use std::path::PathBuf;

use ring_proto::Wire as _;
use ring_types::{
    ExitOutcome, HostPaths, InstanceId, InstanceState, MountSpec, Permission, Span, Upload, UploadChanges, VolumeKind,
};

use crate::blob_store::BlobStore;
use crate::data::{mount, worker};
use crate::host::Host;
use crate::volumes::folder;

struct Site {
    host: Host,
    store: BlobStore,
}

impl Site {
    /// The host allows no bind mounts.
    async fn start() -> Self {
        let (mut host, store) = (Host::new().await, BlobStore::default());
        store.serve(&mut host).await;
        host.runtime.set_volumes_dir(host.dir.path().join("volumes"));
        host.rules.paths = Some(HostPaths::default());
        host.disk.keep_unused = Span::ZERO;
        host.start();
        Self { host, store }
    }

    /// A mount whose upload has one entry. The name `file` makes it a single file.
    fn upload(&self, source: &str, name: &str, text: &str) -> MountSpec {
        let (dir, mut layer) = (tempfile::tempdir().unwrap(), Vec::new());
        fs::write(dir.path().join(name), text).unwrap();
        ring_folder_copy::export(dir.path(), &mut layer).unwrap();
        let contents = self.store.add_image(layer);
        let image = format!("ring.internal/upload/app@{}", contents.digest);
        self.host.plane.state().claim.images.insert(image.clone(), contents.to_wire());
        let upload = Some(Box::new(Upload { image, file: name == "file", changes: UploadChanges::Merge }));
        let permission = if source.is_empty() { Permission::ReadOnly } else { Permission::ReadWrite };
        MountSpec { upload, permission, ..mount(VolumeKind::Volume, source) }
    }

    /// Returns when the instance is prepared or has failed.
    async fn prepare(&self, number: u128, mounts: Vec<MountSpec>) -> InstanceId {
        self.host.plane.state().next_spec = Some(worker(mounts));
        let instance = self.host.plane.assign_on_hold(number, true);
        let is_done =
            |report: &ring_state::InstanceReport| report.instance == instance && (report.prepared || report.exit.is_some());
        self.host.plane.wait("the preparation", |state| state.reports.iter().any(is_done)).await;
        instance
    }

    /// Returns the reason if the instance does not start.
    async fn release(&self, instance: InstanceId) -> Result<(), String> {
        self.host.plane.release(instance);
        self.host.plane.reaches(instance, InstanceState::Running).await;
        if let Some(ExitOutcome::NotStarted { message, .. }) = self.host.plane.known(instance).outcome {
            Err(message)
        } else {
            Ok(())
        }
    }

    async fn run(&self, number: u128, mounts: Vec<MountSpec>) -> Result<InstanceId, String> {
        let instance = self.prepare(number, mounts).await;
        self.release(instance).await.map(|()| instance)
    }

    fn bind_source(&self, instance: InstanceId) -> PathBuf {
        let mount = &self.host.runtime.workload(instance).unwrap().spec.volumes[0];
        assert_eq!(mount.kind, VolumeKind::Bind);
        PathBuf::from(&mount.source)
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(folder(&self.host, path)).unwrap()
    }
}

fn at(destination: &str, mount: MountSpec) -> MountSpec {
    MountSpec { destination: destination.into(), ..mount }
}

#[tokio::test]
async fn a_read_only_upload_is_unpacked_once_and_stays_until_its_last_instance_is_gone() {
    let mut site = Site::start().await;
    let (outer, inner) = (site.upload("", "page", "1"), at("/data/etc/app.conf", site.upload("", "file", "2")));
    let first = site.run(1, vec![outer.clone(), inner, at("/data/cache/", mount(VolumeKind::Volume, "cache"))]).await.unwrap();
    let files = site.bind_source(first);
    assert!(files.join("etc/app.conf").is_file() && files.join("cache").is_dir());
    site.host.kill().await;
    site.store.state().blobs.clear();
    site.host.start();
    let second = site.run(2, vec![outer]).await.unwrap();
    assert_eq!(site.bind_source(second), files);
    assert!(site.host.plane.state().reports.iter().all(|report| report.volumes.is_empty()));
    let count = || site.host.dir.path().join("uploads").read_dir().unwrap().count();
    site.host.plane.forget(first);
    site.host.poll("the deletion of the unused upload", || count() == 1).await;
    assert_eq!(fs::read_to_string(files.join("page")).unwrap(), "1");
    site.host.plane.forget(second);
    site.host.poll("the deletion of all uploads", || count() == 0).await;
}

#[tokio::test]
async fn a_volume_changes_only_at_the_start_also_after_a_restart_of_the_agent() {
    let mut site = Site::start().await;
    let old = site.upload("app", "page", "1");
    site.run(1, vec![old.clone()]).await.unwrap();
    let update = site.prepare(2, vec![site.upload("app", "page", "2")]).await;
    assert_eq!(site.read("app/page"), "1");
    site.host.kill().await;
    site.host.start();
    site.release(update).await.unwrap();
    site.run(3, vec![old.clone()]).await.unwrap();
    assert_eq!(site.read("app/page"), "2", "the new version still runs");
    // The update fails. Its instance stays assigned, with the goal to run.
    site.host.runtime.finish(update, ExitOutcome::Code(1));
    site.host.plane.reaches(update, InstanceState::Exited).await;
    site.run(4, vec![old]).await.unwrap();
    assert_eq!(site.read("app/page"), "1");
}

#[tokio::test]
async fn a_conflict_before_or_after_the_preparation_changes_no_volume() {
    let site = Site::start().await;
    let version = |text| vec![site.upload("a", "page", text), at("/b", site.upload("b", "page", text))];
    site.run(1, version("1")).await.unwrap();
    let prepared = site.prepare(2, version("2")).await;
    fs::write(folder(&site.host, "b/page"), "mine").unwrap();
    let message = site.release(prepared).await.unwrap_err();
    for text in ["volume 'b'", "\"page\"", "upload.exclude", "upload.changes", "x-ring.mounts"] {
        assert!(message.contains(text), "{message}");
    }
    let on_hold = site.prepare(3, version("3")).await;
    assert_eq!(site.host.plane.known(on_hold).state, InstanceState::Exited);
    assert_eq!([site.read("a/page"), site.read("b/page")], ["1", "mine"]);
}

#[tokio::test]
async fn a_single_file_is_mounted_from_outside_of_its_volume() {
    let site = Site::start().await;
    let (mounts, file) = (vec![site.upload("app", "file", "1")], folder(&site.host, "app/file"));
    let first = site.run(1, mounts.clone()).await.unwrap();
    let source = site.bind_source(first);
    assert!(!source.starts_with(folder(&site.host, "app")));
    fs::write(&source, "mine").unwrap();
    site.host.plane.forget(first);
    site.host.poll("the deletion of the link", || !source.exists()).await;
    let second = site.run(2, mounts.clone()).await.unwrap();
    fs::remove_file(&file).and_then(|()| std::os::unix::fs::symlink(site.host.dir.path(), &file)).unwrap();
    assert_eq!(fs::read_to_string(site.bind_source(second)).unwrap(), "mine");
    assert!(site.run(3, mounts).await.unwrap_err().contains("no regular file"));
}

#[tokio::test]
async fn nothing_starts_without_its_volume_or_its_upload() {
    let site = Site::start().await;
    site.host.plane.state().claim.used_data = vec!["/data".into()];
    assert!(site.run(1, vec![site.upload("app", "page", "1")]).await.unwrap_err().contains("--empty"));
    assert!(!folder(&site.host, "app").exists());
    let lost = site.upload("", "page", "2");
    site.store.state().blobs.clear();
    assert!(site.run(2, vec![lost]).await.unwrap_err().contains("is missing on the control nodes"));
}
