//! Three PostgreSQL servers on one host, with a named volume, a host folder and the volume of their image. Their clients write
//! during all faults.

use std::fs;

use anyhow::{Context, Result, ensure};
use ring_testkit::postgres::{self, Client};
use ring_testkit::work::{IN_TIME, manifest, new_key};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::{Value, json};

use crate::faults::fault_runner::{DATA_HOST, JOB_HOSTS};

/// The database with a named volume.
pub(crate) const NAMED: &str = "named";
/// The database with the volume of its image. An update would discard its data.
const IMAGE: &str = "image";

/// The databases of a run. No placement rule keeps them on their host.
pub(crate) struct Databases<'a> {
    cluster: &'a Cluster,
    all: Vec<(&'static str, Value, Client)>,
}

impl<'a> Databases<'a> {
    pub(crate) fn deploy(lab: &Lab, cluster: &'a Cluster) -> Result<Self> {
        postgres::import_image([JOB_HOSTS[0], JOB_HOSTS[1], DATA_HOST].map(|host| lab.docker(host)))?;
        let folder = lab.host(DATA_HOST).dir().join("database");
        fs::create_dir(&folder)?;
        let mut in_folder = postgres::worker("folder");
        in_folder["volumes"] = json!([{ "type": "bind", "source": folder, "destination": postgres::DATA }]);
        let workers =
            [(NAMED, postgres::worker_with_volume(NAMED, "data")), ("folder", in_folder), (IMAGE, postgres::worker(IMAGE))];
        let all = workers.map(|(name, mut worker)| {
            // The faults end each server many times, and the usual delays would grow to minutes.
            worker["restart"] = json!({ "backoff": "200ms", "max_backoff": "1s" });
            (name, worker, Client::start(lab, name))
        });
        let databases = Self { cluster, all: all.into() };
        let workers = manifest(databases.all.iter().map(|(_, worker, _)| worker.clone()));
        with_only_data_host(cluster, || cluster.apply(&workers).and_then(|_| databases.check()))?;
        Ok(databases)
    }

    /// Waits until each database is ready. Checks that it has all its transactions, never had two servers, and has not moved.
    pub(crate) fn check(&self) -> Result<()> {
        for (name, _, client) in &self.all {
            wait::eventually(IN_TIME, &format!("{name} to be ready"), || {
                let versions = self.versions(name)?;
                ensure!(matches!(&versions[..], [one] if one["ready_replicas"] == 1), "{versions:?}");
                Ok(Some(()))
            })?;
            client.check()?;
            // All hosts of the lab see the same folders, so a server on another host would find the host folder.
            let host = client.server()?.host;
            ensure!(host.name() == DATA_HOST, "{name} has moved to {}", host.name());
        }
        Ok(())
    }

    /// Starts an update of the databases that keep their data during updates, and a restart of the other one.
    pub(crate) fn replace_all(&self) -> Result<()> {
        let updated = self.all.iter().filter(|(name, ..)| *name != IMAGE).map(|(_, worker, _)| {
            let mut worker = worker.clone();
            worker["environment"] = json!({ "VERSION": new_key() });
            worker
        });
        self.cluster.apply(&manifest(updated))?;
        self.cluster.cli().ok(["deployment", "restart", IMAGE]).map(drop)
    }

    /// Returns the running containers.
    pub(crate) fn containers(&self) -> Vec<String> {
        self.all.iter().flat_map(|(.., client)| client.servers()).map(|server| server.container).collect()
    }

    /// Returns true if ring lists an instance of a database as ready.
    pub(crate) fn any_ready(&self) -> Result<bool> {
        let versions = self.all.iter().map(|(name, ..)| self.versions(name)).collect::<Result<Vec<_>>>()?.concat();
        Ok(versions.iter().filter_map(|one| one["instances"].as_array()).flatten().any(|instance| instance["ready"] == true))
    }

    pub(crate) fn client(&self, wanted: &str) -> Result<&Client> {
        self.all.iter().find(|(name, ..)| *name == wanted).map(|(.., client)| client).context("no such database")
    }

    pub(crate) fn versions(&self, name: &str) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(self.cluster.get_any(&format!("/deployments?name={name}"))?)?)
    }
}

/// Runs `action` while the hosts of the jobs are cordoned.
pub(crate) fn with_only_data_host<T>(cluster: &Cluster, action: impl FnOnce() -> Result<T>) -> Result<T> {
    let on_job_hosts = |verb| JOB_HOSTS.iter().try_for_each(|host| cluster.cli().ok(["node", verb, host]).map(drop));
    on_job_hosts("cordon")?;
    let result = action();
    on_job_hosts("uncordon").and(result)
}
