//! A registry in a lab, with images from Debian's packages that have the names and paths of common public images.
//!
//! The images are `busybox:1`, `nginx:alpine`, `redis:7`, `postgres:15`, and `clients:1` with `psql` and `redis-cli`.

use std::fs;

use anyhow::{Context, Result};

use crate::ingress::wait_status;
use crate::lab::{self, has_programs};
use crate::workstation::{HOST, Workstation};
use crate::{Lab, Process, http::Request, postgres};

/// The address of the registry on each host. Docker does not require a certificate on loopback addresses.
pub const REGISTRY: &str = "127.0.0.1:5000";

/// Returns true if all packages are installed. Otherwise, reports the test as skipped.
pub fn are_installed() -> bool {
    has_programs(&["docker-registry", "nginx", "redis-server", "redis-cli"]) && postgres::is_installed()
}

/// Starts a server on each Docker host, and pushes the images from the workstation. All servers share one folder.
pub fn serve(lab: &Lab, workstation: &Workstation) -> Result<Vec<Process>> {
    let folder = workstation.folder("registry")?;
    let config = folder.join("config.yml");
    let storage = format!("storage: {{filesystem: {{rootdirectory: {}}}}}", folder.display());
    fs::write(&config, format!("version: 0.1\nlog: {{level: error}}\n{storage}\nhttp: {{addr: \"{REGISTRY}\"}}\n"))?;
    let mut servers = Vec::new();
    for host in lab.hosts().iter().filter(|host| lab.docker_of(host.name()).is_some()) {
        servers.push(host.spawn("registry", host.command("docker-registry", ["serve".as_ref(), config.as_os_str()]))?);
        wait_status(&Request::get(format!("http://{REGISTRY}/v2/")).from(host.place()), 200)?;
    }
    postgres::import_image([lab.docker(HOST)])?;
    fs::write(folder.join("push.sh"), include_str!("public_images/push.sh"))?;
    let push = format!("bash -eu push.sh {REGISTRY} {} {}", lab::IMAGE, postgres::IMAGE);
    workstation.shell(&folder, &push)?.ok().context("cannot create the public images")?;
    Ok(servers)
}

/// Starts a server in the network of a whole server, after [`serve`].
pub fn serve_on(server: &lab::Server, workstation: &Workstation) -> Result<Process> {
    let (folder, place) = (workstation.folder("registry")?, server.place()?);
    let mut command = place.command("docker-registry");
    command.arg("serve").arg(folder.join("config.yml"));
    let process = Process::spawn("registry", command, &folder.join(format!("{}.log", server.name())))?;
    wait_status(&Request::get(format!("http://{REGISTRY}/v2/")).from(&place), 200).map(|_| process)
}
