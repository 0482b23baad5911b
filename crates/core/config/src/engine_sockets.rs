//! Default sockets of container engines. The node uses them, and `ring doctor` checks them.

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use ring_types::RuntimeKind;

/// The sockets where an engine listens by default, in the order in which ring tries them. A user without root can run an own
/// engine.
pub fn engine_sockets(engine: RuntimeKind) -> Vec<PathBuf> {
    let user = rustix::process::geteuid();
    let from_env = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from).filter(|dir| dir.is_absolute());
    let runtime_dir = from_env.unwrap_or_else(|| PathBuf::from(format!("/run/user/{}", user.as_raw())));
    sockets(engine, (!user.is_root()).then_some(runtime_dir.as_path()))
}

fn sockets(engine: RuntimeKind, runtime_dir: Option<&Path>) -> Vec<PathBuf> {
    let own = |name: &str| runtime_dir.map(|dir| dir.join(name));
    match engine {
        RuntimeKind::Docker => [Some("/var/run/docker.sock".into()), own("docker.sock")].into_iter().flatten().collect(),
        RuntimeKind::Podman => {
            [own("podman/podman.sock"), Some("/run/podman/podman.sock".into())].into_iter().flatten().collect()
        }
        RuntimeKind::CloudHypervisor | RuntimeKind::Process => Vec::new(),
    }
}

/// The socket of an engine on this host: the first one that accepts a connection, else the first one that exists.
pub fn find_engine_socket(engine: RuntimeKind) -> Option<PathBuf> {
    find(&engine_sockets(engine))
}

/// The local socket in `DOCKER_HOST`, for the configuration of a new node. A node never reads the variable: with another engine,
/// it would lose its containers.
pub fn docker_host_from_env() -> Option<String> {
    std::env::var("DOCKER_HOST").ok().filter(|host| is_local_docker(host))
}

/// A default socket of Podman already belongs to the runtime `podman`.
fn is_local_docker(host: &str) -> bool {
    let path = host.strip_prefix("unix://").map(PathBuf::from);
    path.is_some_and(|path| path.is_absolute() && !engine_sockets(RuntimeKind::Podman).contains(&path))
}

fn find(sockets: &[PathBuf]) -> Option<PathBuf> {
    let accepts = |path: &&PathBuf| UnixStream::connect(path).is_ok();
    sockets.iter().find(accepts).or_else(|| sockets.iter().find(|path| path.exists())).cloned()
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_user_without_root_has_own_sockets() {
        let of = |engine, dir: Option<&str>| {
            let found = sockets(engine, dir.map(Path::new));
            found.iter().map(|path| path.display().to_string()).collect::<Vec<_>>()
        };
        let user = Some("/run/user/1000");
        assert_eq!(of(RuntimeKind::Docker, user), ["/var/run/docker.sock", "/run/user/1000/docker.sock"]);
        assert_eq!(of(RuntimeKind::Podman, user), ["/run/user/1000/podman/podman.sock", "/run/podman/podman.sock"]);
        assert_eq!(of(RuntimeKind::Podman, None), ["/run/podman/podman.sock"]);
    }

    #[test]
    fn a_socket_with_an_engine_has_priority() {
        let dir = tempfile::tempdir().unwrap();
        let (stale, live) = (dir.path().join("stale"), dir.path().join("live"));
        assert_eq!(find(&[stale.clone(), live.clone()]), None);
        drop(UnixListener::bind(&stale).unwrap());
        assert_eq!(find(&[live.clone(), stale.clone()]), Some(stale.clone()));
        let _engine = UnixListener::bind(&live).unwrap();
        assert_eq!(find(&[stale, live.clone()]), Some(live));
    }

    #[test]
    fn only_a_local_docker_host_is_used() {
        assert!(is_local_docker("unix:///srv/docker.sock"));
        for host in ["", "tcp://host:2375", "unix://docker.sock", "unix:///run/podman/podman.sock"] {
            assert!(!is_local_docker(host), "{host}");
        }
    }
}
