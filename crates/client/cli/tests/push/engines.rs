//! Builds and pushes with real Docker and Podman.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use ring_cli::push::{Build, BuildSecret, Engine, Error, LocalImage, Progress, Pushed, SecretSource, Selection, push_archive};
use ring_testkit::Lab;
use ring_testkit::command::{command, run};
use ring_testkit::lab::has_programs;

use crate::push::control_node::{Cluster, noise};

const BASE: &str = "FROM scratch AS base\nADD root.tar /\n";

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Docker,
    Podman,
}

struct Workstation {
    dir: PathBuf,
    engine: Engine,
    cluster: Cluster,
}

/// Runs the test in the network of the engine. The program of the engine is a script that records its arguments.
fn with_engine(name: &str, kind: Kind, test: impl AsyncFnOnce(&Workstation) + Send + 'static) {
    let builder = match kind {
        Kind::Docker => Lab::builder(name).docker_hosts(["w"]),
        Kind::Podman if has_programs(&["podman"]) => Lab::builder(name).hosts(["w"]),
        Kind::Podman => return,
    };
    let Some(lab) = builder.start_or_skip() else { return };
    let dir = lab.dir().to_owned();
    let program = match kind {
        Kind::Docker => {
            let (docker, path) = (lab.docker("w"), ring_testkit::lab::docker_path());
            format!("PATH='{path}' DOCKER_HOST={} DOCKER_CONFIG={} docker", docker.url(), docker.client_config().display())
        }
        Kind::Podman => "BUILDAH_ISOLATION=chroot podman --root $dir/root --runroot $dir/run --tmpdir $dir/tmp \
                         --storage-driver vfs --cgroup-manager cgroupfs --events-backend none"
            .to_owned(),
    };
    let script = format!("#!/bin/sh\ndir={}\necho \"$*\" >>$dir/calls\nexec env {program} \"$@\"\n", dir.display());
    fs::write(dir.join("engine"), script).unwrap();
    fs::set_permissions(dir.join("engine"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::create_dir(dir.join("my app")).unwrap();
    let root = run(command(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scripts/test-image"), ["--tarball"])).unwrap();
    fs::copy(root.ok().unwrap(), dir.join("my app/root.tar")).unwrap();
    let thread = lab.host("w").inside(move || {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let engine = Engine::with_program(dir.join("engine")).await.unwrap();
            test(&Workstation { dir, engine, cluster: Cluster::start().await }).await;
        });
    });
    thread.join().unwrap().unwrap();
}

impl Workstation {
    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.dir.join("my app").join(name), contents).unwrap();
    }

    fn options(&self, steps: &str) -> Build {
        let context = self.dir.join("my app").display().to_string();
        Build { context, dockerfile_inline: Some(format!("{BASE}{steps}")), tags: vec!["web:1".into()], ..Build::default() }
    }

    async fn build(&self, build: &Build) -> Result<LocalImage, Error> {
        self.engine.build(build, self.cluster.target().reporter).await
    }

    async fn deploy(&self, build: &Build) -> Pushed {
        self.engine.push(&self.build(build).await.unwrap(), self.cluster.target()).await.unwrap()
    }

    fn config(&self, pushed: &Pushed) -> String {
        String::from_utf8(self.cluster.node(0).blobs[&pushed.digest].clone()).unwrap()
    }

    fn run(&self, line: &str) -> String {
        run(command(self.dir.join("engine").to_str().unwrap(), line.split(' '))).unwrap().ok().unwrap()
    }

    fn take_calls(&self) -> String {
        let calls = fs::read_to_string(self.dir.join("calls")).unwrap();
        fs::remove_file(self.dir.join("calls")).unwrap();
        calls
    }
}

async fn builds_and_pushes(station: &Workstation) {
    let steps = "ARG WORD\nENV WORD=$WORD\nRUN grep db /etc/hosts\nCOPY code /\nHEALTHCHECK CMD true\nFROM base\nRUN false\n";
    station.write("other", format!("{BASE}{steps}"));
    station.write("code", "1");
    let build = Build {
        dockerfile: Some("other".into()),
        dockerfile_inline: None,
        args: [("WORD".into(), "a $b; hidden".into())].into(),
        target: Some("base".into()),
        labels: [("team".into(), "a,b".into())].into(),
        platform: Some(station.engine.platform().into()),
        network: Some("host".into()),
        extra_hosts: vec!["db=127.0.0.2".into()],
        shm_size: Some(1 << 20),
        ..station.options("")
    };
    let first = station.deploy(&build).await;
    let config = station.config(&first);
    assert!(["WORD=a $b; hidden", "Healthcheck", r#""team":"a,b""#].iter().all(|text| config.contains(text)), "{config}");
    assert!(!station.take_calls().contains("hidden"));
    assert!(
        station.cluster.take_progress().iter().any(|one| matches!(one, Progress::BuildOutput(line) if line.contains("COPY")))
    );

    assert_eq!(station.deploy(&build).await.digest, first.digest);
    assert!(!station.take_calls().contains("save "));
    station.write("code", "22");
    assert_eq!(station.deploy(&build).await.sent_layers, 1);
    let built = station.engine.find("web:1").await.unwrap().unwrap();
    // The containerd store does not record the origin, and the lab has no Docker Hub to ask.
    match station.engine.origin("web:1", &built, None).await {
        ring_cli::push::Origin::Unknown(_) => assert!(station.run("info").contains("io.containerd.snapshotter")),
        origin => assert_eq!(origin, ring_cli::push::Origin::Host),
    }
    assert!(station.engine.find("web:2").await.unwrap().is_none());
    station.run("volume create shop_db");
    assert_eq!(station.engine.volumes().await.unwrap(), ["shop_db"]);

    let (red, mut blue) = (station.options("COPY . /app\nENV COLOUR=red"), station.options("ENV COLOUR=blue"));
    // Only its tag finds a build in the containerd store, so the push fails if another build has moved it.
    if station.run("info").contains("io.containerd.snapshotter") {
        blue.tags = vec!["web:blue".into()];
    }
    let pushed = tokio::join!(station.deploy(&red), station.deploy(&blue));
    assert!(station.config(&pushed.0).contains("=red") && station.config(&pushed.1).contains("=blue"));
    assert_eq!(station.deploy(&red).await.digest, pushed.0.digest);
    let error = station.build(&station.options("RUN echo cause $((6 * 7)) >&2; false")).await.unwrap_err();
    assert!(matches!(&error, Error::Build { output } if output.contains("cause 42") && !output.contains('\x1b')), "{error}");
}

#[test]
fn docker_builds_and_pushes() {
    with_engine("image-docker", Kind::Docker, builds_and_pushes);
}

#[test]
fn podman_builds_and_pushes() {
    with_engine("image-podman", Kind::Podman, builds_and_pushes);
}

#[test]
fn podman_mounts_secrets_and_writes_a_readable_oci_archive() {
    with_engine("image-secrets", Kind::Podman, async |station: &Workstation| {
        let steps =
            "COPY --from=more key /\nRUN --mount=type=secret,id=a --mount=type=secret,id=b cmp /run/secrets/a /run/secrets/b";
        let mut build = Build { pull: true, no_cache: true, ..station.options(steps) };
        station.write("key", "hidden");
        build.additional_contexts.insert("more".into(), build.context.clone());
        let sources = [("a", SecretSource::Value("hidden".into())), ("b", SecretSource::File(station.dir.join("my app/key")))];
        build.secrets = sources.map(|(id, source)| BuildSecret { id: id.into(), source }).into();
        station.build(&build).await.unwrap();
        assert!(!station.take_calls().contains("hidden"));
        let file = station.dir.join("web.tar");
        station.run(&format!("save --format=oci-archive --output={} web:1", file.display()));
        assert_eq!(push_archive(&file, &Selection::default(), station.cluster.target()).await.unwrap().sent_layers, 3);
    });
}

#[test]
fn docker_exports_only_the_new_layer_of_a_large_image() {
    with_engine("image-large", Kind::Docker, async |station: &Workstation| {
        let build = station.options("RUN dd if=/dev/zero of=/large bs=1M count=64\nCOPY code /");
        station.write("code", "1");
        let first = station.deploy(&build).await;
        let _ = (station.take_calls(), station.cluster.take_progress());
        station.write("code", noise(1000));
        let second = station.deploy(&build).await;
        assert_eq!((first.sent_layers, second.sent_layers), (3, 1));
        if !station.run("info").contains("io.containerd.snapshotter") {
            assert!(!station.take_calls().contains("save "));
            assert!(!station.cluster.take_progress().iter().any(|one| matches!(one, Progress::Reading { bytes: 20_000.. })));
        }

        // Docker has recorded this layer as pushed, so only the complete export has it.
        let lost = station.cluster.node(0).layers(&second.digest).pop().unwrap();
        station.cluster.node(0).blobs.remove(&lost);
        assert_eq!(station.deploy(&build).await.sent_layers, 1);
        let images = station.run("images --digests");
        assert!(images.contains("web") && !images.contains("127.0.0.1"), "{images}");
    });
}

#[test]
fn a_build_whose_snapshot_has_vanished_is_repeated() {
    with_engine("image-repeat", Kind::Docker, async |station: &Workstation| {
        let (script, fault) = (station.dir.join("engine"), station.dir.join("fault"));
        let once =
            "case \" $* \" in *' build '*) rm $dir/fault && echo failed to prepare extraction snapshot >&2 && exit 1 ;; esac";
        fs::write(&script, fs::read_to_string(&script).unwrap().replace("exec env", &format!("{once}\nexec env"))).unwrap();
        fs::write(&fault, "").unwrap();
        station.write("code", "1");
        assert_eq!(station.deploy(&station.options("COPY code /")).await.sent_layers, 2);
        assert!(!fault.exists());
    });
}

#[tokio::test]
async fn a_missing_program_is_named() {
    let error = Engine::with_program("absent-engine").await.unwrap_err();
    assert_eq!(error.to_string(), "no container engine answers: absent-engine is not installed");
}
