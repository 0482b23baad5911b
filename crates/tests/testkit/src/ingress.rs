//! Controls the ingress nodes of a lab. Their processes run in the networks of the hosts, so the cleanup of the lab ends them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::http::{Request, Response};
use crate::network::NetworkLab;
use crate::work::{IN_TIME, NAMESPACE};
use crate::{cleanup, wait};

impl NetworkLab {
    /// Gives nodes the ingress role and waits until they answer. The ACME directory becomes a closed port inside the lab.
    pub fn enable_ingress(&self, hosts: &[&str]) -> Result<()> {
        self.cluster.cli().ok(["ingress", "configure", "--acme-directory", "https://127.0.0.1:9/dir"])?;
        self.cluster.cli().ok(["ingress", "enable"].iter().chain(hosts))?;
        for host in hosts {
            wait_status(&self.request(host, "http://unknown.example.test/"), 404)?;
        }
        Ok(())
    }

    /// Creates or replaces a secret with the contents of a file.
    pub fn put_secret(&self, name: &str, file: &Path) -> Result<()> {
        self.cluster.cli().ok(["secret", "create", name, "-n", NAMESPACE, "--value-file", &file.display().to_string()]).map(drop)
    }

    /// Creates a GET request through the ingress of a host.
    pub fn request(&self, host: &str, url: &str) -> Request {
        Request::get(url).via(self.lab.host(host).ip())
    }

    /// Returns the directory of the ingress process of a host.
    pub fn ingress_dir(&self, host: &str) -> PathBuf {
        self.agent(host).data_dir().join("agent/ingress")
    }

    /// Returns the id of the newest ingress process of a host.
    pub fn ingress_pid(&self, host: &str) -> Result<i32> {
        Ok(fs::read_to_string(self.ingress_dir(host).join("pid"))?.trim().parse()?)
    }

    /// Restarts an agent with a changed program or configuration. Waits for a new ingress process and the end of the old one.
    pub fn replace_ingress(&self, host: &str) -> Result<()> {
        let old = self.ingress_pid(host)?;
        self.agent(host).stop()?;
        self.agent(host).start()?;
        wait::until(IN_TIME, "a new ingress process", || self.ingress_pid(host).is_ok_and(|new| new != old))?;
        wait_ended(old)
    }
}

/// Waits for the end of an ingress process.
pub fn wait_ended(pid: i32) -> Result<()> {
    wait::until(IN_TIME, "the end of the ingress process", || matches!(cleanup::state(pid), None | Some('Z')))
}

/// Repeats a request until its response has a status.
pub fn wait_status(request: &Request, status: u16) -> Result<Response> {
    wait::eventually(IN_TIME, &format!("status {status} for {request:?}"), || {
        let response = request.clone().send()?;
        ensure!(response.status == status, "{response:?}");
        Ok(Some(response))
    })
}
