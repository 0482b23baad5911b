//! Conformance cases for mounts of every type. The destinations are below a directory of the test, because the process runtime
//! uses the file system of the host.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use ring_types::{ExitOutcome, InstanceId, MountSpec, Name, Permission, Span, StartFailure, VolumeDriver, VolumeId, VolumeKind};

use super::exec::run;
use super::{FOLLOW, Make, finish, launch, outcome, printed, remove_completely, texts};
use crate::{AnonymousVolumes, MountedFile, Runtime, RuntimeErrorKind, Workload};

/// Runs all cases in order. `dir` is a directory of the host that every user and the engine can read.
pub async fn check(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    binds(runtime, make, dir).await;
    missing_bind_source(runtime, make, dir).await;
    named_volumes(runtime, make, dir).await;
    anonymous_volumes(runtime, make, dir).await;
    slot_volumes(runtime, make, dir).await;
    removal_with_anonymous_volumes(runtime, make, dir).await;
    used_volumes(runtime, make, dir).await;
    volume_folders(runtime, make, dir).await;
    freezing(runtime, make, dir).await;
    files(runtime, make, dir).await;
    file_modes(runtime, make, dir).await;
    missing_file_content(runtime, make, dir).await;
    commands_see_the_mounts(runtime, make, dir).await;
}

/// A mount of `source` at `destination`.
pub fn volume(kind: VolumeKind, source: &str, destination: &Path, permission: Permission) -> MountSpec {
    MountSpec {
        kind,
        source: source.to_owned(),
        destination: destination.display().to_string(),
        key: (kind == VolumeKind::Config).then(|| "key".to_owned()),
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

fn with(make: Make<'_>, script: &str, volumes: Vec<MountSpec>) -> Workload {
    let mut workload = make(&["sh", "-c", script]);
    Arc::make_mut(&mut workload.spec).volumes = volumes;
    workload
}

/// Runs a workload that must exit with code 0, and returns its output.
async fn printed_by(runtime: &dyn Runtime, workload: &Workload) -> Vec<String> {
    launch(runtime, workload).await;
    assert_eq!(outcome(runtime, workload.instance).await, ExitOutcome::Code(0));
    let told = texts(runtime, workload.instance, FOLLOW).await;
    remove_completely(runtime, workload.instance).await;
    told
}

/// Bind mounts of a host directory, one writable and one read-only.
pub async fn binds(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let (source, rw, ro) = (dir.join("source"), dir.join("rw"), dir.join("ro"));
    std::fs::create_dir_all(&source).expect("a directory");
    std::fs::write(source.join("there"), "before\n").expect("a file");
    let from = source.display().to_string();
    let script = format!(
        "cat {ro}/there; echo after > {rw}/there; cat {ro}/there; (echo x > {ro}/there) 2>/dev/null && echo written; true",
        ro = ro.display(),
        rw = rw.display()
    );
    let volumes = vec![
        volume(VolumeKind::Bind, &from, &rw, Permission::ReadWrite),
        volume(VolumeKind::Bind, &from, &ro, Permission::ReadOnly),
    ];
    assert_eq!(printed_by(runtime, &with(make, &script, volumes)).await, ["before", "after"]);
    assert_eq!(std::fs::read_to_string(source.join("there")).expect("a file"), "after\n");
}

/// A missing source path is named in the error and is not created.
pub async fn missing_bind_source(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let source = dir.join("nothing-is-here");
    let from = source.display().to_string();
    let workload = with(make, "true", vec![volume(VolumeKind::Bind, &from, &dir.join("at"), Permission::ReadWrite)]);
    let refused = runtime.prepare(&workload).await.expect_err("a missing path must not be mounted");
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem), "{refused}");
    assert!(refused.message.contains(&from) && refused.message.contains("node"), "{refused}");
    assert!(!source.exists(), "the missing directory must not be created");
    remove_completely(runtime, workload.instance).await;
}

/// Data in a named volume is available to the next instance. Another namespace has a separate volume with the same name.
pub async fn named_volumes(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let at = dir.join("volume");
    let fresh = with(make, "true", Vec::new()).instance;
    let name = format!("pages-{}", tail(fresh));
    let mounted = |permission| vec![volume(VolumeKind::Volume, &name, &at, permission)];
    let writing = format!("echo kept > {}/page", at.display());
    let reading = format!("cat {at}/page; (echo x > {at}/page) 2>/dev/null && echo written; true", at = at.display());
    assert_eq!(printed_by(runtime, &with(make, &writing, mounted(Permission::ReadWrite))).await, [""; 0]);
    assert_eq!(printed_by(runtime, &with(make, &reading, mounted(Permission::ReadOnly))).await, ["kept"]);
    let mut stranger = with(make, &format!("ls {}", at.display()), mounted(Permission::ReadOnly));
    Arc::make_mut(&mut stranger.spec).namespace = ring_types::Name::new("another").expect("a name");
    assert_eq!(printed_by(runtime, &stranger).await, [""; 0]);
}

/// An instance sees the files in the folder of a created volume. Fetching an image creates nothing.
pub async fn volume_folders(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let at = dir.join("filled");
    let mounted = vec![volume(VolumeKind::Volume, "filled", &at, Permission::ReadWrite)];
    let mut workload = with(make, &format!("cat {}/page", at.display()), mounted);
    workload.volume_ids.insert("filled".to_owned(), VolumeId(workload.instance.0));
    let stored = workload.stored_volume(Name::new("filled").expect("a name"));
    let folder = async || runtime.volume_folder(&stored).await.expect("folder").map(|folder| folder.path);
    runtime.fetch_image(&workload).await.expect("fetch");
    assert_eq!((folder().await, super::observed(runtime, workload.instance).await), (None, crate::Observed::Absent));
    let path = runtime.create_volume(&stored).await.expect("create");
    std::fs::write(path.join("page"), "copied\n").expect("a file");
    runtime.create_volume(&stored).await.expect_err("existing data must not count as new");
    assert_eq!(folder().await.as_ref(), Some(&path));
    std::os::unix::fs::chown(&path, Some(70), Some(70)).expect("chown");
    assert_eq!(printed_by(runtime, &workload).await, ["copied"]);
    assert_eq!(path.metadata().expect("a folder").uid(), 70, "the first mount must keep the owner of copied data");
    runtime.delete_volume(&stored).await.expect("delete");
    assert_eq!(folder().await, None);
}

/// The children of a frozen instance do not write. It continues after a thaw, and stops gracefully without one.
pub async fn freezing(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let (source, at) = (dir.join("ticks"), dir.join("frozen"));
    std::fs::create_dir_all(&source).expect("a directory");
    let script = "trap 'exit 4' TERM; : > log; (until [ -e go ]; do echo >> log; done; echo thawed) & echo ready";
    let script = format!("cd {}; {script}; while :; do sleep 0.05; done", at.display());
    let workload = with(make, &script, vec![volume(VolumeKind::Bind, &source.display().to_string(), &at, Permission::ReadWrite)]);
    let (instance, written) = (workload.instance, || std::fs::metadata(source.join("log")).expect("a file").len());
    launch(runtime, &workload).await;
    printed(runtime, instance, "ready").await;
    runtime.freeze(instance).await.expect("freeze");
    let before = written();
    runtime.freeze(instance).await.expect("freeze again");
    // The life of another instance gives the writer time.
    printed_by(runtime, &make(&["true"])).await;
    assert_eq!(written(), before);
    std::fs::write(source.join("go"), "").expect("a file");
    runtime.thaw(instance).await.expect("thaw");
    runtime.thaw(instance).await.expect("thaw again");
    printed(runtime, instance, "thawed").await;
    runtime.freeze(instance).await.expect("freeze");
    runtime.stop(instance, Span::seconds(30)).await.expect("stop");
    assert_eq!(outcome(runtime, instance).await, ExitOutcome::Code(4));
    runtime.thaw(instance).await.expect("thaw an exited instance");
    remove_completely(runtime, instance).await;
    runtime.thaw(instance).await.expect("thaw a missing instance");
}

fn tail(instance: InstanceId) -> String {
    let id = instance.to_string();
    id[id.len() - 12..].to_owned()
}

/// An anonymous volume is empty, writable and private to one instance.
pub async fn anonymous_volumes(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let at = dir.join("scratch");
    let mounted = || vec![volume(VolumeKind::Volume, "", &at, Permission::ReadWrite)];
    let script = format!("ls {at}; echo mine > {at}/page; cat {at}/page", at = at.display());
    for _ in 0..2 {
        assert_eq!(printed_by(runtime, &with(make, &script, mounted())).await, ["mine"]);
    }
}

/// An anonymous volume passes from one instance to the next, whether the earlier one still exists or not. After the deletion of
/// its storage, the start fails.
pub async fn slot_volumes(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let at = dir.join("slot");
    let script = format!("echo line >> {at}/page; cat {at}/page", at = at.display());
    let worker = |volumes: &AnonymousVolumes| {
        let mut workload = with(make, &script, vec![volume(VolumeKind::Volume, "", &at, Permission::ReadWrite)]);
        workload.data.slot_volumes.clone_from(volumes);
        workload
    };
    let first = worker(&AnonymousVolumes::new());
    runtime.prepare(&first).await.expect("prepare");
    let volumes = runtime.anonymous_volumes(first.instance).await.expect("volumes");
    assert_eq!(volumes.keys().collect::<Vec<_>>(), [&at.display().to_string()]);
    let lines_of = async |workload: &Workload| {
        launch(runtime, workload).await;
        assert_eq!(outcome(runtime, workload.instance).await, ExitOutcome::Code(0));
        assert_eq!(runtime.anonymous_volumes(workload.instance).await.expect("volumes"), volumes);
        texts(runtime, workload.instance, FOLLOW).await.len()
    };
    let (second, third) = (worker(&volumes), worker(&volumes));
    assert_eq!((lines_of(&first).await, lines_of(&second).await), (1, 2));
    for earlier in [&first, &second] {
        runtime.remove_keeping_volumes(earlier.instance).await.expect("remove");
        assert_eq!(runtime.anonymous_volumes(earlier.instance).await.expect("volumes"), AnonymousVolumes::new());
    }
    assert_eq!(lines_of(&third).await, 3);
    runtime.remove_keeping_volumes(third.instance).await.expect("remove");
    for name in volumes.values().chain(volumes.values()) {
        runtime.delete_storage(name).await.expect("delete");
    }
    assert_blocked(runtime, worker(&volumes), &at.display().to_string()).await;
}

/// The volumes of an instance are known after its exit too. The normal removal deletes them.
pub async fn removal_with_anonymous_volumes(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let at = dir.join("late");
    let mounted = || vec![volume(VolumeKind::Volume, "", &at, Permission::ReadWrite)];
    let first = with(make, &format!("echo kept > {}/page", at.display()), mounted());
    launch(runtime, &first).await;
    assert_eq!(outcome(runtime, first.instance).await, ExitOutcome::Code(0));
    let volumes = runtime.anonymous_volumes(first.instance).await.expect("volumes");
    let reader = || {
        let mut workload = with(make, &format!("cat {}/page", at.display()), mounted());
        workload.data.slot_volumes.clone_from(&volumes);
        workload
    };
    let second = reader();
    launch(runtime, &second).await;
    assert_eq!(texts(runtime, second.instance, FOLLOW).await, ["kept"]);
    outcome(runtime, second.instance).await;
    runtime.remove_keeping_volumes(second.instance).await.expect("remove");
    remove_completely(runtime, first.instance).await;
    assert_blocked(runtime, reader(), &at.display().to_string()).await;
}

/// A named volume that was used is mounted while it exists, and is never created again.
pub async fn used_volumes(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let at = dir.join("used");
    let name = format!("used-{}", tail(make(&["true"]).instance));
    let first_use = |script: &str| with(make, script, vec![volume(VolumeKind::Volume, &name, &at, Permission::ReadWrite)]);
    let later_use = || {
        let mut workload = first_use(&format!("cat {}/page", at.display()));
        workload.data.used.insert(at.display().to_string());
        workload
    };
    let writer = first_use(&format!("echo kept > {}/page", at.display()));
    printed_by(runtime, &writer).await;
    assert_eq!(printed_by(runtime, &later_use()).await, ["kept"]);
    let stored = writer.stored_volume(ring_types::Name::new(&name).expect("a name"));
    runtime.delete_volume(&stored).await.expect("delete");
    assert_blocked(runtime, later_use(), &name).await;
}

/// Asserts that a workload does not start without the data of `subject`. The second attempt shows that the first created nothing.
async fn assert_blocked(runtime: &dyn Runtime, mut workload: Workload, subject: &str) {
    "node-7".clone_into(&mut workload.data.node);
    let command = format!("`ring start {}/{} --empty`", workload.spec.namespace, workload.spec.name);
    for _ in 0..2 {
        let refused = runtime.prepare(&workload).await.expect_err("missing data must block the start");
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::FileSystem), "{refused}");
        assert_eq!(refused.obstacle, ring_types::Obstacle::DataMissing, "{refused}");
        assert!([subject, "node-7", &command].iter().all(|part| refused.message.contains(part)), "{refused}");
    }
    remove_completely(runtime, workload.instance).await;
}

/// Every user of an instance can read configs and secrets, and none can write them.
pub async fn files(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let (config, secret) = (dir.join("etc/app/app.conf"), dir.join("etc/app/key"));
    let script = format!(
        "cat {c} {s}; (echo x > {c}) 2>/dev/null && echo written; (echo x > {s}) 2>/dev/null && echo written; true",
        c = config.display(),
        s = secret.display()
    );
    for user in [None, Some(65534)] {
        let mut workload = with_files(make, &script, &config, &secret);
        Arc::make_mut(&mut workload.spec).config.user.id = user;
        assert_eq!(printed_by(runtime, &workload).await, ["port = 1", "hunter-2"], "as {user:?}");
    }
}

/// A config with an execute bit runs, and each file has its own mode.
pub async fn file_modes(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let (script, secret) = (dir.join("modes/run.sh"), dir.join("modes/key"));
    let mut workload = with_files(make, &format!("{} && ls -l {}", script.display(), secret.display()), &script, &secret);
    workload.files[0].content = "#!/bin/sh\necho ran\n".into();
    let mounts = &mut Arc::make_mut(&mut workload.spec).volumes;
    (mounts[0].mode, mounts[1].mode) = (Some(0o755), Some(0o400));
    let output = printed_by(runtime, &workload).await;
    assert!(output[0] == "ran" && output[1].starts_with("-r--------"), "{output:?}");
}

/// A workload with a config and a secret.
pub fn with_files(make: Make<'_>, script: &str, config: &Path, secret: &Path) -> Workload {
    let volumes = vec![
        volume(VolumeKind::Config, "app", config, Permission::ReadOnly),
        volume(VolumeKind::Secret, "key", secret, Permission::ReadOnly),
    ];
    let mut workload = with(make, script, volumes);
    let file = |at: &Path, content: &'static str, secret| MountedFile {
        destination: at.display().to_string(),
        content: content.into(),
        secret,
    };
    workload.files = vec![file(config, "port = 1\n", false), file(secret, "hunter-2\n", true)];
    workload
}

/// A mount without content fails as a configuration error before anything is created.
pub async fn missing_file_content(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let volumes = vec![volume(VolumeKind::Secret, "key", &dir.join("missing-key"), Permission::ReadOnly)];
    let workload = with(make, "true", volumes);
    let refused = runtime.prepare(&workload).await.expect_err("a missing secret must not be mounted");
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::Config), "{refused}");
    assert!(refused.message.contains("secret 'key'"), "{refused}");
    remove_completely(runtime, workload.instance).await;
}

/// A command in an instance sees the mounts of the instance.
pub async fn commands_see_the_mounts(runtime: &dyn Runtime, make: Make<'_>, dir: &Path) {
    let (config, secret) = (dir.join("exec/app.conf"), dir.join("exec/key"));
    let script = "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done";
    let workload = with_files(make, script, &config, &secret);
    launch(runtime, &workload).await;
    printed(runtime, workload.instance, "ready").await;
    let (out, err, code) = run(runtime, workload.instance, &["cat", &secret.display().to_string()]).await;
    assert_eq!((out.as_str(), err.as_str(), code), ("hunter-2\n", "", 0));
    finish(runtime, &workload).await;
}
