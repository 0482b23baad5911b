//! Executes the node commands.

mod agent;
mod control;
mod data_dir;
mod first_start;
mod given;
mod identity;
mod ingress;
mod install;
mod leftovers;
mod logging;
mod micro_vms;
mod network;
mod options;
mod reach;
mod recovery;
mod reset;
mod runtimes;
mod signals;
mod stored_snapshot;
mod systemd;
mod upgrade;

use std::ffi::{CStr, OsStr};
use std::process::ExitCode;
use std::thread::available_parallelism;

use anyhow::Context;
use ring_agent::AgentError;
use ring_cli::output::{print_error, print_error_message};
use ring_cli::{CliError, Exit, HostInstall, JoinAs, NodeCommand, NodeSettings};
use ring_config::Paths;
use ring_runtime::priority;
use ring_server::node::NodeError;

pub(super) use micro_vms::Drivers;

/// The next step after the cluster has removed this host.
const REJOIN_HINT: &str = "to use this host again, join it with a new token: one from `ring cluster token create --replace NODE` \
                           keeps the node and its data; a control node also needs `--role control`; \
                           for a new node, move the data directory aside, because it can contain volumes";

/// Hidden subcommand that starts the shim of a process instance.
pub(super) const SHIM: &str = "__shim";
/// Hidden subcommand that thaws an instance after a crash of the agent.
pub(super) const THAW_GUARD: &str = "__thaw";
/// Hidden subcommand that watches the disk of an engine while the agent is down.
const DISK_GUARD: &str = "__disk";

/// Hidden subcommand that starts the log trimmer of a micro-VM.
const VM_LOG_TRIMMER: &str = "__vm-keeper";

/// Hidden subcommand that serves the published ports of a micro-VM.
const VM_FORWARDER: &str = "__vm-ports";

/// Hidden subcommand that starts the network process.
const NETWORK: &str = "__network";

/// Hidden subcommand that starts the ingress process.
const INGRESS: &str = "__ingress";

/// Hidden subcommand with which an installation records the identity of an existing node.
const REMEMBER: &str = "__remember";
/// The control group of the network and ingress processes.
const DAEMONS: &str = "daemons";
/// Maximum number of worker threads.
const MAX_WORKERS: usize = 8;

/// Runs a helper process, if this process was started as one. The process must not have other threads yet.
pub(super) fn run_helper() -> Option<ExitCode> {
    let mut args = std::env::args_os().skip(1);
    let first = args.next()?;
    match first.to_str() {
        Some("__describe") => return Some(reach::describe()),
        Some("__listen") => return Some(reach::listen(args.next()?.to_str()?)),
        Some("__reach") => return Some(reach::reach(args)),
        _ => {}
    }
    if first == OsStr::new(REMEMBER) {
        Paths::resolve_node(None, None).iter().for_each(identity::remember_current);
        return Some(ExitCode::SUCCESS);
    }
    if first == OsStr::new(SHIM) {
        become_helper(c"ring-shim", "supervisors");
        return Some(ring_runtime_process::shim_main(args));
    }
    if first == OsStr::new(THAW_GUARD) {
        become_helper(c"ring-thaw", "supervisors");
        return Some(ring_runtime_process::thaw_guard_main(args));
    }
    if first == OsStr::new(DISK_GUARD) {
        become_helper(c"ring-disk", "supervisors");
        return Some(ring_runtime_docker::disk_guard_main(args));
    }
    if first == OsStr::new(NETWORK) {
        become_helper(c"ring-network", DAEMONS);
        logging::start();
        return Some(ring_network::process_main(args));
    }
    if first == OsStr::new(INGRESS) {
        become_helper(c"ring-ingress", DAEMONS);
        logging::start();
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        return Some(ring_ingress::process_main(args));
    }
    if first == OsStr::new(VM_FORWARDER) {
        become_helper(c"ring-vm-ports", "machines");
        return Some(ring_runtime_vm::net::forwarder_main());
    }
    (first == OsStr::new(VM_LOG_TRIMMER)).then(|| {
        become_helper(c"ring-vm-logs", "machines");
        ring_runtime_vm::log_trimmer_main(args)
    })
}

/// A process that starts through `/proc/self/exe` would have the name `exe` in `ps` and in the log of the kernel.
fn become_helper(name: &CStr, group: &str) {
    let _ = rustix::thread::set_name(name);
    priority::leave_unit(None, group);
    if group == DAEMONS {
        priority::prefer_group(group);
    }
}

/// Prints the error of a configuration file. A service gets an exit code after which systemd does not start it again.
pub(super) fn report_broken_config(error: &CliError) -> ExitCode {
    logging::begin_error();
    let code = print_error(error);
    if systemd::supervises() { ExitCode::from(systemd::BROKEN_CONFIG) } else { code }
}

/// Runs a node command until it ends, fails or is stopped by a signal.
pub(super) fn run(settings: &NodeSettings, command: NodeCommand) -> ExitCode {
    match &command {
        NodeCommand::HostInstall(args) => return install::run(HostInstall::clone(args)),
        NodeCommand::ResetPassword(args) => return reset::run(settings, args),
        NodeCommand::SnapshotInspect(args) => return recovery::inspect(args),
        NodeCommand::SnapshotList(args) => return recovery::list(settings, args),
        NodeCommand::SnapshotRestore(args) => return recovery::restore(settings, args),
        NodeCommand::ClusterRecover(args) => return recovery::recover(settings, args),
        _ => {}
    }
    priority::set_oom_score(None, priority::OWN_OOM_SCORE);
    let _export = logging::start_with_telemetry(settings, &command);
    #[cfg(feature = "jemalloc")]
    release_free_memory();
    let runtime = ring_support::threads::runtime(tokio::runtime::Builder::new_multi_thread().worker_threads(workers()));
    match runtime.context("cannot start the async runtime").and_then(|runtime| runtime.block_on(dispatch(settings, command))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Without JSON logs, the message below is sufficient.
            if logging::is_json() {
                tracing::error!("{error:#}");
            } else {
                logging::begin_error();
            }
            let message = data_dir::with_real_paths(&settings.config.locate(&format!("{error:#}")));
            systemd::set_status(&message);
            let (hint, exit) = if was_removed(&error) { (Some(REJOIN_HINT), Exit::Removed) } else { (None, Exit::General) };
            print_error_message(&message, hint, exit)
        }
    }
}

/// jemalloc otherwise returns free pages only during further allocations, so an idle thread would keep those of its last burst.
#[cfg(feature = "jemalloc")]
fn release_free_memory() {
    use tikv_jemalloc_ctl::{background_thread, max_background_threads};

    librocksdb_sys::return_large_blocks();
    // This creates the arena for blocks of 8 MiB and more, such as those of argon2. It returns them immediately only if it is
    // older than the background thread.
    drop(std::hint::black_box(Vec::<u8>::with_capacity(8 << 20)));
    if let Err(error) = max_background_threads::write(1).and_then(|()| background_thread::write(true)) {
        tracing::warn!(%error, "cannot start the thread that returns free memory to the system");
    }
}

/// Returns whether the node stopped because the cluster has removed it, or because it is a copy.
fn was_removed(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(NodeError::Removed { .. } | NodeError::Copy { .. }))
        || matches!(error.downcast_ref(), Some(AgentError::NodeRemoved(_)))
}

/// Number of worker threads: one for each two processors. A write passes many tasks, and waking a task on another thread costs
/// more than the task itself. Long computations and disk access have separate threads.
fn workers() -> usize {
    available_parallelism().map_or(1, |processors| (processors.get() / 2).clamp(1, MAX_WORKERS))
}

async fn dispatch(settings: &NodeSettings, command: NodeCommand) -> anyhow::Result<()> {
    for key in settings.config.unknown_keys() {
        tracing::warn!("{}: unknown key '{key}' has no effect: remove it", settings.paths.config_file.display());
    }
    for warning in settings.config.warnings("server.") {
        tracing::warn!("{warning}");
    }
    if let Some(warning) = NodeSettings::ignored_by_service() {
        tracing::warn!("{warning}");
    }
    match command {
        // `run` has already handled these commands.
        NodeCommand::HostInstall(_)
        | NodeCommand::ResetPassword(_)
        | NodeCommand::SnapshotInspect(_)
        | NodeCommand::SnapshotList(_)
        | NodeCommand::SnapshotRestore(_)
        | NodeCommand::ClusterRecover(_) => Ok(()),
        NodeCommand::ServerStart(args) => control::start(settings, &args).await,
        NodeCommand::ClusterInit(args) => control::init(settings, args).await,
        NodeCommand::AgentStart(args) => agent::start(settings, &args).await,
        NodeCommand::ClusterJoin(args) => match args.role {
            JoinAs::Control => control::join(settings, args).await,
            JoinAs::Agent => agent::join(settings, args).await,
        },
    }
}
