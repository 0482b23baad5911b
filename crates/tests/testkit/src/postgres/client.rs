//! Writes to a database all the time, and records each acknowledged transaction.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;

use super::connection::Connection;
use super::{LABEL, PORT};
use crate::lab::{Host, Lab};
use crate::wait;
use crate::work::IN_TIME;

const WRITE_INTERVAL: Duration = Duration::from_millis(50);
/// After SIGTERM, the server waits until its clients have disconnected.
const WRITES_PER_CONNECTION: u64 = 20;
const RECONNECT_INTERVAL: Duration = Duration::from_millis(250);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// A running container of a database.
#[derive(Debug, Clone)]
pub struct Server {
    /// The host of the container.
    pub host: Host,
    /// The id of the container.
    pub container: String,
    address: Ipv4Addr,
}

/// A client of one worker from [`super::worker`]. It follows the server to each host, and writes until it is dropped.
#[derive(Debug)]
pub struct Client(Arc<Database>);

#[derive(Debug, Default)]
struct Database {
    name: String,
    /// The hosts with the sockets of their Docker daemons.
    daemons: Vec<(Host, PathBuf)>,
    /// The possible addresses of a server that runs as a process.
    addresses: Vec<SocketAddr>,
    /// The numbers of the acknowledged transactions.
    acknowledged: Mutex<BTreeSet<u64>>,
}

impl Client {
    /// Starts to write to the worker `name`. The worker does not have to run yet.
    pub fn start(lab: &Lab, name: &str) -> Self {
        let daemons = lab.hosts().iter().filter_map(|host| Some((host.clone(), lab.docker_of(host.name())?.socket()))).collect();
        Self::spawn(Database { name: name.to_owned(), daemons, ..Database::default() })
    }

    pub fn at(name: &str, addresses: &[SocketAddr]) -> Self {
        Self::spawn(Database { name: name.to_owned(), addresses: addresses.to_vec(), ..Database::default() })
    }

    fn spawn(database: Database) -> Self {
        let database = Arc::new(database);
        let weak = Arc::downgrade(&database);
        thread::spawn(move || write_until_dropped(&weak));
        Self(database)
    }

    /// Returns the running containers. A daemon that does not answer has none.
    pub fn servers(&self) -> Vec<Server> {
        self.0.servers()
    }

    /// Waits until exactly one container runs, and returns it.
    pub fn server(&self) -> Result<Server> {
        wait::eventually(IN_TIME, &format!("one server of {}", self.0.name), || {
            let mut servers = self.servers();
            ensure!(servers.len() == 1, "the servers are {servers:?}");
            Ok(servers.pop())
        })
    }

    pub fn acknowledged_count(&self) -> usize {
        self.0.acknowledged().len()
    }

    /// Waits until the database has acknowledged another transaction.
    pub fn wait_progress(&self) -> Result<()> {
        let before = self.0.acknowledged().len();
        wait::until(IN_TIME, &format!("a transaction in {}", self.0.name), || self.0.acknowledged().len() > before)
    }

    /// Waits until the database accepts writes, and returns the acknowledged transactions that it does not contain. Fails if two
    /// servers have used its data at the same time.
    pub fn missing(&self) -> Result<BTreeSet<u64>> {
        self.wait_progress()?;
        let acknowledged = self.0.acknowledged().clone();
        let (stored, files) = wait::eventually(IN_TIME, &format!("the rows of {}", self.0.name), || {
            let mut connection = self.0.connect()?;
            Ok(Some((connection.query("SELECT number FROM transactions")?, connection.query("SELECT pg_ls_dir('.')")?)))
        })?;
        ensure!(!files.iter().any(|file| file == "second-writer"), "two servers of {} ran on the same data", self.0.name);
        let stored = stored.iter().map(|number| number.parse()).collect::<Result<BTreeSet<u64>, _>>()?;
        Ok(&acknowledged - &stored)
    }

    /// Checks that the database contains each acknowledged transaction. See [`Client::missing`].
    pub fn check(&self) -> Result<()> {
        let missing = self.missing()?;
        let (name, count, first, last) = (&self.0.name, missing.len(), missing.first(), missing.last());
        ensure!(count == 0, "{name} has lost {count} acknowledged transactions, from {first:?} to {last:?}");
        Ok(())
    }

    /// Accepts the loss of the transactions that are missing now, and returns their number.
    pub fn accept_loss(&self) -> Result<usize> {
        let missing = self.missing()?;
        self.0.acknowledged().retain(|number| !missing.contains(number));
        Ok(missing.len())
    }
}

fn write_until_dropped(database: &Weak<Database>) {
    let mut connection: Option<Connection> = None;
    // A transaction without a reply can be committed, so no number is used again.
    for number in 1.. {
        let Some(database) = database.upgrade() else { return };
        let written = connection.take().map_or_else(|| database.connect_to_write(), Ok).and_then(|mut open| {
            open.query(&format!("INSERT INTO transactions VALUES ({number})"))?;
            database.acknowledged().insert(number);
            Ok(open)
        });
        thread::sleep(if written.is_ok() { WRITE_INTERVAL } else { RECONNECT_INTERVAL });
        connection = written.ok().filter(|_| number % WRITES_PER_CONNECTION != 0);
    }
}

impl Database {
    fn acknowledged(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn servers(&self) -> Vec<Server> {
        let mut servers = Vec::new();
        for (host, socket) in &self.daemons {
            let containers = running_containers(socket).unwrap_or_default();
            let own = containers.iter().filter(|container| container["Labels"][LABEL] == self.name.as_str());
            servers.extend(own.filter_map(|container| {
                let mut networks = container["NetworkSettings"]["Networks"].as_object()?.values();
                let address = networks.find_map(|network| network["IPAddress"].as_str()?.parse().ok())?;
                Some(Server { host: host.clone(), container: container["Id"].as_str()?.to_owned(), address })
            }));
        }
        servers
    }

    fn connect(&self) -> Result<Connection> {
        if !self.addresses.is_empty() {
            return Connection::to_any(&self.addresses);
        }
        let server = self.servers().pop().with_context(|| format!("no container of {} runs", self.name))?;
        let address = SocketAddr::from((server.address, PORT));
        // Only its host reaches the container. The socket stays in that network after the end of the thread.
        let connecting = server.host.inside(move || TcpStream::connect_timeout(&address, CONNECT_TIMEOUT));
        let stream = connecting.join().map_err(|_| anyhow!("connecting panicked"))???;
        // Docker gives the address of a dead container to the next one, so a repeated SYN can reach another database.
        ensure!(self.servers().iter().any(|now| now.container == server.container), "the container of {} has ended", self.name);
        Connection::open(stream)
    }

    fn connect_to_write(&self) -> Result<Connection> {
        let mut connection = self.connect()?;
        connection.query("CREATE TABLE IF NOT EXISTS transactions (number bigint)")?;
        Ok(connection)
    }
}

/// Asks the socket of a daemon, because starting `docker` several times a second would keep a processor busy.
fn running_containers(socket: &Path) -> Result<Vec<Value>> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(CONNECT_TIMEOUT))?;
    stream.write_all(b"GET /containers/json HTTP/1.0\r\nHost: docker\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(serde_json::from_str(response.split_once("\r\n\r\n").context("a response without a body")?.1)?)
}
