//! Finds out where a program looks for its files, and whether its next version would look elsewhere.
//!
//! A database that is pointed at another folder creates an empty one there, although all mounts have stayed.

use std::collections::BTreeMap;
use std::path::Path;

use crate::{EnvValue, Specification, is_password_name};

/// Paths by the setting that has them: the name of a variable, an option with its dashes, `VOLUME PATH`, the working directory,
/// or the data file. Only the last is relative.
pub type DataPaths = BTreeMap<String, String>;

const VOLUME: &str = "VOLUME ";
const WORKING_DIR: &str = "the working directory";
/// The file that Redis and its relatives load. They start empty without it, also if they have a file of the other format.
const DATA_FILE: &str = "the data file";
const DEFAULT_DATA_FILE: &str = "dump.rdb";
/// Keeps the row of a deployment small.
const MAX_PATHS: usize = 64;
const MAX_BYTES: usize = 512;
/// A setting with one of these words leads to nothing that its program has to find again.
const NO_DATA: [&str; 15] =
    ["log", "logs", "logfile", "conf", "config", "cfg", "cache", "tmp", "tmpdir", "temp", "cert", "key", "socket", "pid", "bin"];
/// A setting whose letters contain one of these selects the place of the data, so even its addition or removal moves it.
const DATA: [&str; 9] =
    ["pgdata", "datadir", "datapath", "pathdata", "dbpath", "dbdir", "databasepath", "storagepath", "tsdbpath"];

/// The settings that an image gives its program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageSettings {
    /// Each one is `NAME=value`.
    pub environment: Vec<String>,
    /// The paths of `VOLUME`.
    pub volumes: Vec<String>,
    pub working_dir: Option<String>,
}

impl Specification {
    /// The paths in the settings of this version with its image. The values of secrets are never among them.
    pub fn data_paths(&self, image: &ImageSettings) -> DataPaths {
        let of_image = image.environment.iter().filter_map(|line| line.split_once('='));
        let of_image = of_image.filter(|(name, _)| !self.environment.contains_key(*name));
        let own = self.environment.iter().filter_map(|(name, value)| match value {
            EnvValue::Plain(text) => Some((name.as_str(), text.as_str())),
            EnvValue::Secret(_) => None,
        });
        let working_dir =
            self.process.working_dir.as_ref().or(image.working_dir.as_ref()).map(|path| (WORKING_DIR, path.as_str()));
        let settings = working_dir.into_iter().chain(of_image).chain(own).chain(self.options());
        let settings = settings.filter(|(name, _)| may_lead_to_data(name));
        let settings = settings.filter_map(|(name, value)| Some((name.to_owned(), path_in(value)?)));
        let volumes = image.volumes.iter().filter_map(|path| path_in(path)).map(|path| (format!("{VOLUME}{path}"), path));
        let all = self.data_file().map(|file| (DATA_FILE.to_owned(), file)).into_iter().chain(volumes).chain(settings);
        all.filter(|(name, path)| name.len() + path.len() <= MAX_BYTES).take(MAX_PATHS).collect()
    }

    /// The paths that this version has if its image gives each removed setting the `former` value.
    pub fn expected_paths(&self, former: &DataPaths) -> DataPaths {
        let mut paths = former.clone();
        paths.remove(DATA_FILE);
        paths.extend(self.data_paths(&ImageSettings::default()));
        paths
    }

    /// None without an option for it. Some images take their options from a variable.
    fn data_file(&self) -> Option<String> {
        let variables = self.environment.values().filter_map(|value| match value {
            EnvValue::Plain(text) => Some(text),
            EnvValue::Secret(_) => None,
        });
        let options = options_in(variables.chain(&self.command));
        let value = |wanted: &str| {
            let (_, value) = options.iter().rfind(|(name, _)| *name == wanted)?;
            Some(value.trim_matches(['"', '\'', ';']))
        };
        if value("--appendonly").is_some_and(|value| value.eq_ignore_ascii_case("yes")) {
            let folder = value("--appenddirname").unwrap_or("appendonlydir");
            return Some(format!("{folder}/{}", value("--appendfilename").unwrap_or("appendonly.aof")));
        }
        value("--dbfilename").map(str::to_owned)
    }

    /// The long options of the command, each with the word that can be its value.
    pub(crate) fn options(&self) -> Vec<(&str, &str)> {
        options_in(&self.command)
    }

    /// Whether a variable begins with the name of the image, and so is a setting of the program itself.
    pub(crate) fn is_own_variable(&self, name: &str) -> bool {
        let program = self.image.split('@').next().and_then(|image| image.rsplit('/').next()).unwrap_or_default();
        let prefix = name.split_once('_').map(|(prefix, _)| prefix.to_ascii_lowercase());
        prefix.is_some_and(|prefix| prefix.len() > 2 && program.starts_with(&prefix))
    }

    /// Describes a mount that is meant for the data folder of the image, but lies beside it.
    pub fn misplaced_mount(&self, paths: &DataPaths) -> Option<String> {
        let is_mounted = |path: &str| self.volumes.iter().any(|mount| Path::new(path).starts_with(&mount.destination));
        let (name, folder) = paths.iter().find(|(name, path)| selects_data(name) && !is_mounted(path))?;
        let mut volumes = paths.iter().filter(|(name, _)| name.starts_with(VOLUME)).map(|(_, path)| path);
        let volume = volumes.find(|volume| *volume != folder && Path::new(folder).starts_with(volume))?;
        let is_beside = |path: &Path| path.starts_with(volume) && !path.starts_with(folder);
        let mount =
            &self.volumes.iter().find(|mount| mount.holds_data() && is_beside(Path::new(&mount.destination)))?.destination;
        Some(format!("{name} is {folder}, so the mount at {mount} would stay empty: give it the destination {volume}"))
    }

    /// Describes the setting that leads this version away from its data. `data` has the destinations that earlier ones have written.
    pub fn moved_data(&self, (old, new): (&DataPaths, &DataPaths), data: &[String]) -> Option<String> {
        let is_data = |path: &str| data.iter().any(|folder| Path::new(path).starts_with(folder));
        let [old_file, new_file] = [old, new].map(|paths| paths.get(DATA_FILE).map_or(DEFAULT_DATA_FILE, String::as_str));
        if old_file != new_file && !data.is_empty() {
            return Some(format!("the options change {DATA_FILE} from {old_file} to {new_file}"));
        }
        let added = || new.iter().filter(|(name, _)| !old.contains_key(*name));
        for (name, path) in old.iter().filter(|(_, path)| is_data(path)) {
            match new.get(name) {
                Some(other) if name == WORKING_DIR && is_data(other) => {}
                Some(other) if other != path => return Some(format!("{name} changes from {path} to {other}")),
                _ if new.values().any(|other| other == path) => {}
                _ if selects_data(name) => return Some(format!("{name} no longer leads to {path}")),
                _ if name.starts_with(VOLUME) => {
                    if let Some((_, other)) = added().find(|(name, other)| name.starts_with(VOLUME) && !is_data(other)) {
                        return Some(format!("the VOLUME of the image changes from {path} to {other}"));
                    }
                }
                _ => {}
            }
        }
        // A user who writes the destination of a mount only spells out the default.
        let destinations = || self.volumes.iter().map(|mount| &mount.destination).chain(data);
        let is_known = |path: &str| destinations().chain(old.values()).any(|known| Path::new(known) == Path::new(path));
        // Libraries have such variables too, with a prefix of their own.
        let is_own = |name: &str| name.starts_with("--") || DATA.contains(&letters(name).as_str()) || self.is_own_variable(name);
        let (name, path) =
            added().find(|(name, path)| selects_data(name) && is_own(name) && !is_known(path) && !data.is_empty())?;
        Some(format!("the new {name} leads to {path}, and not to {}", data.join(" or ")))
    }
}

fn options_in<'a>(arguments: impl IntoIterator<Item = &'a String>) -> Vec<(&'a str, &'a str)> {
    // A shell gets all options as one argument.
    let words: Vec<_> = arguments.into_iter().flat_map(|argument| argument.split_whitespace()).collect();
    let options = words.iter().enumerate().filter(|(_, word)| word.starts_with("--"));
    options.map(|(at, word)| word.split_once('=').unwrap_or((word, words.get(at + 1).copied().unwrap_or_default()))).collect()
}

fn may_lead_to_data(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    // A random password can begin with a slash.
    name != "path"
        && !is_password_name(&name)
        && !name.split(|c: char| !c.is_ascii_alphanumeric()).any(|word| NO_DATA.contains(&word))
}

fn selects_data(name: &str) -> bool {
    let letters = letters(name);
    name == "--dir" || (!name.starts_with(VOLUME) && DATA.iter().any(|known| letters.contains(known)))
}

fn letters(name: &str) -> String {
    name.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphabetic(), "")
}

/// The absolute path in a value or in the URL of a file. A list of paths is none.
fn path_in(value: &str) -> Option<String> {
    let in_url = ["sqlite:", "sqlite3:", "file:"].iter().find_map(|scheme| value.strip_prefix(scheme)?.split('?').next());
    let path = in_url.unwrap_or(value);
    let normal = || Path::new(path).components().collect::<std::path::PathBuf>().to_string_lossy().into_owned();
    (path.starts_with('/') && !path.contains(':')).then(normal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, Name, RuntimeKind};

    /// Each word is `NAME=value` of the manifest, `image:NAME=value`, `VOLUME:PATH`, `WORKDIR:PATH`, or a part of the command.
    fn version(words: &str) -> (Specification, DataPaths) {
        let name = |text| Name::new(text).unwrap();
        let mut spec = Specification::new(name("ns"), name("db"), Kind::Worker, RuntimeKind::Docker, "library/etcd:3");
        let mut image = ImageSettings::default();
        for word in words.split_whitespace() {
            match (word.split_once(':'), word.split_once('=')) {
                (Some(("image", line)), _) => image.environment.push(line.to_owned()),
                (Some(("WORKDIR", path)), _) => image.working_dir = Some(path.to_owned()),
                (Some(("VOLUME", path)), _) => image.volumes.push(path.to_owned()),
                (_, Some((name, value))) if !name.starts_with('-') => {
                    spec.environment.insert(name.to_owned(), EnvValue::Plain(value.to_owned()));
                }
                _ => spec.command.push(word.to_owned()),
            }
        }
        let paths = spec.data_paths(&image);
        (spec, paths)
    }

    fn moved(old: &str, new: &str, data: &[&str]) -> Option<String> {
        let ((_, old), (spec, new)) = (version(old), version(new));
        spec.moved_data((&old, &new), &data.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn a_setting_that_leaves_the_data_is_named() {
        let postgres = "image:PGDATA=/pg/data VOLUME:/pg/data";
        for (old, new, expected) in [
            (postgres, "image:PGDATA=/pg/18/docker VOLUME:/pg", "PGDATA changes from /pg/data to /pg/18/docker"),
            (postgres, &format!("{postgres} PGDATA=/pg/data/sub"), "PGDATA changes from /pg/data to /pg/data/sub"),
            ("VOLUME:/pg/data", "VOLUME:/bitnami", "the VOLUME of the image changes from /pg/data to /bitnami"),
            ("ETCD_DATA_DIR=/pg/data/kv", "", "ETCD_DATA_DIR no longer leads to /pg/data/kv"),
            ("", "mysqld --datadir=/pg/data/8", "the new --datadir leads to /pg/data/8, and not to /pg/data"),
            ("", "ETCD_DATA_DIR=/etcd", "the new ETCD_DATA_DIR leads to /etcd, and not to /pg/data"),
            ("WORKDIR:/pg/data", "WORKDIR:/srv", "the working directory changes from /pg/data to /srv"),
            ("", "--appendonly yes", "the options change the data file from dump.rdb to appendonlydir/appendonly.aof"),
            ("--appendonly 'yes'", "", "the options change the data file from appendonlydir/appendonly.aof to dump.rdb"),
            ("--dbfilename a.rdb", "--dbfilename b.rdb", "the options change the data file from a.rdb to b.rdb"),
            ("--dir /pg/data", "--dir /tmp", "--dir changes from /pg/data to /tmp"),
            ("URL=sqlite:////pg/data/a.db?x=1", "URL=sqlite:////pg/data/b.db", "URL changes from /pg/data/a.db to /pg/data/b.db"),
        ] {
            assert_eq!(moved(old, new, &["/pg/data"]).as_deref(), Some(expected));
            assert_eq!(moved(old, new, &[]), None, "without data: {new}");
        }
    }

    #[test]
    fn a_mount_beside_the_data_folder_is_misplaced() {
        for (image, destination, is_misplaced) in [
            ("image:PGDATA=/pg/18/docker VOLUME:/pg", "/pg/data", true),
            ("image:PGDATA=/pg/18/docker VOLUME:/pg", "/pg", false),
            ("image:PGDATA=/pg/18/docker VOLUME:/pg", "/dumps", false),
            ("image:PGDATA=/pg/data VOLUME:/pg/data", "/pg/data/wal", false),
        ] {
            let (mut spec, paths) = version(image);
            let mount = serde_json::json!({ "type": "volume", "source": "data", "destination": destination, "driver": "local", "permission": "rw" });
            spec.volumes.push(serde_json::from_value(mount).unwrap());
            assert_eq!(spec.misplaced_mount(&paths).is_some(), is_misplaced, "{destination}");
        }
    }

    #[test]
    fn an_ordinary_edit_moves_nothing() {
        for (old, new) in [
            ("", "PGDATA=/data/"),
            ("", "--appendonly no --dbfilename dump.rdb"),
            ("--appendonly yes", "--appendonly yes --dbfilename other.rdb"),
            ("image:PGDATA=/data/18", "image:PGDATA=/data/19 PGDATA=/data/18"),
            ("PGDATA=/data VOLUME:/data", "VOLUME:/data/"),
            ("DATA_DIR=/data/app", "APP_DATA_PATH=/data/app"),
            ("", "GEOIP_DATA_DIR=/usr/share/geoip"),
            ("WORKDIR:/data", "WORKDIR:/data/src"),
            ("image:PGDATA=/data/18 PGDATA=/data/18", "image:PGDATA=/data/18"),
            ("VOLUME:/data", ""),
            ("VOLUME:/data", "VOLUME:/data VOLUME:/uploads"),
            ("LOG_DIR=/data/a --config /data/a.yml", "LOG_DIR=/data/b --config /data/b.yml"),
            ("image:JAVA_HOME=/opt/17 image:PATH=/data/a", "image:JAVA_HOME=/opt/21 image:PATH=/data/b"),
            ("PASSWORD=/data/one", "PASSWORD=/data/two"),
            ("APP_HOME=/data", "EXPORTS=/data/exports"),
        ] {
            assert_eq!(moved(old, new, &["/data"]), None, "{old} -> {new}");
        }
    }
}
