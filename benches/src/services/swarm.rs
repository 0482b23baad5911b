//! Runs the service in an overlay network of Docker Swarm, behind HAProxy.

use std::path::Path;

use anyhow::Result;
use ring_testkit::lab::IMAGE;
use ring_testkit::place::Place;
use ring_testkit::traffic::Target;
use ring_testkit::{Docker, Host, Lab, Process, wait};

use super::{CHECK, CHECK_INTERVAL, DEADLINE, OLD, Options, READY_AFTER_MS, SWARM_HOST, System, Version, mounts};

const OVERLAY: &str = "figures-overlay";
const TASKS: &str = "label=com.docker.swarm.service.name=web";

pub(super) struct Swarm<'a> {
    docker: &'a Docker,
    program: &'a Path,
    /// Id of the image. For an image name, Swarm would send requests to a registry.
    image_id: String,
    /// The network of the proxy and of the clients.
    place: Place,
    _proxy: Process,
}

/// Starts HAProxy for the containers with `name` in a network of Docker. Returns the place of its port.
pub(super) fn start_proxy(
    host: &Host,
    docker: &Docker,
    (network, name): (&str, &str),
    servers: usize,
) -> Result<(Place, Process)> {
    // This container only lends its network, which has the name server and a route to the others.
    let holder = docker.ok(["run", "--detach", "--network", network, IMAGE, "sleep", "100000"])?;
    let pid = docker.ok(["inspect", "--format", "{{.State.Pid}}", &holder])?;
    let place = Place::Network(format!("/proc/{pid}/ns/net").into());
    let config = host.dir().join("haproxy.conf");
    std::fs::write(&config, include_str!("haproxy.conf").replace("@SERVERS@", &servers.to_string()).replace("@NAME@", name))?;
    let mut haproxy = place.command("haproxy");
    haproxy.args(["-db", "-f"]).arg(config);
    Ok((place, host.spawn("haproxy", haproxy)?))
}

impl<'a> Swarm<'a> {
    pub(super) fn start(lab: &'a Lab, program: &'a Path, options: &Options) -> Result<Self> {
        let (host, docker) = (lab.host(SWARM_HOST), lab.docker(SWARM_HOST));
        docker.ok(["swarm", "init", "--advertise-addr", &host.ip().to_string()])?;
        docker.ok(["network", "create", "--driver", "overlay", "--attachable", OVERLAY])?;
        let image_id = docker.ok(["image", "inspect", "--format", "{{.Id}}", IMAGE])?;
        let (place, proxy) = start_proxy(host, docker, (OVERLAY, "tasks.web"), 2 * options.replicas)?;
        Ok(Self { docker, program, image_id, place, _proxy: proxy })
    }

    /// Waits for the end of the update, and returns its state.
    pub(super) fn wait_update(&self) -> Result<String> {
        wait::eventually(DEADLINE, "the end of the update", || {
            let state = self.docker.ok(["service", "inspect", "--format", "{{.UpdateStatus.State}}", "web"])?;
            Ok((state.ends_with("completed") || state.ends_with("paused")).then_some(state))
        })
    }

    fn wait_tasks(&self, flag: &str, count: usize) -> Result<()> {
        let tasks = || self.docker.ok(["ps", "--quiet", "--filter", TASKS, flag]);
        wait::eventually(DEADLINE, &format!("{count} tasks"), || Ok((tasks()?.lines().count() == count).then_some(())))
    }
}

impl System for Swarm<'_> {
    fn name(&self) -> &'static str {
        "Swarm with HAProxy"
    }

    fn docker(&self) -> &Docker {
        self.docker
    }

    fn target(&self) -> Target {
        Target { place: self.place.clone(), host: "web.example.test".to_owned() }
    }

    fn create(&self, options: &Options) -> Result<()> {
        let flags = format!(
            "service create --detach --no-resolve-image --name=web --network={OVERLAY} --endpoint-mode=dnsrr --replicas={} \
             --update-parallelism={} --update-order=start-first --update-failure-action=rollback \
             --health-interval={CHECK_INTERVAL} --health-timeout=30s --health-start-period=1m \
             --env=VERSION={} --env=FAILING_PERCENT=0 --env=READY_AFTER_MS={READY_AFTER_MS}",
            options.replicas, options.parallelism, OLD.name
        );
        let mut line: Vec<_> = flags.split(' ').map(str::to_owned).collect();
        line.push(format!("--health-cmd={CHECK}"));
        line.extend(mounts(self.program).map(|path| format!("--mount=type=bind,source={0},target={0},readonly", path.display())));
        line.extend([self.image_id.clone(), self.program.display().to_string(), "--serve".to_owned()]);
        self.docker.ok(line)?;
        self.wait_tasks("--filter=health=healthy", options.replicas)
    }

    fn update(&self, _: &Options, version: Version) -> Result<()> {
        let name = format!("--env-add=VERSION={}", version.name);
        let failures = format!("--env-add=FAILING_PERCENT={}", version.failing_percent);
        self.docker.ok(["service", "update", "--detach", "--no-resolve-image", &name, &failures, "web"]).map(drop)
    }

    fn remove(&self) -> Result<()> {
        self.docker.ok(["service", "rm", "web"])?;
        self.wait_tasks("--all", 0)
    }
}
