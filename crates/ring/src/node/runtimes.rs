//! Creates the runtimes of this host.

use std::sync::Arc;

use anyhow::Context;
use ring_cli::NodeSettings;
use ring_config::{DockerSection, engine_sockets};
use ring_runtime::Runtime;
use ring_runtime_docker::{DockerConfig, DockerRuntime, Engine, SocketSearch};
use ring_runtime_process::{ProcessConfig, ProcessRuntime};
use ring_runtime_vm::VmRuntime;
use ring_server::node::AgentHost;
use ring_types::RuntimeKind;

use super::micro_vms;

/// This program. The path stays valid if the file is replaced after the start.
pub(super) const SELF: &str = "/proc/self/exe";

/// Creates the process runtime, the engines that are not disabled, and micro-VMs if they are enabled or found.
pub(super) async fn all(settings: &NodeSettings, host: &AgentHost) -> anyhow::Result<Vec<Arc<dyn Runtime>>> {
    let shim_command = vec![SELF.into(), super::SHIM.into()];
    let process = ProcessConfig { root: host.data_dir.join("process"), shim_command };
    let process = ProcessRuntime::open(process).await.map_err(|e| anyhow::anyhow!("{}", e.message));
    let mut found: Vec<Arc<dyn Runtime>> = vec![Arc::new(process.context("cannot start the process runtime")?)];
    let section = &settings.config.server.runtime;
    for (engine, section) in [(Engine::Docker, &section.docker), (Engine::Podman, &section.podman)] {
        if section.enabled != Some(false) {
            found.push(Arc::new(DockerRuntime::new(config(engine, section, host))));
        }
    }
    if let Some(mut config) = micro_vms::config(section, &host.data_dir)? {
        config.log_trimmer_command = vec![SELF.into(), super::VM_LOG_TRIMMER.into()];
        if let Some(network) = &mut config.network {
            network.forwarder_command = vec![SELF.into(), super::VM_FORWARDER.into()];
        }
        let runtime = VmRuntime::new(config).await.map_err(|e| anyhow::anyhow!("{}", e.message));
        found.push(Arc::new(runtime.context("cannot start the runtime for micro-VMs")?));
    }
    Ok(found)
}

/// Without a setting, the host has an engine as soon as one of its default sockets exists.
fn config(engine: Engine, section: &DockerSection, host: &AgentHost) -> DockerConfig {
    let kind = match engine {
        Engine::Docker => RuntimeKind::Docker,
        Engine::Podman => RuntimeKind::Podman,
    };
    let defaults = DockerConfig::default();
    DockerConfig {
        host: section.host.clone(),
        sockets: if section.host.is_none() { SocketSearch::new(engine_sockets(kind)) } else { SocketSearch::default() },
        optional: section.enabled.is_none() && section.host.is_none(),
        engine,
        node: Some(host.node),
        log_max_size: section.log_max_size.unwrap_or(defaults.log_max_size),
        log_max_files: section.log_max_files.unwrap_or(defaults.log_max_files),
        external_volumes: section.external_volumes.clone(),
        disk_guard_command: vec![SELF.into(), super::DISK_GUARD.into()],
        ..defaults
    }
}
