//! Directories and files of ring on this host.

use std::env;
use std::path::{Path, PathBuf};

use crate::error::ConfigError;
use crate::service;

/// Configuration file of the single-host program kemeter/ring, below the home directory.
const SINGLE_HOST_FILE: &str = ".config/kemeter/ring/config.toml";

/// The directories and files of the current user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    /// Configuration directory: `RING_CONFIG_DIR`, else `ring` under the user's configuration directory.
    pub config_dir: PathBuf,
    /// Configuration file: `--config`, else `RING_CONFIG_FILE`, else `config.toml` in the directory. If the directory has no such
    /// file, it is the file of the single-host program kemeter/ring, if that exists.
    pub config_file: PathBuf,
    /// The configuration file that `ring init` writes. It differs from `config_file` only if that belongs to kemeter/ring.
    pub new_config_file: PathBuf,
    /// Data directory: `--data-dir`, else `RING_DATA_DIR`, else `/var/lib/ring` for root and `ring` in the user's data directory
    /// for others.
    pub data_dir: PathBuf,
}

impl Paths {
    /// Determines the paths from the options and the environment.
    pub fn resolve(config_file: Option<PathBuf>, data_dir: Option<PathBuf>) -> Result<Self, ConfigError> {
        let root = rustix::process::geteuid().is_root();
        Self::from_env(config_file, data_dir, root, |name| env::var_os(name).filter(|v| !v.is_empty()).map(PathBuf::from))
    }

    /// As [`Self::resolve`], for a command that runs or checks a node. Root gets the settings of the service.
    pub fn resolve_node(config_file: Option<PathBuf>, data_dir: Option<PathBuf>) -> Result<Self, ConfigError> {
        let variable = |name: &str| {
            let own = env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
            own.or_else(|| service::node_variable(name).map(PathBuf::from))
        };
        let is_default = service::applies() && variable("RING_CONFIG_DIR").is_none() && variable("RING_CONFIG_FILE").is_none();
        let of_service = Some(PathBuf::from(service::SERVICE_CONFIG_FILE)).filter(|file| is_default && file.exists());
        Self::from_env(config_file.or(of_service), data_dir, rustix::process::geteuid().is_root(), variable)
    }

    /// The paths of the service, whatever the environment of this process says.
    pub fn of_service() -> Result<Self, ConfigError> {
        Self::from_env(None, None, true, |name| service::service_variable(name).map(PathBuf::from))
    }

    /// The directory for the records of [`crate::KnownNode`].
    pub(crate) fn nodes_dir(&self) -> PathBuf {
        let is_default = service::applies() && service::node_variable("RING_CONFIG_DIR").is_none();
        if is_default { Path::new(service::DIR) } else { &self.config_dir }.join("nodes")
    }

    fn from_env(
        config_file: Option<PathBuf>,
        data_dir: Option<PathBuf>,
        root: bool,
        var: impl Fn(&str) -> Option<PathBuf>,
    ) -> Result<Self, ConfigError> {
        let chosen_dir = var("RING_CONFIG_DIR");
        let config_dir = match chosen_dir.clone() {
            Some(dir) => dir,
            None => match user_dir(&var, "XDG_CONFIG_HOME", ".config") {
                Some(dir) => dir,
                None if root => PathBuf::from(service::DIR),
                None => return Err(ConfigError::NoHome("RING_CONFIG_DIR")),
            },
        };
        let chosen_file = config_file.or_else(|| var("RING_CONFIG_FILE"));
        let is_default = chosen_dir.is_none() && chosen_file.is_none();
        let new_config_file = chosen_file.unwrap_or_else(|| config_dir.join("config.toml"));
        let single_host = var("HOME").map(|home| home.join(SINGLE_HOST_FILE)).filter(|path| is_default && path.is_file());
        let config_file = single_host.filter(|_| !new_config_file.exists()).unwrap_or_else(|| new_config_file.clone());
        let data_dir = match data_dir.or_else(|| var("RING_DATA_DIR")) {
            Some(dir) => dir,
            None if root => PathBuf::from("/var/lib/ring"),
            None => user_dir(&var, "XDG_DATA_HOME", ".local/share").ok_or(ConfigError::NoHome("RING_DATA_DIR"))?,
        };
        Ok(Self { config_dir, config_file, new_config_file, data_dir })
    }

    /// The file with the secret key.
    pub fn secret_key(&self) -> PathBuf {
        self.config_dir.join("secret-key")
    }

    /// The file with the tokens of `ring login`.
    pub fn credentials(&self) -> PathBuf {
        self.config_dir.join("credentials.toml")
    }
}

fn user_dir(var: impl Fn(&str) -> Option<PathBuf>, name: &str, home: &str) -> Option<PathBuf> {
    // The XDG specification declares a relative path invalid.
    let base = var(name).filter(|path| path.is_absolute()).or_else(|| var("HOME").map(|path| path.join(home)))?;
    Some(Path::new(&base).join("ring"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(root: bool, vars: &[(&str, &str)]) -> Paths {
        let var = |name: &str| vars.iter().find(|(n, _)| *n == name).map(|(_, v)| PathBuf::from(v));
        Paths::from_env(None, None, root, var).unwrap()
    }

    #[test]
    fn directories_follow_environment_and_user() {
        let user = paths(false, &[("HOME", "/home/u")]);
        assert_eq!(user.config_file, Path::new("/home/u/.config/ring/config.toml"));
        assert_eq!(user.data_dir, Path::new("/home/u/.local/share/ring"));
        let root = paths(true, &[]);
        assert_eq!((root.config_dir.as_path(), root.data_dir.as_path()), (Path::new("/etc/ring"), Path::new("/var/lib/ring")));
        let set = paths(true, &[("RING_CONFIG_DIR", "/c"), ("RING_DATA_DIR", "/d"), ("RING_CONFIG_FILE", "/f")]);
        assert_eq!((set.config_file.as_path(), set.data_dir.as_path()), (Path::new("/f"), Path::new("/d")));
    }
    #[test]
    fn the_file_of_the_single_host_program_is_the_last_choice() {
        let home = tempfile::tempdir().unwrap();
        let (old, new) = (home.path().join(SINGLE_HOST_FILE), home.path().join(".config/ring/config.toml"));
        let write = |path: &Path| {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        };
        let of = |more: &[(&str, &str)]| {
            let found = paths(false, &[&[("HOME", home.path().to_str().unwrap())], more].concat());
            (found.config_file, found.new_config_file)
        };
        assert_eq!(of(&[]), (new.clone(), new.clone()));
        write(&old);
        assert_eq!(of(&[]), (old, new.clone()));
        let chosen = PathBuf::from("/c/config.toml");
        assert_eq!(of(&[("RING_CONFIG_DIR", "/c")]), (chosen.clone(), chosen.clone()));
        assert_eq!(of(&[("RING_CONFIG_FILE", "/c/config.toml")]), (chosen.clone(), chosen));
        write(&new);
        assert_eq!(of(&[]), (new.clone(), new));
    }
}
