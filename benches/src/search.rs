//! Compares `ring logs --grep` with `docker service logs | grep`, for the same output on the same three engines.
//!
//! ring searches twice: while the containers run, and in the archive after their removal. Swarm has no output of removed services.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ring_testkit::command::{command, run_within};
use ring_testkit::lab::IMAGE;
use ring_testkit::work::{Runtime, worker};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::json;

use crate::out;
use crate::stats::{Times, ms};
use crate::table::Table;

const HOSTS: [&str; 3] = ["a1", "a2", "a3"];
/// With the JSON of the engine around each line, this output still fits into the three files of 10 MiB of a container.
const MAX_INSTANCE_BYTES: usize = 17_000_000;
/// The last line of each instance, and the only one that matches.
const NEEDLE: &str = "request=needle";
const SCRIPT: &str = "cat /lines; trap 'exit 0' TERM; sleep 100000 & wait";
const DEADLINE: Duration = Duration::from_mins(5);
/// No further round of a search starts after this time, because one search can take a minute.
const ROUNDS_TIME: Duration = Duration::from_secs(15);

/// The result of the rounds of one search.
struct Search {
    times: Times,
    /// The lowest number of matching lines.
    found: usize,
}

/// Returns the medians of at most `rounds` searches, or `None` if the lab cannot run.
pub fn measure(megabytes: usize, rounds: usize) -> Result<Option<Table>> {
    let Some(lab) = Lab::builder("search-figures").hosts(["c1"]).docker_hosts(HOSTS).start_or_skip() else { return Ok(None) };
    let bytes = megabytes * 1_000_000;
    let instances = bytes.div_ceil(MAX_INSTANCE_BYTES).max(1).next_multiple_of(HOSTS.len());
    let file = lab.dir().join("lines");
    write_lines(&file, bytes / instances)?;
    let [live, archived] = in_ring(&lab, &file, instances, rounds)?;
    let [engines, swarm] = in_swarm(&lab, &file, instances, rounds)?;
    let title = format!("search in {megabytes} MB of {instances} instances");
    let mut table = Table::new(&[&title, "time", "faster than docker logs", "found lines", "rounds"]);
    let names = ["ring, running containers", "ring, archive", "docker logs and grep", "docker service logs and grep"];
    for (name, search) in names.into_iter().zip([&live, &archived, &engines, &swarm]) {
        let time = search.times.median();
        let advantage = engines.times.median().div_duration_f64(time);
        // The time of a search that misses lines says nothing about its speed.
        let is_complete = search.found == instances && engines.found == instances;
        if is_complete && let Some(subject) = name.strip_prefix("ring, ") {
            table.compare(subject, "docker logs and grep", advantage);
        }
        table.row([
            name.to_owned(),
            ms(time),
            if is_complete { format!("{advantage:.1} times") } else { "incomplete search".to_owned() },
            format!("{} of {instances}", search.found),
            search.times.count().to_string(),
        ]);
    }
    Ok(Some(table))
}

/// Writes an access log with lines of about 200 bytes. Its ids differ, so that it does not compress better than a real one.
fn write_lines(path: &Path, bytes: usize) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    let (mut written, mut random) = (0, 1_u64);
    while written < bytes {
        // The linear congruential generator of MMIX (Knuth).
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let (order, user, micros) = (random >> 44, (random >> 24) % 100_000, (random >> 12) % 90_000);
        let line = format!(
            "level=info request={random:016x} method=GET path=/api/v1/orders/{order}/items status=200 user={user} \
             duration={micros}us agent=Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/128.0 cache=miss\n"
        );
        file.write_all(line.as_bytes())?;
        written += line.len();
    }
    writeln!(file, "{NEEDLE}")?;
    Ok(file.flush()?)
}

fn in_ring(lab: &Lab, file: &Path, instances: usize, rounds: usize) -> Result<[Search; 2]> {
    let cluster = Cluster::in_lab(lab, &["c1"], &HOSTS)?;
    let mut writer = worker("writer", Runtime::Docker, SCRIPT);
    writer["replicas"] = instances.into();
    writer["placement"] = json!({ "max_per_node": instances / HOSTS.len() });
    writer["volumes"] = json!([{ "type": "bind", "source": file, "destination": "/lines", "permission": "ro" }]);
    cluster.apply_one(writer)?;
    wait_written(lab, "label=ring_instance", instances).with_context(|| cluster.log_tails())?;
    let search = || cluster.cli().command(["logs", "test/writer", "--all", "--grep", NEEDLE]);
    let live = repeat("ring, running containers", rounds, search)?;
    cluster.cli().ok(["deployment", "delete", "test/writer"])?;
    let is_deleted = || cluster.get_any("/deployments").is_ok_and(|all| all[0].is_null());
    wait::until(DEADLINE, "the removal of all instances", is_deleted)?;
    Ok([live, repeat("ring, archive", rounds, search)?])
}

/// `docker service logs` can stall. So the first result reads the same containers directly, which Swarm cannot do faster.
fn in_swarm(lab: &Lab, file: &Path, instances: usize, rounds: usize) -> Result<[Search; 2]> {
    let (manager, address) = (lab.docker(HOSTS[0]), lab.host(HOSTS[0]).ip().to_string());
    manager.ok(["swarm", "init", "--advertise-addr", &address])?;
    let token = manager.ok(["swarm", "join-token", "--quiet", "worker"])?;
    // For an image name, Swarm would send requests to a registry. So all engines need the image with the same id.
    let image_id = manager.ok(["image", "inspect", "--format", "{{.Id}}", IMAGE])?;
    let archive = lab.dir().join("image.tar").display().to_string();
    manager.ok(["save", "--output", &archive, IMAGE])?;
    for host in &HOSTS[1..] {
        let (docker, own) = (lab.docker(host), lab.host(host).ip().to_string());
        docker.ok(["load", "--input", &archive])?;
        docker.ok(["swarm", "join", "--advertise-addr", &own, "--token", &token, &address])?;
    }
    let flags = format!(
        "service create --detach --no-resolve-image --name=writer --replicas={instances} --replicas-max-per-node={} \
         --log-opt=max-size=10m --log-opt=max-file=3",
        instances / HOSTS.len()
    );
    let mount = format!("--mount=type=bind,source={},target=/lines,readonly", file.display());
    manager.ok(flags.split(' ').chain([mount.as_str(), &image_id, "sh", "-c", SCRIPT]))?;
    wait_written(lab, "label=com.docker.swarm.service.name=writer", instances)?;
    let engines = repeat("docker logs", rounds, || {
        let script = "for host; do for id in $(DOCKER_HOST=$host docker ps --quiet); do \
                      DOCKER_HOST=$host docker logs $id | grep \"$0\"; done & done; wait";
        let mut shell = command("sh", ["-c", script, NEEDLE]);
        for docker in HOSTS.map(|host| lab.docker(host).command(["version"])) {
            shell.args(docker.get_envs().find(|(name, _)| *name == "DOCKER_HOST").and_then(|(_, value)| value));
        }
        shell
    })?;
    let docker = manager.command(["version"]);
    let swarm = repeat("Swarm", rounds, || {
        // `--raw` is the fastest form, because the client looks up no names. `timeout` ends a stream that Swarm leaves open.
        let mut shell = command("sh", ["-c", &format!("timeout 90 docker service logs --raw writer | grep {NEEDLE}")]);
        shell.envs(docker.get_envs().filter_map(|(name, value)| Some((name, value?))));
        shell
    })?;
    Ok([engines, swarm])
}

/// Waits until the engines have stored the last line of each container.
fn wait_written(lab: &Lab, filter: &str, instances: usize) -> Result<()> {
    out::progress(&format!("writing the output of {instances} instances"));
    for host in HOSTS {
        let docker = lab.docker(host);
        let containers = wait::eventually(DEADLINE, "all containers", || {
            let ids = docker.ok(["ps", "--quiet", "--filter", filter])?;
            Ok((ids.lines().count() == instances / HOSTS.len()).then_some(ids))
        })?;
        for id in containers.lines() {
            wait::until(DEADLINE, "the last line", || docker.ok(["logs", "--tail", "1", id]).is_ok_and(|line| line == NEEDLE))?;
        }
    }
    Ok(())
}

/// An incomplete search is a result too, so the table shows the found lines.
fn repeat(name: &str, rounds: usize, search: impl Fn() -> Command) -> Result<Search> {
    let (begun, mut times, mut found) = (Instant::now(), Vec::new(), usize::MAX);
    while times.is_empty() || (times.len() < rounds && begun.elapsed() < ROUNDS_TIME) {
        let start = Instant::now();
        let outcome = run_within(search(), DEADLINE)?;
        let (time, lines) = (start.elapsed(), outcome.stdout.matches(NEEDLE).count());
        out::progress(&format!("{name}: {lines} lines in {} {}", ms(time), outcome.stderr.trim()));
        times.push(time);
        found = found.min(lines);
    }
    Ok(Search { times: Times::new(times), found })
}
