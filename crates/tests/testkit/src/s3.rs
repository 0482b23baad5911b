//! Runs `rclone serve s3` with one bucket. A relay in front of it can hold requests, so that a transfer stays in one phase.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::{fs, thread};

use anyhow::{Context, Result};

use crate::command::find_tool;
use crate::work::IN_TIME;
use crate::{Process, RingCli, ports, wait};

/// The name of the bucket.
pub const BUCKET: &str = "backups";
/// The name that [`S3Server::create_target`] uses.
pub const TARGET: &str = "offsite";
/// The public part of the credentials.
pub const ACCESS_KEY: &str = "access-key-of-the-lab";
/// The secret part. Like real keys, it has characters that URLs escape.
pub const SECRET_KEY: &str = "Jq3+x8/Lw0cT5vRn7yHd2KfB9mZs4GpA6eUo1iXt";

/// A server with its files in a temporary folder.
#[derive(Debug)]
pub struct S3Server {
    process: Option<Process>,
    program: PathBuf,
    endpoint: String,
    certificate: Option<PathBuf>,
    relay: Arc<Relay>,
    dir: tempfile::TempDir,
}

#[derive(Debug)]
struct Relay {
    server: SocketAddr,
    hold: Mutex<Option<Hold>>,
    released: Condvar,
}

#[derive(Debug)]
struct Hold {
    method: &'static str,
    path_part: &'static str,
    is_reached: bool,
}

impl S3Server {
    /// Starts a server at an address of this machine. Without a suitable rclone, reports the test as skipped.
    pub fn start_or_skip(ip: Ipv4Addr) -> Result<Option<Self>> {
        Self::start_with_tls(ip, None)
    }

    /// With a file that has a certificate and its key, the server speaks HTTPS, and the relay cannot hold requests.
    pub fn start_with_tls(ip: Ipv4Addr, certificate: Option<PathBuf>) -> Result<Option<Self>> {
        let Some(program) = find_tool("rclone", "rclone", &["serve", "s3"], "--auth-key") else {
            ring_guard::skip("`rclone serve s3` is missing (scripts/setup --tests installs it)");
            return Ok(None);
        };
        let listener = TcpListener::bind((ip, 0))?;
        let endpoint = format!("{}://{}", if certificate.is_some() { "https" } else { "http" }, listener.local_addr()?);
        let server = SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free_one()?));
        let relay = Arc::new(Relay { server, hold: Mutex::default(), released: Condvar::new() });
        let mut started = Self { process: None, program, endpoint, certificate, relay: relay.clone(), dir: tempfile::tempdir()? };
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let relay = relay.clone();
                thread::spawn(move || relay.forward(&client));
            }
        });
        fs::create_dir_all(started.bucket_dir())?;
        started.up()?;
        Ok(Some(started))
    }

    /// Starts a killed server again.
    pub fn up(&mut self) -> Result<()> {
        let mut command = Command::new(&self.program);
        command.args(["serve", "s3", "--config", "", "--addr", &self.relay.server.to_string()]);
        // Otherwise the server hashes a whole object for each request of a range.
        command.arg("--etag-hash=");
        if let Some(file) = &self.certificate {
            command.arg("--cert").arg(file).arg("--key").arg(file);
        }
        command.args(["--auth-key", &format!("{ACCESS_KEY},{SECRET_KEY}")]).arg(self.dir.path().join("buckets"));
        let process = self.process.insert(Process::spawn("rclone", command, &self.dir.path().join("log"))?);
        wait::until(IN_TIME, "the S3 server", || TcpStream::connect(self.relay.server).is_ok()).with_context(|| process.tail())
    }

    /// Sends SIGKILL and waits for the end.
    pub fn kill9(&mut self) {
        self.process = None;
    }

    /// Returns the folder with the objects. The server caches listings, so it notices new names only after a restart.
    pub fn bucket_dir(&self) -> PathBuf {
        self.dir.path().join("buckets").join(BUCKET)
    }

    /// Returns the URL of the server.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns the arguments of `ring` that select the bucket.
    pub fn location(&self) -> String {
        format!("--endpoint {} --bucket {BUCKET}", self.endpoint)
    }

    /// Adds the bucket to a cluster as [`TARGET`].
    pub fn create_target(&self, ring: &RingCli) -> Result<()> {
        with_credentials(ring).line(&format!("backup target create {TARGET} {}", self.location()))?.ok().map(drop)
    }

    /// Holds the matching requests until [`Self::release`] or the next call.
    pub fn hold(&self, method: &'static str, path_part: &'static str) {
        *self.relay.hold() = Some(Hold { method, path_part, is_reached: false });
        self.relay.released.notify_all();
    }

    /// Returns true if a request has matched.
    pub fn is_holding(&self) -> bool {
        self.relay.hold().as_ref().is_some_and(|hold| hold.is_reached)
    }

    /// Waits until the relay holds a request.
    pub fn wait_held(&self) -> Result<()> {
        wait::until(IN_TIME, "a held S3 request", || self.is_holding())
    }

    /// Forwards all requests again.
    pub fn release(&self) {
        *self.relay.hold() = None;
        self.relay.released.notify_all();
    }
}

/// Returns `ring` with the credentials of the bucket in its environment.
pub fn with_credentials(ring: &RingCli) -> RingCli {
    ring.clone().env("AWS_ACCESS_KEY_ID", ACCESS_KEY).env("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
}

impl Relay {
    fn hold(&self) -> MutexGuard<'_, Option<Hold>> {
        self.hold.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn forward(&self, mut client: &TcpStream) -> io::Result<()> {
        let mut server = &TcpStream::connect(self.server)?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        thread::scope(|scope| {
            scope.spawn(move || {
                let _ = io::copy(&mut server, &mut client);
                client.shutdown(Shutdown::Both)
            });
            let mut buffer = vec![0; 1 << 16];
            while let Ok(length @ 1..) = client.read(&mut buffer) {
                self.wait_if_held(&buffer[..length]);
                if server.write_all(&buffer[..length]).is_err() {
                    break;
                }
            }
            server.shutdown(Shutdown::Both)
        })
    }

    /// Clients wait for each reply, so a request begins at the start of a read.
    fn wait_if_held(&self, bytes: &[u8]) {
        let start = String::from_utf8_lossy(&bytes[..bytes.len().min(200)]);
        drop(self.released.wait_while(self.hold(), |hold| {
            let Some(hold) = hold else { return false };
            let matches = start.starts_with(hold.method) && start.contains(hold.path_part);
            hold.is_reached |= matches;
            matches
        }));
    }
}
