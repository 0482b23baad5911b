//! Checks of the container engines, with the next step for a user who wants to run containers.

use std::ffi::OsStr;
use std::fmt;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use ring_config::{DockerSection, RuntimeSection, engine_sockets};
use ring_types::RuntimeKind;

use super::check::Check;
use crate::error::io_message;

/// Maximum time for a container engine to answer.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A possible address of a container engine.
enum Address {
    Unix(PathBuf),
    Tcp(String),
}

impl Address {
    fn parse(host: &str) -> Self {
        match host.strip_prefix("unix://") {
            Some(path) => Self::Unix(path.into()),
            None if host.starts_with('/') => Self::Unix(host.into()),
            None => Self::Tcp(host.trim_start_matches("tcp://").trim_start_matches("http://").to_owned()),
        }
    }

    fn ping(&self) -> io::Result<()> {
        match self {
            Self::Unix(path) => {
                let stream = UnixStream::connect(path)?;
                stream.set_read_timeout(Some(TIMEOUT))?;
                ping(stream)
            }
            Self::Tcp(address) => {
                let stream = TcpStream::connect(address)?;
                stream.set_read_timeout(Some(TIMEOUT))?;
                ping(stream)
            }
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "{}", path.display()),
            Self::Tcp(address) => f.write_str(address),
        }
    }
}

fn ping(mut stream: impl Read + Write) -> io::Result<()> {
    stream.write_all(b"GET /_ping HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    let mut status = [0; 12];
    stream.read_exact(&mut status)?;
    if status.ends_with(b"200") { Ok(()) } else { Err(io::Error::other("the server is not a container engine")) }
}

/// Whether this user can run containers with an engine.
enum Engine {
    /// It answers at this address.
    Available(String),
    /// It does not answer. The text has the cause and the next step.
    Unavailable(String),
    NotInstalled,
}

/// Checks an engine. It only has to work if the configuration enables it.
pub(super) fn check_engine(kind: RuntimeKind, section: &DockerSection) -> Check {
    let required = section.enabled == Some(true);
    match find_engine(kind, section) {
        Engine::Available(address) => Check::ok(kind.as_str(), format!("available at {address}")),
        Engine::Unavailable(cause) => Check::missing(kind.as_str(), required, cause),
        Engine::NotInstalled => {
            Check::missing(kind.as_str(), required, "not installed; to run containers, install Docker or Podman")
        }
    }
}

/// Describes in one line how this user can run containers.
pub(in crate::commands) fn container_summary(section: &RuntimeSection) -> String {
    let engines = [(RuntimeKind::Docker, &section.docker), (RuntimeKind::Podman, &section.podman)];
    let enabled = engines.into_iter().filter(|(_, section)| section.enabled != Some(false));
    summarize(enabled.map(|(kind, section)| (kind, find_engine(kind, section))).collect())
}

fn summarize(engines: Vec<(RuntimeKind, Engine)>) -> String {
    let (mut available, mut causes) = (Vec::new(), Vec::new());
    for (kind, engine) in engines {
        match engine {
            Engine::Available(address) => available.push(format!("{kind} at {address}")),
            Engine::Unavailable(cause) => causes.push(format!("{kind}: {cause}")),
            Engine::NotInstalled => {}
        }
    }
    match (available.is_empty(), causes.is_empty()) {
        (false, _) => format!("containers run with {}", available.join(" and ")),
        (true, false) => format!("containers cannot run yet: {}", causes.join("; ")),
        (true, true) => "containers need Docker or Podman; without them, use `runtime: process`".to_owned(),
    }
}

/// Searches an engine at the same addresses as a node.
fn find_engine(kind: RuntimeKind, section: &DockerSection) -> Engine {
    let addresses = match &section.host {
        Some(host) => vec![Address::parse(host)],
        None => engine_sockets(kind).into_iter().map(Address::Unix).collect(),
    };
    ask(kind, &addresses, is_in_path(kind.as_str(), std::env::var_os("PATH").as_deref()))
}

fn ask(kind: RuntimeKind, addresses: &[Address], is_installed: bool) -> Engine {
    let mut failures = Vec::new();
    for address in addresses {
        match address.ping() {
            Ok(()) => return Engine::Available(address.to_string()),
            Err(error) => failures.push((address, error)),
        }
    }
    // Another error than a missing socket is closer to the cause.
    match failures.iter().find(|(_, error)| error.kind() != io::ErrorKind::NotFound) {
        Some((address, error)) => {
            Engine::Unavailable(format!("{address}: {}; {}", io_message(error), next_step(kind, error.kind())))
        }
        None if is_installed => Engine::Unavailable(format!("installed, but not running; {}", start_command(kind))),
        None => Engine::NotInstalled,
    }
}

fn next_step(engine: RuntimeKind, failure: io::ErrorKind) -> String {
    match (failure, engine) {
        (io::ErrorKind::PermissionDenied, RuntimeKind::Docker) => {
            "to use Docker, run `sudo usermod -aG docker $USER` and log in to this host again".to_owned()
        }
        (io::ErrorKind::PermissionDenied, _) => format!("use the Podman service of your user; {}", start_command(engine)),
        (io::ErrorKind::ConnectionRefused, _) => start_command(engine).to_owned(),
        _ => format!("check server.runtime.{engine}.host in the configuration"),
    }
}

fn start_command(engine: RuntimeKind) -> &'static str {
    match engine {
        RuntimeKind::Podman if rustix::process::geteuid().is_root() => "start it: systemctl enable --now podman.socket",
        RuntimeKind::Podman => {
            "start it: systemctl --user enable --now podman.socket, or without systemd: podman system service --time=0 &"
        }
        _ => "start it: sudo systemctl start docker",
    }
}

fn is_in_path(program: &str, path: Option<&OsStr>) -> bool {
    path.is_some_and(|path| std::env::split_paths(path).any(|dir| dir.join(program).is_file()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::super::check::CheckResult;
    use super::*;

    #[test]
    fn an_engine_is_identified_by_its_response() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("docker.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 10];
            stream.read_exact(&mut request).unwrap();
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nOK").unwrap();
        });
        let section = DockerSection { host: Some(format!("unix://{}", path.display())), ..DockerSection::default() };
        assert_eq!(check_engine(RuntimeKind::Docker, &section), Check::ok("docker", format!("available at {}", path.display())));
        server.join().unwrap();
        let wanted = DockerSection { enabled: Some(true), ..section.clone() };
        assert_eq!(check_engine(RuntimeKind::Docker, &wanted).result, CheckResult::Failed);
        assert_eq!(check_engine(RuntimeKind::Docker, &section).result, CheckResult::Absent);
    }

    #[test]
    fn the_next_step_belongs_to_the_cause() {
        let dir = tempfile::tempdir().unwrap();
        let (gone, stale) = (dir.path().join("gone.sock"), dir.path().join("stale.sock"));
        drop(UnixListener::bind(&stale).unwrap());
        let cause = |kind, sockets: &[&PathBuf]| {
            let addresses: Vec<_> = sockets.iter().map(|path| Address::Unix((*path).clone())).collect();
            match ask(kind, &addresses, true) {
                Engine::Unavailable(cause) => cause,
                _ => panic!("the engine is installed and does not answer"),
            }
        };
        let refused = cause(RuntimeKind::Docker, &[&gone, &stale]);
        assert!(refused.contains("stale.sock") && refused.contains("systemctl start docker"), "{refused}");
        assert!(cause(RuntimeKind::Podman, &[&gone]).contains("podman.socket"));
        assert!(next_step(RuntimeKind::Docker, io::ErrorKind::PermissionDenied).contains("usermod -aG docker"));
    }

    #[test]
    fn one_line_says_how_to_run_containers() {
        let available = || (RuntimeKind::Podman, Engine::Available("/p.sock".to_owned()));
        let broken = || (RuntimeKind::Docker, Engine::Unavailable("permission denied".to_owned()));
        assert_eq!(summarize(vec![broken(), available()]), "containers run with podman at /p.sock");
        assert_eq!(summarize(vec![broken()]), "containers cannot run yet: docker: permission denied");
        assert!(summarize(vec![(RuntimeKind::Docker, Engine::NotInstalled)]).ends_with("use `runtime: process`"));
    }

    #[test]
    fn programs_are_found_in_the_path() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("podman"), "").unwrap();
        let path = std::env::join_paths(["/nowhere".as_ref(), dir.path()]).unwrap();
        assert!(is_in_path("podman", Some(&path)) && !is_in_path("docker", Some(&path)) && !is_in_path("podman", None));
    }
}
