//! Jobs that record their starts and exit codes in files.

use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use ring_testkit::lab::Lab;
use ring_testkit::work::{Runtime, job, manifest};
use ring_testkit::{Cluster, report, wait};
use serde_json::{Value, json};

use crate::faults::fault_runner::JOB_HOSTS;
use crate::faults::load::{ChangeRequest, RequestResult, Workload};

/// The time between two jobs.
const JOB_INTERVAL: Duration = Duration::from_millis(700);
/// The time limit for the end of a job after the last fault.
const END_TIMEOUT: Duration = Duration::from_mins(2);

/// A job that the cluster has accepted.
struct AcceptedJob {
    name: String,
    id: String,
    attempts: usize,
    runtime: Runtime,
}

/// All jobs of a run, and the directory for their files. One third of the jobs runs in Docker.
pub(crate) struct Jobs<'a> {
    lab: &'a Lab,
    dir: PathBuf,
    applied: Mutex<Vec<AcceptedJob>>,
}

impl<'a> Jobs<'a> {
    pub(crate) fn new(lab: &'a Lab) -> Result<Self> {
        let dir = lab.dir().join("jobs");
        fs::create_dir_all(&dir)?;
        Ok(Self { lab, dir, applied: Mutex::default() })
    }

    /// Returns a job that records its start, runs for a while, and records its exit code. If it has two attempts, the first one
    /// fails. A Docker job has only one attempt, because its daemon could be killed during the start of a second one.
    fn random_job(&self, name: &str, rng: &mut StdRng) -> (Value, usize, Runtime) {
        let runtime = if rng.random_range(0..3) == 0 { Runtime::Docker } else { Runtime::Process };
        let attempts = if runtime == Runtime::Docker { 1 } else { rng.random_range(1..3) };
        let code = rng.random_range(0..126);
        let (seconds, file) = (f64::from(rng.random_range(0..50)) / 10.0, self.dir.join(name));
        let file = file.display();
        let script = format!(
            "echo x >> {file}.starts; n=$(grep -c x {file}.starts); sleep {seconds}; code={code}; \
             if test $n -lt {attempts}; then code=9; elif test {attempts} = 2; then code=0; fi; \
             echo $n $code >> {file}.ends; exit $code"
        );
        let mut one = job(name, runtime, &script);
        if runtime == Runtime::Docker {
            one["volumes"] = json!([{ "type": "bind", "source": self.dir, "destination": self.dir }]);
            // The container then stays, so the final check can ask Docker for its exit code.
            one["logs"] = json!({ "archive": false });
        }
        one["placement"] = json!({ "nodes": JOB_HOSTS });
        if attempts > 1 {
            one["retries"] = (attempts - 1).into();
        }
        (one, attempts, runtime)
    }

    /// Runs one client until the run ends.
    pub(crate) fn run_client(&self, load: &Workload<'_>, seed: u64) {
        let mut rng = StdRng::seed_from_u64(seed);
        while load.pause_and_check() {
            let name = format!("job-{}", load.unique_number());
            let (one, attempts, runtime) = self.random_job(&name, &mut rng);
            let body = manifest([one]);
            let request = ChangeRequest { method: "POST", path: "/deployments".to_owned(), body: Some(&body) };
            match load.send_change(&mut rng, &request, None).0 {
                RequestResult::Done(done, _) => {
                    let id = done["deployments"][0]["id"].as_str().unwrap_or_default().to_owned();
                    self.applied.lock().unwrap().push(AcceptedJob { name, id, attempts, runtime });
                }
                RequestResult::Rejected(status, said) => load.add_problem(format!("cannot apply {name}: {status} {said}")),
                RequestResult::Unknown => load.add_problem(format!("no reply to applying {name}")),
            }
            thread::sleep(JOB_INTERVAL);
        }
    }

    /// Waits for the end of all jobs, and checks their attempts and exit codes. Returns the number of jobs.
    pub(crate) fn check_all(&self, cluster: &Cluster) -> Result<usize> {
        let applied = self.applied.lock().unwrap();
        for one in applied.iter() {
            let mut last = Value::Null;
            let ended = wait::eventually(END_TIMEOUT, &format!("the end of {}", one.name), || {
                last = cluster.deployment(&one.id)?;
                Ok(matches!(last["status"].as_str(), Some("completed" | "failed")).then(|| last.clone()))
            });
            let ended = ended.with_context(|| format!("last state: {last}"))?;
            self.check_job(one, &ended).with_context(|| format!("{} ended as {ended}", one.name))?;
        }
        Ok(applied.len())
    }

    fn read_lines(&self, name: &str, what: &str) -> Vec<String> {
        let text = fs::read_to_string(self.dir.join(format!("{name}.{what}"))).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Compares the exit code in ring with that of the container. A daemon that is killed at the moment of the exit reports the
    /// code 255. ring must then report an unknown exit status, and this function returns true.
    fn is_unknown_to_docker(&self, one: &AcceptedJob, ended: &Value) -> Result<bool> {
        let daemons = self.lab.hosts().iter().filter_map(|host| self.lab.docker_of(host.name()));
        let codes = daemons.map(|docker| docker.exit_codes(&format!("ring_deployment={}", one.id)));
        let (codes, told) = (codes.collect::<Result<Vec<_>>>()?.concat(), &ended["exit_status"]["code"]);
        let unknown = told.is_null() && ended["reason"] == "instance_vanished" && codes == [255];
        let same = codes.len() == 1 && told.as_i64() == Some(codes[0]);
        ensure!(same || unknown, "Docker reports other exit codes: {codes:?}");
        Ok(unknown)
    }

    fn check_job(&self, one: &AcceptedJob, ended: &Value) -> Result<()> {
        if one.runtime == Runtime::Docker && self.is_unknown_to_docker(one, ended)? {
            let (starts, ends) = (self.read_lines(&one.name, "starts").len(), self.read_lines(&one.name, "ends").len());
            ensure!((starts, ends) == (1, 1), "the job started {starts} times and ended {ends} times");
            report::line(&format!(
                "{} ended at the moment when its Docker daemon was killed, so its exit code is unknown",
                one.name
            ));
            return Ok(());
        }
        let mut shown: Vec<(u64, i64)> = Vec::new();
        for instance in ended["instances"].as_array().context("no instances")? {
            let (attempt, code) = (instance["attempt"].as_u64(), instance["exit_status"]["code"].as_i64());
            shown.push((attempt.context("no attempt")?, code.context("no exit code")?));
        }
        shown.sort_unstable();
        let (starts, ends) = (self.read_lines(&one.name, "starts").len(), self.read_lines(&one.name, "ends"));
        let wrote: Vec<(u64, i64)> = ends
            .iter()
            .filter_map(|line| line.split_once(' '))
            .filter_map(|(n, code)| Some((n.parse().ok()?, code.parse().ok()?)))
            .collect();
        ensure!(starts == one.attempts, "{} attempts started {starts} times", one.attempts);
        ensure!(shown == wrote, "the job recorded {wrote:?}, but ring reports {shown:?}");
        let (last, status) =
            (&ended["exit_status"]["code"], if wrote.last().is_some_and(|w| w.1 == 0) { "completed" } else { "failed" });
        ensure!(last.as_i64() == wrote.last().map(|w| w.1) && ended["status"] == status, "recorded exit codes: {wrote:?}");
        Ok(())
    }
}
