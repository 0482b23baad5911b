//! Creates the configuration disk of a disk image for cloud-init.
//!
//! The disk is a small FAT volume with the label `CIDATA`. The data source NoCloud of cloud-init reads these files:
//!
//! ```text
//! meta-data         instance id and host name
//! network-config    address, gateway and name servers, version 2
//! user-data         a command for each boot, which finds this disk and runs ring-setup.sh
//! ring-setup.sh     installs the following files
//! ring-environment  NAME="value", as in /etc/environment
//! ring-profile.sh   the same for shells
//! ring-file-0 …     configs and secrets
//! ```
//!
//! cloud-init copies `user-data` to the disk of the guest, which is a file of the host. So `user-data` contains no secrets. The
//! environment and the files stay on the configuration disk. `ring-setup.sh` copies them to memory of the guest, and mounts them
//! over `/etc/environment` and the destinations. The host also keeps the configuration disk only in memory.

mod disk;
mod script;

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use ipnet::Ipv4Net;
use ring_runtime::{MountedFile, RuntimeError, RuntimeErrorKind, private_tmpfs};
use ring_types::{InstanceId, StartFailure};
use serde::Serialize;
use tokio::task::spawn_blocking;

use crate::net::NetworkAttachment;

/// Name of the directory on the tmpfs.
const NAME: &str = "ring-seed";

/// Configuration of a guest.
#[derive(Clone)]
pub struct GuestConfig {
    /// Instance id. cloud-init configures a guest again if its id changes.
    pub instance: InstanceId,
    /// Host name.
    pub hostname: String,
    /// All environment variables, including secrets.
    pub environment: BTreeMap<String, String>,
    /// Configs and secrets.
    pub files: Vec<MountedFile>,
    /// Directories and files of the host.
    pub mounts: Vec<ring_guest::Mount>,
    /// Network of the guest. None means no network.
    pub network: Option<NetworkAttachment>,
}

/// Directory of the configuration disks.
#[derive(Clone, Debug)]
pub struct ConfigDisks(Option<PathBuf>);

impl ConfigDisks {
    /// `dir` must be on a tmpfs. None uses the default directory.
    pub fn new(dir: Option<PathBuf>) -> Self {
        Self(dir.or_else(|| private_tmpfs(NAME)))
    }

    /// Writes or replaces the configuration disk of an instance. Only the user of the agent can read it.
    ///
    /// Returns [`StartFailure::Config`] if the host has no tmpfs, or if a value cannot be represented.
    pub async fn write(&self, seed: GuestConfig) -> Result<PathBuf, RuntimeError> {
        let instance = seed.instance;
        let failed = |reason: &str| {
            let kind = RuntimeErrorKind::Start(StartFailure::Config);
            RuntimeError::new(kind, format!("configuration disk of instance {instance}: {reason}"))
        };
        let path = self.path(instance).ok_or_else(|| failed("this host has no tmpfs for it"))?;
        let files = files(&seed).map_err(|error| failed(&error.to_string()))?;
        let target = path.clone();
        let written =
            spawn_blocking(move || disk::write(&target, &files)).await.unwrap_or_else(|error| Err(io::Error::other(error)));
        match written {
            Ok(()) => Ok(path),
            Err(error) => {
                self.remove(instance).await?;
                Err(failed(&error.to_string()))
            }
        }
    }

    /// Deletes the configuration disk of an instance. Succeeds if it does not exist.
    pub async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let Some(path) = self.path(instance) else { return Ok(()) };
        match tokio::fs::remove_file(&path).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                let message = format!("configuration disk of instance {instance}: cannot delete {}: {error}", path.display());
                Err(RuntimeError::other(message))
            }
            _ => Ok(()),
        }
    }

    /// Returns all instances with a configuration disk.
    pub fn leftovers(&self) -> Vec<InstanceId> {
        let entries = self.0.as_ref().and_then(|dir| std::fs::read_dir(dir).ok());
        let ids = entries.into_iter().flatten().flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        ids.collect()
    }

    fn path(&self, instance: InstanceId) -> Option<PathBuf> {
        Some(self.0.as_ref()?.join(instance.to_string()))
    }
}

/// Name and content of each file on the disk.
type Files = Vec<(String, Vec<u8>)>;

fn files(seed: &GuestConfig) -> io::Result<Files> {
    let mut files: Files = vec![
        ("meta-data".to_owned(), yaml(&meta_data(seed))?),
        ("network-config".to_owned(), yaml(&seed.network.as_ref().map_or_else(NetworkConfig::none, NetworkConfig::new))?),
        ("user-data".to_owned(), [b"#cloud-config\n".to_vec(), yaml(&UserData::new())?].concat()),
        ("ring-environment".to_owned(), script::environment(&seed.environment)?.into_bytes()),
        ("ring-profile.sh".to_owned(), script::profile(&seed.environment)?.into_bytes()),
        ("ring-setup.sh".to_owned(), script::setup(&seed.mounts, &destinations(seed))?.into_bytes()),
    ];
    let contents = seed.files.iter().map(|file| file.content.to_vec()).enumerate();
    files.extend(contents.map(|(number, content)| (format!("ring-file-{number}"), content)));
    Ok(files)
}

fn destinations(seed: &GuestConfig) -> Vec<&str> {
    seed.files.iter().map(|file| file.destination.as_str()).collect()
}

fn yaml(value: &impl Serialize) -> io::Result<Vec<u8>> {
    serde_yaml::to_string(value).map(String::into_bytes).map_err(io::Error::other)
}

fn meta_data(seed: &GuestConfig) -> BTreeMap<&'static str, String> {
    BTreeMap::from([("instance-id", seed.instance.to_string()), ("local-hostname", seed.hostname.clone())])
}

/// Commands that cloud-init runs early at each boot, before other services start.
#[derive(Serialize)]
struct UserData {
    bootcmd: Vec<Vec<String>>,
}

impl UserData {
    fn new() -> Self {
        Self { bootcmd: vec![["sh", "-c", script::BOOT].map(str::to_owned).to_vec()] }
    }
}

/// Network configuration of cloud-init, version 2.
#[derive(Serialize)]
struct NetworkConfig {
    version: u32,
    ethernets: BTreeMap<&'static str, Ethernet>,
}

#[derive(Serialize)]
struct Ethernet {
    #[serde(rename = "match")]
    which: BTreeMap<&'static str, String>,
    dhcp4: bool,
    dhcp6: bool,
    addresses: Vec<Ipv4Net>,
    routes: Vec<Route>,
    mtu: u32,
    nameservers: NameServers,
}

#[derive(Serialize)]
struct Route {
    to: &'static str,
    via: Ipv4Addr,
}

#[derive(Serialize)]
struct NameServers {
    addresses: Vec<Ipv4Addr>,
    search: Vec<String>,
}

impl NetworkConfig {
    fn none() -> Self {
        Self { version: 2, ethernets: BTreeMap::new() }
    }

    fn new(network: &NetworkAttachment) -> Self {
        let ethernet = Ethernet {
            which: BTreeMap::from([("macaddress", network.mac.clone())]),
            dhcp4: false,
            dhcp6: false,
            addresses: vec![network.guest],
            routes: vec![Route { to: "0.0.0.0/0", via: network.gateway }],
            mtu: network.mtu,
            nameservers: NameServers { addresses: network.dns.clone(), search: network.search.clone() },
        };
        Self { version: 2, ethernets: BTreeMap::from([("ring0", ethernet)]) }
    }
}

#[cfg(test)]
mod tests;
