//! Tests private registries: all sources of credentials, wrong credentials, changed tags, and registries that do not respond.

mod expiry;
mod migrations;
mod releases;
mod shared_layers;

use std::path::Path;

use ring_guard::Need;
use ring_testkit::cluster::Options;
use ring_testkit::lab::{IMAGE, Lab};
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, worker};
use ring_testkit::{Cluster, Process, command, wait};
use serde_json::{Value, json};

use crate::e2e::lab_cluster;

/// The address of the registry on each host. Docker does not require a certificate on loopback addresses.
const SERVER: &str = "127.0.0.1:5000";
const PRIVATE_IMAGE: &str = "127.0.0.1:5000/team/app:1";
const PASSWORD: &str = "p?>~~>?s w:rd";

/// A registry that requires a login and has one image. Each host has its own server, and all servers have the same images.
struct Registry {
    cluster: Cluster,
    lab: Lab,
    servers: Vec<Process>,
}

impl Registry {
    fn start(name: &str) -> Option<Self> {
        Self::start_on(name, &["a1"])
    }

    fn start_on(name: &str, hosts: &[&str]) -> Option<Self> {
        if !ring_guard::has(&[Need::Program("docker-registry"), Need::Program("htpasswd")]) {
            return None;
        }
        let (lab, cluster) =
            lab_cluster::start(Lab::builder(name).docker_hosts(hosts.iter().copied()), hosts, &Options::default().short_waits())?;
        let dir = lab.dir().join("registry");
        std::fs::create_dir(&dir).unwrap();
        let users = command::run(command::command("htpasswd", ["-nbB", "ann", PASSWORD])).unwrap().ok().unwrap();
        std::fs::write(dir.join("users"), users).unwrap();
        let config = format!(
            "version: 0.1\nlog: {{level: error}}\nstorage: {{filesystem: {{rootdirectory: {d}/images}}}}\n\
             http: {{addr: \"{SERVER}\"}}\nauth: {{htpasswd: {{realm: test, path: {d}/users}}}}\n",
            d = dir.display()
        );
        std::fs::write(dir.join("config.yml"), config).unwrap();
        let mut registry = Self { servers: Vec::new(), cluster, lab };
        registry.start_servers(hosts);
        registry.push(IMAGE);
        registry.remove_local_image();
        Some(registry)
    }

    /// Starts the registry on these hosts.
    fn start_servers(&mut self, hosts: &[&str]) {
        let file = self.lab.dir().join("registry/config.yml");
        self.servers = hosts
            .iter()
            .map(|host| {
                let host = self.lab.host(host);
                host.spawn("registry", host.command("docker-registry", ["serve", file.to_str().unwrap()])).unwrap()
            })
            .collect();
        let login = ["login", "--username", "ann", "--password", PASSWORD, SERVER];
        wait::until(IN_TIME, "the registry", || self.run_docker(&login).is_ok()).unwrap();
    }

    /// Pushes an image of the first host under the tag, and returns its digest.
    fn push(&self, image: &str) -> String {
        self.lab.docker("a1").ok(["tag", image, PRIVATE_IMAGE]).unwrap();
        let told = self.run_docker(&["push", PRIVATE_IMAGE]).unwrap();
        let digest = told.split_whitespace().find(|word| word.starts_with("sha256:"));
        digest.unwrap_or_else(|| panic!("{told}")).to_owned()
    }

    /// Pushes an image that no host has, and returns its digest. The first host keeps its old image under the tag.
    fn push_new_image(&self, tag: &str) -> String {
        let docker = self.lab.docker("a1");
        let before = docker.ok(["image", "inspect", "--format", "{{.Id}}", PRIVATE_IMAGE]).unwrap();
        docker.load_image(tag).unwrap();
        let digest = self.push(&format!("ring-test/busybox:{tag}"));
        docker.ok(["tag", &before, PRIVATE_IMAGE]).unwrap();
        digest
    }

    /// Returns the image digests of all instances of a deployment on a host.
    fn running_digests(&self, host: &str, deployment: &str) -> Vec<String> {
        let docker = self.lab.docker(host);
        let filter = format!("label=ring_deployment={deployment}");
        let containers = docker.ok(["ps", "--quiet", "--no-trunc", "--filter", &filter]).unwrap();
        let digest = |container: &str| {
            let image = docker.ok(["inspect", "--format", "{{.Image}}", container]).unwrap();
            let digests = docker.ok(["image", "inspect", "--format", "{{index .RepoDigests 0}}", &image]).unwrap();
            let (_, digest) = digests.split_once('@').unwrap_or_else(|| panic!("{image} has no digest: {digests}"));
            digest.to_owned()
        };
        containers.lines().map(digest).collect()
    }

    /// Returns a separate configuration directory for the Docker client.
    fn client_dir(&self) -> String {
        self.lab.dir().join("registry/client").display().to_string()
    }

    fn run_docker(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let dir = self.client_dir();
        self.lab.docker("a1").ok(["--config", &dir].iter().chain(arguments))
    }

    /// Removes the image from the first host, so that the next job must pull it.
    fn remove_local_image(&self) {
        self.lab.docker("a1").ok(["rmi", "--force", PRIVATE_IMAGE]).unwrap();
    }

    fn apply(&self, name: &str, config: &Value) -> String {
        let mut one = job(name, Runtime::Docker, "echo pulled");
        one["image"] = PRIVATE_IMAGE.into();
        one["config"] = config.clone();
        one["restart"] = json!({ "backoff": "200ms", "max_backoff": "1s" });
        self.cluster.apply(&manifest([one])).unwrap().remove(0)
    }

    fn create_secret(&self, name: &str, value: &str) {
        self.cluster.cli().ok(["secret", "create", name, "-n", "test", "-v", value]).unwrap();
    }
}

#[test]
fn jobs_pull_from_a_private_registry() {
    let Some(mut registry) = Registry::start("registry") else { return };
    wrong_credentials_are_reported_until_they_are_corrected(&registry);
    registry.remove_local_image();
    a_private_image_is_pulled_with_a_manifest_password_or_a_secret(&registry);
    registry.remove_local_image();
    a_registry_that_does_not_answer_is_waited_for(&mut registry);
}

fn a_private_image_is_pulled_with_a_manifest_password_or_a_secret(registry: &Registry) {
    registry.create_secret("plain", &json!({ "username": "ann", "password": PASSWORD }).to_string());
    let file = std::fs::read_to_string(Path::new(&registry.client_dir()).join("config.json")).unwrap();
    registry.create_secret("docker", &file);
    let sources = [
        ("inline", json!({ "username": "ann", "password": PASSWORD })),
        ("of-server", json!({ "server": SERVER, "username": "ann", "password": PASSWORD })),
        ("plain", json!({ "image_pull_secret": "plain" })),
        ("docker", json!({ "image_pull_secret": "docker" })),
    ];
    for (name, config) in sources {
        let id = registry.apply(name, &config);
        registry.cluster.wait_status(&id, "completed").unwrap();
        let shown = registry.cluster.deployment(&id).unwrap().to_string();
        assert!(!shown.contains(PASSWORD), "{shown}");
        registry.remove_local_image();
    }
    // The password is encrypted for one name, and a run has another one.
    let mut scheduled = job("scheduled", Runtime::Docker, "echo pulled");
    scheduled["image"] = PRIVATE_IMAGE.into();
    scheduled["config"] = json!({ "username": "ann", "password": PASSWORD });
    scheduled["schedule"] = "@yearly".into();
    registry.cluster.apply_one(scheduled).unwrap();
    assert_eq!(
        registry.cluster.cli().ok(["schedule", "run", "test/scheduled", "--logs"]).unwrap().lines().last(),
        Some("pulled")
    );
}

fn wrong_credentials_are_reported_until_they_are_corrected(registry: &Registry) {
    let refused = registry.apply("refused", &json!({ "username": "ann", "password": "wrong-word" }));
    let shown = registry.cluster.wait_status(&refused, "image_pull_back_off").unwrap();
    assert!(shown["message"].as_str().unwrap().contains("check registry and credentials"), "{shown}");
    assert!(!shown.to_string().contains("wrong-word"), "{shown}");
    let right = registry.apply("refused", &json!({ "username": "ann", "password": PASSWORD }));
    assert_ne!(right, refused, "a new password must create a new deployment");
    registry.cluster.wait_status(&right, "completed").unwrap();
    registry.remove_local_image();

    registry.create_secret("broken", "hush-hush");
    let broken = registry.apply("broken", &json!({ "image_pull_secret": "broken" }));
    let shown = registry.cluster.wait_status(&broken, "config_error").unwrap();
    let message = shown["message"].as_str().unwrap();
    assert!(message.contains("secret 'broken' in namespace 'test' is not JSON") && !message.contains("hush"), "{message}");
    registry.create_secret("broken", &json!({ "username": "ann", "password": PASSWORD }).to_string());
    registry.cluster.wait_status(&broken, "completed").unwrap();
}

#[test]
fn every_host_runs_the_first_digest_of_a_tag() {
    let hosts = ["a1", "a2"];
    let Some(registry) = Registry::start_on("registry-digest", &hosts) else { return };
    let first = registry.push(IMAGE);
    // The published port allows one instance on each host.
    let apply = |replicas: u32, version: &str| {
        let mut web = worker("web", Runtime::Docker, "while :; do sleep 0.1; done");
        web["image"] = PRIVATE_IMAGE.into();
        web["config"] = json!({ "username": "ann", "password": PASSWORD });
        web["ports"] = json!([{ "published": 18_080, "target": 80 }]);
        web["environment"] = json!({ "VERSION": version });
        web["replicas"] = replicas.into();
        registry.cluster.apply(&manifest([web])).unwrap().remove(0)
    };
    let run = |id: &str, replicas: u32, digest: &str| {
        let all = |d: &Value| d["status"] == "running" && d["replicas"] == replicas;
        let shown = registry.cluster.wait_deployment(id, "all instances", all).unwrap();
        assert_eq!(shown["image_digest"], digest);
        let running: Vec<_> = hosts.iter().flat_map(|host| registry.running_digests(host, id)).collect();
        assert_eq!(running, vec![digest; replicas as usize], "the instances must use the image in the state");
    };
    let id = apply(1, "one");
    run(&id, 1, &first);
    let second = registry.push_new_image("2");
    assert_ne!(first, second);
    assert_eq!(apply(2, "one"), id, "scaling must not create a new version");
    run(&id, 2, &first);
    let next = apply(2, "two");
    assert_ne!(next, id);
    run(&next, 2, &second);
}

#[test]
fn a_rollback_runs_the_old_digest_of_a_moved_tag() {
    let Some(registry) = Registry::start("registry-rollback") else { return };
    let good = registry.push(IMAGE);
    let mut web = worker("web", Runtime::Docker, "exec sleep 100000");
    web["image"] = PRIVATE_IMAGE.into();
    web["config"] = json!({ "username": "ann", "password": PASSWORD });
    web["stop_grace"] = "100ms".into();
    let apply = |version: &str| {
        let mut web = web.clone();
        web["environment"] = json!({ "VERSION": version });
        registry.cluster.apply_one(web).unwrap()
    };
    let runs = |id: &str, digest: &str| {
        registry.cluster.wait_deployment(id, "a running instance", |d| d["replicas"] == 1).unwrap();
        assert_eq!(registry.running_digests("a1", id), [digest]);
    };
    runs(&apply("one"), &good);
    let bad = registry.push_new_image("2");
    let second = apply("two");
    runs(&second, &bad);
    registry.cluster.wait_deployment(&second, "the update", |d| d["rollout"] != "progressing").unwrap();

    let said = registry.cluster.cli().ok(["deployment", "rollback", "test/web"]).unwrap();
    let line = |start: &str| said.lines().find(|line| line.trim_start().starts_with(start)).unwrap_or_default();
    assert!(line("from").ends_with(&bad) && line("to").ends_with(&good), "{said}");
    let back = registry.cluster.cli().json(["deployment", "inspect", "test/web", "-o", "json"]).unwrap();
    runs(back["id"].as_str().unwrap(), &good);
}

fn a_registry_that_does_not_answer_is_waited_for(registry: &mut Registry) {
    let login = json!({ "username": "ann", "password": PASSWORD });
    let before = registry.apply("before", &login);
    registry.cluster.wait_status(&before, "completed").unwrap();
    let changed = registry.push_new_image("2");
    registry.servers.clear();

    let away = registry.apply("away", &login);
    let unavailable =
        |d: &Value| d["status"] == "image_pull_back_off" && d["message"].to_string().contains("registry is unavailable");
    registry.cluster.wait_deployment(&away, "the reason of the failed pull", unavailable).unwrap();
    assert_eq!(lab_cluster::starts_in_docker(&registry.lab, &away), 0, "the job must not use the old image of the host");
    registry.start_servers(&["a1"]);
    let shown = registry.cluster.wait_status(&away, "completed").unwrap();
    assert_eq!(shown["image_digest"], changed.as_str());

    registry.servers[0].pause().unwrap();
    let slow = registry.apply("slow", &login);
    let preparing = |d: &Value| d["instances"][0]["status"] == "preparing";
    registry.cluster.wait_deployment(&slow, "the image pull", preparing).unwrap();
    registry.servers[0].resume().unwrap();
    registry.cluster.wait_status(&slow, "completed").unwrap();
}
