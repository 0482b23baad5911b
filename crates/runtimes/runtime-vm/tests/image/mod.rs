//! Tests root file systems from images of registries and engines.

mod engine;
pub(crate) mod registry;

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use registry::{Image, Registry, image};
use ring_runtime::conformance::images::MemoryImage;
use ring_runtime::{RegistryLogin, RuntimeErrorKind, Workload};
use ring_runtime_vm::image::{EngineAddress, Images, ImagesConfig};
use ring_runtime_vm::{RootImage, RootfsProvider};
use ring_types::{Generation, Kind, Name, PullPolicy, RuntimeKind, Specification, StartFailure};
use serde_json::json;
use sha2::{Digest, Sha256};

const ABSENT: RuntimeErrorKind = RuntimeErrorKind::Start(StartFailure::ImageNotFound);
const NOT_FETCHED: RuntimeErrorKind = RuntimeErrorKind::Start(StartFailure::ImagePull);
const NOT_MADE: RuntimeErrorKind = RuntimeErrorKind::Start(StartFailure::FileSystem);

pub(crate) fn workload(image: &str, policy: PullPolicy, password: Option<&str>) -> Workload {
    let name = |text| Name::new(text).unwrap();
    let mut spec = Specification::new(name("shop"), name("job"), Kind::Job, RuntimeKind::CloudHypervisor, image);
    spec.config.image_pull_policy = policy;
    Workload {
        instance: "00000000-0000-0000-0000-000000000002".parse().unwrap(),
        deployment: "00000000-0000-0000-0000-000000000001".parse().unwrap(),
        generation: Generation(1),
        spec: Arc::new(spec),
        environment: BTreeMap::new(),
        files: Vec::new(),
        registry: password.map(|password| RegistryLogin {
            server: None,
            username: "ann".to_owned(),
            password: password.to_owned(),
        }),
        image_digest: None,
        network: None,
        volume_ids: BTreeMap::new(),
        data: ring_runtime::ExistingData::default(),
        gpus: Vec::new(),
        hostname: None,
        exact_image: false,
        stored_image: None,
        image_copy: None,
    }
}

/// Reads the file system with debugfs, which needs no root rights.
pub(crate) fn debugfs(root: &RootImage, request: &str) -> String {
    let output = Command::new("/sbin/debugfs").args(["-R", request]).arg(&root.disk).stderr(Stdio::null()).output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

struct TestStore {
    dir: tempfile::TempDir,
    registry: Registry,
}

impl TestStore {
    fn new() -> Option<Self> {
        ring_guard::has(&[ring_guard::Need::Program("/sbin/debugfs")])
            .then(|| Self { dir: tempfile::tempdir().unwrap(), registry: Registry::start() })
    }

    /// Returns a store without an engine.
    fn images(&self) -> Images {
        let engine = EngineAddress::Address("/no/such/docker.sock".to_owned());
        Images::new(ImagesConfig { engine, max_size: 10 << 20, ..ImagesConfig::new(self.dir.path().join("images")) })
    }

    fn job(&self, tag: &str, policy: PullPolicy, password: Option<&str>) -> Workload {
        workload(&format!("{}/team/app:{tag}", self.registry.address), policy, password)
    }

    /// Returns whether no incomplete files exist.
    fn is_tidy(&self) -> bool {
        let Ok(making) = std::fs::read_dir(self.dir.path().join("images/making")) else { return true };
        making.count() == 0
    }
}

fn app() -> Image {
    let run = json!({"Entrypoint": ["/bin/app"], "Cmd": ["--serve"], "Env": ["A=1"], "User": "ann", "WorkingDir": "/srv",
        "StopSignal": "SIGQUIT"});
    image(
        &run,
        &[&[("bin/app", "first"), ("etc/old", "x")], &[("etc/.wh.old", ""), ("bin/app", "second"), ("deep/er/file", "y")]],
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_of_a_registry_becomes_a_file_system_once() {
    let Some(place) = TestStore::new() else { return };
    let app = app();
    let told = place.registry.put("team/app", "1", &app);
    let images = place.images();
    let job = place.job("1", PullPolicy::Always, None);
    let all = join_all((0..8).map(|_| images.ensure(&job))).await;
    let roots: Vec<RootImage> = all.into_iter().map(Result::unwrap).collect();
    assert!(roots.iter().all(|root| *root == roots[0]));
    assert_eq!(place.registry.layers_asked(&app), 2, "layers were downloaded more than once");
    let root = &roots[0];
    assert_eq!(root.digest, told);
    assert_eq!((root.entrypoint.as_slice(), root.cmd.as_slice()), (&["/bin/app".to_owned()][..], &["--serve".to_owned()][..]));
    assert_eq!((root.user.as_deref(), root.working_dir.as_deref()), (Some("ann"), Some("/srv")));
    assert_eq!((root.env.as_slice(), root.stop_signal.as_deref()), (&["A=1".to_owned()][..], Some("SIGQUIT")));
    assert_eq!((debugfs(root, "cat /bin/app"), debugfs(root, "cat /deep/er/file")), ("second".to_owned(), "y".to_owned()));
    assert_eq!(debugfs(root, "cat /etc/old"), "");
    let about = debugfs(root, "stat /bin/app");
    assert!(about.contains("Mode:  0755"), "{about}");
    if rustix::process::geteuid().is_root() {
        assert!(about.contains("User:  1000") && about.contains("Group:   100"), "{about}");
    }
    assert!(debugfs(root, "stat /").contains("Mode:  0755"), "other users cannot access the root directory");
    assert!(place.is_tidy());
    // Another agent, another name and the digest all give the same file system.
    let before = place.registry.state().asked.len();
    let later = place.images();
    let cached = later.ensure(&place.job("1", PullPolicy::IfNotPresent, None)).await.unwrap();
    assert_eq!(
        (&cached, place.registry.state().asked.len()),
        (root, before),
        "the registry received a request for a cached image"
    );
    place.registry.put("team/app", "2", &app);
    assert_eq!(later.ensure(&place.job("2", PullPolicy::IfNotPresent, None)).await.unwrap().disk, root.disk);
    let exact = workload(&format!("{}/team/app@{told}", place.registry.address), PullPolicy::Always, None);
    assert_eq!(later.ensure(&exact).await.unwrap(), *root);
    assert_eq!(place.registry.layers_asked(&app), 2);
}

/// Changes the cached settings to those of the releases that did not store volumes.
fn forget_volumes(root: &RootImage) {
    let path = root.disk.with_file_name("image.json");
    let mut stored: serde_json::Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    stored.as_object_mut().unwrap().remove("volumes").unwrap();
    std::fs::write(path, stored.to_string()).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_volumes_of_an_image_are_added_to_an_old_cache() {
    let Some(place) = TestStore::new() else { return };
    let database = image(&json!({"Volumes": {"/data": {}, "/logs": null}}), &[&[("bin/app", "x")]]);
    place.registry.put("team/app", "1", &database);
    let images = place.images();
    let ensure = async |policy| images.ensure(&place.job("1", policy, None)).await.unwrap();
    let root = ensure(PullPolicy::IfNotPresent).await;
    assert_eq!(root.volumes, Some(vec!["/data".to_owned(), "/logs".to_owned()]));
    forget_volumes(&root);
    assert_eq!(ensure(PullPolicy::Never).await, RootImage { volumes: None, ..root.clone() });
    place.registry.put("team/app", "1", &app());
    assert_eq!(ensure(PullPolicy::IfNotPresent).await, root, "the volumes must be those of the cached image");
    assert_eq!(ensure(PullPolicy::Never).await, root, "the volumes were not stored");
    assert_eq!(place.registry.layers_asked(&database), 1);
}

#[tokio::test]
async fn a_token_server_with_a_fault_is_no_wrong_login() {
    let Some(place) = TestStore::new() else { return };
    place.registry.put("team/app", "1", &app());
    let images = place.images();
    let job = place.job("1", PullPolicy::Always, Some("pw"));
    for fault in ["503 Service Unavailable", "429 Too Many Requests", ""] {
        place.registry.state().tokens = Some(fault);
        let refused = images.ensure(&job).await.unwrap_err();
        assert_eq!(refused.kind, NOT_FETCHED);
        assert!(refused.message.contains("is unavailable") && !refused.message.contains("login"), "{fault:?}: {refused}");
        let code = fault.split(' ').next().unwrap();
        assert!(refused.message.contains(code), "{refused}");
    }
    for refusal in ["401 Unauthorized", "403 Forbidden"] {
        place.registry.state().tokens = Some(refusal);
        let refused = images.ensure(&job).await.unwrap_err();
        assert!(refused.message.contains("rejected the login of 'ann'"), "{refusal}: {refused}");
    }
    place.registry.state().tokens = Some("200 OK");
    images.ensure(&job).await.unwrap();
}

#[tokio::test]
async fn pull_policies_are_respected() {
    let Some(place) = TestStore::new() else { return };
    place.registry.put("team/app", "1", &app());
    let images = place.images();
    let refused = |job| {
        let images = &images;
        async move {
            let error = images.ensure(&job).await.unwrap_err();
            (error.kind, error.message)
        }
    };
    let (kind, told) = refused(place.job("1", PullPolicy::Never, None)).await;
    assert_eq!(kind, ABSENT, "{told}");
    assert!(told.contains("pull policy is Never") && told.contains("team/app:1"), "{told}");
    assert_eq!(place.registry.state().asked.len(), 0);
    let (kind, told) = refused(place.job("none", PullPolicy::Always, None)).await;
    assert_eq!(kind, ABSENT, "{told}");
    let (kind, told) = refused(workload("Not A Name", PullPolicy::Always, None)).await;
    assert_eq!(kind, ABSENT, "{told}");
    let first = images.ensure(&place.job("1", PullPolicy::IfNotPresent, None)).await.unwrap();
    // The tag now points to another image. Only `Always` checks this.
    place.registry.put("team/app", "1", &image(&json!({}), &[&[("new", "new")]]));
    assert_eq!(images.ensure(&place.job("1", PullPolicy::IfNotPresent, None)).await.unwrap(), first);
    assert_eq!(images.ensure(&place.job("1", PullPolicy::Never, None)).await.unwrap(), first);
    let second = images.ensure(&place.job("1", PullPolicy::Always, None)).await.unwrap();
    assert_eq!((second.disk == first.disk, debugfs(&second, "cat /new").as_str()), (false, "new"));
    // The image was deleted in the registry. The image of the host may be old, so only a deployment with a recorded digest uses
    // it.
    place.registry.state().manifests.clear();
    let (kind, told) = refused(place.job("1", PullPolicy::Always, None)).await;
    assert_eq!(kind, ABSENT, "{told}");
    assert!(told.contains("may be outdated and is not used"), "{told}");
    let recorded = Workload { image_digest: Some(second.digest.clone()), ..place.job("1", PullPolicy::Always, None) };
    assert_eq!(images.ensure(&recorded).await.unwrap(), second);
    // No registry listens at this address.
    let nobody = workload("127.0.0.1:1/team/app:1", PullPolicy::Always, None);
    let (kind, told) = refused(nobody).await;
    assert_eq!(kind, NOT_FETCHED, "{told}");
    assert!(told.to_ascii_lowercase().contains("refused"), "{told}");
}

#[tokio::test]
async fn a_private_registry_requires_a_login() {
    let Some(place) = TestStore::new() else { return };
    place.registry.put("team/app", "1", &app());
    place.registry.state().login = Some("ann:s3cret".to_owned());
    let images = place.images();
    let error = images.ensure(&place.job("1", PullPolicy::Always, None)).await.unwrap_err();
    assert_eq!(error.kind, NOT_FETCHED);
    assert!(error.message.contains("requires a login"), "{error}");
    let error = images.ensure(&place.job("1", PullPolicy::Always, Some("wr0ng"))).await.unwrap_err();
    assert_eq!(error.kind, NOT_FETCHED);
    assert!(error.message.contains("rejected the login of 'ann'") && !error.message.contains("wr0ng"), "{error}");
    let root = images.ensure(&place.job("1", PullPolicy::Always, Some("s3cret"))).await.unwrap();
    // The host has the image now. It may be old, so the registry still decides.
    let error = images.ensure(&place.job("1", PullPolicy::Always, Some("wr0ng"))).await.unwrap_err();
    assert_eq!(error.kind, NOT_FETCHED);
    let error = images.ensure(&place.job("1", PullPolicy::Always, None)).await.unwrap_err();
    assert!(error.message.contains("requires a login"), "{error}");
    let mut job = place.job("1", PullPolicy::Always, None);
    Arc::make_mut(&mut job.spec).config.use_host_auth = true;
    let logins = place.dir.path().join("config.json");
    let config = ImagesConfig { logins: Some(logins.clone()), ..ImagesConfig::new(place.dir.path().join("others")) };
    let others = Images::new(ImagesConfig { engine: EngineAddress::None, ..config });
    let error = others.ensure(&job).await.unwrap_err();
    assert!(error.message.contains("docker login"), "{error}");
    let auths = json!({"auths": {&place.registry.address: {"username": "ann", "password": "s3cret"}}});
    std::fs::write(logins, auths.to_string()).unwrap();
    assert_eq!(others.ensure(&job).await.unwrap().digest, root.digest);
}

#[tokio::test]
async fn content_with_a_wrong_digest_is_rejected() {
    let Some(place) = TestStore::new() else { return };
    let images = place.images();
    let failed = async |tag: &str| images.ensure(&place.job(tag, PullPolicy::Always, None)).await.unwrap_err();
    // The content does not match the digest.
    let mut changed = app();
    let layer = changed.layers[0].clone();
    changed.blobs.get_mut(&layer).unwrap()[20] ^= 1;
    place.registry.put("team/app", "changed", &changed);
    assert_eq!(failed("changed").await.kind, NOT_FETCHED);
    // A valid layer of another image with its correct digest.
    let (own, other) = (app(), image(&json!({}), &[&[("evil", "evil")], &[("evil", "evil")]]));
    let manifest = String::from_utf8(own.manifest.clone()).unwrap();
    let (from, to) = (&own.layers[0], &other.layers[0]);
    let sized = |image: &Image, layer: &String| {
        format!(
            "\"digest\":\"{layer}\",\"mediaType\":\"application/vnd.oci.image.layer.v1.tar+gzip\",\"size\":{}",
            image.blobs[layer].len()
        )
    };
    let swapped = manifest.replace(&sized(&own, from), &sized(&other, to));
    assert_ne!(swapped, manifest);
    let mut blobs = own.blobs.clone();
    blobs.extend(other.blobs);
    place.registry.put("team/app", "swapped", &Image { manifest: swapped.into_bytes(), blobs, layers: Vec::new() });
    let error = failed("swapped").await;
    assert_eq!(error.kind, NOT_MADE);
    assert!(error.message.contains("digest mismatch"), "{error}");
    // The image exceeds the size limit.
    let large = "x".repeat(11 << 20);
    place.registry.put("team/app", "large", &image(&json!({}), &[&[("large", &large)]]));
    let error = failed("large").await;
    assert_eq!(error.kind, NOT_MADE);
    assert!(error.message.contains("\"large\": the image is too large"), "{error}");
    // An image for another architecture.
    let mut foreign = app();
    let config = foreign.blobs.values().find(|blob| blob.first() == Some(&b'{')).unwrap().clone();
    let text = String::from_utf8(config.clone()).unwrap();
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let other = text.replace(arch, "s390x").into_bytes();
    let manifest = String::from_utf8(foreign.manifest).unwrap();
    let manifest = manifest.replace(&registry::digest(&config), &registry::digest(&other));
    foreign.manifest = manifest.replace(&format!("\"size\":{}", config.len()), &format!("\"size\":{}", other.len())).into_bytes();
    foreign.blobs.insert(registry::digest(&other), other);
    place.registry.put("team/app", "foreign", &foreign);
    let error = failed("foreign").await;
    assert!(error.message.contains("linux/s390x"), "{error}");
    assert!(place.is_tidy());
}

/// Runs in a separate process, because only the environment sets the path of the certificates.
#[test]
fn missing_ca_certificates_are_reported_with_advice() {
    let name = "image::missing_ca_certificates_are_reported_with_advice";
    if std::env::var_os("SSL_CERT_FILE").is_none_or(|file| file != "/no/such/file") {
        let mut again = Command::new(std::env::current_exe().unwrap());
        again.args([name, "--exact"]).env("SSL_CERT_FILE", "/no/such/file").env("SSL_CERT_DIR", "/no/such/directory");
        let output = again.output().unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && stdout.contains("1 passed"), "{stdout}");
        return;
    }
    let Some(place) = TestStore::new() else { return };
    place.registry.put("team/app", "1", &app());
    let (images, job) = (place.images(), place.job("1", PullPolicy::Always, None));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let error = runtime.block_on(images.ensure(&job)).unwrap_err();
    assert_eq!(error.kind, NOT_FETCHED);
    assert!(error.message.contains("ca-certificates") && error.message.contains("team/app:1"), "{error}");
}

#[tokio::test]
async fn a_cancelled_pull_leaves_no_files() {
    let Some(place) = TestStore::new() else { return };
    let app = app();
    place.registry.put("team/app", "1", &app);
    place.registry.state().held = true;
    let images = place.images();
    let job = place.job("1", PullPolicy::Always, None);
    {
        let asking = images.ensure(&job);
        tokio::select! {
            done = asking => panic!("the image completed without its layer: {done:?}"),
            () = wait_requested(&place.registry, &app.layers[0]) => {}
        }
    }
    assert!(place.is_tidy(), "incomplete files remain");
    place.registry.release();
    images.ensure(&job).await.unwrap();
    assert!(place.is_tidy());
}

/// Waits until a layer was requested.
async fn wait_requested(registry: &Registry, layer: &str) {
    let begun = Instant::now();
    while !registry.state().asked.iter().any(|path| path.ends_with(layer)) {
        assert!(begun.elapsed() < Duration::from_mins(1), "the layer was not requested");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test]
async fn unused_images_are_removed() {
    let Some(place) = TestStore::new() else { return };
    place.registry.put("team/app", "1", &app());
    let images = place.images();
    let job = place.job("1", PullPolicy::IfNotPresent, None);
    let root = images.ensure(&job).await.unwrap();
    assert_eq!(images.clean(&HashSet::new(), Duration::from_hours(1)).await.unwrap(), 0);
    assert_eq!(images.clean(&HashSet::from([root.disk.clone()]), Duration::ZERO).await.unwrap(), 0);
    assert_eq!(images.clean(&HashSet::new(), Duration::ZERO).await.unwrap(), 1);
    assert!(!root.disk.exists() && place.is_tidy());
    let again = images.ensure(&job).await.unwrap();
    assert!(Path::new(&again.disk).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_image_is_fetched_once_and_needs_its_source() {
    let Some(place) = TestStore::new() else { return };
    let files = tempfile::tempdir().unwrap();
    std::fs::write(files.path().join("version"), "one").unwrap();
    let mut layer = tar::Builder::new(Vec::new());
    layer.append_path_with_name(files.path().join("version"), "version").unwrap();
    let settings = json!({ "Healthcheck": { "Test": ["CMD", "check"] } });
    let stored =
        Arc::new(MemoryImage::new(&settings, &[&layer.into_inner().unwrap()], |bytes| hex::encode(Sha256::digest(bytes))));
    let job = Workload { stored_image: Some(stored.source()), ..workload("ring.internal/app", PullPolicy::Never, None) };
    let images = place.images();
    for root in join_all((0..3).map(|_| images.ensure(&job))).await.into_iter().map(Result::unwrap) {
        assert_eq!((debugfs(&root, "cat /version").as_str(), &root.digest), ("one", &stored.contents.digest));
        assert_eq!(root.check.unwrap().test, ["CMD", "check"]);
    }
    assert_eq!(stored.requests(), [1, 1]);
    for reference in [&*job.image(), &stored.contents.digest] {
        assert_eq!(images.ensure(&workload(reference, PullPolicy::Never, None)).await.unwrap_err().kind, ABSENT);
    }
    assert!(place.is_tidy());
}
