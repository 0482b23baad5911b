//! Simulates hosts and guests with network namespaces. A pair of tasks connects a guest to its tap.

use std::future::Future;
use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use ring_guard::Need;
use ring_runtime_vm::net::{Network, NetworkAttachment, NetworkConfig};
use ring_types::{InstanceId, Name, Port, Protocol};
use rustix::thread::UnshareFlags;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;
use tun_rs::{DeviceBuilder, Layer, SyncDevice};

/// Longest wait for any event.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// Wait for an event that must not happen.
pub(crate) const NEVER: Duration = Duration::from_millis(700);

type Job = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = ()>>> + Send>;

/// A network namespace with its own thread. It ends when the value is dropped.
pub(crate) struct NetworkNamespace {
    jobs: mpsc::UnboundedSender<Job>,
    /// Thread id, which identifies the namespace.
    pub(crate) thread: i32,
}

#[expect(deprecated, reason = "the replacement is unsafe because of other flags")]
fn unshare_network() -> io::Result<()> {
    Ok(rustix::thread::unshare(UnshareFlags::NEWNET)?)
}

impl NetworkNamespace {
    /// Prints a message and returns None if the test cannot create namespaces or taps.
    pub(crate) fn new() -> Option<Self> {
        ring_guard::has(&[Need::Networks, Need::Taps]).then_some(())?;
        let (jobs, mut waiting) = mpsc::unbounded_channel::<Job>();
        let (ready, made) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let left = unshare_network();
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            let thread = rustix::thread::gettid().as_raw_nonzero().get();
            let _ = ready.send(left.map(|()| thread));
            let local = tokio::task::LocalSet::new();
            local.block_on(&runtime, async move {
                while let Some(job) = waiting.recv().await {
                    tokio::task::spawn_local(job());
                }
            });
        });
        let made = made.recv().expect("the thread reports its result");
        let thread = made.expect("the namespace exists");
        Some(Self { jobs, thread })
    }

    /// Runs a function in the namespace.
    pub(crate) async fn run<T, F>(&self, work: impl FnOnce() -> F + Send + 'static) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        let (give, result) = oneshot::channel();
        let job: Job = Box::new(move || {
            Box::pin(async move {
                let _ = give.send(work().await);
            })
        });
        assert!(self.jobs.send(job).is_ok(), "the thread of the namespace has ended");
        tokio::time::timeout(DEADLINE, result).await.expect("timeout in the namespace").expect("the function returns")
    }
}

/// Runs a test on a separate host that has only a loopback interface. IP forwarding is disabled.
pub(crate) fn host<F: Future<Output = ()> + 'static>(test: impl FnOnce() -> F + Send + 'static) {
    let Some(space) = NetworkNamespace::new() else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(space.run(move || async move {
        ip("link set lo up");
        std::fs::write("/proc/sys/net/ipv4/ip_forward", "0").expect("IP forwarding is disabled");
        test().await;
    }));
}

/// Runs `ip` in the namespace of this thread.
pub(crate) fn ip(arguments: &str) -> String {
    output(&format!("ip {arguments}"))
}

/// Runs a command that must succeed, and returns its output.
pub(crate) fn output(line: &str) -> String {
    let done = Command::new("sh").args(["-c", line]).output().expect("sh");
    assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8_lossy(&done.stdout).into_owned()
}

pub(crate) fn instance(number: u128) -> InstanceId {
    InstanceId(uuid::Uuid::from_u128(0x0189_0000_0000_7000_8000_0000_0000_0000 + number))
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).expect("a name")
}

pub(crate) fn port(published: u16, target: u16, protocol: Protocol) -> Port {
    Port { published, target, host_ip: "127.0.0.1".to_owned(), protocol }
}

/// Returns a network configuration with records in `dir`.
pub(crate) fn config(dir: &std::path::Path) -> NetworkConfig {
    let forwarder_command = vec![env!("CARGO_BIN_EXE_ring-vm-standin").into(), "--standin-forwarder".into()];
    NetworkConfig { udp_idle: Duration::from_millis(300), forwarder_command, ..NetworkConfig::new(dir.join("net")) }
}

/// The number of sockets with which the host talks to a guest. `kind` is an option of `ss`.
pub(crate) fn sockets_to(guest: &Guest, kind: &str) -> usize {
    output(&format!("ss -Hn {kind} state established dst {}", guest.address())).lines().count()
}

/// A running guest.
pub(crate) struct Guest {
    pub(crate) space: NetworkNamespace,
    pub(crate) given: NetworkAttachment,
    _wires: [AbortOnDropHandle<()>; 2],
}

impl Guest {
    pub(crate) fn address(&self) -> Ipv4Addr {
        self.given.guest.addr()
    }
}

/// Attaches an instance, and connects a guest to its tap. Must run on the thread of the host.
pub(crate) async fn guest(network: &Network, id: InstanceId, namespace: &str, ports: &[Port]) -> Guest {
    let given = network.attach(id, &name(namespace), ports).await.expect("the instance is attached");
    connect_guest(given).await
}

/// Connects a guest to an existing tap.
pub(crate) async fn connect_guest(given: NetworkAttachment) -> Guest {
    let space = NetworkNamespace::new().expect("a second namespace");
    let outer = open_tap(&given.tap);
    let card = given.clone();
    let inner = space
        .run(move || async move {
            let inner = open_tap("eth0");
            ip("link set lo up");
            ip(&format!("link set eth0 address {} mtu {} up", card.mac, card.mtu));
            ip(&format!("addr add {} dev eth0", card.guest));
            ip(&format!("route add default via {}", card.gateway));
            inner
        })
        .await;
    let [outer, inner] = [outer, inner].map(watched);
    let wires = [copy_frames(Arc::clone(&outer), Arc::clone(&inner)), copy_frames(inner, outer)];
    Guest { space, given, _wires: wires }
}

/// Creates the tap if it is missing, and leaves it up or down.
fn open_tap(name: &str) -> SyncDevice {
    let tap = DeviceBuilder::new().name(name).layer(Layer::L2).inherit_enable_state().build_sync().expect("a tap");
    tap.set_nonblocking(true).expect("a tap that does not block");
    tap
}

#[expect(deprecated, reason = "the replacement is unsafe and requires a guarantee that the device already gives")]
fn watched(tap: SyncDevice) -> Arc<AsyncFd<SyncDevice>> {
    Arc::new(AsyncFd::new(tap).expect("the tap can be polled"))
}

fn copy_frames(from: Arc<AsyncFd<SyncDevice>>, to: Arc<AsyncFd<SyncDevice>>) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut frame = vec![0; 65_536];
        while let Ok(length) = from.async_io(Interest::READABLE, |tap| tap.recv(&mut frame)).await {
            // A disabled device rejects packets.
            let _ = to.async_io(Interest::WRITABLE, |tap| tap.send(&frame[..length])).await;
        }
    }))
}

/// Creates the outside network. Its address is 192.0.2.1, and the host has 192.0.2.2. It has no route to the guests.
pub(crate) async fn outside() -> NetworkNamespace {
    let space = NetworkNamespace::new().expect("a second namespace");
    ip("link add out0 type veth peer name eth0");
    ip(&format!("link set eth0 netns {}", space.thread));
    // Automatic IPv6 addresses would look like a change of the host.
    std::fs::write("/proc/sys/net/ipv6/conf/out0/disable_ipv6", "1").expect("IPv6 is disabled");
    ip("addr add 192.0.2.2/24 dev out0");
    ip("link set out0 up");
    ip("route add default via 192.0.2.1");
    space
        .run(|| async {
            ip("link set lo up");
            ip("addr add 192.0.2.1/24 dev eth0");
            ip("link set eth0 up");
        })
        .await;
    wait_until("the link is up", || async { !ip("route show table all").contains("linkdown") }).await;
    space
}

/// Waits until a condition is true.
pub(crate) async fn wait_until<F: Future<Output = bool>>(what: &str, mut is: impl FnMut() -> F) {
    let waited = tokio::time::timeout(DEADLINE, async {
        while !is().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    waited.await.unwrap_or_else(|_| panic!("timeout while waiting until {what}"));
}
