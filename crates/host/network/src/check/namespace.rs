//! Finds the network namespaces of containers, and opens sockets in them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, io, thread};

use ring_types::network::{NetworkView, subnet_of};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::netlink::Netlink;

/// An open network namespace. It prints as the source of a test.
#[derive(Clone)]
pub(crate) struct Namespace {
    pub(super) file: Arc<File>,
    label: String,
    /// The container has only internal networks, so it must not reach servers outside.
    pub(super) is_internal: bool,
}

impl fmt::Display for Namespace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.label)
    }
}

impl Namespace {
    pub(super) fn create(label: &str) -> io::Result<Self> {
        let file = on_own_thread(|| {
            // The function is deprecated because of the flag that unshares file descriptors.
            #[allow(deprecated)]
            rustix::thread::unshare(rustix::thread::UnshareFlags::NEWNET)?;
            File::open("/proc/thread-self/ns/net")
        })?;
        Ok(Self { file: Arc::new(file), label: label.to_owned(), is_internal: false })
    }

    /// Runs a function that opens a socket. The socket stays in this namespace.
    pub(super) fn open<T: Send>(&self, open: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        let runtime = tokio::runtime::Handle::current();
        on_own_thread(|| {
            move_into_link_name_space(self.file.as_fd(), Some(LinkNameSpaceType::Network))?;
            let _context = runtime.enter();
            open()
        })
    }
}

/// No thread of the runtime may leave the namespace of the host.
fn on_own_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, work)?.join().map_err(|_| io::Error::other("the thread panicked"))?
    })
}

/// The namespace of the oldest container on each bridge of the node. The network of a new container may be incomplete.
pub(super) async fn of_containers(netlink: &Netlink, view: &NetworkView) -> io::Result<Vec<Namespace>> {
    let mut subnets = BTreeMap::new();
    for bridge in netlink.bridges().await? {
        if let Some(address) = bridge.address.filter(|address| view.is_local(*address)) {
            subnets.extend(bridge.namespaces.iter().map(|id| (*id, subnet_of(address))));
        }
    }
    if subnets.is_empty() {
        return Ok(Vec::new());
    }
    let mut found = BTreeMap::new();
    for path in tokio::task::spawn_blocking(all_namespaces).await?? {
        // The process can have ended.
        let Ok(file) = File::open(path) else { continue };
        if let Some(subnet) = netlink.namespace_id(&file).await?.and_then(|id| subnets.get(&id)) {
            let is_internal = view.subnets.get(subnet).is_some_and(|subnet| subnet.networks.are_internal());
            found.entry(*subnet).or_insert_with(|| Namespace {
                file: Arc::new(file),
                label: format!("a container in {subnet}"),
                is_internal,
            });
        }
    }
    Ok(found.into_values().collect())
}

/// One file for each namespace with a process, in the order of the process ids.
fn all_namespaces() -> io::Result<Vec<PathBuf>> {
    let mut seen = BTreeSet::new();
    let processes = fs::read_dir("/proc")?.flatten().filter(|entry| entry.file_name().to_string_lossy().parse::<u32>().is_ok());
    let files = processes.map(|entry| entry.path().join("ns/net"));
    Ok(files.filter(|path| fs::metadata(path).is_ok_and(|found| seen.insert(found.ino()))).collect())
}
