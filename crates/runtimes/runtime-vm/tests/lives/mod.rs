//! Checks that many life cycles of instances leak no resources. Each test has its own process, so that the counts are exact.
//!
//! `RING_VM_LIVES` is the number of life cycles on each host. The default is 48.

mod counted;

use std::fs;
use std::sync::Arc;
use std::time::Instant;

use futures::future::join_all;
use ring_runtime::{Observed, Runtime, Workload};
use ring_runtime_vm::VmRuntime;
use ring_runtime_vm::net::NetworkConfig;
use ring_types::{ExitOutcome, MountSpec, Permission, Port, Protocol, Span, UnknownExit, VolumeDriver, VolumeKind};
use rustix::process::Signal;

use crate::apart;
use crate::tiny::vmm as tiny;
use crate::vm::world::{Boots, FOREVER, World, can_boot, launch, outcome, printed, within};
use counted::ResourceCounts;

const CONCURRENT: usize = 4;

fn lives() -> usize {
    std::env::var("RING_VM_LIVES").map_or(48, |text| text.parse().expect("RING_VM_LIVES must be a number"))
}

/// A host with its runtime.
struct Node {
    world: World,
    runtime: VmRuntime,
}

impl Node {
    async fn new(world: World) -> Self {
        let runtime = world.open().await;
        Self { world, runtime }
    }

    /// Runs an instance whose workload exits by itself.
    async fn run_to_exit(&self, job: Workload, wanted: ExitOutcome) {
        launch(&self.runtime, &job).await;
        assert_eq!(outcome(&self.runtime, job.instance).await, wanted);
        self.remove(&job).await;
    }

    /// Runs an instance, and stops it with this grace period.
    async fn run_and_stop(&self, job: Workload, grace: Span, wanted: Option<ExitOutcome>) {
        launch(&self.runtime, &job).await;
        if wanted.is_some() {
            printed(&self.runtime, job.instance, "ready").await;
        }
        within(self.runtime.stop(job.instance, grace)).await.unwrap();
        let seen = outcome(&self.runtime, job.instance).await;
        assert!(wanted.is_none_or(|wanted| wanted == seen), "{seen:?}");
        self.remove(&job).await;
    }

    /// Runs an instance, and kills its VMM.
    async fn run_and_kill(&self, job: Workload) {
        launch(&self.runtime, &job).await;
        self.world.kill_vmm(job.instance, Signal::KILL);
        assert_eq!(outcome(&self.runtime, job.instance).await, ExitOutcome::Unknown(UnknownExit::VmLost));
        self.remove(&job).await;
    }

    async fn remove(&self, job: &Workload) {
        within(self.runtime.remove(job.instance)).await.unwrap();
        assert_eq!(self.runtime.inspect(job.instance).await.unwrap(), Observed::Absent);
    }
}

/// Runs many life cycles, some of them concurrently. Compares the resources with those after one cycle of each kind.
async fn run_lives<F: Future<Output = ()>>(name: &str, kinds: usize, places: &[&Node], life: impl Fn(usize) -> F) {
    let worlds: Vec<&World> = places.iter().map(|place| &place.world).collect();
    let (rounds, begun) = (lives().div_ceil(CONCURRENT), Instant::now());
    // The first cycles create resources that remain.
    join_all((0..kinds).map(&life)).await;
    let before = ResourceCounts::wait_stable(&worlds, None).await;
    for round in 0..rounds {
        join_all((0..CONCURRENT).map(|number| life(round * CONCURRENT + number))).await;
    }
    let after = ResourceCounts::wait_stable(&worlds, Some(&before)).await;
    println!("{name}: {} life cycles, {CONCURRENT} concurrently, in {:.1} s", rounds * CONCURRENT, begun.elapsed().as_secs_f32());
    println!("{name}: before {before}; after {after}");
    assert_eq!(after, before, "some resources were not released");
}

/// Two agents on one host need different prefixes.
fn network(mut world: World, prefix: &str) -> World {
    let dir = world.config.data_dir.join("network");
    world.config.network = Some(NetworkConfig {
        prefix: prefix.to_owned(),
        dir: dir.clone(),
        forwarding_dir: dir,
        ..crate::net::world::config(world.dir.path())
    });
    world
}

fn port(published: usize) -> Port {
    let published = 20_000 + u16::try_from(published % 10_000).unwrap();
    Port { published, target: 80, host_ip: "127.0.0.1".to_owned(), protocol: Protocol::Tcp }
}

fn etc() -> MountSpec {
    let (source, destination) = ("/etc".to_owned(), "/host/etc".to_owned());
    let (driver, permission) = (VolumeDriver::Local, Permission::ReadOnly);
    MountSpec {
        kind: VolumeKind::Bind,
        source,
        destination,
        key: None,
        driver,
        permission,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }
}

/// Uses the simulated VMM. The instances have OCI images with shares, or disk images with a network.
#[test]
fn life_cycles_with_a_simulated_vmm_leak_no_resources() {
    if !ring_guard::has_own_process("lives::life_cycles_with_a_simulated_vmm_leak_no_resources") || !can_boot() {
        return;
    }
    apart::apart(|| async {
        let images = Node::new(World::new(Boots::Init)).await;
        let disks = Node::new(network(World::new(Boots::Nobody), "rvm")).await;
        run_lives("stand-in", 8, &[&images, &disks], |number| stand_in(&images, &disks, number)).await;
    });
}

async fn stand_in(images: &Node, disks: &Node, number: usize) {
    let code = i32::try_from(number % 100).unwrap();
    let mut job = images.world.shell(&format!("echo out; echo err >&2; exit {code}"));
    let forever = images.world.shell(FOREVER);
    match number % 8 {
        0 => images.run_to_exit(job, ExitOutcome::Code(code)).await,
        1 => {
            Arc::make_mut(&mut job.spec).volumes = vec![etc()];
            images.run_to_exit(job, ExitOutcome::Code(code)).await;
        }
        2 => images.run_and_stop(forever, Span::seconds(30), Some(ExitOutcome::Code(4))).await,
        3 => images.run_and_stop(forever, Span::ZERO, None).await,
        4 => images.run_and_kill(forever).await,
        5 => disks.run_to_exit(disk(disks, number, "exit 0"), ExitOutcome::Code(0)).await,
        6 => {
            let script = "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done";
            disks.run_and_stop(disk(disks, number, script), Span::seconds(30), Some(ExitOutcome::Code(0))).await;
        }
        _ => disks.run_and_kill(disk(disks, number, "exec sleep 1000")).await,
    }
}

/// Creates a disk image with a published port. The script is its content.
fn disk(place: &Node, number: usize, script: &str) -> Workload {
    let path = place.world.dir.path().join(format!("{}.raw", number % 8));
    if !path.exists() {
        fs::write(&path, script).unwrap();
    }
    let mut job = place.world.shell("is not run");
    let spec = Arc::make_mut(&mut job.spec);
    spec.image = path.display().to_string();
    spec.ports = vec![port(number)];
    job
}

/// Uses the real VMM with a minimal guest and a network.
#[cfg(target_arch = "x86_64")]
#[test]
fn life_cycles_with_the_real_vmm_leak_no_resources() {
    if !ring_guard::has_own_process("lives::life_cycles_with_the_real_vmm_leak_no_resources") {
        return;
    }
    let (Some(short), Some(long)) = (real("rvm", "exit=42"), real("rvn", "exit=7 stay")) else { return };
    apart::apart(|| async {
        let (short, long) = (Node::new(short).await, Node::new(long).await);
        run_lives("real", 4, &[&short, &long], |number| with_a_vmm(&short, &long, number)).await;
    });
}

#[cfg(target_arch = "x86_64")]
fn real(prefix: &str, cmdline: &str) -> Option<World> {
    let program = tiny::usable()?;
    let mut world = network(World::new(Boots::Nobody), prefix);
    fs::write(world.dir.path().join("root.ext4"), vec![0; 1 << 20]).unwrap();
    world.config.kernel = Some(tiny::kernel(world.dir.path())?);
    world.config.binary = program;
    world.config.kvm = "/dev/kvm".into();
    cmdline.clone_into(&mut world.config.cmdline);
    Some(world)
}

#[cfg(target_arch = "x86_64")]
async fn with_a_vmm(short: &Node, long: &Node, number: usize) {
    let of = |place: &Node| {
        let mut job = place.world.shell("is not run");
        let spec = Arc::make_mut(&mut job.spec);
        spec.ports = vec![port(number)];
        spec.resources.limits.memory = Some(ring_types::Memory(64 << 20));
        job
    };
    match number % 4 {
        0 => short.run_to_exit(of(short), ExitOutcome::Code(42)).await,
        1 => {
            let job = of(long);
            launch(&long.runtime, &job).await;
            within(long.runtime.stop(job.instance, Span::seconds(30))).await.unwrap();
            assert_eq!(outcome(&long.runtime, job.instance).await, ExitOutcome::Code(7));
            long.remove(&job).await;
        }
        2 => long.run_and_stop(of(long), Span::ZERO, None).await,
        _ => long.run_and_kill(of(long)).await,
    }
}
