//! Observes the features in which runtimes may differ, and compares them with the table in the manual.
//!
//! Each runtime checks its own column. With `RING_UPDATE_DOCS=1`, it writes the column.

use std::sync::Arc;

use ring_types::{ContainerOptions, Memory, NetworkMode, Permission, RuntimeKind, Specification, Ulimit, VolumeKind};

use super::mounts::volume;
use super::{FOLLOW, Make, launch, outcome, remove_completely, texts};
use crate::Runtime;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/micro-vms.md");
const HEAD: &str = "| observed feature | Docker | micro-VM |\n|---|---|---|\n";
const REJECTED: &str = "`ring apply` rejects it";

/// The subject, its fields, and a script that prints the cell. `works` runs a test of the shell.
type Case = (&'static str, fn(&mut Specification), &'static str);

fn container(spec: &mut Specification) -> &mut ContainerOptions {
    spec.container.get_or_insert_default()
}

const CASES: [Case; 21] = [
    ("kernel", |_| {}, r#"[ "$(cat /proc/sys/kernel/random/boot_id)" = "$HOST_BOOT" ] && echo that of the host || echo its own"#),
    ("process 1", |_| {}, "[ $$ = 1 ] && echo the command || echo an init, which reaps orphans"),
    (
        "files outside of volumes",
        |_| {},
        r#"[ "$(stat -f -c %b /)" -lt 262144 ] && echo in memory, and lost with the instance || echo on disk, and lost with the instance"#,
    ),
    ("root may mount file systems", |_| {}, "mount -t tmpfs none /dev/shm 2>/dev/null && echo yes || echo no"),
    (
        "an empty volume over a folder of the image",
        |spec| spec.volumes = vec![volume(VolumeKind::Volume, "", "/bin".as_ref(), Permission::ReadWrite)],
        "grep -q ' /bin \\| /usr/bin ' /proc/mounts && echo gets its files",
    ),
    (
        "`entrypoint`, `working_dir`, `user`, `hostname`, `init`",
        |spec| {
            let process = &mut spec.process;
            [process.working_dir, process.user, process.hostname] = ["/proc", "7", "box"].map(|text| Some(text.to_owned()));
            (process.entrypoint, process.init) = (Some(vec!["env".to_owned(), "VIA=entry".to_owned()]), true);
        },
        r#"works "$VIA $(pwd) $(id -u) $(uname -n)" = "entry /proc 7 box" -a $$ != 1"#,
    ),
    ("`group_add`", |spec| spec.process.group_add = vec!["4711".to_owned()], r#"works -n "$(id -G | grep 4711)""#),
    ("`tty`, `stdin_open`", |spec| (spec.process.tty, spec.process.stdin_open) = (true, true), "works -t 0"),
    ("`pid: host`", |spec| spec.process.host_pid = true, "works $$ != 1"),
    (
        "`pids_limit`",
        |spec| spec.process.pids_limit = Some(77),
        r#"works -n "$(grep -s 77 /sys/fs/cgroup/pids.max /sys/fs/cgroup/pids/pids.max)""#,
    ),
    (
        "`security_opt`",
        |spec| spec.process.security_opt = vec!["no-new-privileges=true".to_owned()],
        r#"works -n "$(grep 'NoNewPrivs:.1' /proc/self/status)""#,
    ),
    (
        "`cap_add`, `cap_drop`",
        |spec| container(spec).cap_drop = vec!["ALL".to_owned()],
        r#"works -n "$(grep 'CapEff:.0*$' /proc/self/status)""#,
    ),
    (
        "`ulimits`",
        |spec| container(spec).ulimits = [("nofile".to_owned(), Ulimit { soft: 77, hard: 77 })].into(),
        "works $(ulimit -n) = 77",
    ),
    (
        "`sysctls`",
        |spec| container(spec).sysctls = [("kernel.msgmax".to_owned(), "777".to_owned())].into(),
        "works $(cat /proc/sys/kernel/msgmax) = 777",
    ),
    (
        "`extra_hosts`",
        |spec| container(spec).extra_hosts = [("db".to_owned(), "192.0.2.7".to_owned())].into(),
        r#"works -n "$(grep 192.0.2.7 /etc/hosts)""#,
    ),
    (
        "`tmpfs`",
        |spec| container(spec).tmpfs = [("/fast".to_owned(), String::new())].into(),
        r#"works -n "$(grep '/fast tmpfs' /proc/mounts)""#,
    ),
    ("`shm_size`", |spec| container(spec).shm_size = Some(Memory(1 << 20)), "works $(stat -f -c %b /dev/shm) = 256"),
    ("`read_only`", |spec| container(spec).read_only = true, "mkdir /new 2>/dev/null; works ! -e /new"),
    (
        "`devices`, `gpus`",
        |spec| {
            let (source, destination) = ("/dev/zero".to_owned(), "/dev/given".to_owned());
            container(spec).devices = vec![ring_types::Device { source, destination, permissions: "r".to_owned() }];
        },
        "works -c /dev/given",
    ),
    ("`network.mode: host`", |spec| spec.network = NetworkMode::Host, r#"works "$(uname -n)" = "$HOST_NAME""#),
    (
        "`bind` of a socket",
        |spec| spec.volumes = vec![volume(VolumeKind::Bind, &socket_path(), "/run/given.sock".as_ref(), Permission::ReadWrite)],
        "works -S /run/given.sock",
    ),
];

fn socket_path() -> String {
    format!("/tmp/ring-differences-{}.sock", std::process::id())
}

async fn observe(runtime: &dyn Runtime, make: Make<'_>, (_, change, script): Case) -> String {
    let script = format!(r#"works() {{ test "$@" && echo works || echo has no effect; }}; {script}"#);
    let mut workload = make(&["sh", "-c", &script]);
    let usual = ring_types::check(&workload.spec);
    change(Arc::make_mut(&mut workload.spec));
    if ring_types::check(&workload.spec) != usual {
        return REJECTED.to_owned();
    }
    for (name, file) in [("HOST_BOOT", "random/boot_id"), ("HOST_NAME", "hostname")] {
        let value = std::fs::read_to_string(format!("/proc/sys/kernel/{file}")).expect("a value of the kernel");
        workload.environment.insert(name.to_owned(), value.trim().to_owned());
    }
    launch(runtime, &workload).await;
    outcome(runtime, workload.instance).await;
    let cell = texts(runtime, workload.instance, FOLLOW).await.join(" ");
    remove_completely(runtime, workload.instance).await;
    cell
}

/// Checks the column of Docker or of micro-VMs.
pub async fn check(runtime: &dyn Runtime, make: Make<'_>) {
    let page = std::fs::read_to_string(PAGE).expect("the manual");
    let (before, rest) = page.split_once(HEAD).expect("the head of the table");
    let (table, after) = rest.split_once("\n\n").expect("the end of the table");
    let _socket = std::os::unix::net::UnixListener::bind(socket_path()).expect("a socket");
    let mut rows = Vec::new();
    for case in CASES {
        let row = table.lines().find_map(|row| row.strip_prefix(&format!("| {} | ", case.0))?.strip_suffix(" |"));
        let (docker, guest) = row.and_then(|row| row.split_once(" | ")).unwrap_or(("?", "?"));
        let own = observe(runtime, make, case).await;
        let (docker, guest) = if runtime.kind() == RuntimeKind::CloudHypervisor { (docker, &*own) } else { (&*own, guest) };
        rows.push(format!("| {} | {docker} | {guest} |", case.0));
    }
    std::fs::remove_file(socket_path()).expect("the socket");
    let observed = rows.join("\n");
    if std::env::var_os("RING_UPDATE_DOCS").is_some() {
        return std::fs::write(PAGE, format!("{before}{HEAD}{observed}\n\n{after}")).expect("the manual");
    }
    assert!(observed == table, "the manual is outdated; set RING_UPDATE_DOCS=1, or copy these rows:\n{observed}");
}
