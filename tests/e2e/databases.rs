//! Takes three PostgreSQL servers through the operations of their life, while clients write to them. Each server has another kind
//! of storage. It keeps each acknowledged transaction, unless its files are deleted.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ring_testkit::postgres::{self, Client, Server};
use ring_testkit::work::{IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Lab, Outcome, wait};
use serde_json::{Value, json};

const HOSTS: [&str; 3] = ["a1", "a2", "a3"];
/// All databases start on this host. The planner prefers the others, because they are emptier.
const HOME: &str = "a1";

struct Database {
    name: &'static str,
    worker: Value,
    client: Client,
}

struct Databases<'a> {
    lab: &'a Lab,
    cluster: &'a Cluster,
    all: [Database; 3],
    folder: PathBuf,
}

#[test]
fn databases_keep_each_acknowledged_transaction() {
    if !postgres::is_installed() {
        return;
    }
    let Some(lab) = Lab::builder("databases").hosts(["c1"]).docker_hosts(HOSTS).start_or_skip() else { return };
    postgres::load_image(&lab).unwrap();
    let cluster = Cluster::in_lab(&lab, &["c1"], &HOSTS).unwrap();
    let databases = Databases::deploy(&lab, &cluster).unwrap();
    type Step<'a> = fn(&Databases<'a>) -> Result<()>;
    let steps: [(&str, Step<'_>); 10] = [
        ("crash", Databases::crash),
        ("restart", Databases::restart),
        ("rebalance", Databases::rebalance),
        ("drain and uncordon", Databases::drain_and_uncordon),
        ("engine restart", Databases::restart_engine),
        ("update", Databases::update),
        ("rollback", Databases::roll_back),
        ("failed update", Databases::fail_update),
        ("image with another data folder", Databases::move_data_folder),
        ("prune", Databases::prune),
    ];
    for (name, step) in steps {
        if let Err(error) = step(&databases).and_then(|()| databases.check()) {
            let state = cluster.get_any("/deployments").unwrap_or_default();
            panic!("{name}: {error:?}\n{state}\n{}", cluster.log_tails());
        }
    }
}

impl<'a> Databases<'a> {
    fn deploy(lab: &'a Lab, cluster: &'a Cluster) -> Result<Self> {
        let folder = lab.dir().join("disk/database");
        fs::create_dir_all(&folder)?;
        let mut in_folder = postgres::worker("folder");
        in_folder["volumes"] = json!([{ "type": "bind", "source": folder, "destination": postgres::DATA }]);
        let all = [
            ("named", postgres::worker_with_volume("named", "data")),
            ("folder", in_folder),
            ("image", postgres::worker("image")),
        ];
        let all = all.map(|(name, worker)| Database { name, worker, client: Client::start(lab, name) });
        let databases = Self { lab, cluster, all, folder };
        // This worker has no data. It shows that a rebalance and a drain move other instances.
        let mut stateless = worker("stateless", Runtime::Docker, "trap exit TERM; sleep 100000 & wait");
        stateless["replicas"] = 3.into();
        HOSTS[1..].iter().try_for_each(|host| databases.ring(&["node", "cordon", host]).map(drop))?;
        cluster.apply(&manifest(databases.all.iter().map(|database| database.worker.clone()).chain([stateless])))?;
        databases.wait_deployment("stateless", |one| one["ready_replicas"] == 3)?;
        databases.check()?;
        HOSTS[1..].iter().try_for_each(|host| databases.ring(&["node", "uncordon", host]).map(drop))?;
        Ok(databases)
    }

    fn crash(&self) -> Result<()> {
        self.replace(|_, server| self.lab.docker(server.host.name()).ok(["kill", &server.container]).map(drop))
    }

    fn restart(&self) -> Result<()> {
        self.replace(|database, _| self.ring(&["deployment", "restart", database.name]).map(drop))
    }

    fn rebalance(&self) -> Result<()> {
        let moves = self.ring(&["node", "rebalance", "-o", "json"])?.json()?;
        let moved: Vec<&Value> = moves.as_array().context("no list")?.iter().map(|one| &one["name"]).collect();
        ensure!(!moved.is_empty() && moved.iter().all(|name| *name == "stateless"), "only instances without data move: {moves}");
        Ok(())
    }

    fn drain_and_uncordon(&self) -> Result<()> {
        self.ring(&["node", "drain", HOME, "--deadline", "1s"])?;
        self.wait_deployment("stateless", |one| one["ready_replicas"] == 3)?;
        for database in &self.all {
            self.wait_deployment(database.name, |one| says(one, HOME))?;
            ensure!(database.client.servers().is_empty(), "{} must wait for its node", database.name);
        }
        self.ring(&["node", "uncordon", HOME]).map(drop)
    }

    fn restart_engine(&self) -> Result<()> {
        self.lab.docker(HOME).restart()
    }

    fn update(&self) -> Result<()> {
        self.replace(|database, _| {
            let file = self.write_manifest(database, json!({ "environment": { "VERSION": "2" } }))?;
            self.ring(&["apply", &file, "--detach"]).map(drop)
        })
    }

    fn roll_back(&self) -> Result<()> {
        self.replace(|database, _| self.ring(&["deployment", "rollback", database.name]).map(drop))
    }

    fn fail_update(&self) -> Result<()> {
        for database in &self.all {
            let file =
                self.write_manifest(database, json!({ "command": ["false"], "restart": { "max": 1, "backoff": "100ms" } }))?;
            self.ring(&["apply", &file, "--detach"])?;
        }
        self.all.iter().try_for_each(|database| self.wait_deployment(database.name, |one| one["rollout"] == "failed"))
    }

    /// The next image has its data in another folder, and would create an empty database there.
    fn move_data_folder(&self) -> Result<()> {
        let (docker, next) = (self.lab.docker(HOME), "ring-test/postgres:next");
        let source = docker.ok(["create", postgres::IMAGE])?;
        docker.ok(["commit", "--change", "ENV PGDATA=/next", "--change", "VOLUME /next", source.trim(), next])?;
        docker.ok(["rm", "--volumes", source.trim()])?;
        for database in &self.all {
            let (file, server) = (self.write_manifest(database, json!({ "image": next }))?, database.client.server()?);
            let refused = self.cluster.cli().run(["apply", &file, "--wait"])?;
            let names_flag =
                refused.stderr.contains(&format!("/{}`", database.name)) && refused.stderr.contains("--accept data-hidden");
            ensure!(refused.code == Some(1) && names_flag && refused.stderr.contains("PGDATA changes"), "{refused:?}");
            ensure!(database.client.server()?.container == server.container, "{} was restarted", database.name);
        }
        // A deletion forgets nothing, and the flag then starts the refused version.
        let [.., database] = &self.all;
        let file = self.write_manifest(database, json!({ "image": next }))?;
        self.ring(&["delete", &file])?;
        let refused = self.cluster.cli().run(["apply", &file, "--wait"])?;
        ensure!(refused.code == Some(1) && refused.stderr.contains("PGDATA changes"), "{refused:?}");
        self.ring(&["apply", &file, "--wait", "--accept", "data-hidden"])?;
        ensure!(database.client.accept_loss()? > 0, "the new folder must be empty");
        Ok(())
    }

    /// An operator deletes the unused volumes, and the disk with the host folder is not mounted.
    fn prune(&self) -> Result<()> {
        let [named, in_folder, _] = &self.all;
        self.ring(&["scale", "named=0", "folder=0"])?;
        let docker = self.lab.docker(HOME);
        wait::eventually(IN_TIME, "the deletion of the named volume", || {
            docker.prune()?;
            let left = docker.ok(["volume", "ls", "--quiet", "--filter", "label=ring_volume=data"])?;
            Ok((left.is_empty() && in_folder.client.servers().is_empty()).then_some(()))
        })?;
        let (disk, unmounted) = (self.folder.parent().context("no disk")?, self.lab.dir().join("unmounted"));
        fs::rename(disk, &unmounted)?;
        fs::create_dir(disk)?;
        self.ring(&["scale", "named=1", "folder=1"])?;
        for database in [named, in_folder] {
            self.wait_deployment(database.name, |one| says(one, "--empty"))?;
            ensure!(database.client.servers().is_empty(), "{} started without its data", database.name);
        }
        // The folder returns, and its database starts without a command.
        fs::rename(&unmounted, disk)?;
        self.ring(&["start", named.name, "--empty"])?;
        ensure!(named.client.accept_loss()? > 0, "the volume was deleted, so the database must be empty");
        Ok(())
    }

    /// Checks the transactions. All hosts of the lab see the same folders, so the place of each server is checked too.
    fn check(&self) -> Result<()> {
        for database in &self.all {
            database.client.check()?;
            self.wait_deployment(database.name, |one| one["ready_replicas"] == 1)?;
            let server = database.client.server()?;
            let (name, host) = (database.name, server.host.name());
            ensure!(host == HOME, "{name} has moved to {host}");
        }
        Ok(())
    }

    /// Runs `action` for all databases, and waits until a new container has replaced each server.
    fn replace(&self, action: impl Fn(&Database, &Server) -> Result<()>) -> Result<()> {
        let mut replaced = Vec::new();
        for database in &self.all {
            let server = database.client.server()?;
            action(database, &server).context(database.name)?;
            replaced.push((database, server.container));
        }
        for (database, old) in replaced {
            let is_new = || matches!(&database.client.servers()[..], [server] if server.container != old);
            wait::until(IN_TIME, &format!("a new server of {}", database.name), is_new)?;
            self.wait_deployment(database.name, |one| one["ready_replicas"] == 1 && one["rollout"] != "progressing")?;
        }
        Ok(())
    }

    /// Waits until a version of a deployment fulfils a condition.
    fn wait_deployment(&self, name: &str, wanted: impl Fn(&Value) -> bool) -> Result<()> {
        wait::eventually(IN_TIME, &format!("a state of {name}"), || {
            let versions = self.cluster.get_any(&format!("/deployments?name={name}"))?;
            ensure!(versions.as_array().into_iter().flatten().any(&wanted), "{versions}");
            Ok(Some(()))
        })
    }

    fn write_manifest(&self, database: &Database, changes: Value) -> Result<String> {
        let mut worker = database.worker.clone();
        for (field, value) in changes.as_object().into_iter().flatten() {
            worker[field] = value.clone();
        }
        let file = self.lab.dir().join(format!("{}.json", database.name));
        fs::write(&file, manifest([worker]).to_string())?;
        Ok(file.display().to_string())
    }

    /// Runs a command that must succeed.
    fn ring(&self, arguments: &[&str]) -> Result<Outcome> {
        let outcome = self.cluster.cli().run(arguments)?;
        outcome.clone().ok().map(|_| outcome)
    }
}

/// Returns true if no instance is ready, and the message of the deployment contains `text`.
fn says(deployment: &Value, text: &str) -> bool {
    deployment["ready_replicas"] == 0 && deployment["message"].as_str().is_some_and(|message| message.contains(text))
}
