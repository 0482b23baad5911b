//! Tests the complete runtime with the real VMM, the kernel of a distribution, the init of ring, an image of a registry, a
//! network and volumes.
//!
//! The runtime finds the kernel by itself. `scripts/test-micro-vms` creates such a host on any x86-64 Linux.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_runtime::conformance::{self, exec::collect_output};
use ring_runtime::{ExecRequest, LogSource, Observed, Runtime, Workload};
use ring_runtime_vm::image::{EngineAddress, ImagesConfig};
use ring_runtime_vm::shares::SharesConfig;
use ring_runtime_vm::{HostResources, Timeouts, VmConfig, VmRuntime};
use ring_types::{ExitOutcome, Memory, Port, Protocol, Span, UnknownExit};

use super::world::{Boots, FOLLOW, FOREVER, World, outcome, printed, swept, within};
use crate::image::registry::{Registry, layered};
use crate::tiny::vmm as tiny;

/// Timeouts for an emulated processor.
const TIMEOUTS: Timeouts = Timeouts { call: Duration::from_mins(1), boot: Duration::from_mins(2), guest: Duration::from_mins(4) };

/// Memory of a guest. The kernel of a distribution needs more than a minimal one.
const MEMORY: Memory = Memory(256 << 20);

/// A host, and a registry with one image.
struct FullHost {
    world: World,
    registry: Registry,
}

impl FullHost {
    /// Prints a message and returns None if the kernel is missing.
    fn new() -> Option<Self> {
        if std::env::var_os("RING_TEST_STOCK_KERNEL").is_none() {
            ring_guard::skip("RING_TEST_STOCK_KERNEL is not set; run scripts/test-micro-vms for this test");
            return None;
        }
        let binary = tiny::usable()?;
        let mut world = World::new(Boots::Nobody);
        let registry = Registry::start();
        registry.put("ring-test/busybox", "1", &busybox());
        let data = world.dir.path().join("data");
        world.config = VmConfig {
            binary,
            cmdline: "mitigations=off".to_owned(),
            socket_dir: world.dir.path().join("s"),
            network: Some(crate::net::world::config(&data)),
            shares: SharesConfig {
                program: std::env::var_os("RING_TEST_VIRTIOFSD").map(PathBuf::from),
                start_timeout: Duration::from_mins(1),
                ..SharesConfig::new(data.join("volumes"))
            },
            images: ImagesConfig { engine: EngineAddress::None, ..ImagesConfig::new(data.join("images")) },
            host: HostResources::detect(),
            timeouts: TIMEOUTS,
            ..VmConfig::new(data)
        };
        Some(Self { world, registry })
    }

    async fn open(&self) -> VmRuntime {
        VmRuntime::new(self.world.config.clone()).await.unwrap()
    }

    fn workload(&self, command: &[&str]) -> Workload {
        let mut workload = self.world.workload(command);
        let spec = Arc::make_mut(&mut workload.spec);
        spec.image = format!("{}/ring-test/busybox:1", self.registry.address);
        spec.resources.limits.memory = Some(MEMORY);
        workload
    }

    fn shell(&self, script: &str) -> Workload {
        self.workload(&["sh", "-c", script])
    }

    /// Starts an instance, and prints the duration.
    async fn launch(&self, runtime: &VmRuntime, workload: &Workload) {
        within(runtime.prepare(workload)).await.unwrap();
        let begun = Instant::now();
        let started = within(runtime.start(workload.instance)).await;
        started.unwrap_or_else(|error| panic!("{error}\n{}", self.console(workload)));
        println!("time until the workload was running: {:.1} s", begun.elapsed().as_secs_f32());
    }

    fn console(&self, workload: &Workload) -> String {
        let console = std::fs::read(self.world.file(workload.instance, "run/console")).unwrap_or_default();
        String::from_utf8_lossy(&console).into_owned()
    }

    /// Waits for the exit of an instance, and checks that all its resources are removed.
    async fn wait_removed(&self, runtime: &VmRuntime, workload: &Workload) -> ExitOutcome {
        let outcome = outcome(runtime, workload.instance).await;
        swept(&self.world, runtime, workload.instance).await;
        outcome
    }
}

/// Creates an image with a shell, a web page and a user.
fn busybox() -> crate::image::registry::Image {
    let found = ["/usr/bin/busybox", "/bin/busybox"].into_iter().find(|path| std::path::Path::new(path).exists());
    let busybox = std::fs::read(found.expect("the tests need a static busybox; install the package busybox-static")).unwrap();
    let mut layer = tar::Builder::new(Vec::new());
    let mut add = |name: &str, kind: tar::EntryType, content: &[u8]| {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(0o755);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(if kind == tar::EntryType::Symlink { 0 } else { content.len() as u64 });
        if kind == tar::EntryType::Symlink {
            layer.append_link(&mut header, name, "busybox").unwrap();
        } else {
            layer.append_data(&mut header, name, content).unwrap();
        }
    };
    add("bin/busybox", tar::EntryType::Regular, &busybox);
    for applet in APPLETS {
        add(&format!("bin/{applet}"), tar::EntryType::Symlink, b"");
    }
    add("etc/passwd", tar::EntryType::Regular, b"root:x:0:0:root:/root:/bin/sh\nann:x:1000:100:ann:/srv:/bin/sh\n");
    add("etc/group", tar::EntryType::Regular, b"root:x:0:\nusers:x:100:\n");
    add("srv/index.html", tar::EntryType::Regular, b"a page of the guest\n");
    let run = serde_json::json!({ "Cmd": ["sh"], "Env": ["PATH=/bin", "COLOUR=green"], "WorkingDir": "/srv" });
    layered(&run, &[layer.into_inner().unwrap()])
}

const APPLETS: [&str; 28] = [
    "sh", "sleep", "echo", "env", "true", "false", "cat", "id", "seq", "tail", "kill", "ls", "stty", "grep", "stat", "pwd",
    "mkdir", "wc", "setsid", "head", "uname", "ip", "httpd", "wget", "sed", "sync", "dd", "mount",
];

fn vm_lost() -> ExitOutcome {
    ExitOutcome::Unknown(UnknownExit::VmLost)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_has_its_exit_code_and_separate_output_streams() {
    let Some(stock) = FullHost::new() else { return };
    let runtime = stock.open().await;
    let job = stock.shell("uname -r; pwd; echo $COLOUR; echo to the other >&2; exit 42");
    stock.launch(&runtime, &job).await;
    assert_eq!(stock.wait_removed(&runtime, &job).await, ExitOutcome::Code(42));
    let lines = conformance::lines(&runtime, job.instance, FOLLOW).await;
    let of = |source| {
        let lines = lines.iter().filter(move |line| line.source == source);
        lines.map(|line| String::from_utf8_lossy(&line.line).into_owned()).collect::<Vec<_>>()
    };
    let out = of(LogSource::Stdout);
    println!("kernel of the guest: {}", out[0]);
    assert_eq!(
        (&out[1..], of(LogSource::Stderr)),
        (&["/srv".to_owned(), "green".to_owned()][..], vec!["to the other".to_owned()])
    );
    runtime.remove(job.instance).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn signals_and_oom_kills_are_reported() {
    let Some(stock) = FullHost::new() else { return };
    let runtime = stock.open().await;
    let job = stock.shell("kill -SEGV $$");
    stock.launch(&runtime, &job).await;
    assert_eq!(stock.wait_removed(&runtime, &job).await, ExitOutcome::Signal { signal: 11, oom_killed: false });
    let job = stock.shell("exec tail /dev/zero");
    stock.launch(&runtime, &job).await;
    assert_eq!(stock.wait_removed(&runtime, &job).await, ExitOutcome::Signal { signal: 9, oom_killed: true });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_supports_exec_survives_its_agent_and_stops_gracefully() {
    let Some(stock) = FullHost::new() else { return };
    let runtime = stock.open().await;
    let mut service = stock.shell(FOREVER);
    Arc::make_mut(&mut service.spec).config.user.id = Some(1000);
    stock.launch(&runtime, &service).await;
    printed(&runtime, service.instance, "ready").await;
    let command = ["sh", "-c", "echo in; id -un; echo err >&2; exit 7"].map(ToOwned::to_owned).to_vec();
    let run = ExecRequest { command, ..ExecRequest::default() };
    let begun = Instant::now();
    let told = within(async { collect_output(runtime.exec(service.instance, run.clone()).await.unwrap()).await }).await;
    println!("duration of a command: {:?}", begun.elapsed());
    assert_eq!(told, ("in\nann\n".to_owned(), "err\n".to_owned(), 7));
    let used = within(runtime.stats(service.instance)).await.unwrap();
    assert!(used.memory > Memory(0) && used.memory < MEMORY && used.cpu_time_us > 0, "{used:?}");
    assert!(used.block_read.is_some_and(|bytes| bytes > 0), "{used:?}");

    drop(runtime);
    let runtime = stock.open().await;
    assert!(matches!(runtime.inspect(service.instance).await.unwrap(), Observed::Running { .. }));
    // Commands are possible as soon as the guest has reconnected.
    let told = within(async {
        loop {
            match runtime.exec(service.instance, run.clone()).await {
                Ok(session) => return collect_output(session).await,
                Err(error) => assert_eq!(error.kind, ring_runtime::RuntimeErrorKind::Unavailable, "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    assert_eq!(told.2, 7);
    let begun = Instant::now();
    within(runtime.stop(service.instance, Span::seconds(50))).await.unwrap();
    assert_eq!(stock.wait_removed(&runtime, &service).await, ExitOutcome::Code(4));
    println!("time until all resources were removed: {:.1} s", begun.elapsed().as_secs_f32());
    runtime.remove(service.instance).await.unwrap();
    stock.world.assert_no_process("");
}

#[tokio::test(flavor = "multi_thread")]
async fn published_ports_and_outbound_traffic_work() {
    let Some(stock) = FullHost::new() else { return };
    let runtime = stock.open().await;
    // The packet filter closes the host itself, so the server is in another network namespace.
    let world = crate::net::world::outside().await;
    let outside = world.run(|| async { TcpListener::bind("192.0.2.1:80").unwrap() }).await;
    let own = TcpListener::bind("0.0.0.0:81").unwrap();
    let script = "gateway=$(ip route | sed -n 's/^default via \\([^ ]*\\).*/\\1/p'); wget -q -O - http://$gateway:81/ & \
        wget -q -O - http://192.0.2.1/ && exec httpd -f -p 80";
    let mut service = stock.shell(script);
    let published = Port { published: 8080, target: 80, host_ip: "127.0.0.1".to_owned(), protocol: Protocol::Tcp };
    Arc::make_mut(&mut service.spec).ports = vec![published];
    let answering = std::thread::spawn(move || {
        let (mut client, address) = outside.accept().unwrap();
        let mut head = [0; 1024];
        let read = client.read(&mut head).unwrap();
        client.write_all(b"HTTP/1.0 200 OK\r\nContent-Length: 8\r\n\r\noutside\n").unwrap();
        (String::from_utf8_lossy(&head[..read]).into_owned(), address)
    });
    stock.launch(&runtime, &service).await;
    printed(&runtime, service.instance, "outside").await;
    let (asked, from) = answering.join().unwrap();
    assert!(asked.starts_with("GET / "), "{asked}");
    assert_eq!(from.ip().to_string(), "192.0.2.2", "the guest has the address of its host");
    let page = within(async {
        loop {
            // The port is open before the program in the guest listens.
            let asked = tokio::task::spawn_blocking(page).await.unwrap();
            match asked {
                Ok(page) if !page.is_empty() => return page,
                _ => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    })
    .await;
    assert!(page.contains("200 OK") && page.ends_with("a page of the guest\n"), "{page}");
    own.set_nonblocking(true).unwrap();
    assert!(own.accept().is_err(), "the guest has reached its host");
    let used = within(runtime.stats(service.instance)).await.unwrap();
    assert!(used.network_received.is_some_and(|bytes| bytes > 0) && used.network_sent.is_some_and(|bytes| bytes > 0), "{used:?}");
    within(runtime.stop(service.instance, Span::seconds(1))).await.unwrap();
    stock.wait_removed(&runtime, &service).await;
    assert!(TcpStream::connect("127.0.0.1:8080").is_err(), "the port is still open");
    let listed = std::fs::read_dir("/sys/class/net").unwrap().flatten().map(|entry| entry.file_name());
    let taps: Vec<_> = listed.filter(|name| name.to_string_lossy().starts_with("rvm-")).collect();
    assert!(taps.is_empty(), "{taps:?}");
}

fn page() -> std::io::Result<String> {
    let mut stream = TcpStream::connect("127.0.0.1:8080")?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    stream.write_all(b"GET /index.html HTTP/1.0\r\n\r\n")?;
    let mut page = String::new();
    stream.read_to_string(&mut page)?;
    Ok(page)
}

/// The VM disappears while its workload is running.
#[tokio::test(flavor = "multi_thread")]
async fn a_guest_that_panics_reboots_or_is_killed_is_lost() {
    let Some(stock) = FullHost::new() else { return };
    let runtime = stock.open().await;
    for (key, told) in [("c", "panicked"), ("b", "reset")] {
        let job = stock.shell(&format!("echo ready; sync; echo {key} > /proc/sysrq-trigger; sleep 1000"));
        stock.launch(&runtime, &job).await;
        assert_eq!(stock.wait_removed(&runtime, &job).await, vm_lost(), "{told}");
        let detail = stock.world.record(job.instance, "exit")["detail"].to_string();
        assert!(detail.contains(told), "{detail}\n{}", stock.console(&job));
        println!("{detail}");
    }
    let job = stock.shell("echo ready; sleep 1000");
    stock.launch(&runtime, &job).await;
    stock.world.kill_vmm(job.instance, rustix::process::Signal::KILL);
    assert_eq!(stock.wait_removed(&runtime, &job).await, vm_lost());
    stock.world.assert_no_process("");
}

/// The init reports missing features to the host, or on the console if vsock is missing.
#[tokio::test(flavor = "multi_thread")]
async fn a_missing_kernel_feature_is_reported_by_name() {
    let Some(mut stock) = FullHost::new() else { return };
    // The first runtime copies the installed kernel with its modules, which then become the setting.
    drop(stock.open().await);
    let files = |dir: PathBuf| std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let copy = files(stock.world.config.data_dir.join("boot")).find(|path| path.is_dir()).unwrap();
    stock.world.config.kernel = Some(copy.join("kernel"));
    let all: Vec<_> = files(copy.join("modules")).collect();
    let without = |name: &str| all.iter().filter(|path| !path.to_string_lossy().contains(name)).cloned().collect();
    stock.world.config.modules = without("overlay");
    let runtime = stock.open().await;
    let job = stock.shell("true");
    runtime.prepare(&job).await.unwrap();
    within(runtime.start(job.instance)).await.unwrap();
    let ExitOutcome::NotStarted { message, .. } = stock.wait_removed(&runtime, &job).await else {
        panic!("the workload was started")
    };
    assert!(message.contains("overlay"), "{message}");
    println!("{message}");
    drop(runtime);

    stock.world.config.modules = without("vsock");
    let runtime = stock.open().await;
    let job = stock.shell("true");
    runtime.prepare(&job).await.unwrap();
    let error = within(runtime.start(job.instance)).await.unwrap_err();
    assert!(error.message.contains("the VMM exited") && error.message.contains("vsock is unavailable"), "{error}");
    println!("{error}");
    stock.world.assert_no_process("");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_driver_passes_the_conformance_suite_with_a_stock_kernel() {
    let Some(stock) = FullHost::new() else { return };
    let runtime = stock.open().await;
    conformance::check(&runtime, &|command| stock.workload(command)).await;
    stock.world.assert_no_process("");
}

#[tokio::test(flavor = "multi_thread")]
async fn mounts_pass_the_conformance_suite_with_a_real_virtiofsd() {
    let Some(stock) = FullHost::new() else { return };
    if stock.world.config.shares.program.is_none() {
        ring_guard::skip("virtiofsd is missing; set RING_TEST_VIRTIOFSD to its path");
        return;
    }
    let runtime = stock.open().await;
    let dir = stock.world.dir.path().join("mounts");
    std::fs::create_dir(&dir).unwrap();
    conformance::mounts::check(&runtime, &|command| stock.workload(command), &dir).await;
    stock.world.assert_no_process("");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_follows_the_acls_of_a_mount() {
    let Some(stock) = FullHost::new().filter(|stock| stock.world.config.shares.program.is_some()) else {
        return ring_guard::skip("the test needs a stock kernel and virtiofsd");
    };
    let runtime = stock.open().await;
    let dir = stock.world.dir.path().join("shared");
    std::fs::create_dir(&dir).and_then(|()| std::fs::write(dir.join("file"), "x")).unwrap();
    // Entries for the owner, user 1000, the group, the mask and all others, each with its rights.
    let entries = [(0x01_u16, 6_u16), (0x02, 4), (0x04, 0), (0x10, 4), (0x20, 0)];
    let bytes = entries.map(|(kind, rights)| [&kind.to_le_bytes()[..], &rights.to_le_bytes(), &1000_u32.to_le_bytes()].concat());
    let acl = [2_u32.to_le_bytes().to_vec(), bytes.concat()].concat();
    rustix::fs::setxattr(dir.join("file"), "system.posix_acl_access", &acl, rustix::fs::XattrFlags::empty()).unwrap();
    for (user, code) in [("1000", 0), ("1001:0", 1)] {
        let mut job = stock.workload(&["cat", "/shared/file"]);
        let spec = Arc::make_mut(&mut job.spec);
        spec.process.user = Some(user.to_owned());
        let (kind, access) = (ring_types::VolumeKind::Bind, ring_types::Permission::ReadWrite);
        spec.volumes = vec![conformance::mounts::volume(kind, &dir.to_string_lossy(), "/shared".as_ref(), access)];
        stock.launch(&runtime, &job).await;
        assert_eq!(stock.wait_removed(&runtime, &job).await, ExitOutcome::Code(code), "{user}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_manual_has_the_differences_from_docker() {
    let Some(stock) = FullHost::new() else { return };
    conformance::differences::check(&stock.open().await, &|command| stock.workload(command)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clock_of_a_guest_catches_up_after_a_pause() {
    let Some(stock) = FullHost::new() else { return };
    let (runtime, service) = (stock.open().await, stock.shell(FOREVER));
    stock.launch(&runtime, &service).await;
    runtime.freeze(service.instance).await.unwrap();
    // The life of another guest takes seconds.
    conformance::finish(&runtime, &conformance::running(&runtime, &|command| stock.workload(command)).await).await;
    runtime.thaw(service.instance).await.unwrap();
    within(async {
        loop {
            let before = ring_runtime::now().0 / 1000;
            let shown = conformance::exec::run(&runtime, service.instance, &["busybox", "date", "+%s"]).await.0;
            if shown.trim().parse::<i64>().unwrap() >= before - 1 {
                return;
            }
        }
    })
    .await;
    conformance::finish(&runtime, &service).await;
}
