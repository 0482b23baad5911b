//! Configuration of micro-VMs, and the checks of their requirements on this host.

use std::path::Path;

use futures::future::BoxFuture;
use ring_cli::{Finding, HostChecks};
use ring_config::{ConfigFile, RuntimeSection};
use ring_runtime_vm::requirements::{Requirement, Severity, requirements};
use ring_runtime_vm::{SettingError, Settings, VmConfig, trial_boot};
use ring_server::node::AgentHost;
use ring_telemetry::{Sources, Telemetry};
use ring_types::network::{PathResult, TunnelStatus};

/// Directory for all files of micro-VMs, below the data directory of the agent.
const DIR: &str = "vm";

/// The configuration of micro-VMs for an agent with this data directory. `None` if the host does not use micro-VMs.
pub(super) fn config(section: &RuntimeSection, agent_dir: &Path) -> Result<Option<VmConfig>, SettingError> {
    let settings = settings(section);
    let mut config = settings.config(&agent_dir.join(DIR))?;
    if let Some(network) = &mut config.network {
        // With one record, neither the guests nor the cluster network disable IP forwarding for the other.
        network.forwarding_dir = agent_dir.join(super::network::DIR);
    }
    Ok(settings.is_enabled(&config).then_some(config))
}

fn settings(section: &RuntimeSection) -> Settings {
    let (vm, docker) = (section.cloud_hypervisor.clone(), &section.docker);
    Settings {
        enabled: vm.enabled,
        binary_path: vm.binary_path,
        firmware_path: vm.firmware_path,
        kernel_path: vm.kernel_path,
        kernel_cmdline: vm.kernel_cmdline,
        kernel_modules: vm.kernel_modules,
        virtiofsd_path: vm.virtiofsd_path,
        socket_dir: vm.socket_dir,
        seccomp: vm.seccomp,
        network: vm.network.enabled,
        address_range: vm.network.address_range,
        dns: vm.network.dns,
        engine: vm.images.engine,
        docker_host: docker.host.clone(),
        plain_http: vm.images.plain_http,
        max_size: vm.images.max_size,
    }
}

/// The host checks of the runtime drivers, for `ring doctor`.
#[derive(Debug)]
pub(crate) struct Drivers;

impl HostChecks for Drivers {
    fn micro_vms<'a>(&'a self, section: &'a RuntimeSection, data_dir: &'a Path) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(async move {
            match settings(section).config(&data_dir.join(AgentHost::DIR).join(DIR)) {
                Ok(config) => findings(&config).await,
                Err(error) => vec![Finding { name: "configuration".to_owned(), result: Err(error.to_string()), required: true }],
            }
        })
    }

    fn uses_micro_vms(&self, section: &RuntimeSection) -> bool {
        config(section, Path::new("/")).is_ok_and(|config| config.is_some())
    }

    fn invalid_settings(&self, file: &ConfigFile) -> Vec<String> {
        let server = &file.server;
        let configured = |signal: &str, key: &str| server.telemetry.text(signal, key);
        let mut found = super::options::invalid_settings(server);
        found.extend(super::network::invalid_setting(&server.network));
        found.extend(super::ingress::invalid_setting(&server.ingress));
        found.extend(Telemetry::invalid_settings(&Sources {
            configured: &configured,
            variable: &|_| None,
            is_control_node: true,
        }));
        found
    }

    fn tunnels(&self, data_dir: &Path) -> Option<Result<TunnelStatus, String>> {
        super::network::test(data_dir)
    }

    fn paths(&self, data_dir: &Path) -> Vec<PathResult> {
        super::network::check_paths(data_dir)
    }
}

/// Only a boot shows that the processor, the VMM and the kernel work together.
async fn findings(config: &VmConfig) -> Vec<Finding> {
    let mut all: Vec<_> = requirements(config).await.into_iter().map(finding).collect();
    if all.iter().all(|one| one.result.is_ok() || !(one.required || ["kernel", "mke2fs"].contains(&one.name.as_str()))) {
        let result =
            trial_boot(config).await.map(|taken| format!("a guest has started its program after {:.2} s", taken.as_secs_f32()));
        all.push(Finding { name: "boot".to_owned(), result, required: true });
    }
    all
}

fn finding(requirement: Requirement) -> Finding {
    let needed = requirement.severity == Severity::Required || requirement.configured;
    let found = requirement.explanation().map_or_else(|| requirement.found.clone(), Err);
    Finding { name: requirement.name.to_owned(), result: found, required: needed }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    fn section(text: &str) -> RuntimeSection {
        toml::from_str(text).expect("the section is valid")
    }

    #[test]
    fn every_key_of_the_section_is_applied() {
        let text = r#"
            docker.host = "unix:///run/d.sock"
            [cloud_hypervisor]
            enabled = true
            binary_path = "/b"
            firmware_path = "/f"
            kernel_path = "/k"
            kernel_cmdline = "nosmt"
            kernel_modules = ["/m.ko"]
            virtiofsd_path = "/v"
            socket_dir = "/s"
            seccomp = "log"
            network = { enabled = true, address_range = "10.99.0.0/16", dns = ["192.0.2.1"] }
            images = { engine = "none", plain_http = ["r:1"], max_size = "2Gi" }
        "#;
        let path = |path: &str| Some(PathBuf::from(path));
        let word = |word: &str| Some(word.to_owned());
        let expected = Settings {
            enabled: Some(true),
            binary_path: path("/b"),
            firmware_path: path("/f"),
            kernel_path: path("/k"),
            kernel_cmdline: "nosmt".to_owned(),
            kernel_modules: vec!["/m.ko".into()],
            virtiofsd_path: path("/v"),
            socket_dir: path("/s"),
            seccomp: word("log"),
            network: Some(true),
            address_range: word("10.99.0.0/16"),
            dns: Some(vec!["192.0.2.1".to_owned()]),
            engine: word("none"),
            docker_host: word("unix:///run/d.sock"),
            plain_http: vec!["r:1".to_owned()],
            max_size: word("2Gi"),
        };
        assert_eq!(settings(&section(text)), expected);
    }

    #[test]
    fn an_invalid_value_fails_the_start_and_names_its_key() {
        let bad = section("cloud_hypervisor.network.dns = [\"::1\"]");
        let told = config(&bad, Path::new("/data")).unwrap_err().to_string();
        assert!(told.starts_with("server.runtime.cloud_hypervisor.network.dns: '::1'"), "{told}");
        assert!(config(&section("cloud_hypervisor.enabled = false"), Path::new("/data")).unwrap().is_none());
    }

    #[test]
    fn the_drivers_report_micro_vm_requirements() {
        let dir = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let missing = section("cloud_hypervisor.kernel_path = \"/no/such/kernel\"");
        let findings = runtime.block_on(Drivers.micro_vms(&missing, dir.path()));
        let of = |name: &str| findings.iter().find(|one| one.name == name).expect("the requirement is checked");
        assert!(of("kernel").required && of("kernel").result.as_ref().is_err_and(|lack| lack.contains("/no/such/kernel")));
        assert!(!of("firmware").required, "it is not configured");
        for name in ["cloud-hypervisor", "/dev/kvm", "capabilities", "directories", "virtiofsd", "mke2fs"] {
            of(name);
        }
        let refused = runtime.block_on(Drivers.micro_vms(&section("cloud_hypervisor.seccomp = \"x\""), dir.path()));
        assert!(matches!(refused.as_slice(), [Finding { required: true, result: Err(why), .. }] if why.contains("seccomp: 'x'")));
    }

    #[test]
    fn the_doctor_finds_the_values_that_a_node_checks_at_its_start() {
        let dir = tempfile::tempdir().expect("a directory can be created");
        let path = dir.path().join("config.toml");
        let problems = |text: &str| {
            std::fs::write(&path, text).expect("the file can be written");
            Drivers.invalid_settings(&ConfigFile::load(&path).expect("the file is accepted"))
        };
        assert_eq!(problems("server.network.mtu = 1400\nserver.telemetry.logs.enabled = true"), [""; 0]);
        for (key, value) in [
            ("server.network.mtu", "1"),
            ("server.ingress.address", "'here'"),
            ("server.telemetry.logs.protocol", "'udp'\nserver.telemetry.logs.enabled = true"),
            ("server.members.remove_dead_after", "'1s'"),
            ("server.dashboard.listen_address", "'here'\nserver.dashboard.enabled = true"),
        ] {
            let found = problems(&format!("{key} = {value}"));
            assert!(matches!(&found[..], [one] if one.contains(key)), "{key}: {found:?}");
        }
    }
}
