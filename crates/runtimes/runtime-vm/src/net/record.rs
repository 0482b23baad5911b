//! Stores the network records of the host and its instances.
//!
//! ```text
//! <dir>/
//!     host              address range
//!     <instance id>     record of an instance with a tap
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use ipnet::Ipv4Net;
use ring_support::files::{NewFile, missing_ok, with_path};
use ring_types::{InstanceId, Port};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::ClusterGuest;
use super::forwarder::Forwarder;

/// Network record of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TapRecord {
    /// Namespace of the instance.
    pub(super) namespace: String,
    /// Number of the namespace on this host.
    pub(super) number: u16,
    /// Slot in the address range.
    pub(super) slot: u32,
    /// Published ports.
    pub(super) ports: Vec<Port>,
    /// Maximum packet size of the tap in bytes.
    pub(super) mtu: u32,
    /// Settings in the cluster network. With them, the slot only names the tap.
    #[serde(default)]
    pub(super) cluster: Option<ClusterGuest>,
    /// The last process that has served the ports.
    #[serde(default)]
    pub(super) forwarder: Option<Forwarder>,
}

/// Network record of the host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NetworkRecord {
    /// Range of all guest addresses.
    pub(crate) range: Ipv4Net,
    /// Interfaces that existed when an earlier release enabled forwarding. None after they have moved to the shared record.
    pub(crate) switched_on: Option<BTreeSet<String>>,
}

/// Directory of the record files.
#[derive(Clone, Debug)]
pub(crate) struct RecordFiles(PathBuf);

impl RecordFiles {
    pub(super) fn new(dir: &Path) -> Self {
        Self(dir.to_owned())
    }

    /// Creates the directory if it is missing, and reads all records. Ignores incomplete files, because only a crash of the host
    /// leaves them, and this also removed their taps.
    pub(super) fn open(&self) -> io::Result<(Option<NetworkRecord>, BTreeMap<InstanceId, TapRecord>)> {
        DirBuilder::new().mode(0o700).recursive(true).create(&self.0)?;
        let mut records = BTreeMap::new();
        for entry in fs::read_dir(&self.0)?.flatten() {
            let name = entry.file_name();
            let Some(name) = name.to_str() else { continue };
            if entry.path().extension().is_some_and(|extension| extension == "new") {
                fs::remove_file(entry.path())?;
            } else if let Ok(instance) = name.parse()
                && let Some(record) = read(&entry.path())?
            {
                records.insert(instance, record);
            }
        }
        Ok((read(&self.0.join("host"))?, records))
    }

    pub(crate) fn save_network(&self, network: Option<&NetworkRecord>) -> io::Result<()> {
        self.write_file("host", network)
    }

    pub(super) fn save_instance(&self, instance: InstanceId, record: &TapRecord) -> io::Result<()> {
        self.write_file(&instance.to_string(), Some(record))
    }

    pub(super) fn path_of(&self, instance: InstanceId) -> PathBuf {
        self.0.join(instance.to_string())
    }

    pub(super) fn delete_instance(&self, instance: InstanceId) -> io::Result<()> {
        self.write_file::<TapRecord>(&instance.to_string(), None)
    }

    fn write_file<T: Serialize>(&self, name: &str, content: Option<&T>) -> io::Result<()> {
        let path = self.0.join(name);
        let Some(content) = content else {
            return missing_ok(fs::remove_file(&path)).map_err(|error| with_path(&path, &error));
        };
        let write = || NewFile::create(&path)?.fill(&serde_json::to_vec(content)?)?.commit_volatile();
        write().map_err(|error| with_path(&path, &error))
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match fs::read(path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes)
            .inspect_err(|error| tracing::warn!(path = %path.display(), %error, "ignoring an invalid network record"))
            .ok()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(with_path(path, &error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_without_cluster_settings_is_loaded() {
        let record: TapRecord = serde_json::from_str(r#"{"namespace":"a","number":1,"slot":7,"ports":[],"mtu":1400}"#).unwrap();
        assert_eq!((record.slot, record.cluster), (7, None));
    }

    #[test]
    fn complete_records_are_loaded_and_truncated_ones_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let files = RecordFiles::new(&dir.path().join("net"));
        assert_eq!(files.open().unwrap(), (None, BTreeMap::new()));
        let instance: InstanceId = "01890000-0000-7000-8000-0000deadbeef".parse().unwrap();
        let other: InstanceId = "01890000-0000-7000-8000-0000deadbee0".parse().unwrap();
        let record = TapRecord {
            namespace: "a".to_owned(),
            number: 1,
            slot: 7,
            ports: Vec::new(),
            mtu: 1400,
            cluster: None,
            forwarder: None,
        };
        let settled =
            NetworkRecord { range: "10.0.0.0/24".parse().unwrap(), switched_on: Some(BTreeSet::from(["eth0".to_owned()])) };
        files.save_instance(instance, &record).unwrap();
        files.save_network(Some(&settled)).unwrap();
        fs::write(files.0.join(other.to_string()), b"{\"namesp").unwrap();
        fs::write(files.0.join("host.new"), b"{").unwrap();
        assert_eq!(files.open().unwrap(), (Some(settled), BTreeMap::from([(instance, record)])));
        files.delete_instance(instance).unwrap();
        files.delete_instance(instance).unwrap();
        files.save_network(None).unwrap();
        assert_eq!(files.open().unwrap(), (None, BTreeMap::new()));
    }
}
