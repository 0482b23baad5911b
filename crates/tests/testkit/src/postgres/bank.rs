//! Runs PostgreSQL with the process runtime, and with the accounts of `pgbench`.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::connection::Connection;
use super::{Client, programs};
use crate::volumes::with_volume;
use crate::work::{self, IN_TIME, Runtime};
use crate::{Host, Lab, Process, wait};

/// Each transaction adds the same amount to all four tables.
const SUMS: &str = "SELECT sum(abalance) FROM pgbench_accounts UNION ALL SELECT sum(tbalance) FROM pgbench_tellers \
    UNION ALL SELECT sum(bbalance) FROM pgbench_branches UNION ALL SELECT coalesce(sum(delta), 0) FROM pgbench_history";
/// pgbench ends with its connection, so a loop follows the server.
const LOAD: &str = "while :; do pgbench --no-vacuum --client 2 --rate 40 --time 600; sleep 0.3; done";

/// A database that can run on each host of a lab. The worker and its volume have the same name.
#[derive(Debug)]
pub struct Bank {
    name: String,
    port: u16,
    addresses: Vec<SocketAddr>,
    /// The mount point, and the prefix of the files that all hosts share.
    path: PathBuf,
}

impl Bank {
    /// Describes the database, without starting it.
    pub fn new(lab: &Lab, name: &str, port: u16) -> Self {
        let addresses = lab.hosts().iter().map(|host| SocketAddr::from((host.ip(), port))).collect();
        Self { name: name.to_owned(), port, addresses, path: lab.dir().join(name) }
    }

    /// Returns the worker.
    pub fn worker(&self) -> Result<Value> {
        let mut worker = with_volume(work::worker(&self.name, Runtime::Process, ""), &self.name, &self.path);
        worker["command"] = json!(["sh", "-c", include_str!("process.sh"), "database", self.path]);
        worker["environment"] = json!({
            "PATH": search_path()?, "PGDATA": self.path, "PGPORT": self.port.to_string(),
            "PGHOST": "127.0.0.1", "PGUSER": "postgres",
        });
        worker["stop_grace"] = "5m".into();
        Ok(worker)
    }

    /// Creates the accounts. Starts pgbench on a host for at most one hour, and a client that records its transactions.
    pub fn start_load(&self, host: &Host) -> Result<(Process, Client)> {
        self.query("SELECT 1")?;
        let servers: Vec<String> = self.addresses.iter().map(|address| address.ip().to_string()).collect();
        let mut load = host.command("timeout", ["1h", "sh", "-c", &format!("pgbench --initialize --quiet && {LOAD}")]);
        load.env("PATH", search_path()?).env("PGUSER", "postgres");
        load.env("PGHOST", servers.join(",")).env("PGPORT", self.port.to_string());
        let load = host.spawn("pgbench", load)?;
        self.wait_payment().with_context(|| load.tail())?;
        Ok((load, Client::at(&self.name, &self.addresses)))
    }

    /// After SIGTERM, the instance keeps running until [`Self::release_stop`].
    pub fn hold_stop(&self) -> Result<()> {
        Ok(fs::write(self.path.with_extension("hold"), "")?)
    }

    /// Lets a stopping instance end.
    pub fn release_stop(&self) {
        let _ = fs::remove_file(self.path.with_extension("hold"));
    }

    /// Repeats a query until a server answers it, and returns the rows of its only column.
    pub fn query(&self, sql: &str) -> Result<Vec<String>> {
        wait::eventually(IN_TIME, &format!("a reply of {}", self.name), || {
            Connection::to_any(&self.addresses)?.query(sql).map(Some)
        })
    }

    /// Returns the number of transactions of pgbench.
    pub fn payments(&self) -> Result<u64> {
        Ok(self.query("SELECT count(*) FROM pgbench_history")?.concat().parse()?)
    }

    /// Waits for another transaction of pgbench.
    pub fn wait_payment(&self) -> Result<()> {
        let before = self.payments()?;
        wait::eventually(IN_TIME, "a transaction of pgbench", || Ok((self.payments()? > before).then_some(())))
    }

    /// Checks that the database has no part of a transaction without its other parts.
    pub fn check_balances(&self) -> Result<()> {
        let sums = self.query(SUMS)?;
        ensure!(sums.iter().all(|sum| *sum == sums[0]), "the balances of {} differ: {sums:?}", self.name);
        Ok(())
    }
}

fn search_path() -> Result<String> {
    Ok(format!("{}:/usr/bin:/bin", programs().context("PostgreSQL is not installed")?.display()))
}
