//! `--install-docker`. It uses the packages of the distribution, which get its security updates.

use std::process::Command;

use anyhow::{Context as _, Result};

use super::service;

const SCRIPT: &str = r#"
    has() { command -v "$1" >/dev/null; }
    set --
    has nft || set -- nftables
    has docker || has podman || set -- "$@" docker.io
    [ "$#" -gt 0 ] || exit 0
    # Automatic upgrades hold the locks for minutes after the first boot. apt itself can wait only for that of dpkg.
    run_apt() {
        for attempt in $(seq 180); do
            output=$(apt-get -q "$@" 2>&1) && return
            case $output in *'Could not get lock'*) sleep 5 ;; *) break ;; esac
        done
        printf '%s\n' "$output" >&2
        return 1
    }
    run_apt update 2>/dev/null
    # Debian 13 has the command `docker` in a package of its own, and containers need the parser of AppArmor.
    case $* in *docker.io) for name in docker-cli apparmor; do ! apt-cache show $name 2>/dev/null | grep -q ^Version || set -- "$@" $name; done ;; esac
    run_apt install -y --no-install-recommends "$@" || exit
    case $* in *docker.io*) systemctl enable --now docker ;; esac"#;

pub(super) fn install() -> Result<()> {
    let advice = "--install-docker: apt cannot install Docker; install it yourself, and omit the option";
    service::output(&mut command()).map(drop).context(advice)
}

fn command() -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", SCRIPT]).envs([("DEBIAN_FRONTEND", "noninteractive"), ("NEEDRESTART_SUSPEND", "1"), ("LC_ALL", "C")]);
    command
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// Runs the script on a host whose first `apt-get install` fails with this error. Returns its success and the installations.
    fn install_after(error: &str) -> (bool, usize) {
        let dir = tempfile::tempdir().unwrap();
        let apt = format!(
            r#"[ "$2" = install ] || exit 0; [ -e calls ] && code=0; echo >>calls; echo '{error}' >&2; exit "${{code:-100}}""#
        );
        let stubs =
            [("apt-get", &*apt), ("seq", "echo 1 2 3"), ("sleep", ""), ("apt-cache", ""), ("grep", "exit 1"), ("systemctl", "")];
        for (name, script) in stubs {
            fs::write(dir.path().join(name), format!("#!/bin/sh\n{script}\n")).unwrap();
            fs::set_permissions(dir.path().join(name), fs::Permissions::from_mode(0o755)).unwrap();
        }
        let ran = command().env("PATH", dir.path()).current_dir(dir.path()).output().unwrap();
        (ran.status.success(), fs::read(dir.path().join("calls")).unwrap().len())
    }

    #[test]
    fn only_a_lock_of_apt_repeats_the_installation() {
        assert_eq!(install_after("E: Could not get lock /var/cache/apt/archives/lock."), (true, 2));
        assert_eq!(install_after("E: Unable to locate package docker.io"), (false, 1));
    }
}
