//! Finds the secret key of this host: that of its control node, else the one that `ring init` created.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use crate::paths::Paths;

/// Data directory of nodes that systemd starts.
const SYSTEM_DATA_DIR: &str = "/var/lib/ring";

/// The location of the secret key on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyLocation {
    /// This host has a control node. Its key is in this file.
    Node(PathBuf),
    /// This host has a control node without a key file. It gets the key from `RING_SECRET_KEY`.
    FromEnvironment,
    /// This host has a node, but the current user cannot read its data directory.
    Unreadable(PathBuf),
    /// This host has only an agent, which needs no key.
    Agent,
    /// This host has no node. Its first control node will use the key in this file, if it exists.
    Prepared(PathBuf),
}

impl KeyLocation {
    /// Searches the data directory of the current user, then the data directory of the system.
    pub fn find(paths: &Paths) -> Self {
        let node = [paths.data_dir.as_path(), Path::new(SYSTEM_DATA_DIR)].into_iter().find_map(key_of_node);
        node.unwrap_or_else(|| Self::Prepared(paths.secret_key()))
    }
}

/// Returns `None` if this is not the data directory of a node.
fn key_of_node(dir: &Path) -> Option<KeyLocation> {
    let metadata = |name: &str| dir.join(name).symlink_metadata();
    let key = dir.join("secret-key");
    match (metadata("identity"), metadata("secret-key")) {
        (Err(error), _) if error.kind() == io::ErrorKind::PermissionDenied => Some(KeyLocation::Unreadable(dir.to_owned())),
        (Err(_), _) => None,
        (Ok(_), Ok(_)) => Some(match File::open(&key) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => KeyLocation::Unreadable(dir.to_owned()),
            _ => KeyLocation::Node(key),
        }),
        (Ok(_), Err(_)) if metadata("store").is_ok() => Some(KeyLocation::FromEnvironment),
        (Ok(_), Err(_)) if metadata("identity/host.json").is_ok() => Some(KeyLocation::Agent),
        // The first start was interrupted. The next start creates a key.
        (Ok(_), Err(_)) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_key_of_a_node_counts_before_a_prepared_one() {
        let dir = tempfile::tempdir().unwrap();
        let (data_dir, config_dir) = (dir.path().join("data"), dir.path().join("config"));
        let touch = |name: &str| fs::write(data_dir.join(name), "").unwrap();
        assert_eq!(key_of_node(&data_dir), None, "the directory does not exist");
        fs::create_dir_all(data_dir.join("identity")).unwrap();
        assert_eq!(key_of_node(&data_dir), None, "the first start was interrupted");
        touch("identity/host.json");
        assert_eq!(key_of_node(&data_dir), Some(KeyLocation::Agent));
        fs::create_dir(data_dir.join("store")).unwrap();
        assert_eq!(key_of_node(&data_dir), Some(KeyLocation::FromEnvironment));
        touch("secret-key");
        let config_file = config_dir.join("config.toml");
        let paths = Paths { new_config_file: config_file.clone(), config_file, config_dir, data_dir: data_dir.clone() };
        assert_eq!(KeyLocation::find(&paths), KeyLocation::Node(data_dir.join("secret-key")));
    }
}
