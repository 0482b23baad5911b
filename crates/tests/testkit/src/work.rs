//! Creates test manifests, applies them to a tested cluster and waits for the results.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::http::Response;
use crate::lab::IMAGE;
use crate::wait;

/// The time limit for a deployment without obstacles. It is long enough for a busy machine.
pub const IN_TIME: Duration = Duration::from_mins(1);

/// The namespace of all deployments of this module.
pub const NAMESPACE: &str = "test";

/// The runtime of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runtime {
    /// A container of the test image.
    Docker,
    /// A process of the host.
    Process,
}

/// A directory that controls jobs. A job records its start there, runs until the gate opens, and records its end. Containers
/// mount the directory at the same path.
#[derive(Debug, Clone)]
pub struct Gate {
    dir: PathBuf,
}

impl Gate {
    /// Creates a closed gate in a new directory.
    pub fn new(dir: &Path) -> Result<Self> {
        fs::create_dir_all(dir).with_context(|| format!("cannot create the gate {}", dir.display()))?;
        Ok(Self { dir: dir.to_owned() })
    }

    /// Returns a job that waits for the gate and then exits with `code`.
    pub fn job(&self, name: &str, runtime: Runtime, code: u8) -> Value {
        let dir = self.dir.display();
        let script = format!(
            "echo started; echo x >> {dir}/{name}.starts; \
             until test -e {dir}/open; do sleep 0.1; done; echo ended; touch {dir}/{name}.ended; exit {code}"
        );
        let mut job = job(name, runtime, &script);
        if runtime == Runtime::Docker {
            job["volumes"] = json!([{ "type": "bind", "source": self.dir, "destination": self.dir }]);
        }
        job
    }

    /// Opens the gate, so that all jobs end.
    pub fn open(&self) -> Result<()> {
        Ok(fs::write(self.dir.join("open"), "")?)
    }

    /// Returns the number of recorded starts of a job.
    pub fn starts(&self, name: &str) -> usize {
        fs::read_to_string(self.dir.join(format!("{name}.starts"))).map_or(0, |notes| notes.lines().count())
    }

    /// Waits until a job has started.
    pub fn wait_started(&self, name: &str) -> Result<()> {
        wait::until(IN_TIME, &format!("the start of {name}"), || self.starts(name) > 0)
    }

    /// Waits until a job has ended after the gate opened.
    pub fn wait_ended(&self, name: &str) -> Result<()> {
        wait::until(IN_TIME, &format!("the end of {name}"), || self.dir.join(format!("{name}.ended")).exists())
    }
}

/// Returns a job that runs a shell script.
pub fn job(name: &str, runtime: Runtime, script: &str) -> Value {
    let mut job = json!({
        "name": name,
        "namespace": NAMESPACE,
        "runtime": "process",
        "kind": "job",
        "command": ["sh", "-c", script],
    });
    if runtime == Runtime::Docker {
        job["runtime"] = "docker".into();
        job["image"] = IMAGE.into();
        job["config"] = json!({ "image_pull_policy": "IfNotPresent" });
    }
    job
}

/// Returns a worker that runs a shell script.
pub fn worker(name: &str, runtime: Runtime, script: &str) -> Value {
    let mut worker = job(name, runtime, script);
    worker["kind"] = "worker".into();
    worker
}

/// Places a deployment on one node.
#[must_use]
pub fn on(mut deployment: Value, node: &str) -> Value {
    deployment["placement"] = json!({ "nodes": [node] });
    deployment
}

/// Returns a manifest with these deployments.
pub fn manifest(deployments: impl IntoIterator<Item = Value>) -> Value {
    let labelled = deployments.into_iter().map(|one| (one["name"].as_str().unwrap_or_default().to_owned(), one));
    json!({ "deployments": labelled.collect::<serde_json::Map<_, _>>() })
}

/// Returns a new value for the header `Idempotency-Key`.
pub fn new_key() -> String {
    let bits: u128 = rand::random();
    let hex = format!("{bits:032x}");
    format!("{}-{}-4{}-8{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}

impl Cluster {
    /// Applies a manifest through the first control node that answers. Returns the ids in the order of the labels in the
    /// manifest.
    pub fn apply(&self, manifest: &Value) -> Result<Vec<String>> {
        let key = new_key();
        wait::eventually(IN_TIME, "a control node to apply the manifest", || {
            let answers = (0..self.controls().len()).map(|index| self.post(index, "/deployments", manifest, &key));
            let answer = answers.filter_map(Result::ok).find(|answer| answer.status != 503).context("no control node answers")?;
            Ok(Some(answer))
        })
        .and_then(|answer| {
            ensure!((200..300).contains(&answer.status), "status {}: {}", answer.status, answer.body);
            let applied = answer.json()?;
            let list = applied["deployments"].as_array().context("no deployments in the response")?;
            list.iter().map(|one| Ok(one["id"].as_str().context("no id")?.to_owned())).collect()
        })
    }

    /// Applies a manifest with one deployment and returns its id.
    pub fn apply_one(&self, deployment: Value) -> Result<String> {
        self.apply(&manifest([deployment]))?.pop().context("nothing was applied")
    }

    /// Sends `POST` to one control node. The timeout is long enough for a write without a quorum.
    pub fn post(&self, control: usize, path: &str, body: &Value, key: &str) -> Result<Response> {
        let request = self.control(control).http("POST", path).bearer(self.token()).json(body);
        request.header("Idempotency-Key", key).timeout(Duration::from_secs(20)).send()
    }

    /// Sends `GET` to one control node.
    pub fn get_from(&self, control: usize, path: &str) -> Result<Response> {
        self.control(control).http("GET", path).bearer(self.token()).timeout(Duration::from_secs(15)).send()
    }

    /// Returns a deployment from the first control node that answers.
    pub fn deployment(&self, id: &str) -> Result<Value> {
        self.get_any(&format!("/deployments/{id}"))
    }

    /// Waits until a deployment fulfils a condition, and returns it.
    pub fn wait_deployment(&self, id: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        let mut last = Value::Null;
        let found = wait::eventually(IN_TIME, what, || {
            last = self.deployment(id)?;
            Ok(wanted(&last).then(|| last.clone()))
        });
        found.with_context(|| format!("the deployment is {last}\n{}", self.log_tails()))
    }

    /// Waits until a deployment has a status, and returns it.
    pub fn wait_status(&self, id: &str, status: &str) -> Result<Value> {
        self.wait_deployment(id, &format!("status {status}"), |deployment| deployment["status"] == status)
    }

    /// Waits until a job has ended, and returns it.
    pub fn wait_final(&self, id: &str) -> Result<Value> {
        self.wait_deployment(id, "a final status", |d| matches!(d["status"].as_str(), Some("completed" | "failed")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_a_uuid_and_new_each_time() {
        let key = new_key();
        let lengths: Vec<usize> = key.split('-').map(str::len).collect();
        assert_eq!(lengths, [8, 4, 4, 4, 12], "{key}");
        assert_ne!(key, new_key());
    }

    #[test]
    fn a_job_waits_at_its_gate() {
        let dir = tempfile::tempdir().unwrap();
        let gate = Gate::new(&dir.path().join("gate")).unwrap();
        let job = gate.job("one", Runtime::Process, 7);
        let command: Vec<&str> = job["command"].as_array().unwrap().iter().map(|word| word.as_str().unwrap()).collect();
        let process = crate::command::command(command[0], &command[1..]);
        let process = crate::Process::spawn("job", process, &dir.path().join("log")).unwrap();
        gate.wait_started("one").unwrap();
        assert_eq!(process.exited().unwrap(), None);
        gate.open().unwrap();
        assert_eq!(process.wait_exit(IN_TIME).unwrap().code(), Some(7));
        gate.wait_ended("one").unwrap();
        assert_eq!(gate.starts("one"), 1);
    }
}
