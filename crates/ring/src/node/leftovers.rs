//! Finds instances of a former node that still run on this host without an agent.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

use ring_cli::NodeSettings;
use ring_cli::output::print_note;
use ring_config::find_engine_socket;
use ring_runtime::{Observed, Runtime};
use ring_runtime_docker::{DockerConfig, DockerRuntime, Engine};
use ring_server::node::{AgentHost, FormerNode};
use ring_types::{NodeId, RuntimeKind};

/// Longest wait for the list of an engine. A broken engine must not delay the join.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// Describes processes and micro-VMs whose files in the data directory were deleted. No agent can find them, so their workers
/// would run twice.
pub(super) fn unsupervised_processes(data_dir: &Path) -> Option<String> {
    let agent_dir = data_dir.join(AgentHost::DIR);
    let is_unsupervised = |entry: &fs::DirEntry| {
        let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let mut words = line.split(|byte| *byte == 0).skip(1).map(OsStr::from_bytes);
        let is_helper = words.next().is_some_and(|word| word == super::SHIM || word == super::VM_LOG_TRIMMER);
        is_helper && words.map(Path::new).any(|path| path.starts_with(&agent_dir) && !path.exists())
    };
    let found = fs::read_dir("/proc").ok()?.flatten().filter(is_unsupervised);
    let ids: Vec<_> = found.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "instances whose files in {} were deleted still run below the processes {}: reboot this host to end them",
            agent_dir.display(),
            ids.join(", ")
        )
    })
}

/// Warns a host that has joined as a new node about instances and data of a former one.
pub(super) async fn report(settings: &NodeSettings, former: &[FormerNode]) {
    if let Some(problem) = unsupervised_processes(&settings.paths.data_dir) {
        print_note(&format!("warning: {problem}"));
    }
    let section = &settings.config.server.runtime;
    let engines =
        [(Engine::Docker, RuntimeKind::Docker, &section.docker), (Engine::Podman, RuntimeKind::Podman, &section.podman)];
    for (engine, kind, section) in engines.into_iter().filter(|(.., section)| section.enabled != Some(false)) {
        let host = section.host.clone().or_else(|| find_engine_socket(kind).map(|path| format!("unix://{}", path.display())));
        let config = DockerConfig { host, engine, ..DockerConfig::default() };
        if config.host.is_none() || former.is_empty() || running(&config, None).await == 0 {
            continue;
        }
        for node in former {
            let count = running(&config, Some(node.id)).await;
            if count > 0 {
                let containers = if count == 1 { "container" } else { "containers" };
                print_note(&format!(
                    "warning: {kind} still runs {count} {containers} of the former node '{}' on this host, and no agent supervises \
                     them; stop them: {kind} stop $({kind} ps -q --filter label=ring_node={})",
                    node.name, node.id
                ));
            }
        }
    }
    for node in former.iter().filter(|node| node.has_data_of_this_name) {
        print_note(&format!(
            "warning: this host is a new node, and does not get the data of the former node '{}'. To continue as that node, \
             remove the new one, delete {}, and join with: ring cluster token create --replace {}",
            node.name,
            settings.paths.data_dir.join("identity").display(),
            node.id
        ));
    }
}

/// The number of running containers of one node, or of all nodes.
async fn running(config: &DockerConfig, node: Option<NodeId>) -> usize {
    let runtime = DockerRuntime::new(DockerConfig { node, ..config.clone() });
    let found = tokio::time::timeout(LIST_TIMEOUT, runtime.list()).await.ok().and_then(Result::ok).unwrap_or_default();
    found.iter().filter(|one| matches!(one.observed, Observed::Running { .. })).count()
}
