//! WireGuard on a TUN interface. One thread encrypts, one decrypts, and one runs the timers.
//!
//! The order of locks is: the table of peers, one peer, the sessions.

mod inbound;
mod limit;
mod outbound;
mod peer;
mod socket;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use gotatun::noise::index_table::IndexTable;
use gotatun::x25519::{PublicKey, StaticSecret};
use ring_support::lock;
use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use tun_rs::{DeviceBuilder, SyncDevice};

use self::limit::HandshakeLimit;
use self::peer::Peer;
use self::socket::Sockets;
use crate::{Device, Key, PeerConfig, PeerStats, TunnelConfig, unknown_peer};

/// The shortest timer of WireGuard has 5 seconds.
const TICK: Duration = Duration::from_secs(1);
/// The size of the largest IP packet.
const MAX_PACKET: usize = 65_535;

pub(crate) struct UserspaceDevice {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    tun: SyncDevice,
    sockets: Sockets,
    private_key: StaticSecret,
    public_key: PublicKey,
    /// A thread holds this lock during a whole batch, so no packet of a peer passes after its removal.
    table: RwLock<Table>,
    /// The peer of each local session index.
    sessions: Mutex<HashMap<u32, Weak<Mutex<Peer>>>>,
    indexes: IndexTable,
    limit: HandshakeLimit,
    /// The limit for padding.
    mtu: AtomicU16,
    stopped: AtomicBool,
    stop_event: OwnedFd,
}

#[derive(Default)]
struct Table {
    by_key: HashMap<Key, Arc<Mutex<Peer>>>,
    by_network: BTreeMap<Ipv4Addr, Arc<Mutex<Peer>>>,
}

impl UserspaceDevice {
    pub(crate) fn open(config: &TunnelConfig) -> io::Result<Self> {
        let sockets = Sockets::bind(config.port)?;
        let tun = DeviceBuilder::new().name(&config.name).offload(true).inherit_enable_state().build_sync().map_err(|error| {
            let step = "check that /dev/net/tun is available, and that no other process uses the interface";
            io::Error::new(error.kind(), format!("cannot open interface '{}': {error}: {step}", config.name))
        })?;
        tun.set_nonblocking(true)?;
        // The interface outlives this process, so its addresses and routes stay during a restart.
        tun.persist()?;
        let private_key = StaticSecret::from(config.private_key);
        let public_key = PublicKey::from(&private_key);
        let shared = Shared {
            tun,
            sockets,
            private_key,
            public_key,
            table: RwLock::default(),
            sessions: Mutex::default(),
            indexes: IndexTable::from_os_rng(),
            limit: HandshakeLimit::new(&public_key),
            mtu: AtomicU16::new(0),
            stopped: AtomicBool::new(false),
            stop_event: eventfd(0, EventfdFlags::CLOEXEC)?,
        };
        let mut device = Self { shared: Arc::new(shared), threads: Vec::new() };
        device.spawn("tunnel-out", outbound::run)?;
        device.spawn("tunnel-in", inbound::run)?;
        device.spawn("tunnel-timers", run_timers)?;
        Ok(device)
    }

    fn spawn(&mut self, name: &'static str, run: fn(&Shared) -> io::Result<()>) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        self.threads.push(thread::Builder::new().name(name.to_owned()).spawn(move || {
            if let Err(error) = run(&shared) {
                tracing::warn!(thread = name, %error, "the tunnel has stopped");
            }
        })?);
        Ok(())
    }
}

impl Device for UserspaceDevice {
    fn is_alive(&self) -> bool {
        !self.threads.iter().any(JoinHandle::is_finished)
    }

    fn set_peers(&self, peers: &[PeerConfig]) -> io::Result<()> {
        // A new peer costs a key agreement, so the old table stays in use until the new one is complete.
        let mut table = Table::default();
        for config in peers {
            let known = self.shared.table().by_key.get(&config.public_key).cloned();
            let peer = known.unwrap_or_else(|| Peer::new(&self.shared, config));
            lock(&peer).allowed = config.allowed;
            table.by_network.insert(config.allowed.network(), Arc::clone(&peer));
            table.by_key.insert(config.public_key, peer);
        }
        *self.shared.table.write().unwrap_or_else(PoisonError::into_inner) = table;
        Ok(())
    }

    fn set_endpoint(&self, key: &Key, endpoint: SocketAddr) -> io::Result<()> {
        lock(self.shared.table().by_key.get(key).ok_or_else(unknown_peer)?).connect(&self.shared, endpoint);
        Ok(())
    }

    fn peers(&self) -> io::Result<Vec<PeerStats>> {
        Ok(self.shared.table().by_key.iter().map(|(key, peer)| lock(peer).stats(*key)).collect())
    }
}

impl Drop for UserspaceDevice {
    fn drop(&mut self) {
        self.shared.stopped.store(true, Ordering::Release);
        // The event wakes the threads that wait for packets, and `unpark` wakes the thread of the timers.
        let _ = rustix::io::write(&self.shared.stop_event, &1_u64.to_ne_bytes());
        for thread in self.threads.drain(..) {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn table(&self) -> RwLockReadGuard<'_, Table> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_running(&self) -> bool {
        !self.stopped.load(Ordering::Acquire)
    }

    /// The sources, followed by the event that stops the device.
    fn poll_set<'a>(&'a self, sources: impl IntoIterator<Item = BorrowedFd<'a>>) -> Vec<PollFd<'a>> {
        let stop = PollFd::new(&self.stop_event, PollFlags::IN);
        sources.into_iter().map(|source| PollFd::from_borrowed_fd(source, PollFlags::IN)).chain([stop]).collect()
    }
}

fn wait(poll_set: &mut [PollFd<'_>]) -> io::Result<()> {
    rustix::io::retry_on_intr(|| poll(poll_set, None))?;
    Ok(())
}

fn run_timers(shared: &Shared) -> io::Result<()> {
    while shared.is_running() {
        match shared.tun.mtu() {
            Ok(mtu) => shared.mtu.store(mtu, Ordering::Relaxed),
            Err(error) if is_deleted(&error) => return Err(error),
            Err(error) => tracing::debug!(%error, "cannot read the MTU of the tunnel"),
        }
        shared.limit.reset();
        for peer in shared.table().by_key.values() {
            lock(peer).tick(shared);
        }
        lock(&shared.sessions).retain(|index, _| shared.indexes.in_use(*index));
        thread::park_timeout(TICK);
    }
    Ok(())
}

/// Whether the TUN interface no longer exists.
fn is_deleted(error: &io::Error) -> bool {
    error.raw_os_error() == Some(rustix::io::Errno::BADFD.raw_os_error())
}

struct Ipv4Header {
    source: Ipv4Addr,
    destination: Ipv4Addr,
    /// The length of the packet without padding.
    length: usize,
}

impl Ipv4Header {
    /// None for other protocols and incomplete packets.
    fn parse(packet: &[u8]) -> Option<Self> {
        let header: &[u8; 20] = packet.first_chunk()?;
        let address = |at: usize| Ipv4Addr::new(header[at], header[at + 1], header[at + 2], header[at + 3]);
        let length = usize::from(u16::from_be_bytes([header[2], header[3]]));
        let is_valid = header[0] >> 4 == 4 && (header.len()..=packet.len()).contains(&length);
        is_valid.then(|| Self { source: address(12), destination: address(16), length })
    }
}
