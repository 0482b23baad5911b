//! Tests the clean-up of images with real engines and a registry. `RING_IMAGE_VERSIONS=50` selects the full size.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ring_guard::Need;
use ring_testkit::cluster::Options;
use ring_testkit::lab::{Builder, IMAGE, Lab};
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, Process, command, wait};
use serde_json::{Value, json};

/// The address of the registry on each host.
const SERVER: &str = "127.0.0.1:5000";
const MIB: u64 = 1 << 20;

/// Starts the hosts `a1`, which runs instances, and `c1`, which builds images. Their registries share one directory.
fn start_lab(name: &str, configure: impl FnOnce(Builder) -> Builder) -> Option<(Vec<Process>, Lab)> {
    if !ring_guard::has(&[Need::Program("docker-registry")]) {
        return None;
    }
    let lab = configure(Lab::builder(name).docker_hosts(["a1", "c1"])).start_or_skip()?;
    let (file, dir) = (lab.dir().join("registry.yml"), lab.dir().join("registry"));
    let storage = format!("storage: {{filesystem: {{rootdirectory: {}}}}}", dir.display());
    fs::write(&file, format!("version: 0.1\nlog: {{level: error}}\n{storage}\nhttp: {{addr: \"{SERVER}\"}}\n")).unwrap();
    let serve = |name| {
        let host = lab.host(name);
        let server = host.spawn("registry", host.command("docker-registry", ["serve", file.to_str().unwrap()])).unwrap();
        let connects = || host.inside(|| std::net::TcpStream::connect(SERVER).is_ok()).join().unwrap().unwrap();
        wait::until(IN_TIME, "the registry", connects).unwrap();
        server
    };
    Some((["a1", "c1"].map(serve).into(), lab))
}

/// Pushes a new image with busybox and `size` random bytes in one layer. Returns its name.
fn push(lab: &Lab, name: &str, size: u64) -> String {
    let (root, archive, image) = (lab.dir().join("root"), lab.dir().join("root.tar"), format!("{SERVER}/{name}"));
    fs::create_dir_all(root.join("bin")).unwrap();
    let script = format!("cp \"$(command -v busybox)\" bin/sh && head -c {size} /dev/urandom >data && tar -cf ../root.tar .");
    let mut build = command::command("sh", ["-c", &script]);
    build.current_dir(&root);
    command::run(build).unwrap().ok().unwrap();
    for arguments in [&["import", archive.to_str().unwrap(), &image][..], &["push", &image], &["rmi", &image]] {
        lab.docker("c1").ok(arguments).unwrap();
    }
    image
}

fn web(runtime: &str, image: &str) -> Value {
    let mut web = worker("web", Runtime::Docker, "");
    (web["runtime"], web["image"]) = (runtime.into(), image.into());
    web["command"] = json!(["/bin/sh", "-c", "trap 'exit 0' TERM; while :; do sleep 0.2; done"]);
    web["config"] = json!({ "image_pull_policy": "Always" });
    web
}

/// The client of an engine on `a1`.
fn engine(url: &str, arguments: &[&str]) -> String {
    command::run(command::command("docker", ["-H", url].iter().chain(arguments))).unwrap().ok().unwrap()
}

/// Deploys a version, and waits until only its container is left. Returns the id of its image.
fn deploy(cluster: &Cluster, url: &str, web: Value) -> String {
    let id = cluster.apply_one(web).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    let containers = |label: &str| engine(url, &["ps", "--all", "--quiet", "--no-trunc", "--filter", &format!("label={label}")]);
    let own = containers(&format!("ring_deployment={id}"));
    wait::until(IN_TIME, "the previous version to end", || containers("ring_deployment") == own).unwrap();
    engine(url, &["inspect", "--format", "{{.Image}}", &own])
}

fn has_image(url: &str, image: &str) -> bool {
    command::run(command::command("docker", ["-H", url, "image", "inspect", image])).unwrap().code == Some(0)
}

fn free_bytes(path: &Path) -> u64 {
    let found = rustix::fs::statvfs(path).unwrap();
    found.f_bavail * found.f_frsize
}

/// Ends the measurement of [`least_free_during`] also after a panic.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn least_free_during(path: &Path, work: impl FnOnce()) -> u64 {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let sampler = scope.spawn(|| {
            let mut least = u64::MAX;
            while !done.load(Ordering::Relaxed) {
                least = least.min(free_bytes(path));
                std::thread::sleep(Duration::from_millis(10));
            }
            least
        });
        let end = SetOnDrop(&done);
        work();
        drop(end);
        sampler.join().unwrap()
    })
}

fn problem_kinds(cluster: &Cluster) -> Vec<Value> {
    let node = cluster.cli().json(["node", "inspect", "a1", "-o", "json"]).unwrap();
    node["problems"].as_array().unwrap().iter().map(|problem| problem["kind"].clone()).collect()
}

#[test]
fn many_versions_never_fill_a_small_disk_and_foreign_images_stay() {
    let Some((_registries, lab)) = start_lab("versions", |lab| lab) else { return };
    let versions: u64 = std::env::var("RING_IMAGE_VERSIONS").map_or(6, |text| text.parse().unwrap());
    let (docker, url) = (lab.docker("a1"), lab.docker("a1").url());
    docker.stop().unwrap();
    fs::remove_dir_all(lab.host("a1").dir().join("docker/data")).unwrap();
    let disk = lab.small_disk("a1", "docker/data", 100 * MIB).unwrap();
    docker.up().unwrap();
    docker.load_image("1").unwrap();
    // The least recently used image is foreign, and is in the repository of the deployment.
    let foreign = push(&lab, "web:foreign", MIB);
    docker.ok(["pull", &foreign]).unwrap();
    // An image needs about 5 MiB, so not even half of the versions fit.
    // containerd keeps each layer twice.
    let size = if docker.has_containerd_store() { MIB } else { 3 * MIB };
    let room = (versions * 2).max(28) * MIB;
    fs::write(disk.path().join("other"), vec![1; free_bytes(disk.path()).saturating_sub(room) as usize]).unwrap();
    let cluster = Cluster::in_lab_with(&lab, &["c1"], &["a1"], &Options::default()).unwrap();

    let mut images = Vec::new();
    let least = least_free_during(disk.path(), || {
        for version in 0..versions {
            if version == versions / 2 {
                cluster.agent(0).kill9().unwrap();
                cluster.agent(0).start().unwrap();
            }
            images.push(deploy(&cluster, &url, web("docker", &push(&lab, &format!("web:{version}"), size))));
        }
    });
    assert!(least > 2 * MIB, "only {least} bytes were free");
    assert!(has_image(&url, &foreign) && has_image(&url, IMAGE), "a foreign image was deleted");
    assert!(!has_image(&url, &images[0]), "the oldest version is from before the restart, and has to be deleted");
    assert!(images.iter().rev().take(2).all(|image| has_image(&url, image)), "the last two versions have to stay");
    assert_eq!(problem_kinds(&cluster), Vec::<Value>::new());

    let listed = cluster.cli().json(["nodes", "-o", "json"]).unwrap();
    let disks = listed[0]["disks"].as_array().unwrap();
    assert!(disks.iter().any(|one| one["path"] == disk.path().to_str().unwrap() && one["total_bytes"] == 100 * MIB), "{disks:?}");

    // An image that can never fit.
    let large = cluster.apply_one(web("docker", &push(&lab, "web:large", free_bytes(disk.path()) + 20 * MIB))).unwrap();
    let failed = cluster.wait_status(&large, "file_system_error").unwrap();
    let message = failed["message"].as_str().unwrap();
    assert!(message.contains("the disk of the node is full") && !message.contains("credentials"), "{message}");
}

#[test]
fn prune_deletes_only_unused_images_of_ring_on_docker() {
    let Some((_registries, lab)) = start_lab("prune-docker", |lab| lab) else { return };
    check_prune(&lab, "docker", lab.docker("a1").url());
}

#[test]
fn prune_deletes_only_unused_images_of_ring_on_podman() {
    let Some((_registries, lab)) = start_lab("prune-podman", Builder::with_podman) else { return };
    check_prune(&lab, "podman", lab.podman_url("a1").unwrap());
}

fn check_prune(lab: &Lab, runtime: &str, url: String) {
    // The free space of the test machine must not start a clean-up.
    let options = Options::default().config("[server.images]\nclean_up = false\n");
    let cluster = Cluster::in_lab_with(lab, &["c1"], &["a1"], &options).unwrap();
    let name = |tag: &str| format!("{runtime}:{tag}");
    let unrecorded = push(lab, &name("old"), 10);
    engine(&url, &["pull", &unrecorded]);
    let tagged = deploy(&cluster, &url, web(runtime, &push(lab, &name("tagged"), 10)));
    engine(&url, &["tag", &tagged, "mine:1"]);
    // The second push moves the tag, so the first image has none.
    let version = |number: u32| {
        let mut web = web(runtime, &push(lab, &name("latest"), 10));
        web["environment"] = json!({ "VERSION": number.to_string() });
        deploy(&cluster, &url, web)
    };
    let (oldest, previous, current) = (version(1), version(2), version(3));
    let present = || [&unrecorded, &tagged, &oldest, &previous, &current].map(|image| has_image(&url, image));
    let prune = |flags: &[&str]| cluster.cli().run(["node", "prune", "-o", "json"].iter().chain(flags)).unwrap();

    let planned: Value = serde_json::from_str(&prune(&["--dry-run"]).ok().unwrap()).unwrap();
    assert_eq!(planned.as_array().unwrap().len(), 1, "{runtime}: {planned}");
    assert_eq!(present(), [true; 5], "{runtime}");
    prune(&["a1"]).ok().unwrap();
    assert_eq!(present(), [true, true, false, true, true], "{runtime}");
    let asked = prune(&["--all"]);
    assert!(asked.code != Some(0) && asked.stderr.contains(&unrecorded) && asked.stderr.contains("--yes"), "{}", asked.stderr);
    assert_eq!(present(), [true, true, false, true, true], "{runtime}");
    prune(&["--all", "--yes"]).ok().unwrap();
    assert_eq!(present(), [false, true, false, false, true], "{runtime}");
    assert!(has_image(&url, IMAGE) && has_image(&url, "mine:1"), "{runtime}");
    cluster.cli().ok(["rm", "web", "-n", "test"]).unwrap();
    wait::until(IN_TIME, "the container to go", || engine(&url, &["ps", "--all", "--quiet"]).is_empty()).unwrap();
    // The last version goes only with --all.
    wait::until(IN_TIME, "the last image to go", || prune(&["--all", "--yes"]).code == Some(0) && !has_image(&url, &current))
        .unwrap();
}
