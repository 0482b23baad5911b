//! Compares the time from a changed line to the new version with `docker compose up`. Both systems build on the host that runs it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ring_testkit::command::run_within;
use ring_testkit::lab::{IMAGE, docker_path};
use ring_testkit::place::Place;
use ring_testkit::traffic::{Target, Traffic};
use ring_testkit::workstation::compose_or_skip;
use ring_testkit::{Docker, Process};
use serde_json::{Value, json};

use super::{CHECK, DEADLINE, RING_HOST, Ring, SWARM_HOST, mounts};
use crate::out;
use crate::stats::{Times, median, ms};
use crate::table::Table;

const RATE: u32 = 200;
const PROJECT: &str = "shop";

/// The project of one system.
struct Project<'a> {
    folder: PathBuf,
    /// Returns the command that builds and deploys the project, and waits for its checks.
    up: Box<dyn Fn() -> Command + 'a>,
    target: Target,
    times: Vec<Duration>,
    requests: usize,
    failed: usize,
}

/// Returns `None` if the lab cannot run.
pub fn measure(rounds: usize) -> Result<Option<Table>> {
    let Some(compose) = compose_or_skip() else { return Ok(None) };
    let mut table = Table::new(&["one changed line", "ring", "Compose", "ratio", "failed requests: ring", "Compose"]);
    for (replicas, title) in [(1, "1 replica"), (3, "3 replicas")] {
        let Some(ring) = Ring::start("deploy-figures")? else { return Ok(None) };
        let (theirs, _proxy) = with_compose(&ring, &compose, replicas)?;
        let mut projects = [with_ring(&ring, replicas)?, theirs];
        for round in 1..=rounds {
            for project in &mut projects {
                project.change(round).with_context(|| ring.net.cluster.log_tails())?;
            }
        }
        let [ours, theirs] = &projects;
        out::progress(&format!("{title}: ring {:.2?}, Compose {:.2?}", ours.times, theirs.times));
        let ratio = median(ours.times.iter().zip(&theirs.times).map(|(ours, theirs)| ours.div_duration_f64(*theirs)));
        table.compare(title, "Compose", 1.0 / ratio);
        let times = projects.each_ref().map(|one| ms(Times::new(one.times.clone()).median()));
        let failures = projects.each_ref().map(|one| format!("{} of {}", one.failed, one.requests));
        table.row([title.to_owned()].into_iter().chain(times).chain([format!("{ratio:.2}")]).chain(failures));
    }
    Ok(Some(table))
}

fn service(program: &Path, replicas: usize) -> Value {
    let volumes: Vec<_> = mounts(program).map(|path| format!("{0}:{0}:ro", path.display())).collect();
    json!({
        "build": ".",
        "command": ["sh", "-c", format!("VERSION=$$(cat /version) exec {} --serve", program.display())],
        "environment": { "FAILING_PERCENT": "0", "READY_AFTER_MS": "200" },
        "volumes": volumes,
        "healthcheck": { "test": CHECK, "interval": "2s" },
        "restart": "always",
        "deploy": { "replicas": replicas },
    })
}

fn with_ring(ring: &Ring, replicas: usize) -> Result<Project<'_>> {
    let (host, docker) = (ring.net.lab.host(RING_HOST), ring.net.lab.docker(RING_HOST));
    let (mut web, target, folder) = (service(&ring.program, replicas), ring.route("web"), host.dir().join(PROJECT));
    web["x-ring"] = json!({ "routes": [{ "host": target.host, "port": 8080, "tls": false }] });
    let cli = ring.net.cluster.cli().clone().at(host.place()).in_dir(&folder);
    let up = move || with_engine(cli.command(["apply", "compose.yaml", "--wait"]), docker);
    Project::start(folder, &web, Box::new(up), target)
}

/// Compose cannot publish one port for several replicas, so HAProxy finds them by their name.
fn with_compose<'a>(ring: &'a Ring, compose: &'a Path, replicas: usize) -> Result<(Project<'a>, Process)> {
    let (host, docker) = (ring.net.lab.host(SWARM_HOST), ring.net.lab.docker(SWARM_HOST));
    let (folder, network) = (host.dir().join(PROJECT), format!("{PROJECT}_default"));
    let label = |name: &str, value: &str| format!("--label=com.docker.compose.{name}={value}");
    docker.ok(["network", "create", &label("project", PROJECT), &label("network", "default"), &network])?;
    let (place, proxy) = super::swarm::start_proxy(host, docker, (&network, "web"), 2 * replicas)?;
    let file = folder.join("compose.yaml");
    let up = move || {
        let mut command = Place::Here.command(compose);
        command.arg("--file").arg(&file).args(["up", "--build", "--wait"]);
        with_engine(command, docker)
    };
    let target = Target { place, host: "web.example.test".to_owned() };
    Ok((Project::start(folder, &service(&ring.program, replicas), Box::new(up), target)?, proxy))
}

fn with_engine(mut command: Command, docker: &Docker) -> Command {
    command.env("PATH", docker_path()).env("DOCKER_HOST", docker.url()).env("DOCKER_CONFIG", docker.client_config());
    command
}

impl<'a> Project<'a> {
    /// Deploys the first version, which fills the caches.
    fn start(folder: PathBuf, web: &Value, up: Box<dyn Fn() -> Command + 'a>, target: Target) -> Result<Self> {
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("Dockerfile"), format!("FROM {IMAGE}\nCOPY version /\n"))?;
        fs::write(folder.join("compose.yaml"), json!({ "services": { "web": web } }).to_string())?;
        let project = Self { folder, up, target, times: Vec::new(), requests: 0, failed: 0 };
        project.deploy(0).map(|()| project)
    }

    fn deploy(&self, version: usize) -> Result<()> {
        fs::write(self.folder.join("version"), version.to_string())?;
        run_within((self.up)(), DEADLINE)?.ok().map(drop)
    }

    fn change(&mut self, version: usize) -> Result<()> {
        let traffic = Traffic::start(&self.target, RATE);
        traffic.wait_only(&(version - 1).to_string())?;
        let start = Instant::now();
        self.deploy(version)?;
        self.times.push(start.elapsed());
        traffic.wait_only(&version.to_string())?;
        let replies = traffic.finish(start)?;
        self.requests += replies.len();
        self.failed += replies.iter().filter(|reply| reply.has_failed()).count();
        Ok(())
    }
}
