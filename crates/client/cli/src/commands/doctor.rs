//! `ring doctor`: checks of this host, with the next step for each problem.

mod check;
mod cluster;
mod engines;
mod network;
mod podman;
mod service;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use clap::Args;
use ring_config::{ConfigFile, KeyLocation, Paths, RuntimeSection, read_secret_key};
use ring_types::RuntimeKind;

use self::check::{Check, CheckResult};
pub(super) use self::engines::container_summary;
use crate::context::Context;
use crate::error::{CliError, io_message};
use crate::format::{Format, OutputArgs};
use crate::host_checks::{Finding, HostChecks};
use crate::output::{ListView, Page, Reply, print_note, print_page};
use crate::platform::Platform;

/// `ring doctor`
#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Also show the requirements of micro-VMs, even if this host has no Cloud Hypervisor
    #[arg(long)]
    micro_vms: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(context: &Context, host: Option<&dyn HostChecks>, args: &DoctorArgs) -> Result<Reply, CliError> {
    // The connection to the cluster is that of the user. All other checks use the settings of the node.
    let paths = Paths::resolve_node(context.globals.config.clone(), None)?;
    let (file, broken) =
        ConfigFile::load(&paths.config_file).map_or_else(|error| (ConfigFile::default(), Some(error)), |file| (file, None));
    let node = Context { paths, file, globals: context.globals.clone(), used_api: false.into() };
    let mut checks = local_checks(&node, host, args, Platform::CURRENT).await;
    if let Some((first, error)) = checks.first_mut().zip(broken) {
        *first = Check::failed("configuration", error.to_string());
    }
    checks.extend(service::checks(&node.paths));
    let cluster = cluster::check_cluster(context, &node.paths).await;
    let logged_in = cluster.first().is_some_and(|check| check.result == CheckResult::Ok);
    let client = if logged_in { context.client().ok() } else { None };
    let (network, firewall) = network::check_network(client, host, &node.paths.data_dir).await;
    checks.extend(cluster.into_iter().chain(network));
    for check in &mut checks {
        check.detail = crate::output::with_options(&check.detail);
    }
    let failed = checks.iter().filter(|check| check.result == CheckResult::Failed).count();
    let reply = Reply::view(ListView(checks), args.output.format);
    if failed == 0 {
        return Ok(reply);
    }
    print_page(&Page::of(|terminal| reply.text(terminal))?)?;
    for line in &firewall {
        print_note(line);
    }
    Err(CliError::ChecksFailed(failed))
}

/// Describes the failures in the JSON output of `ring doctor`.
pub(super) fn failed_checks(json: &str) -> Vec<String> {
    let checks: Vec<Check> = serde_json::from_str(json).unwrap_or_default();
    checks.iter().filter(|one| one.result == CheckResult::Failed).map(|one| format!("{}: {}", one.check, one.detail)).collect()
}

/// The checks that need no cluster.
async fn local_checks(context: &Context, host: Option<&dyn HostChecks>, args: &DoctorArgs, platform: Platform) -> Vec<Check> {
    // The other checks read cgroups and suggest systemd commands, and one creates the data directory.
    if platform != Platform::Linux {
        return vec![
            configuration(context, host),
            clock(),
            Check::missing("node", false, "not checked: nodes run only on Linux"),
        ];
    }
    let mut checks = host_checks(context, host).await;
    let has_podman = checks.iter().any(|check| check.check == "podman" && check.result == CheckResult::Ok);
    checks.extend(podman::check_exit_delay().filter(|_| has_podman));
    checks.extend(memory_protection(Path::new("/sys/fs/cgroup")));
    // Programs that read the list get all checks.
    let is_data = matches!(args.output.format, Format::Json | Format::Yaml);
    let is_used = host.is_some_and(|host| host.uses_micro_vms(&context.file.server.runtime));
    if args.micro_vms || is_data || is_used || wants_micro_vms(&context.file.server.runtime) {
        checks.extend(micro_vms(host, &context.file.server.runtime, &context.paths.data_dir).await);
    } else {
        checks.push(Check::missing("micro-VMs", false, "not checked; to check them: ring doctor --micro-vms"));
    }
    checks
}

fn wants_micro_vms(runtime: &RuntimeSection) -> bool {
    runtime.cloud_hypervisor.enabled == Some(true)
}

/// Checks this host, except for micro-VMs.
async fn host_checks(context: &Context, host: Option<&dyn HostChecks>) -> Vec<Check> {
    let (port, runtime) = (context.file.api_port().unwrap_or(ring_api::API_PORT), &context.file.server.runtime);
    vec![
        configuration(context, host),
        secret_key(&KeyLocation::find(&context.paths)),
        service::missing_disk(&context.paths).unwrap_or_else(|| data_dir(&context.paths.data_dir)),
        disk(&context.paths.data_dir),
        clock(),
        cluster::api_port(port).await,
        cluster::cluster_port(ring_api::CLUSTER_PORT),
        engines::check_engine(RuntimeKind::Docker, &runtime.docker),
        engines::check_engine(RuntimeKind::Podman, &runtime.podman),
        process(Path::new("/sys/fs/cgroup")),
    ]
}

/// Returns a line for each problem that prevents the use of this configuration, for `ring init`.
pub(super) async fn problems(context: &Context, host: Option<&dyn HostChecks>) -> Vec<String> {
    let mut checks = host_checks(context, host).await;
    if wants_micro_vms(&context.file.server.runtime) {
        checks.extend(micro_vms(host, &context.file.server.runtime, &context.paths.data_dir).await);
    }
    let failed = checks.iter().filter(|check| check.result == CheckResult::Failed);
    failed.map(|check| format!("{}: {}", check.check, check.detail)).collect()
}

fn configuration(context: &Context, host: Option<&dyn HostChecks>) -> Check {
    let path = context.paths.config_file.display();
    if let Some(problem) = crate::NodeSettings::ignored_by_service() {
        return Check::warning("configuration", problem);
    }
    if !context.paths.config_file.exists() && ring_config::has_service() {
        return Check::ok("configuration", format!("the defaults; the service reads {}", ring_config::SERVICE_CONFIG_FILE));
    }
    if !context.paths.config_file.exists() {
        return Check::missing("configuration", false, format!("{path} does not exist; to create it: ring init"));
    }
    let mut problems: Vec<_> = context.file.invalid_values().iter().map(ToString::to_string).collect();
    problems.extend(host.into_iter().flat_map(|host| host.invalid_settings(&context.file)));
    let unknown = context.file.unknown_keys();
    if !unknown.is_empty() {
        problems.push(format!("unknown keys, which have no effect: {}; remove them", unknown.join(", ")));
    }
    if problems.is_empty() {
        return Check::ok("configuration", path.to_string());
    }
    Check::warning("configuration", format!("{path}; {}", problems.join("; ")))
}

fn secret_key(key: &KeyLocation) -> Check {
    const NAME: &str = "secret key";
    let (path, of_node) = match key {
        KeyLocation::Node(path) => (path, true),
        KeyLocation::Prepared(path) => (path, false),
        KeyLocation::FromEnvironment => return Check::ok(NAME, "the control node reads it from RING_SECRET_KEY; keep a copy"),
        KeyLocation::Agent => return Check::ok(NAME, "the agent on this host does not need it"),
        KeyLocation::Unreadable(dir) => {
            let detail = format!("{} belongs to another user: run ring doctor as that user", dir.display());
            return Check::missing(NAME, false, detail);
        }
    };
    let open = std::fs::metadata(path).is_ok_and(|meta| meta.permissions().mode() & 0o077 != 0);
    let display_path = path.display();
    match read_secret_key(path) {
        Ok(Some(_)) if open => Check::failed(NAME, format!("other users can read {display_path}; run: chmod 600 {display_path}")),
        Ok(Some(_)) if of_node => Check::ok(NAME, format!("{display_path}, used by the control node on this host; keep a copy")),
        Ok(Some(_)) => Check::ok(NAME, format!("{display_path}; keep a copy")),
        Ok(None) => Check::missing(NAME, false, "missing; the first start of a control node creates it"),
        Err(error) => Check::failed(NAME, error.to_string()),
    }
}

fn data_dir(dir: &Path) -> Check {
    let probe = dir.join(format!(".doctor.{}", std::process::id()));
    let tried =
        std::fs::create_dir_all(dir).and_then(|()| std::fs::write(&probe, b"x")).and_then(|()| std::fs::remove_file(&probe));
    let dir = dir.display();
    match tried {
        Ok(()) => Check::ok("data directory", dir.to_string()),
        Err(error) => {
            let is_read_only = error.kind() == std::io::ErrorKind::ReadOnlyFilesystem;
            let next = if is_read_only { "mount its disk with write access" } else { "set RING_DATA_DIR to another directory" };
            let detail = format!("cannot write in {dir}: {}; {next}", io_message(&error));
            Check::failed("data directory", detail)
        }
    }
}

/// With less free space, a control node stops soon.
const MIN_FREE: u64 = 512 << 20;

fn disk(dir: &Path) -> Check {
    match rustix::fs::statvfs(dir) {
        Ok(stat) => {
            let free = stat.f_bavail.saturating_mul(stat.f_frsize);
            let detail = format!("{} MiB free under {}", free >> 20, dir.display());
            if free >= MIN_FREE {
                return Check::ok("disk", detail);
            }
            Check::failed("disk", format!("{detail}; a control node needs {} MiB: delete files", MIN_FREE >> 20))
        }
        Err(error) => Check::failed("disk", format!("{}: {}", dir.display(), io_message(&error.into()))),
    }
}

/// 2025-01-01 UTC. With an earlier time, the clock was never set and certificates are not valid yet.
const CLOCK_FLOOR: i64 = 1_735_689_600_000;

fn clock() -> Check {
    let now = crate::time::now();
    let formatted = crate::time::format_time(now);
    if now.0 < CLOCK_FLOOR {
        return Check::failed("clock", format!("the time is {formatted}: set the clock, preferably with NTP"));
    }
    let synchronised = Path::new("/run/systemd/timesync/synchronized").exists();
    Check::ok("clock", format!("{formatted}{}", if synchronised { ", synchronised" } else { "" }))
}

/// Missing requirements are only failures if the configuration enables micro-VMs.
async fn micro_vms(host: Option<&dyn HostChecks>, runtime: &RuntimeSection, data_dir: &Path) -> Vec<Check> {
    let required = runtime.cloud_hypervisor.enabled == Some(true);
    let Some(host) = host else {
        return vec![Check::missing("micro-VMs", required, "not checked: this build of ring contains only the client")];
    };
    let findings = host.micro_vms(runtime, data_dir).await;
    let to_check = |finding: Finding| {
        let name = format!("vm {}", finding.name);
        match finding.result {
            Ok(detail) => Check::ok(name, detail),
            // The node offers the runtime, and each start would fail.
            Err(cause) if finding.name == "boot" && !required => Check::warning(name, cause),
            Err(lack) => Check::missing(name, required && finding.required, lack),
        }
    };
    findings.into_iter().map(to_check).collect()
}

fn process(cgroups: &Path) -> Check {
    let has = |file: &str| cgroups.join(file).exists();
    let controllers = std::fs::read_to_string(cgroups.join("cgroup.controllers")).ok();
    let has_both = |text: &str| ["cpu", "memory"].iter().all(|name| text.split_whitespace().any(|one| one == *name));
    let detail = if controllers.as_deref().is_some_and(has_both) {
        "built in, with resource limits (cgroup v2)"
    } else if controllers.is_some() {
        "built in, without resource limits (cgroup v2 lacks the controllers cpu and memory)"
    } else if has("memory/tasks") || has("cpu/tasks") {
        "built in, with resource limits (cgroup v1)"
    } else {
        "built in, without resource limits (no cgroups)"
    };
    Check::ok("process runtime", detail)
}

/// cgroup v1 lacks `memory.low`, and a way to let the kernel end one instance without a second victim.
fn memory_protection(cgroups: &Path) -> Option<Check> {
    let problem =
        "with cgroup v1, a full host can also kill a database within its request; boot with systemd.unified_cgroup_hierarchy=1";
    cgroups.join("memory/tasks").exists().then(|| Check::warning("memory", problem))
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;

    use super::*;

    #[test]
    fn a_directory_that_cannot_be_written_fails() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(data_dir(&dir.path().join("new")).result, CheckResult::Ok);
        std::fs::write(dir.path().join("file"), "").unwrap();
        assert_eq!(data_dir(&dir.path().join("file/x")).result, CheckResult::Failed);
    }

    #[test]
    fn both_cgroup_versions_give_resource_limits() {
        for (file, expected) in
            [("other", "(no cgroups)"), ("memory/tasks", "(cgroup v1)"), ("cgroup.controllers", "(cgroup v2)")]
        {
            let dir = tempfile::tempdir().unwrap();
            std::fs::create_dir(dir.path().join("memory")).unwrap();
            std::fs::write(dir.path().join(file), "cpu io memory").unwrap();
            assert!(process(dir.path()).detail.ends_with(expected), "{file}");
            assert_eq!(memory_protection(dir.path()).is_some(), expected == "(cgroup v1)");
            std::fs::write(dir.path().join("cgroup.controllers"), "cpuset").unwrap();
            assert!(process(dir.path()).detail.contains("without resource limits"));
        }
    }

    /// A host that meets one requirement and lacks two.
    #[derive(Debug)]
    struct IncompleteHost;

    impl HostChecks for IncompleteHost {
        fn micro_vms<'a>(&'a self, _: &'a RuntimeSection, data_dir: &'a Path) -> BoxFuture<'a, Vec<Finding>> {
            let finding = |name: &str, found, needed| Finding { name: name.to_owned(), result: found, required: needed };
            let dir = data_dir.display().to_string();
            Box::pin(async move {
                let lack = |what: &str| Err(format!("no {what}"));
                vec![finding("a", Ok(dir), true), finding("b", lack("b"), true), finding("c", lack("c"), false)]
            })
        }
    }

    #[tokio::test]
    async fn missing_requirements_fail_when_micro_vms_are_enabled() {
        let mut runtime = RuntimeSection::default();
        let dir = Path::new("/data");
        for (enabled, verdict) in
            [(None, CheckResult::Absent), (Some(false), CheckResult::Absent), (Some(true), CheckResult::Failed)]
        {
            runtime.cloud_hypervisor.enabled = enabled;
            let told = micro_vms(Some(&IncompleteHost), &runtime, dir).await;
            let results: Vec<_> = told.iter().map(|check| (check.check.as_str(), check.result, check.detail.as_str())).collect();
            let expected = [("vm a", CheckResult::Ok, "/data"), ("vm b", verdict, "no b"), ("vm c", CheckResult::Absent, "no c")];
            assert_eq!(results, expected, "enabled: {enabled:?}");
            let alone = micro_vms(None, &runtime, dir).await;
            assert_eq!(alone.iter().map(|check| check.result).collect::<Vec<_>>(), [verdict]);
        }
    }

    #[tokio::test]
    async fn another_system_gets_only_the_checks_of_a_client() {
        let dir = tempfile::tempdir().unwrap();
        let (config_file, data_dir) = (dir.path().join("config.toml"), dir.path().join("data"));
        std::fs::write(&config_file, "server.limits.connections = 0\n").unwrap();
        let file = ring_config::ConfigFile::load(&config_file).unwrap();
        let paths =
            ring_config::Paths { config_dir: dir.path().into(), new_config_file: config_file.clone(), config_file, data_dir };
        let context = Context { paths, file, globals: Default::default(), used_api: Default::default() };
        let args = DoctorArgs { micro_vms: true, output: OutputArgs { format: Format::Json } };
        let checks = local_checks(&context, None, &args, Platform::Other).await;
        let results: Vec<_> = checks.iter().map(|check| (check.check.as_str(), check.result)).collect();
        assert_eq!(results, [("configuration", CheckResult::Warning), ("clock", CheckResult::Ok), ("node", CheckResult::Absent)]);
        assert!(checks[0].detail.contains("config.toml; server.limits.connections: 0 is invalid"), "{checks:?}");
        assert!(!context.paths.data_dir.exists());
    }
}
