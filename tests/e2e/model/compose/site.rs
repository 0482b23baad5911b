//! Adds a registry, a backup target and the faults of hosts to the shared cluster.

use std::fs;
use std::net::TcpStream;
use std::sync::{RwLock, RwLockReadGuard};

use ring_guard::Need;
use ring_testkit::work::{IN_TIME, Runtime};
use ring_testkit::{Process, RingNode, wait};

use crate::e2e::model::world::{HOSTS, World};

/// Each host has its own server with the same images, because Docker requires no certificate on loopback addresses.
const REGISTRY: &str = "127.0.0.1:5000";

pub(super) struct Site {
    _registries: [Process; 2],
    pub(super) world: World,
    /// A host leaves only between the commands of all users. An interrupted task may run again, which would hide a repetition.
    hosts: RwLock<()>,
}

pub(super) fn image(namespace: &str) -> String {
    format!("{REGISTRY}/{namespace}:latest")
}

impl Site {
    pub(super) fn start() -> Option<Self> {
        if !ring_guard::has(&[Need::Program("docker-registry")]) {
            return None;
        }
        let world = World::start(Runtime::Docker)?;
        let [config, images, target] = ["registry.yaml", "images", "target"].map(|name| world.shared.join(name));
        let storage = format!("storage: {{filesystem: {{rootdirectory: {}}}}}", images.display());
        fs::write(&config, format!("version: 0.1\nlog: {{level: error}}\n{storage}\nhttp: {{addr: \"{REGISTRY}\"}}\n")).unwrap();
        let registries = HOSTS.map(|name| {
            let host = world.net.lab.host(name);
            let server = host.spawn("registry", host.command("docker-registry", ["serve".as_ref(), config.as_os_str()])).unwrap();
            let listens = || host.inside(|| TcpStream::connect(REGISTRY).is_ok()).join().unwrap().unwrap();
            wait::until(IN_TIME, "the registry", listens).unwrap();
            server
        });
        fs::write(world.shared.join("services.py"), include_str!("services.py")).unwrap();
        fs::create_dir(&target).unwrap();
        world.net.cluster.cli().ok(["backup", "target", "create", "disk", "--path", &target.to_string_lossy()]).unwrap();
        Some(Self { _registries: registries, world, hosts: RwLock::default() })
    }

    /// Moves the tag of a project to a build.
    pub(super) fn push(&self, namespace: &str, build: u32) {
        let docker = self.world.net.lab.docker(HOSTS[0]);
        if build > 1 {
            docker.load_image(&build.to_string()).unwrap();
        }
        docker.ok(["tag", &format!("ring-test/busybox:{build}"), &image(namespace)]).unwrap();
        docker.ok(["push", &image(namespace)]).unwrap();
    }

    pub(super) fn keep_hosts(&self) -> RwLockReadGuard<'_, ()> {
        self.hosts.read().unwrap()
    }

    /// The volumes move too, which must not count as other data.
    pub(super) fn drain(&self, host: &str) {
        let (_alone, cli) = (self.hosts.write().unwrap(), self.world.net.cluster.cli().clone().deadline(6 * IN_TIME));
        let outcome = cli.run(["node", "drain", host, "--move-volumes", "--timeout", "5m"]).unwrap();
        cli.ok(["node", "uncordon", host]).unwrap();
        assert!(outcome.success(), "{outcome:?}");
    }

    /// Removes a host from the cluster, and lets it return with its data.
    pub(super) fn remove_and_return(&self, host: &str) {
        let (_alone, net) = (self.hosts.write().unwrap(), &self.world.net);
        let containers = || net.lab.docker(host).ok(["ps", "--quiet"]).unwrap();
        let (agent, former) = (net.agent(host), containers());
        agent.stop().unwrap();
        net.cluster.cli().ok(["node", "remove", host, "--abandon-data"]).unwrap();
        let members: Vec<_> = net.cluster.controls().iter().map(RingNode::cluster_address).collect();
        agent.join_as_former_node(&members, &net.cluster.replacement_token(host).unwrap()).unwrap();
        net.cluster.wait_agents().unwrap();
        wait::until(2 * IN_TIME, "the end of the lost instances", || containers().lines().all(|id| !former.contains(id)))
            .unwrap();
    }
}
