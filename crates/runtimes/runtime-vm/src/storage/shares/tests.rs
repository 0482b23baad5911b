//! Tests shares with the real `virtiofsd` if available, and always with a simulated one.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use ring_guard::Need;
use ring_types::{Kind, MountSpec, Name, Permission, RuntimeKind, VolumeDriver, VolumeKind};

use super::version::version;
use super::*;
use ring_runtime_host::proc;

const INSTANCE: &str = "01890000-0000-7000-8000-0000deadbeef";

/// Directories and configuration of a test.
struct TestHost {
    dir: tempfile::TempDir,
    config: SharesConfig,
}

impl TestHost {
    /// Uses a script instead of `virtiofsd`.
    fn new(script: &str) -> Self {
        let mut world = Self::bare();
        let program = world.dir.path().join("virtiofsd");
        fs::write(&program, format!("#!/bin/sh\n[ \"$1\" = --version ] && {{ echo 'virtiofsd 1.13.0'; exit; }}\n{script}\n"))
            .expect("a script");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("a program");
        world.config.program = Some(program);
        world
    }

    /// Uses the real program. Prints a message and returns None if it is missing.
    async fn real() -> Option<Self> {
        ring_guard::has(&[Need::Mounts]).then_some(())?;
        let world = Self::bare();
        let missing = match find_virtiofsd(&world.config) {
            Ok(program) => version(&program).await.err(),
            Err(missing) => Some(missing),
        };
        if let Some(missing) = &missing {
            ring_guard::skip(missing);
        }
        missing.is_none().then_some(world)
    }

    fn bare() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for name in ["instance", "sockets", "host/inner"] {
            fs::create_dir_all(dir.path().join(name)).expect("a directory");
        }
        fs::write(dir.path().join("host/one"), "1").expect("a file");
        fs::write(dir.path().join("host/two"), "2").expect("a file");
        let config = SharesConfig { start_timeout: Duration::from_secs(30), ..SharesConfig::new(dir.path().join("volumes")) };
        Self { dir, config }
    }

    fn places(&self) -> (PathBuf, PathBuf) {
        (self.dir.path().join("instance"), self.dir.path().join("sockets"))
    }

    async fn start(&self, spec: &Specification) -> Result<Vec<Share>, RuntimeError> {
        let (instance, sockets) = self.places();
        let places = ShareDirs { instance: &instance, sockets: &sockets };
        start(&self.config, places, INSTANCE.parse().expect("an id"), (spec, &std::collections::BTreeMap::new())).await
    }

    async fn stop(&self) {
        let (instance, sockets) = self.places();
        stop(ShareDirs { instance: &instance, sockets: &sockets }, INSTANCE.parse().expect("an id"))
            .await
            .expect("the shares are removed");
        assert!(!instance.join("shares").exists());
        assert_eq!(fs::read_dir(&sockets).expect("the directory").count(), 0);
    }

    fn alive(&self) -> Vec<Share> {
        let (instance, sockets) = self.places();
        running(ShareDirs { instance: &instance, sockets: &sockets })
    }

    fn host(&self, name: &str) -> String {
        self.dir.path().join("host").join(name).display().to_string()
    }
}

fn volume(kind: VolumeKind, source: &str, destination: &str, permission: Permission) -> MountSpec {
    let (source, destination) = (source.to_owned(), destination.to_owned());
    MountSpec {
        kind,
        source,
        destination,
        key: None,
        driver: VolumeDriver::Local,
        permission,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }
}

fn spec(volumes: Vec<MountSpec>) -> Specification {
    let name = |text: &str| Name::new(text).expect("a name");
    let mut spec = Specification::new(name("shop"), name("web"), Kind::Worker, RuntimeKind::CloudHypervisor, "app:1");
    spec.volumes = volumes;
    spec
}

/// Creates the same files as `virtiofsd`, and then waits forever.
const SERVES: &str = r#"while [ $# -gt 0 ]; do case $1 in --socket-path) socket=$2;; esac; shift; done
    : > "$socket"; : > "$socket.pid"; mkfifo "$0.fifo" 2>/dev/null; read nothing < "$0.fifo""#;

#[tokio::test]
async fn every_kind_of_volume_becomes_a_share_and_configs_and_secrets_do_not() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let world = TestHost::new(SERVES);
    let mut spec = spec(vec![
        volume(VolumeKind::Bind, &world.host(""), "/host", Permission::ReadWrite),
        volume(VolumeKind::Config, "settings", "/etc/app", Permission::ReadOnly),
        volume(VolumeKind::Bind, &world.host("one"), "/one", Permission::ReadOnly),
        volume(VolumeKind::Volume, "data", "/data", Permission::ReadWrite),
        volume(VolumeKind::Secret, "token", "/run/token", Permission::ReadOnly),
        volume(VolumeKind::Volume, "", "/scratch", Permission::ReadWrite),
    ]);
    spec.config.user.id = Some(1234);
    assert!(needs_virtiofsd(&spec));
    let shares = world.start(&spec).await.unwrap();
    let told: Vec<_> = shares.iter().map(|one| (&*one.tag, &*one.path, &*one.destination, one.read_only)).collect();
    let expected = [
        ("ring0", "", "/host", false),
        ("ring2", "one", "/one", true),
        ("ring3", "", "/data", false),
        ("ring5", "", "/scratch", false),
    ];
    assert_eq!(told, expected);
    assert_eq!(world.alive(), shares);
    for volume in ["volumes/shop/data", "instance/volumes/5"] {
        assert_eq!(fs::metadata(world.dir.path().join(volume)).unwrap().uid(), 1234, "{volume}");
    }
    let again = world.start(&spec).await.unwrap();
    assert!(shares.iter().all(|share| proc::stat(share.pid).is_none_or(|stat| stat.zombie)), "the first processes must end");
    assert_eq!(again.len(), 4);
    world.stop().await;
    world.stop().await;
    assert!(again.iter().all(|share| proc::stat(share.pid).is_none_or(|stat| stat.zombie)));
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains(&world.dir.path().display().to_string()), "no mount may appear on the host");
}

#[tokio::test]
async fn share_errors_name_their_cause() {
    let world = TestHost::new("echo 'no such luck' >&2; exit 1");
    let of = |volume| spec(vec![volume]);
    let read = Permission::ReadOnly;
    let missing = world.start(&of(volume(VolumeKind::Bind, "/no/such/path", "/x", read))).await.unwrap_err();
    assert!(missing.message.contains("/no/such/path") && missing.message.contains("placement.nodes"), "{missing}");
    let device = world.start(&of(volume(VolumeKind::Bind, "/dev/null", "/x", read))).await.unwrap_err();
    assert!(device.message.contains("/dev/null") && device.message.contains("neither"), "{device}");
    let nfs = MountSpec { driver: VolumeDriver::Nfs, ..volume(VolumeKind::Volume, "files.example:/srv", "/x", read) };
    let nfs = world.start(&of(nfs)).await.unwrap_err();
    assert_eq!(nfs.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
    assert!(nfs.message.contains("nfs"), "{nfs}");
    let none =
        TestHost { config: SharesConfig { program: Some("/no/virtiofsd".into()), ..world.config.clone() }, ..TestHost::bare() };
    let none = none.start(&of(volume(VolumeKind::Bind, "/etc", "/x", read))).await.unwrap_err();
    assert!(none.message.contains("/no/virtiofsd") && none.message.contains("install"), "{none}");
    if ring_guard::has(&[Need::Mounts]) {
        let dies = world.start(&of(volume(VolumeKind::Bind, "/etc", "/x", read))).await.unwrap_err();
        assert!(dies.message.contains("/etc") && dies.message.contains("no such luck"), "{dies}");
        assert!(world.alive().is_empty());
        let mut silent = TestHost::new("exec sleep 1000");
        silent.config.start_timeout = Duration::from_millis(200);
        let silent = silent.start(&of(volume(VolumeKind::Bind, "/etc", "/x", read))).await.unwrap_err();
        assert!(silent.message.contains("did not create its socket"), "{silent}");
    }
    assert_eq!(world.start(&spec(Vec::new())).await.unwrap(), []);
}

#[tokio::test]
async fn a_new_volume_belongs_to_the_group_when_the_user_is_the_images() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let world = TestHost::new(SERVES);
    let mut spec = spec(vec![volume(VolumeKind::Volume, "data", "/data", Permission::ReadWrite)]);
    spec.config.user.group = Some(77);
    world.start(&spec).await.unwrap();
    let made = fs::metadata(world.dir.path().join("volumes/shop/data")).unwrap();
    assert_eq!((made.gid(), made.mode() & 0o777), (77, 0o775));
    world.stop().await;
}

/// Starts a read-only share twice with a program that prints this version. Returns its options and the number of version
/// requests.
async fn options_of(version: &str) -> (Vec<String>, usize) {
    let world = TestHost::new(&format!("for word; do echo \"$word\" >> \"$0.options\"; done\n{SERVES}"));
    let program = world.config.program.clone().expect("a program");
    let script = fs::read_to_string(&program).expect("a script");
    let asked = format!("echo x >> \"$0.asked\"; echo 'virtiofsd {version}'");
    fs::write(&program, script.replace("echo 'virtiofsd 1.13.0'", &asked)).expect("a script");
    let spec = spec(vec![volume(VolumeKind::Bind, &world.host(""), "/host", Permission::ReadOnly)]);
    for _ in 0..2 {
        world.start(&spec).await.expect("the share starts");
        world.stop().await;
    }
    let read = |ending: &str| fs::read_to_string(format!("{}.{ending}", program.display())).expect("the file exists");
    (read("options").lines().map(str::to_owned).collect(), read("asked").lines().count())
}

#[tokio::test]
async fn the_version_is_queried_once_and_selects_the_options() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    for (version, read_only) in [("1.5.1", false), ("1.11.0", false), ("1.13.0", true), ("1.13.2", true), ("2.0.0", true)] {
        let (options, asked) = options_of(version).await;
        assert_eq!((options.contains(&"--readonly".to_owned()), asked), (read_only, 1), "{version}: {options:?}");
        assert!(!options.contains(&"--tag".to_owned()), "{options:?}");
    }
}

#[tokio::test]
async fn the_older_program_of_the_same_name_is_refused() {
    let world = TestHost::bare();
    let program = world.dir.path().join("virtiofsd");
    let old = "#!/bin/sh\necho 'virtiofsd version 7.2.0 (Debian)'\necho 'using FUSE kernel interface version 7.36'\n";
    fs::write(&program, old).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let refused = version(&program).await.unwrap_err();
    assert!(refused.contains("in C") && refused.contains(&program.display().to_string()), "{refused}");
}

#[tokio::test]
async fn an_unrecorded_daemon_is_stopped() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let world = TestHost::new(SERVES);
    let spec = spec(vec![volume(VolumeKind::Bind, &world.host(""), "/host", Permission::ReadWrite)]);
    let shares = world.start(&spec).await.unwrap();
    fs::remove_file(world.dir.path().join("instance/shares/ring0.json")).unwrap();
    assert_eq!(world.alive(), []);
    world.stop().await;
    assert!(proc::stat(shares[0].pid).is_none_or(|stat| stat.zombie));
}

#[tokio::test]
async fn the_real_virtiofsd_serves_only_its_share() {
    let Some(world) = TestHost::real().await else { return };
    let spec = spec(vec![
        volume(VolumeKind::Bind, &world.host(""), "/host", Permission::ReadWrite),
        volume(VolumeKind::Bind, &world.host("one"), "/one", Permission::ReadOnly),
    ]);
    let shares = world.start(&spec).await.unwrap();
    assert!(fs::metadata(&shares[0].socket).unwrap().mode() & 0o170_000 == 0o140_000, "expected a socket");
    let processes: Vec<_> = shares.iter().map(|share| proc::with_argument(share.socket.as_os_str())).collect();
    // The isolated process is the youngest one. This closure returns the files that it can see.
    let seen = |all: &[proc::ProcessId]| {
        let inner = all.iter().max_by_key(|process| process.start).expect("the process is running");
        let root = format!("/proc/{}/root", inner.pid);
        let mut names: Vec<_> = fs::read_dir(&root)
            .expect("its root")
            .flatten()
            .map(|entry| entry.file_name().into_string().expect("a name"))
            .collect();
        names.sort();
        (root, names)
    };
    let deadline = std::time::Instant::now() + Duration::from_secs(30);
    while seen(&processes[1]).1 != ["one"] {
        assert!(std::time::Instant::now() < deadline, "the process still sees {:?}", seen(&processes[1]));
        tokio::task::yield_now().await;
    }
    let (root, names) = seen(&processes[0]);
    assert_eq!(names, ["inner", "one", "two"]);
    fs::write(format!("{root}/new"), "3").unwrap();
    assert_eq!(fs::read_to_string(world.host("new")).unwrap(), "3");
    let refused = fs::write(format!("{}/one", seen(&processes[1]).0), "x").unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ReadOnlyFilesystem);
    assert_eq!(world.alive(), shares);
    world.stop().await;
    for process in processes.into_iter().flatten() {
        tokio::time::timeout(Duration::from_secs(30), proc::wait_exit(process)).await.expect("all processes exit");
    }
    assert_eq!(fs::read_to_string(world.host("one")).unwrap(), "1");
}

#[test]
fn acls_are_requested_only_where_they_cannot_prevent_the_mount() {
    let options = |version, guest_has_acls| daemon::attribute_options(version, guest_has_acls, Path::new("/")).join(" ");
    assert_eq!(options("1.14.0", false), "--xattr --posix-acl=auto --killpriv-v2");
    assert_eq!(options("1.10.0", true), "--xattr --posix-acl --killpriv-v2");
    assert_eq!(options("1.13.2", false), "--xattr --killpriv-v2");
}

#[test]
fn an_empty_read_only_volume_gets_the_mount_points_below_it() {
    let dir = tempfile::tempdir().unwrap();
    let spec = spec(vec![
        volume(VolumeKind::Volume, "", "/data", Permission::ReadOnly),
        volume(VolumeKind::Config, "settings", "/data/conf/key", Permission::ReadOnly),
        volume(VolumeKind::Bind, "/etc", "/data/nested", Permission::ReadOnly),
        volume(VolumeKind::Bind, "/etc", "/database", Permission::ReadOnly),
    ]);
    let places = ShareDirs { instance: dir.path(), sockets: dir.path() };
    plan::plan(&SharesConfig::new(dir.path().join("named")), places, &spec, &BTreeMap::new()).unwrap();
    let volume = dir.path().join("volumes/0");
    assert!(volume.join("conf/key").is_file() && volume.join("nested").is_dir());
    assert_eq!(fs::read_dir(volume).unwrap().count(), 2);
}
