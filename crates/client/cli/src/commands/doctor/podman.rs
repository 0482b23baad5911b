//! Checks the setting that lets Podman keep two processes for each finished probe.

use std::path::{Path, PathBuf};

use super::check::Check;

/// In seconds.
const DEFAULT_DELAY: i64 = 300;
const MAX_DELAY: i64 = 30;

pub(super) fn check_exit_delay() -> Option<Check> {
    let system = ["/usr/share/containers", "/etc/containers"].map(PathBuf::from);
    let own = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(".config")));
    let own = own.filter(|_| !rustix::process::geteuid().is_root()).map(|config| config.join("containers"));
    check(&system.into_iter().chain(own).collect::<Vec<_>>())
}

/// Later folders have priority.
fn check(folders: &[PathBuf]) -> Option<Check> {
    let delay =
        folders.iter().flat_map(|folder| files(folder)).filter_map(|file| delay(&file)).next_back().unwrap_or(DEFAULT_DELAY);
    let file = folders.last()?.join("containers.conf");
    let problem = format!(
        "each command check leaves two processes for {delay} seconds; write exit_command_delay = 10 below [engine] in {}, and restart \
         the Podman service",
        file.display()
    );
    (delay > MAX_DELAY).then(|| Check::warning("podman checks", problem))
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let parts = std::fs::read_dir(folder.join("containers.conf.d")).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<_> = parts.filter(|file| file.extension().is_some_and(|extension| extension == "conf")).collect();
    files.sort();
    files.insert(0, folder.join("containers.conf"));
    files
}

fn delay(file: &Path) -> Option<i64> {
    std::fs::read_to_string(file).ok()?.parse::<toml::Table>().ok()?.get("engine")?.get("exit_command_delay")?.as_integer()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_file_with_the_setting_decides() {
        let dir = tempfile::tempdir().unwrap();
        let warning = || check(&[dir.path().to_owned()]).map(|check| check.detail);
        assert!(warning().unwrap().contains("for 300 seconds"));
        std::fs::write(dir.path().join("containers.conf"), "[engine]\nexit_command_delay = 10\n").unwrap();
        assert_eq!(warning(), None);
        std::fs::create_dir(dir.path().join("containers.conf.d")).unwrap();
        std::fs::write(dir.path().join("containers.conf.d/slow.conf"), "engine.exit_command_delay = 60\n").unwrap();
        assert!(warning().unwrap().contains("for 60 seconds"));
    }
}
