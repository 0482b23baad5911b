//! Tests of image pulls from a real registry that requires a login.

use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::common::{Daemon, IMAGE, workload};
use ring_guard::Need;
use ring_runtime::{RegistryLogin, Runtime, RuntimeErrorKind, Workload};
use ring_types::{PullPolicy, StartFailure};
use rustix::process::{Pid, Signal, kill_process};

/// Address of the registry in the network namespace of the daemon. Loopback addresses need no certificate.
const SERVER: &str = "127.0.0.1:5000";

/// Its base64 form contains characters that are not URL-safe.
const PASSWORD: &str = "p?>~~>?s w:rd";

struct Registry {
    child: Child,
    dir: tempfile::TempDir,
    digest: String,
}

impl Registry {
    /// Starts a registry. Prints the reason and returns None when the programs are missing.
    fn start(daemon: &Daemon) -> Option<Self> {
        if !ring_guard::has(&[Need::Program("docker-registry"), Need::Program("htpasswd")]) {
            return None;
        }
        let pid = daemon.pid()?;
        let dir = tempfile::tempdir().unwrap();
        let users = Command::new("htpasswd").args(["-nbB", "ann", PASSWORD]).output().unwrap();
        std::fs::write(dir.path().join("users"), users.stdout).unwrap();
        let config = format!(
            "version: 0.1\nlog: {{level: error}}\nstorage: {{filesystem: {{rootdirectory: {d}/images}}}}\n\
             http: {{addr: \"{SERVER}\"}}\nauth: {{htpasswd: {{realm: test, path: {d}/users}}}}\n",
            d = dir.path().display()
        );
        std::fs::write(dir.path().join("config.yml"), config).unwrap();
        let child = Command::new("nsenter")
            .args(["--target", &pid, "--net", "docker-registry", "serve"])
            .arg(dir.path().join("config.yml"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut registry = Self { child, dir, digest: String::new() };
        registry.log_in(daemon);
        registry.digest = registry.push(daemon, IMAGE);
        Some(registry)
    }

    /// Logs in like a user, and retries until the registry runs.
    fn log_in(&self, daemon: &Daemon) {
        let begun = Instant::now();
        let login = ["login", "--username", "ann", "--password", PASSWORD, SERVER];
        while !self.client(daemon, &login).status.success() {
            assert!(begun.elapsed() < Duration::from_secs(30), "the registry did not start");
        }
    }

    /// Pushes a local image with the tag of these tests. Returns its digest.
    fn push(&self, daemon: &Daemon, image: &str) -> String {
        let local = image;
        let image = format!("{SERVER}/team/app:1");
        daemon.docker(&["tag", local, &image]);
        let pushed = self.client(daemon, &["push", &image]);
        let told = String::from_utf8(pushed.stdout).unwrap();
        daemon.docker(&["rmi", &image]);
        let digest = told.split_whitespace().find(|word| word.starts_with("sha256:"));
        digest.unwrap_or_else(|| panic!("{told}{}", String::from_utf8_lossy(&pushed.stderr))).to_owned()
    }

    fn client(&self, daemon: &Daemon, arguments: &[&str]) -> std::process::Output {
        Command::new("docker").arg("--config").arg(self.dir.path()).args(["-H", &daemon.host]).args(arguments).output().unwrap()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn job(tag: &str, policy: PullPolicy, password: Option<&str>) -> Workload {
    let mut job = workload(&["true"]);
    let spec = Arc::make_mut(&mut job.spec);
    spec.image = format!("{SERVER}/team/app:{tag}");
    spec.config.image_pull_policy = policy;
    job.registry = password.map(|password| RegistryLogin {
        server: Some(SERVER.to_owned()),
        username: "ann".to_owned(),
        password: password.to_owned(),
    });
    job
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_with_authentication() {
    let Some(daemon) = Daemon::get() else { return };
    let Some(registry) = Registry::start(&daemon) else { return };
    strangers_are_told_apart(&daemon).await;
    a_login_of_the_deployment(&daemon, &registry).await;
    a_login_of_the_host(&daemon, &registry).await;
    what_is_on_the_host_already(&daemon).await;
    a_registry_that_hangs(&daemon, &registry).await;
    a_tag_that_stands_for_another_image(&daemon, &registry).await;
}

/// Creates an image that no registry has.
fn build(daemon: &Daemon, image: &str) {
    let container = daemon.docker(&["create", IMAGE, "true"]);
    daemon.docker(&["commit", "--change", &format!("LABEL built={image}"), &container, image]);
    daemon.docker(&["rm", &container]);
}

async fn refused(daemon: &Daemon, job: &Workload) -> (RuntimeErrorKind, String) {
    let refused = daemon.runtime().prepare(job).await.expect_err("the pull must fail");
    assert!(!refused.message.contains(PASSWORD), "the message contains a password: {refused}");
    (refused.kind, refused.message)
}

async fn strangers_are_told_apart(daemon: &Daemon) {
    let pull = RuntimeErrorKind::Start(StartFailure::ImagePull);
    let (kind, told) = refused(daemon, &job("1", PullPolicy::Always, None)).await;
    assert_eq!(kind, pull, "{told}");
    assert!(told.contains("requires a login"), "{told}");
    let (kind, told) = refused(daemon, &job("1", PullPolicy::Always, Some("wrong"))).await;
    assert_eq!(kind, pull, "{told}");
    assert!(told.contains("rejected the login of 'ann'") && told.contains(SERVER), "{told}");
    let (kind, told) = refused(daemon, &job("none", PullPolicy::Always, Some(PASSWORD))).await;
    assert_eq!(kind, RuntimeErrorKind::Start(StartFailure::ImageNotFound), "{told}");
}

async fn a_login_of_the_deployment(daemon: &Daemon, registry: &Registry) {
    let runtime = daemon.runtime();
    let mut job = job("1", PullPolicy::Always, Some(PASSWORD));
    assert_eq!(runtime.prepare(&job).await.unwrap().image_digest.as_deref(), Some(registry.digest.as_str()));
    runtime.remove(job.instance).await.unwrap();
    // Without a server, the login applies to the registry of the image.
    job.registry.as_mut().unwrap().server = None;
    assert_eq!(runtime.prepare(&job).await.unwrap().image_digest.as_deref(), Some(registry.digest.as_str()));
    runtime.remove(job.instance).await.unwrap();
    daemon.docker(&["rmi", &job.spec.image]);
}

async fn a_login_of_the_host(daemon: &Daemon, registry: &Registry) {
    let mut job = job("1", PullPolicy::IfNotPresent, None);
    Arc::make_mut(&mut job.spec).config.use_host_auth = true;
    let with = |file: std::path::PathBuf| daemon.runtime_with(|config| config.logins = Some(file));
    let absent = with("/no/such/config.json".into()).prepare(&job).await.unwrap_err();
    assert_eq!(absent.kind, RuntimeErrorKind::Start(StartFailure::ImagePull));
    assert!(absent.message.contains("docker login"), "{absent}");
    let runtime = with(registry.dir.path().join("config.json"));
    assert_eq!(runtime.prepare(&job).await.unwrap().image_digest.as_deref(), Some(registry.digest.as_str()));
    runtime.remove(job.instance).await.unwrap();
}

/// The host already has the image. It is used when the policy allows that without a request to the registry. Otherwise only an
/// image that was built on the host replaces the failed pull.
async fn what_is_on_the_host_already(daemon: &Daemon) {
    let runtime = daemon.runtime();
    build(daemon, &format!("{SERVER}/team/app:built"));
    for serves in
        [job("1", PullPolicy::IfNotPresent, None), job("1", PullPolicy::Never, None), job("built", PullPolicy::Always, None)]
    {
        let prepared = runtime.prepare(&serves).await.unwrap();
        assert_eq!(prepared.from_registry, !serves.spec.image.ends_with("built"));
        runtime.remove(serves.instance).await.unwrap();
    }
    for password in [None, Some("wrong")] {
        let (kind, told) = refused(daemon, &job("1", PullPolicy::Always, password)).await;
        assert_eq!(kind, RuntimeErrorKind::Start(StartFailure::ImagePull), "{told}");
        assert!(told.contains("may be outdated and is not used"), "{told}");
    }
    let (kind, told) = refused(daemon, &job("built", PullPolicy::Always, Some("wrong"))).await;
    assert_eq!(kind, RuntimeErrorKind::Start(StartFailure::ImagePull), "{told}");
}

async fn a_registry_that_hangs(daemon: &Daemon, registry: &Registry) {
    let runtime = daemon.runtime();
    registry.signal(Signal::STOP);
    let (slow, quick) = (job("2", PullPolicy::Always, Some(PASSWORD)), workload(&["true"]));
    let begun = Instant::now();
    let others = async {
        runtime.prepare(&quick).await.unwrap();
        runtime.start(quick.instance).await.unwrap();
        let quick_ones = begun.elapsed();
        let here = job("built", PullPolicy::Always, Some(PASSWORD));
        runtime.prepare(&here).await.unwrap();
        runtime.remove(here.instance).await.unwrap();
        quick_ones
    };
    let taken = tokio::select! {
        pulled = runtime.prepare(&slow) => panic!("a hanging registry must not answer: {pulled:?}"),
        taken = others => taken,
    };
    registry.signal(Signal::CONT);
    println!("another instance started after {taken:?}; the local image was used after {:?}", begun.elapsed());
    assert!(taken < Duration::from_secs(10), "a slow pull delayed another instance by {taken:?}");
    assert!(begun.elapsed() < Duration::from_mins(1));
    ring_runtime::conformance::outcome(&runtime, quick.instance).await;
    runtime.remove(quick.instance).await.unwrap();
}

/// All instances of a deployment run the image with its digest, even when the tag has moved or the registry is unavailable.
async fn a_tag_that_stands_for_another_image(daemon: &Daemon, registry: &Registry) {
    let runtime = daemon.runtime();
    build(daemon, "ring-test/changed:1");
    let changed = registry.push(daemon, "ring-test/changed:1");
    assert_ne!(changed, registry.digest);
    let with = |digest: Option<&str>| Workload {
        image_digest: digest.map(str::to_owned),
        ..job("1", PullPolicy::Always, Some(PASSWORD))
    };
    let made = async |job: &Workload| {
        let prepared = runtime.prepare(job).await.unwrap();
        assert!(prepared.from_registry);
        assert_eq!(runtime.prepare(job).await.unwrap(), prepared, "a repeated preparation returns the same result");
        let id = job.instance.to_string();
        let image = daemon.docker(&["inspect", "--format", "{{.Image}}", &format!("shop_job_{}", &id[id.len() - 8..])]);
        let digest = prepared.image_digest.unwrap();
        assert!(daemon.docker(&["image", "inspect", "--format", "{{.RepoDigests}}", &image]).contains(&digest));
        runtime.remove(job.instance).await.unwrap();
        digest
    };
    assert_eq!(made(&with(None)).await, changed);
    assert_eq!(made(&with(Some(&registry.digest))).await, registry.digest);
    registry.signal(Signal::KILL);
    assert_eq!(made(&with(Some(&registry.digest))).await, registry.digest);
    let (kind, told) = refused(daemon, &with(None)).await;
    assert_eq!(kind, RuntimeErrorKind::Start(StartFailure::ImagePull), "{told}");
    assert!(told.contains("the registry is unavailable") && told.contains("connection refused"), "{told}");
}
