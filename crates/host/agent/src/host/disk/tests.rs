//! Tests the clean-up with a simulated engine on a disk of 1,000 bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use async_trait::async_trait;
use futures::FutureExt as _;
use futures::stream::BoxStream;
use ring_proto::agent::v1::question::PruneImages;
use ring_runtime::{
    FakeRuntime, FoundInstance, Hint, ImageStore, LogLine, LogRequest, Observed, Prepared, RuntimeError, RuntimeErrorKind,
    StoredImage, Workload,
};
use ring_types::{
    DeploymentId, Generation, InstanceId, Kind, Name, RuntimeKind, RuntimeReport, Span, Specification, StartFailure,
};
use tokio::sync::Notify;
use uuid::Uuid;

use super::measurements::Space;
use super::*;

const TOTAL: u64 = 1000;

/// The size of an image is the number after its last dash.
#[derive(Default)]
struct Engine {
    images: Mutex<BTreeMap<String, StoredImage>>,
    /// Bytes of other files.
    other: AtomicU64,
    /// A preparation hangs after its pull.
    hangs: AtomicBool,
    pulled: Notify,
}

impl Engine {
    fn free(&self) -> u64 {
        TOTAL - self.other.load(Relaxed) - lock(&self.images).values().map(|image| image.size).sum::<u64>()
    }

    fn add(&self, name: &str) -> Result<(), RuntimeError> {
        let size = name.rsplit('-').next().unwrap().parse().unwrap();
        if size > self.free() {
            return Err(RuntimeError::start(StartFailure::ImagePull, "write: no space left on device"));
        }
        let (tags, digests) = ([name.to_owned()].into(), [name.replace(':', "@sha256:")].into());
        lock(&self.images).insert(name.into(), StoredImage { id: name.into(), tags, digests, size, ..StoredImage::default() });
        Ok(())
    }

    fn names(&self) -> Vec<String> {
        lock(&self.images).keys().cloned().collect()
    }
}

#[async_trait]
impl ImageStore for Engine {
    async fn export_image(&self, _: &StoredImage) -> Result<ring_runtime::BlobStream, RuntimeError> {
        unreachable!("a clean-up exports nothing")
    }

    fn directories(&self) -> Vec<PathBuf> {
        vec!["/engine".into()]
    }

    fn normalize(&self, reference: &str) -> String {
        reference.to_owned()
    }

    async fn find_image(&self, reference: &str) -> Result<Option<StoredImage>, RuntimeError> {
        Ok(lock(&self.images).get(reference).cloned())
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        Ok(lock(&self.images).values().cloned().collect())
    }

    async fn used_images(&self) -> Result<BTreeSet<String>, RuntimeError> {
        Ok(BTreeSet::new())
    }

    async fn delete_image(&self, image: &StoredImage) -> Result<bool, RuntimeError> {
        Ok(lock(&self.images).remove(&image.id).is_some())
    }
}

/// Pulls with the engine, and leaves the instances to a simulated runtime.
struct Driver(Arc<Engine>, FakeRuntime);

#[async_trait]
impl Runtime for Driver {
    fn kind(&self) -> RuntimeKind {
        self.1.kind()
    }

    fn images(&self) -> Option<&dyn ImageStore> {
        Some(&*self.0)
    }

    async fn prepare(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        if !self.0.names().contains(&workload.spec.image) {
            self.0.add(&workload.spec.image)?;
        }
        if self.0.hangs.load(Relaxed) {
            self.0.pulled.notify_one();
            std::future::pending::<()>().await;
        }
        Ok(Prepared { image_digest: None, from_registry: true })
    }

    async fn probe(&self) -> RuntimeReport {
        self.1.probe().await
    }

    async fn start(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.1.start(instance).await
    }

    async fn inspect(&self, instance: InstanceId) -> Result<Observed, RuntimeError> {
        self.1.inspect(instance).await
    }

    async fn list(&self) -> Result<Vec<FoundInstance>, RuntimeError> {
        self.1.list().await
    }

    async fn stop(&self, instance: InstanceId, grace: Span) -> Result<(), RuntimeError> {
        self.1.stop(instance, grace).await
    }

    async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.1.remove(instance).await
    }

    fn hints(&self) -> BoxStream<'static, Hint> {
        self.1.hints()
    }

    async fn logs(
        &self,
        instance: InstanceId,
        request: LogRequest,
    ) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
        self.1.logs(instance, request).await
    }
}

/// One run of the agent.
struct Run {
    disks: Arc<Disks>,
    cleaner: tokio::task::JoinHandle<String>,
}

impl Drop for Run {
    fn drop(&mut self) {
        self.cleaner.abort();
    }
}

impl Run {
    fn start(dir: &tempfile::TempDir, engine: &Arc<Engine>, rules: DiskRules) -> Self {
        let driver = Driver(Arc::clone(engine), FakeRuntime::new(RuntimeKind::Docker));
        let mut disks = Disks::open(dir.path(), rules, vec![Arc::new(driver)]);
        let engine = Arc::clone(engine);
        disks.gauge = measurements::gauge(move |_| Some(Space { device: 1, total: TOTAL, free: engine.free() }));
        let disks = Arc::new(disks);
        let shared = Arc::clone(&disks);
        Self { disks, cleaner: tokio::spawn(async move { shared.clean_periodically(Vec::new).await }) }
    }

    async fn deploy(&self, image: &str) -> Result<Prepared, RuntimeError> {
        // Versions are ordered by their times in milliseconds.
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        let name = |text| Name::new(text).unwrap();
        let workload = Workload {
            instance: InstanceId(Uuid::nil()),
            deployment: DeploymentId(Uuid::nil()),
            generation: Generation(1),
            spec: Arc::new(Specification::new(name("shop"), name("web"), Kind::Worker, RuntimeKind::Docker, image)),
            environment: BTreeMap::new(),
            files: Vec::new(),
            registry: None,
            image_digest: None,
            volume_ids: BTreeMap::new(),
            gpus: Vec::new(),
            network: None,
            hostname: None,
            stored_image: None,
            image_copy: None,
            exact_image: false,
            data: Default::default(),
        };
        self.disks.prepare(&*self.disks.runtimes[0], &workload).await
    }

    async fn deploy_all(&self, images: &[&str]) {
        for image in images {
            self.deploy(image).await.unwrap();
        }
    }

    async fn routine(&self) {
        let (done, deleted) = tokio::sync::oneshot::channel();
        assert!(self.disks.requests.send(Request::Room { full: false, done: Some(done) }).await.is_ok());
        deleted.await.unwrap();
    }

    async fn prune(&self, all: bool, dry_run: bool) -> Vec<String> {
        let mut progress = self.disks.prune(&PruneImages { all, dry_run, follow: None }).await.unwrap();
        while !progress.done {
            progress = self.disks.prune(&PruneImages { all, dry_run, follow: Some(progress.id) }).await.unwrap();
        }
        progress.images.into_iter().map(|image| image.name).collect()
    }
}

fn start() -> (tempfile::TempDir, Arc<Engine>, Run) {
    let (dir, engine) = (tempfile::tempdir().unwrap(), Arc::default());
    let run = Run::start(&dir, &engine, DiskRules::default());
    (dir, engine, run)
}

#[tokio::test]
async fn pressure_begins_below_five_percent_and_ends_at_ten_also_after_a_restart() {
    let (dir, engine, mut run) = start();
    for (free, expected) in [(60, false), (50, false), (49, true), (99, true), (100, false), (60, false)] {
        engine.other.store(TOTAL - free, Relaxed);
        assert_eq!(run.disks.has_pressure().await, expected, "{free}");
        assert_eq!(
            run.disks.to_wire().iter().map(|disk| (disk.free_bytes, disk.pressure)).collect::<Vec<_>>(),
            [(free, expected)]
        );
        run.routine().await;
        run = Run::start(&dir, &engine, DiskRules::default());
    }
}

#[tokio::test]
async fn low_space_deletes_the_oldest_images_and_only_pressure_deletes_the_previous_version() {
    let (_dir, engine, run) = start();
    engine.add("foreign:a-60").unwrap();
    run.deploy_all(&["foreign:a-60", "web:a-60", "web:b-60", "web:c-60", "web:d-60", "web:e-60"]).await;
    let after = async |free: u64| {
        engine.other.store(0, Relaxed);
        engine.other.store(engine.free() - free, Relaxed);
        run.routine().await;
        engine.names()
    };
    assert_eq!(after(150).await.len(), 6);
    assert_eq!(after(149).await, ["foreign:a-60", "web:c-60", "web:d-60", "web:e-60"]);
    assert_eq!(after(50).await, ["foreign:a-60", "web:d-60", "web:e-60"]);
    assert_eq!(after(0).await, ["foreign:a-60", "web:e-60"]);
    assert_eq!(run.disks.to_wire()[0].free_bytes, 60);
}

#[tokio::test]
async fn a_pull_that_fills_the_disk_is_repeated_after_a_clean_up_or_reported_as_a_full_disk() {
    let (_dir, engine, run) = start();
    run.deploy_all(&["web:a-300", "web:b-300", "web:c-600"]).await;
    assert_eq!(engine.names(), ["web:b-300", "web:c-600"]);
    let error = run.deploy("web:d-500").await.unwrap_err();
    assert_eq!(error.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
    assert!(error.message.starts_with("the disk of the node is full"), "{error}");
    assert_eq!(engine.names(), ["web:c-600"]);
}

#[tokio::test]
async fn an_image_is_locked_during_its_preparation_and_found_after_a_crash() {
    let (dir, engine, run) = start();
    run.deploy("web:a-10").await.unwrap();
    engine.hangs.store(true, Relaxed);
    let prune_meanwhile = async {
        engine.pulled.notified().await;
        run.prune(true, false).await
    };
    tokio::select! {
        _ = run.deploy("web:b-10") => panic!("the preparation has to hang"),
        deleted = prune_meanwhile => assert_eq!(deleted, ["web:a-10"]),
    }
    drop(run);
    let run = Run::start(&dir, &engine, DiskRules::default());
    run.routine().await;
    assert_eq!(run.disks.records.lock().of(RuntimeKind::Docker).images.keys().collect::<Vec<_>>(), ["web:b-10"]);
}

#[tokio::test]
async fn an_expired_image_stays_without_the_clean_up_until_a_user_prunes() {
    let (dir, engine) = (tempfile::tempdir().unwrap(), Arc::default());
    let rules = DiskRules { keep_unused: Span::ZERO, ..DiskRules::default() };
    let run = Run::start(&dir, &engine, DiskRules { clean_up: false, ..rules });
    run.deploy_all(&["web:a-10", "web:b-10", "web:c-10"]).await;
    run.routine().await;
    assert_eq!(run.prune(false, true).await, ["web:a-10"]);
    assert_eq!(engine.names().len(), 3);
    assert_eq!(run.prune(false, false).await, ["web:a-10"]);
    run.deploy("web:d-10").await.unwrap();
    run.routine().await;
    assert!(
        run.disks.prune(&PruneImages { follow: Some(0), ..PruneImages::default() }).await.unwrap_err().contains("start it again")
    );
    drop(run);
    Run::start(&dir, &engine, rules).routine().await;
    assert_eq!(engine.names(), ["web:c-10", "web:d-10"]);
}

#[tokio::test]
async fn a_damaged_record_makes_all_images_foreign() {
    let (dir, engine, run) = start();
    run.deploy_all(&["web:a-10", "web:b-10", "web:c-10"]).await;
    run.routine().await;
    drop(run);
    std::fs::write(dir.path().join("images.json"), "{\"engines\":").unwrap();
    assert!(Run::start(&dir, &engine, DiskRules::default()).prune(false, false).await.is_empty());
    assert_eq!(engine.names().len(), 3);
}

#[tokio::test]
async fn archived_output_is_deleted_only_under_pressure_and_before_images() {
    let (node, engine) = (crate::observation::archive::tests::Node::new(), Arc::new(Engine::default()));
    node.create(1, vec![(1, "line".to_owned())]).await;
    node.copy(1).await;
    let driver = Driver(Arc::clone(&engine), FakeRuntime::new(RuntimeKind::Docker));
    let mut disks = Disks::open(node.dir.path(), DiskRules::default(), vec![Arc::new(driver)]);
    let (measured, file) = (Arc::clone(&engine), node.path(1));
    // The file takes 200 bytes of the simulated disk.
    disks.gauge = measurements::gauge(move |_| {
        Some(Space { device: 1, total: TOTAL, free: measured.free() - 200 * u64::from(file.exists()) })
    });
    let disks = Arc::new(disks);
    let shared = Arc::clone(&disks);
    let run = Run { disks, cleaner: tokio::spawn(async move { shared.clean_periodically(Vec::new).await }) };
    run.deploy_all(&["web:a-100", "web:b-100"]).await;
    engine.other.store(500, Relaxed);
    run.routine().await;
    // The first round finds little space, and requests another one.
    run.routine().await;
    assert!(node.path(1).exists(), "10 % of free space are no pressure");
    engine.other.store(590, Relaxed);
    run.routine().await;
    assert_eq!((node.path(1).exists(), engine.names().len()), (false, 2));
}

#[tokio::test]
async fn repeated_measurements_of_a_hanging_disk_share_one_thread() {
    let dir = tempfile::tempdir().unwrap();
    let mut disks = Disks::open(dir.path(), DiskRules::default(), Vec::new());
    let (answer, answers) = std::sync::mpsc::channel();
    let answers = Mutex::new(answers);
    disks.gauge = measurements::gauge(move |_| lock(&answers).recv().ok());
    for _ in 0..3 {
        assert!(disks.space_of(dir.path()).now_or_never().is_none());
    }
    let mut last = std::pin::pin!(disks.space_of(dir.path()));
    assert!(futures::poll!(&mut last).is_pending());
    // An abandoned measurement with a thread of its own would take the only answer.
    let space = Space { device: 1, total: TOTAL, free: 1 };
    answer.send(space).unwrap();
    assert_eq!(last.await, Some(space));
}
