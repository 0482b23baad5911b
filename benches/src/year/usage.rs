//! The requests of a year: releases with migrations, pipeline jobs, and runs of schedules.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use hyper::{Method, StatusCode};
use serde_json::{Value, json};

use crate::connection::Connection;
use crate::ring::NAMESPACE;

/// The shortest one that ring accepts.
pub(super) const RETENTION: Duration = Duration::from_mins(1);
const DEADLINE: Duration = Duration::from_mins(5);
/// Pause between two requests for the progress.
const PAUSE: Duration = Duration::from_millis(100);

pub(super) struct User {
    api: SocketAddr,
    pub(super) token: String,
    /// The path that starts a run, for each project.
    schedules: Vec<String>,
}

impl User {
    pub(super) async fn new(api: SocketAddr, token: &str, projects: usize) -> Result<Self> {
        let mut user = Self { api, token: token.to_owned(), schedules: Vec::new() };
        let mut connection = user.connect().await?;
        for project in 0..projects {
            let mut report = deployment(&format!("report-{project}"), "job", 0);
            // A cron expression gives at most one run in a minute, so requests start the runs instead.
            report["schedule"] = json!({ "cron": "0 0 29 2 *", "overlap": "allow" });
            let reply = apply(&mut connection, json!({ "deployments": { "report": report } })).await?;
            let id = reply["deployments"][0]["id"].as_str().context("the reply contains no id")?;
            user.schedules.push(format!("/schedules/{id}/run"));
        }
        let retention = json!({ "finished_jobs": format!("{}s", RETENTION.as_secs()) }).to_string();
        connection.send(Method::PUT, &format!("/namespaces/{NAMESPACE}/retention"), retention).await?.success()?;
        Ok(user)
    }

    /// Returns the time of each apply of a release.
    pub(super) async fn release(&self, numbers: Range<usize>) -> Result<Vec<Duration>> {
        let mut connection = self.connect().await?;
        let mut times = Vec::new();
        for number in numbers {
            let manifest = manifest(number % self.schedules.len(), number);
            let begin = Instant::now();
            apply(&mut connection, manifest).await?;
            times.push(begin.elapsed());
            let test = deployment(&format!("test-{number}"), "job", number);
            apply(&mut connection, json!({ "deployments": { "test": test } })).await?;
        }
        Ok(times)
    }

    pub(super) async fn start_runs(&self, numbers: Range<usize>) -> Result<()> {
        let count = |project| numbers.clone().filter(|number| number % self.schedules.len() == project).count();
        let projects = self.schedules.iter().enumerate();
        try_join_all(projects.map(|(project, path)| self.start_runs_of(path, count(project)))).await.map(drop)
    }

    async fn start_runs_of(&self, path: &str, mut count: usize) -> Result<()> {
        let mut connection = self.connect().await?;
        let begin = Instant::now();
        while count > 0 {
            let answer = connection.send(Method::POST, path, "{}").await?;
            // A schedule has a limit for unfinished runs.
            if answer.status == StatusCode::CONFLICT && begin.elapsed() < DEADLINE {
                tokio::time::sleep(PAUSE).await;
            } else {
                answer.success()?;
                count -= 1;
            }
        }
        Ok(())
    }

    /// Waits until all releases have succeeded, and all jobs have completed.
    pub(super) async fn wait_until_done(&self) -> Result<()> {
        let all =
            |list: &Value, field: &str, value: &str| list.as_array().is_some_and(|all| all.iter().all(|one| one[field] == value));
        self.wait_for("/releases", |releases| all(releases, "status", "succeeded")).await?;
        let open = "/deployments?kind=job&status[]=pending&status[]=creating&status[]=running&status[]=failed&status[]=deleted";
        self.wait_for(open, |jobs| all(jobs, "reason", "scheduled")).await
    }

    pub(super) async fn wait_for_retention(&self) -> Result<()> {
        self.wait_for(&format!("/namespaces/{NAMESPACE}/retention"), |retention| retention["expiring"] == 0).await?;
        self.wait_until_done().await
    }

    /// Returns the time of each request, and the size of the last reply.
    pub(super) async fn read(&self, path: &str, count: usize) -> Result<(Vec<Duration>, usize)> {
        let mut connection = self.connect().await?;
        let mut times = Vec::new();
        let mut size = 0;
        for _ in 0..count {
            let begin = Instant::now();
            let answer = connection.send(Method::GET, path, "").await?;
            times.push(begin.elapsed());
            answer.success()?;
            size = answer.body.len();
        }
        Ok((times, size))
    }

    async fn wait_for(&self, path: &str, is_done: impl Fn(&Value) -> bool) -> Result<()> {
        let mut connection = self.connect().await?;
        let begin = Instant::now();
        loop {
            let reply = connection.send(Method::GET, path, "").await?.json()?;
            if is_done(&reply) {
                return Ok(());
            }
            ensure!(begin.elapsed() < DEADLINE, "after {DEADLINE:?}, {path} still returns {reply}");
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn connect(&self) -> Result<Connection> {
        Ok(Connection::open(self.api).await?.bearer(&self.token))
    }
}

async fn apply(connection: &mut Connection, manifest: Value) -> Result<Value> {
    connection.send(Method::POST, "/deployments", manifest.to_string()).await?.json()
}

fn deployment(name: &str, kind: &str, version: usize) -> Value {
    json!({ "name": name, "namespace": NAMESPACE, "runtime": "process", "kind": kind, "command": ["app", version.to_string()] })
}

/// A migration, a worker that waits for it, and its config.
fn manifest(project: usize, version: usize) -> Value {
    let name = format!("shop-{project}");
    let migrate = deployment(&format!("migrate-{project}"), "job", version);
    let mut web = deployment(&name, "worker", version);
    web["replicas"] = 2.into();
    web["depends_on"] = json!([{ "deployment": migrate["name"] }]);
    // Without a readiness check, an update would wait ten seconds for each new instance.
    web["health_checks"] = json!([{ "type": "command", "command": "true", "readiness": true, "interval": "1s", "timeout": "1s", "min_healthy_time": "0s" }]);
    web["update"] = json!({ "parallelism": 2, "stop_delay": "0s" });
    web["volumes"] = json!([{ "type": "config", "source": name, "key": "version", "destination": "/etc/version" }]);
    let config = json!({ "name": name, "namespace": NAMESPACE, "data": { "version": version.to_string() } });
    json!({ "release": name, "configs": { "settings": config }, "deployments": { "migrate": migrate, "web": web } })
}
