//! Delays all packets between the hosts of a lab. It uses TUN devices, because some kernels have no `netem`.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use ring_testkit::lab::Lab;
use tun_rs::{DeviceBuilder, SyncDevice};

/// The resolution of the delay. Packets of one interval share a wake-up of the thread.
const INTERVAL: Duration = Duration::from_micros(500);
/// A host routes its own packets to the device. When they return from there, it forwards them despite their local source.
const SETUP: &str = "sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.delay.accept_local=1
    sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.delay.rp_filter=0
    ip link set delay txqueuelen 10000 up
    ip route add default dev delay table 100
";

/// Dropping this value ends the delay.
pub(super) struct Delay {
    _devices: Arc<Vec<SyncDevice>>,
}

impl Delay {
    pub(super) fn start(lab: &Lab, round_trip: Duration) -> Result<Self> {
        let mut devices = Vec::new();
        for host in lab.hosts() {
            let opened = host.inside(|| DeviceBuilder::new().name("delay").build_sync()).join();
            let device = opened.map_err(|_| anyhow!("the thread on {} panicked", host.name()))???;
            device.set_nonblocking(true)?;
            devices.push(device);
        }
        let devices = Arc::new(devices);
        let shared = Arc::downgrade(&devices);
        std::thread::spawn(move || return_packets(&shared, round_trip / 2));
        for host in lab.hosts() {
            let mut script = SETUP.to_owned();
            for other in lab.hosts() {
                writeln!(script, "ip rule add iif lo to {} table 100", other.ip())?;
            }
            host.exec("sh", ["-ec", &script])?.ok()?;
        }
        Ok(Self { _devices: devices })
    }
}

fn return_packets(devices: &Weak<Vec<SyncDevice>>, delay: Duration) {
    let (mut queue, mut buffer) = (VecDeque::new(), [0; 2048]);
    while let Some(devices) = devices.upgrade() {
        let now = Instant::now();
        for (index, device) in devices.iter().enumerate() {
            while let Ok(length) = device.recv(&mut buffer) {
                queue.push_back((now + delay, index, buffer[..length].to_vec()));
            }
        }
        while let Some((_, index, packet)) = queue.pop_front_if(|(due, ..)| *due <= now) {
            // TCP repeats a lost packet.
            let _ = devices[index].send(&packet);
        }
        std::thread::sleep(INTERVAL);
    }
}
