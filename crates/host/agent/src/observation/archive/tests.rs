//! Tests of the archive with real files and a simulated runtime.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use ring_runtime::{FakeRuntime, LogSource, Workload};
use ring_types::{DeploymentId, Generation, Kind, Memory, Name, Revision, RuntimeKind, Span, Specification};
use tempfile::TempDir;
use uuid::Uuid;

use super::file::Header;
use super::*;

const LIMITS: Limits = Limits::new(Span::seconds(3600), Memory(1 << 30));

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn id(number: u128) -> InstanceId {
    InstanceId(Uuid::from_u128(number))
}

pub(crate) fn origin(deployment: &str) -> Origin {
    Origin {
        namespace: name("shop"),
        namespace_key: 7,
        name: name(deployment),
        deployment: DeploymentId(Uuid::from_u128(99)),
        schedule: None,
        slot: 0,
        revision: Revision(10),
        assigned_at: Timestamp(0),
        no_archive: false,
        no_export: false,
    }
}

pub(crate) fn shop() -> LogSelection {
    LogSelection { namespace: "shop".to_owned(), namespace_key: 7, deployments: Vec::new() }
}

/// A node with an archive.
pub(crate) struct Node {
    pub(crate) dir: TempDir,
    pub(crate) runtime: FakeRuntime,
    pub(crate) archive: Arc<Archive>,
}

impl Node {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { archive: Arc::new(Archive::open(dir.path(), LIMITS)), dir, runtime: FakeRuntime::new(RuntimeKind::Docker) }
    }

    /// Creates an instance of the deployment `web`. Each line has its time.
    pub(crate) async fn create(&self, number: u128, lines: Vec<(i64, String)>) {
        let workload = Workload {
            instance: id(number),
            deployment: origin("web").deployment,
            generation: Generation(1),
            spec: Arc::new(Specification::new(name("shop"), name("web"), Kind::Job, RuntimeKind::Docker, "web:1")),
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
        self.runtime.prepare(&workload).await.unwrap();
        for (at, line) in lines {
            self.runtime.set_clock(Timestamp(at));
            self.runtime.print(id(number), LogSource::Stdout, &line);
        }
        self.archive.add_origins(vec![(id(number), origin("web"))]);
    }

    pub(crate) async fn copy(&self, number: u128) {
        self.archive.add(&self.runtime, id(number)).await;
    }

    pub(crate) fn path(&self, number: u128) -> PathBuf {
        file::path(&self.archive.dir, id(number))
    }

    async fn restart(&mut self, limits: Limits) {
        self.archive.sweep().await;
        self.archive = Arc::new(Archive::open(self.dir.path(), limits));
    }

    fn read(&self, number: u128) -> Vec<String> {
        let mut reader = self.archive.reader(id(number));
        let lines = std::iter::from_fn(|| reader.next_block().unwrap()).flatten();
        lines.map(|line| String::from_utf8(line.line.to_vec()).unwrap()).collect()
    }

    fn files(&self) -> usize {
        fs::read_dir(&self.archive.dir).map_or(0, Iterator::count)
    }
}

pub(crate) fn timed(lines: &[(i64, &str)]) -> Vec<(i64, String)> {
    lines.iter().map(|(at, line)| (*at, (*line).to_owned())).collect()
}

/// A store with one small file for each name. The file with number N is from the time N.
fn store_with(dir: &TempDir, origins: Vec<Origin>) -> Store {
    let mut store = Store::new(dir.path().to_owned());
    for (number, origin) in origins.into_iter().enumerate() {
        let (instance, at) = (id(number as u128), Timestamp(number as i64));
        let header = Header {
            instance,
            origin,
            first: at,
            last: at,
            archived_at: at,
            blocks: 0,
            truncated: false,
            problem: None,
            held: false,
        };
        store.add(header, &[]);
    }
    store
}

fn kept(store: &Store) -> Vec<u128> {
    store.select(|_| true).iter().map(|entry| entry.header.instance.0.as_u128()).collect()
}

#[tokio::test]
async fn output_survives_a_restart_in_private_files() {
    let mut node = Node::new();
    let lines: Vec<_> = (0..300).map(|number| (number, format!("{number:01000}"))).collect();
    node.create(1, lines.clone()).await;
    node.create(2, Vec::new()).await;
    node.restart(LIMITS).await;
    node.copy(1).await;
    node.copy(2).await;
    node.restart(LIMITS).await;
    let header = node.archive.entry(id(1)).await.unwrap().header.clone();
    assert_eq!((header.first, header.last, header.blocks, header.problem), (Timestamp(0), Timestamp(299), 3, None));
    assert_eq!(node.read(1), lines.into_iter().map(|(_, line)| line).collect::<Vec<_>>());
    assert_eq!(node.files(), 1, "an instance without output needs no file");
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&node.path(1)), mode(&node.archive.dir)), (0o600, 0o700));
}

#[tokio::test]
async fn a_crash_during_a_copy_repeats_it() {
    let mut node = Node::new();
    node.create(1, timed(&[(1, "one")])).await;
    node.copy(1).await;
    fs::rename(node.path(1), node.path(1).with_extension("new")).unwrap();
    node.restart(LIMITS).await;
    assert!(node.archive.entry(id(1)).await.is_none());
    assert_eq!(node.files(), 0);
    node.copy(1).await;
    assert_eq!(node.read(1), ["one"]);
}

#[tokio::test]
async fn only_an_incomplete_copy_is_replaced() {
    let node = Node::new();
    node.create(1, timed(&[(1, "one")])).await;
    node.runtime.set_problem(Some("the engine is down"));
    node.copy(1).await;
    assert_eq!(node.archive.entry(id(1)).await.unwrap().header.problem.as_deref(), Some("the engine is down"));
    node.runtime.set_problem(None);
    node.copy(1).await;
    node.runtime.print(id(1), LogSource::Stdout, "two");
    node.copy(1).await;
    assert_eq!(node.read(1), ["one"]);
}

#[tokio::test]
async fn a_full_disk_leaves_the_reason_instead_of_the_output() {
    let node = Node::new();
    node.create(1, timed(&[(1, "one")])).await;
    node.archive.sweep().await;
    fs::create_dir(&node.archive.dir).unwrap();
    symlink("/dev/full", node.path(1).with_extension("new")).unwrap();
    node.copy(1).await;
    let entry = node.archive.entry(id(1)).await.unwrap();
    assert_eq!((entry.header.blocks, entry.header.problem.as_deref()), (0, Some("No space left on device")));
    assert_eq!(node.files(), 1, "no temporary file may remain");
}

#[tokio::test]
async fn a_file_with_a_damaged_header_is_deleted() {
    let mut node = Node::new();
    for number in [1, 2] {
        node.create(number, timed(&[(1, "one")])).await;
        node.copy(number).await;
    }
    let mut bytes = fs::read(node.path(1)).unwrap();
    bytes[30] ^= 1;
    fs::write(node.path(1), bytes).unwrap();
    node.restart(LIMITS).await;
    assert_eq!(node.archive.entries(shop()).await.len(), 1);
    assert_eq!((node.files(), node.read(2)), (1, vec!["one".to_owned()]));
}

#[tokio::test]
async fn a_large_output_keeps_its_newest_lines() {
    let mut node = Node::new();
    node.restart(Limits { bytes: 256 << 10, ..LIMITS }).await;
    // Random digits stay large in their compressed form.
    let noise = |_| (0..32).map(|_| rand::random::<u128>().to_string()).collect::<Vec<_>>().concat();
    let lines: Vec<_> = (0..500_i64).map(|number| (number, noise(number))).collect();
    node.create(1, lines.clone()).await;
    node.copy(1).await;
    let read = node.read(1);
    assert!(read.len() < lines.len() && read.last() == lines.last().map(|(_, line)| line));
    assert!(node.archive.reader(id(1)).next_block().unwrap().unwrap()[0].gap);
}

#[tokio::test]
async fn the_size_zero_switches_the_archive_off_and_empties_it() {
    let mut node = Node::new();
    node.create(1, timed(&[(1, "one")])).await;
    node.copy(1).await;
    node.restart(Limits { bytes: 0, ..LIMITS }).await;
    node.archive.sweep().await;
    node.copy(1).await;
    assert_eq!(node.files(), 0);
}

#[test]
fn old_files_expire() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = store_with(&dir, vec![origin("web"); 3]);
    store.sweep(Limits { age: Span(10), ..LIMITS }, &Namespaces::default(), Timestamp(11));
    assert_eq!((kept(&store), fs::read_dir(dir.path()).unwrap().count()), (vec![1, 2], 2));
}

#[test]
fn a_crash_loop_or_a_schedule_displaces_only_its_own_output() {
    let run = |text| Origin { schedule: Some(name("backup")), ..origin(text) };
    for limits in [Limits { bytes: 3 * 4096, ..LIMITS }, Limits { files: 3, ..LIMITS }] {
        let dir = tempfile::tempdir().unwrap();
        let origins = vec![origin("quiet"), origin("loop"), origin("loop"), origin("loop"), run("backup-1"), run("backup-2")];
        let mut store = store_with(&dir, origins);
        store.sweep(limits, &Namespaces::default(), Timestamp(10));
        assert_eq!(kept(&store), [0, 3, 5]);
    }
}

#[test]
fn only_a_list_that_is_new_enough_deletes_a_namespace() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = store_with(&dir, vec![origin("web"), Origin { namespace_key: 8, ..origin("web") }]);
    store.sweep(LIMITS, &Namespaces { revision: 9, keys: vec![8] }, Timestamp(10));
    assert_eq!(kept(&store), [0, 1]);
    store.sweep(LIMITS, &Namespaces { revision: 10, keys: vec![8] }, Timestamp(10));
    assert_eq!(kept(&store), [1]);
}

#[test]
fn a_selection_needs_the_name_and_the_key_of_the_namespace() {
    let run = Origin { schedule: Some(name("backup")), ..origin("backup-1") };
    let named = |text: &str| run.is_in(&LogSelection { deployments: vec![text.to_owned()], ..shop() });
    assert!(run.is_in(&shop()) && named("backup") && named("backup-1") && named(&run.deployment.to_string()));
    assert!(!named("back") && !named(""));
    assert!(!run.is_in(&LogSelection { namespace_key: 8, ..shop() }));
    assert!(!run.is_in(&LogSelection { namespace: "other".to_owned(), ..shop() }));
}

#[tokio::test]
async fn the_note_about_a_deleted_file_outlives_a_restart_but_not_its_namespace() {
    let mut node = Node::new();
    node.create(1, timed(&[(1, "one")])).await;
    node.copy(1).await;
    node.restart(Limits { files: 0, ..LIMITS }).await;
    node.restart(LIMITS).await;
    let notes = node.archive.deletions(&shop(), |_, _| true);
    assert!(notes.len() == 1 && notes[0].contains("server.logs.max_size"), "{notes:?}");
    node.archive.set_namespaces(Namespaces { revision: 10, keys: Vec::new() });
    node.archive.sweep().await;
    assert!(node.archive.deletions(&shop(), |_, _| true).is_empty());
}
