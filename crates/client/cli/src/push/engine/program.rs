//! Finds `docker` or `podman`, and runs its commands.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use tokio::process::Command;
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::socket::Socket;
use crate::push::error::{Error, Result, reason};

/// Docker Desktop can need several seconds to wake its virtual machine.
const ANSWER_TIME: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Builder {
    /// `docker build` without the buildx plug-in.
    Classic,
    Buildx,
    Podman,
}

#[derive(Clone, Debug)]
pub struct Engine {
    program: OsString,
    platform: String,
    builder: OnceCell<Builder>,
    pub(super) socket: Option<Socket>,
    /// The engine is Docker with its classic image store, and shares the loopback interface with this process.
    pub(super) can_push_to_loopback: bool,
    /// An image in the containerd store can have several platforms, and lack the layers of some.
    pub(super) has_containerd_store: bool,
}

impl Engine {
    /// Uses the program in `RING_BUILD_ENGINE`, or the first of `docker` and `podman` that answers.
    pub async fn detect() -> Result<Self> {
        if let Some(program) = std::env::var_os("RING_BUILD_ENGINE").filter(|name| !name.is_empty()) {
            return Self::with_program(program).await;
        }
        match Self::ask("docker".as_ref()).await {
            Ok(docker) => Ok(docker),
            Err(docker) => Self::ask("podman".as_ref()).await.map_err(|podman| Error::NoEngine(format!("{docker}; {podman}"))),
        }
    }

    pub async fn with_program(program: impl AsRef<OsStr>) -> Result<Self> {
        Self::ask(program.as_ref()).await.map_err(Error::NoEngine)
    }

    /// The platform that the engine builds for by default, such as `linux/amd64`.
    pub fn platform(&self) -> &str {
        &self.platform
    }

    /// The registry may have an image only for the `platforms` of the nodes, and not for that of this engine.
    pub(super) async fn pull_for(&self, image: &str, platforms: &[String]) -> Result<()> {
        let other = platforms.first().filter(|_| !platforms.contains(&self.platform));
        let platform = other.into_iter().flat_map(|platform| ["--platform", platform]);
        self.run(&["pull", "--quiet"].into_iter().chain(platform).chain(["--", image]).collect::<Vec<_>>()).await.map(drop)
    }

    /// Pulls an image for one of the `platforms`, and returns its digests in registries.
    pub async fn pull(&self, image: &str, platforms: &[String]) -> Result<Vec<String>> {
        self.pull_for(image, platforms).await?;
        let found: Value = serde_json::from_slice(&self.run(&["image", "inspect", "--", image]).await?).unwrap_or_default();
        let references = found[0]["RepoDigests"].as_array().into_iter().flatten();
        Ok(references.filter_map(|reference| Some(reference.as_str()?.split_once('@')?.1.to_owned())).collect())
    }

    pub(super) async fn builder(&self) -> Builder {
        let find = async || if self.run(&["buildx", "version"]).await.is_ok() { Builder::Buildx } else { Builder::Classic };
        *self.builder.get_or_init(find).await
    }

    pub(super) fn is_podman(&self) -> bool {
        self.builder.get() == Some(&Builder::Podman)
    }

    async fn ask(program: &OsStr) -> Result<Self, String> {
        let asking = async {
            match Self::ask_socket(program).await {
                Some(engine) => Ok(engine),
                None => Self::ask_program(program).await,
            }
        };
        timeout(ANSWER_TIME, asking).await.map_err(|_| format!("{}: no answer in time", program.display()))?
    }

    /// `docker info` also starts each plug-in. So the program only names its daemon, with its variables and contexts.
    async fn ask_socket(program: &OsStr) -> Option<Self> {
        let context =
            command(program).args(["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"]).output().await.ok()?;
        let socket = Socket::at(str::from_utf8(&context.stdout).ok()?.trim())?;
        let info: Value = serde_json::from_slice(&socket.send(Method::GET, "/info").await.ok()??).ok()?;
        // A script can run Docker on another host, whose socket has the same path as that of this one.
        if is_script(program) {
            let own = command(program).args(["info", "--format", "{{.ID}}"]).output().await.ok()?;
            (info["ID"] == String::from_utf8_lossy(&own.stdout).trim()).then_some(())?;
        }
        let engine = Self::from_info(program, &info)?;
        let can_push_to_loopback = is_on_this_host(&info) && !engine.has_containerd_store;
        Some(Self { socket: Some(socket), can_push_to_loopback, ..engine })
    }

    async fn ask_program(program: &OsStr) -> Result<Self, String> {
        let name = program.display();
        let asked = command(program).args(["info", "--format", "{{json .}}"]).output().await;
        let output = asked.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => format!("{name} is not installed"),
            _ => format!("{name}: {}", reason(&error)),
        })?;
        // Some versions of Docker exit with 0 although the daemon is down.
        let info: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        Self::from_info(program, &info).ok_or_else(|| {
            format!("{name}: {}", info["ServerErrors"][0].as_str().map_or_else(|| failure(&output), str::to_owned))
        })
    }

    /// The reply identifies the engine, because `docker` can be a script that runs Podman.
    fn from_info(program: &OsStr, info: &Value) -> Option<Self> {
        let engine = |platform, builder: Option<Builder>, has_containerd_store| Self {
            program: program.to_owned(),
            platform,
            builder: OnceCell::new_with(builder),
            socket: None,
            can_push_to_loopback: false,
            has_containerd_store,
        };
        if let Some(architecture) = info["host"]["arch"].as_str() {
            return Some(engine(format!("{}/{architecture}", info["host"]["os"].as_str()?), Some(Builder::Podman), false));
        }
        let architecture = match info["Architecture"].as_str()? {
            "" => return None,
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            "armv6l" | "armv7l" => "arm",
            other => other,
        };
        let is_classic = std::env::var("DOCKER_BUILDKIT").is_ok_and(|value| value == "0" || value == "false");
        let has_containerd_store = info["DriverStatus"].to_string().contains("io.containerd.snapshotter");
        let platform = format!("{}/{architecture}", info["OSType"].as_str()?);
        Some(engine(platform, is_classic.then_some(Builder::Classic), has_containerd_store))
    }

    pub(super) fn command(&self) -> Command {
        command(&self.program)
    }

    /// Runs a command until it ends, and returns its standard output.
    pub(super) async fn run(&self, arguments: &[&str]) -> Result<Vec<u8>> {
        let output = self.command().args(arguments).output().await.map_err(|error| self.error(arguments, reason(&error)))?;
        if output.status.success() { Ok(output.stdout) } else { Err(self.error(arguments, failure(&output))) }
    }

    pub(super) fn error(&self, arguments: &[&str], reason: String) -> Error {
        Error::Engine { command: format!("{} {}", self.program.display(), arguments.join(" ")), reason }
    }
}

/// Docker Desktop reports the name and kernel of its virtual machine. A rootless daemon has its own loopback interface.
fn is_on_this_host(info: &Value) -> bool {
    let host = rustix::system::uname();
    info["Name"] == *host.nodename().to_string_lossy()
        && info["KernelVersion"] == *host.release().to_string_lossy()
        && !info["SecurityOptions"].to_string().contains("rootless")
}

fn is_script(program: &OsStr) -> bool {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let is_path = Path::new(program).components().count() > 1;
    let mut files = std::env::split_paths(&folders).map(|folder| if is_path { program.into() } else { folder.join(program) });
    let mut start = [0; 2];
    let read = files.find_map(|file| File::open(file).ok()).map(|mut file| file.read_exact(&mut start));
    !matches!(read, Some(Ok(()))) || start == *b"#!"
}

fn command(program: &OsStr) -> Command {
    let mut command = Command::new(program);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// The last line of the error output, because warnings precede the error.
pub(super) fn failure(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).trim().lines().last().map_or_else(|| output.status.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn a_pull_asks_for_the_platform_of_the_nodes() {
        let folder = tempfile::tempdir().unwrap();
        let info = r#"{"OSType": "linux", "Architecture": "aarch64"}"#;
        let cases = format!("pull*--platform?linux/amd64*) ;; pull*|context*) exit 1;; *) echo '{info}';;");
        let engine = scripted_engine(&folder.path().join("docker"), &cases).await;
        for (platforms, succeeds) in [(&["linux/amd64"][..], true), (&["linux/amd64", "linux/arm64"], false)] {
            let platforms: Vec<_> = platforms.iter().map(ToString::to_string).collect();
            assert_eq!(engine.pull_for("only-amd64:1", &platforms).await.is_ok(), succeeds, "{platforms:?}");
        }
    }

    /// An engine whose program is a `case` over its arguments.
    async fn scripted_engine(program: &Path, cases: &str) -> Engine {
        // A child process writes the file, because Linux cannot run it while another test has inherited it for writing.
        let write = ["-c", r#"printf '#!/bin/sh\ncase "$*" in %s esac\n' "$1" >"$0" && chmod +x "$0""#];
        assert!(Command::new("sh").args(write).arg(program).arg(cases).status().await.unwrap().success());
        Engine::with_program(program).await.unwrap()
    }

    #[tokio::test]
    async fn a_script_gets_the_socket_only_of_its_own_daemon() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("docker.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                BufReader::new(&client).lines().map_while(io::Result::ok).find(String::is_empty);
                let info = r#"{"ID": "here", "OSType": "linux", "Architecture": "x86_64"}"#;
                write!(client, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{info}", info.len()).unwrap();
            }
        });
        for (daemon, platform, has_socket) in [("here", "linux/amd64", true), ("elsewhere", "linux/arm64", false)] {
            let program = folder.path().join(daemon);
            let info = r#"{"OSType": "linux", "Architecture": "aarch64"}"#;
            let cases = format!("context*) echo unix://{};; *.ID*) echo {daemon};; *) echo '{info}';;", socket.display());
            let engine = scripted_engine(&program, &cases).await;
            assert_eq!((engine.platform(), engine.socket.is_some()), (platform, has_socket));
        }
    }
}
