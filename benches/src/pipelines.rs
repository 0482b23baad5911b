//! Measures the output of `ring run` beside `docker run`, artifacts beside `tar` through `ssh`, and the pause between two steps.
//!
//! The cluster has one control node and two agents with Docker. The data is random, so nothing can compress it.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ring_testkit::command::{command, run_within};
use ring_testkit::lab::{DockerOptions, IMAGE, has_programs};
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, on};
use ring_testkit::{Cluster, Lab, Process, wait};
use serde_json::{Value, json};

use crate::out;
use crate::stats::median;
use crate::table::Table;

const DEADLINE: Duration = Duration::from_mins(10);
const SMALL_FILES: u64 = 10_000;
const SMALL_FILE_BYTES: u64 = 4096;
const CHAIN_STEPS: usize = 11;

struct Site {
    cluster: Cluster,
    _sshd: Process,
    dir: PathBuf,
    lab: Lab,
}

/// Returns the median times. `None` if the lab cannot run.
pub fn measure(mebibytes: u64, rounds: usize) -> Result<Option<Table>> {
    let Some(site) = Site::start()? else { return Ok(None) };
    site.shell(&format!("mkdir large small; head -c {mebibytes}M /dev/urandom >large/data"))?;
    site.shell(&format!("head -c {} /dev/urandom | split -b {SMALL_FILE_BYTES} - small/", SMALL_FILES * SMALL_FILE_BYTES))?;
    let mut table = Table::new(&["pipeline", "ring", "other tool"]);
    let mut compare = |subject: String, tool: &str, round: &dyn Fn(usize) -> Result<[f64; 2]>| -> Result<()> {
        let times = (0..rounds).map(round).collect::<Result<Vec<_>>>().with_context(|| site.cluster.log_tails())?;
        out::progress(&format!("{subject}: {times:.2?}"));
        let [own, other] = [0, 1].map(|column| median(times.iter().map(|pair| pair[column])));
        table.row([subject.clone(), format!("{own:.2} s"), format!("{other:.2} s ({tool})")]);
        table.compare(&subject, tool, other / own);
        Ok(())
    };
    compare(format!("{mebibytes} MiB of output"), "docker run", &|_| site.output(mebibytes << 20))?;
    let peaks = [site.cluster.agent(0), site.cluster.control(0)].map(|node| Ok(node.memory()?.peak / 1_000_000));
    let peaks = peaks.into_iter().collect::<Result<Vec<u64>>>()?;
    compare(format!("artifact of {mebibytes} MiB"), "tar and ssh", &|round| site.artifact("large", round))?;
    compare(format!("artifact of {SMALL_FILES} files"), "tar and ssh", &|round| site.artifact("small", round))?;
    table.row(["peak memory of agent and control node after the output".to_owned(), format!("{peaks:?} MB"), "–".to_owned()]);
    for (runtime, name) in [(Runtime::Process, "processes"), (Runtime::Docker, "containers")] {
        let pause = format!("{:.0} ms", 1000.0 * site.pause_between_steps(runtime, name)?);
        table.row([format!("from the end of a step to the start of the next, {name}"), pause, "–".to_owned()]);
    }
    Ok(Some(table))
}

impl Site {
    fn start() -> Result<Option<Self>> {
        let docker = DockerOptions { classic_store: true, ..DockerOptions::default() };
        let builder = Lab::builder("pipeline-figures").hosts(["c1"]).docker_hosts(["a1", "a2"]).docker_options(docker);
        let Some(lab) = has_programs(&["ssh", "sshd"]).then(|| builder.start_or_skip()).flatten() else { return Ok(None) };
        let (cluster, dir) = (Cluster::in_lab(&lab, &["c1"], &["a1", "a2"])?, lab.dir().join("data"));
        fs::create_dir(&dir)?;
        let sshd = start_sshd(&lab, &dir)?;
        Ok(Some(Self { cluster, _sshd: sshd, dir, lab }))
    }

    fn shell(&self, script: &str) -> Result<(f64, String)> {
        let mut shell = self.lab.host("a1").command("bash", ["-eo", "pipefail", "-c", script]);
        shell.current_dir(&self.dir);
        timed(shell)
    }

    fn output(&self, bytes: u64) -> Result<[f64; 2]> {
        let dir = self.dir.display();
        let arguments = format!("--rm -v {dir}:{dir} {IMAGE} cat {dir}/large/data | wc -c");
        let script = format!("{} run -n test {arguments}", ring_testkit::cli::binary()?.display());
        self.cluster.ring("node cordon a2")?;
        let own = timed(self.cluster.cli().clone().binary(Path::new("bash")).command(["-o", "pipefail", "-c", &script]))?;
        self.cluster.ring("node uncordon a2")?;
        let other = self.shell(&format!("docker --host {} run {arguments}", self.lab.docker("a1").url()))?;
        ensure!(own.1 == bytes.to_string() && other.1 == own.1, "{own:?} and {other:?}");
        Ok([own.0, other.0])
    }

    /// The time of ring lasts from the end of one process to the start of its dependent on the other host.
    fn artifact(&self, folder: &str, round: usize) -> Result<[f64; 2]> {
        let (dir, name) = (self.dir.display(), format!("{folder}-{round}"));
        // The number of the round keeps the store from finding the same archive again.
        let fill = format!("cp -r {dir}/{folder} {dir}/out/; echo {round} >{dir}/out/round; sync; date +%s.%N >{dir}/times");
        let mut writer = on(job(&name, Runtime::Process, &fill), "a1");
        writer["artifacts"] = json!(self.dir.join("out"));
        let check = format!("date +%s.%N >>{dir}/times; diff -r {dir}/{folder} /artifacts/{name}/{folder}");
        let ids = self.run_chain(vec![writer, on(job(&format!("{name}-reader"), Runtime::Process, &check), "a2")])?;
        let own = self.pauses()?[0];
        self.cluster.ring(&format!("deployment delete {}", ids.join(" ")))?;
        let ssh =
            format!("ssh -F none -i key -o UserKnownHostsFile=known -o StrictHostKeyChecking=no {}", self.lab.host("a2").ip());
        self.shell(&format!("mkdir copy-{name}; sync"))?;
        let other = self.shell(&format!("tar -c {folder} | {ssh} tar -x -C {dir}/copy-{name}"))?.0;
        self.shell(&format!("diff -r {folder} copy-{name}/{folder}; rm -r copy-{name}"))?;
        Ok([own, other])
    }

    fn pause_between_steps(&self, runtime: Runtime, prefix: &str) -> Result<f64> {
        fs::write(self.dir.join("times"), "")?;
        let step = |number| {
            // The `date` of BusyBox knows no fractions of a second.
            let in_image = r#"busybox adjtimex | awk '/tv_sec/ { s = $2 } /tv_usec/ { printf "%d.%06d\n", s, $2 }'"#;
            let script = if runtime == Runtime::Docker { in_image } else { "date +%s.%N" };
            let mut step = job(&format!("{prefix}-{number}"), runtime, &format!("{script} >>{}/times", self.dir.display()));
            if runtime == Runtime::Docker {
                step["volumes"] = json!([{ "type": "bind", "source": self.dir, "destination": self.dir }]);
            }
            on(step, ["a1", "a2"][number % 2])
        };
        self.run_chain((0..CHAIN_STEPS).map(step).collect())?;
        Ok(median(self.pauses()?))
    }

    /// Runs each job after the one before it, and returns their ids.
    fn run_chain(&self, mut jobs: Vec<Value>) -> Result<Vec<String>> {
        for at in 1..jobs.len() {
            jobs[at]["depends_on"] = json!([{ "deployment": jobs[at - 1]["name"] }]);
        }
        let last = format!("test/{}", jobs.last().and_then(|job| job["name"].as_str()).context("no job")?);
        let ids = self.cluster.apply(&manifest(jobs))?;
        timed(self.cluster.cli().command(["deployment", "wait", &last]))?;
        Ok(ids)
    }

    fn pauses(&self) -> Result<Vec<f64>> {
        let times = fs::read_to_string(self.dir.join("times"))?.lines().map(str::parse).collect::<Result<Vec<f64>, _>>()?;
        ensure!(times.len() > 1, "the jobs have recorded no times");
        Ok(times.windows(2).map(|pair| pair[1] - pair[0]).collect())
    }
}

/// One key serves the host and the user.
fn start_sshd(lab: &Lab, dir: &Path) -> Result<Process> {
    let (host, key) = (lab.host("a2"), dir.join("key").display().to_string());
    timed(command("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", &key]))?;
    fs::create_dir_all("/run/sshd")?;
    let options =
        format!("-De -f /dev/null -h {key} -oAuthorizedKeysFile={key}.pub -oStrictModes=no -oListenAddress={}", host.ip());
    let sshd = host.spawn("sshd", host.command("/usr/sbin/sshd", options.split(' ')))?;
    wait::until(IN_TIME, "sshd to listen", || TcpStream::connect((host.ip(), 22)).is_ok())?;
    Ok(sshd)
}

/// Returns the seconds and the output.
fn timed(command: Command) -> Result<(f64, String)> {
    let start = Instant::now();
    let output = run_within(command, DEADLINE)?.ok()?;
    Ok((start.elapsed().as_secs_f64(), output))
}
