//! `ring init`: creates the configuration file and the secret key.

use clap::Args;
use ring_config::{KeyLocation, create_secret_key, docker_host_from_env, read_secret_key};
use ring_types::RuntimeKind;

use super::doctor;
use crate::config::{lock_folder_of, rewrite};
use crate::context::Context;
use crate::error::CliError;
use crate::host_checks::HostChecks;
use crate::output::{Reply, stdout_info};
use crate::platform::Platform;

/// `ring init`
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The only runtime to enable besides `process`: docker, podman, cloud-hypervisor or process [default: all that this host has]
    #[arg(long, value_parser = runtime)]
    runtime: Option<RuntimeKind>,
    /// Port of the REST API
    #[arg(long, default_value_t = ring_api::API_PORT, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Overwrite the configuration file, but keep the secret key
    #[arg(long)]
    pub(crate) force: bool,
}

/// Parses a runtime. The single-host program kemeter/ring has more of them.
fn runtime(text: &str) -> Result<RuntimeKind, String> {
    text.parse().map_err(|_| match text {
        "firecracker" => "ring does not support Firecracker; for micro-VMs, use cloud-hypervisor".to_owned(),
        "containerd" => "ring does not use containerd directly; use docker or podman".to_owned(),
        "both" => "omit --runtime to enable all runtimes of this host".to_owned(),
        _ => "use docker, podman, cloud-hypervisor or process".to_owned(),
    })
}

pub(crate) async fn run(context: &Context, host: Option<&dyn HostChecks>, args: &InitArgs) -> Result<Reply, CliError> {
    // The files are for a node. A client needs only `ring login`.
    if Platform::CURRENT != Platform::Linux {
        return Err(CliError::ClientOnly("ring init"));
    }
    let path = &context.paths.new_config_file;
    if path.exists() && !args.force {
        return Err(CliError::Exists(path.clone()));
    }
    let docker_host = match KeyLocation::find(&context.paths) {
        KeyLocation::Prepared(_) => docker_host_from_env(),
        // An existing node keeps its engine.
        _ => context.file.server.runtime.docker.host.clone(),
    };
    lock_folder_of(path).and_then(|_lock| rewrite(path, &config_template(args, docker_host), None))?;
    let mut reply = Reply::default().note(format!("configuration written: {}", path.display())).note(secret_key(context)?);
    let previous = &context.paths.config_file;
    if previous != path {
        reply = reply.note(format!("{} is not used any more; copy the contexts that you need", previous.display()));
    }
    if ring_config::has_service() && path.as_os_str() != ring_config::SERVICE_CONFIG_FILE {
        let service = ring_config::SERVICE_CONFIG_FILE;
        reply = reply.warn([format!("the services ring-server and ring-agent read {service}: write the section [server] there")]);
    }
    let fresh = Context::load(context.globals.clone())?;
    let reply = reply.note(doctor::container_summary(&fresh.file.server.runtime)).warn(doctor::problems(&fresh, host).await);
    Ok(reply.note("next: ring server start").wrapped(stdout_info()))
}

/// Creates a key if this host has none, and describes its location. If a node already has a key, a second one could not decrypt
/// its secrets.
fn secret_key(context: &Context) -> Result<String, CliError> {
    const COPY: &str = "keep a copy: secrets cannot be read without it";
    Ok(match KeyLocation::find(&context.paths) {
        KeyLocation::Node(path) => format!("secret key of the control node on this host: {} ({COPY})", path.display()),
        KeyLocation::FromEnvironment => {
            format!("the control node on this host reads its secret key from RING_SECRET_KEY ({COPY})")
        }
        KeyLocation::Unreadable(dir) => {
            format!("this host has a node of another user, with its secret key in {} ({COPY})", dir.display())
        }
        KeyLocation::Agent => "the agent on this host needs no secret key".to_owned(),
        KeyLocation::Prepared(path) if read_secret_key(&path)?.is_some() => {
            format!("existing secret key: {} ({COPY})", path.display())
        }
        KeyLocation::Prepared(path) => {
            create_secret_key(&path)?;
            format!("secret key created: {} ({COPY})", path.display())
        }
    })
}

/// Without a chosen runtime, a node uses all runtimes that it finds at its start.
fn config_template(args: &InitArgs, docker_host: Option<String>) -> String {
    let host = match docker_host {
        Some(host) => format!("host = {}", toml::Value::String(host)),
        None => "# host = \"unix:///var/run/docker.sock\"".to_owned(),
    };
    let enabled = |kind| match args.runtime {
        Some(chosen) => format!("enabled = {}", chosen == kind),
        None => "# enabled = true   # default: if this host has it".to_owned(),
    };
    format!(
        r#"# Configuration of ring.

[contexts.default]
current = true
# Control nodes, comma separated. If one does not answer, ring uses the next one.
host = "127.0.0.1"
api.scheme = "http"
api.port = {port}

[server.runtime.docker]
{docker}
{host}

[server.runtime.podman]
{podman}

[server.runtime.cloud_hypervisor]
{hypervisor}
# kernel_path = "/var/lib/ring/vmlinux"
"#,
        port = args.port,
        docker = enabled(RuntimeKind::Docker),
        podman = enabled(RuntimeKind::Podman),
        hypervisor = enabled(RuntimeKind::CloudHypervisor),
    )
}

#[cfg(test)]
mod tests {
    use ring_config::ConfigFile;

    use super::*;

    fn written(runtime: Option<RuntimeKind>) -> [Option<bool>; 3] {
        let text = config_template(&InitArgs { runtime, port: 4040, force: false }, None);
        let file: ConfigFile = toml::from_str(&text).unwrap();
        assert_eq!(file.api_port(), Some(4040));
        let runtime = file.server.runtime;
        [runtime.docker.enabled, runtime.podman.enabled, runtime.cloud_hypervisor.enabled]
    }

    #[test]
    fn only_a_chosen_runtime_is_fixed() {
        assert_eq!(written(None), [None; 3]);
        assert_eq!(written(Some(RuntimeKind::Podman)), [Some(false), Some(true), Some(false)]);
        assert_eq!(written(Some(RuntimeKind::Process)), [Some(false); 3]);
    }

    #[test]
    fn a_runtime_of_the_single_host_program_has_a_replacement() {
        assert_eq!(runtime("cloud-hypervisor"), Ok(RuntimeKind::CloudHypervisor));
        for (name, replacement) in [("firecracker", "cloud-hypervisor"), ("containerd", "podman"), ("both", "omit --runtime")] {
            assert!(runtime(name).unwrap_err().contains(replacement), "{name}");
        }
        assert!(runtime("dockre").unwrap_err().starts_with("use docker, podman"));
    }

    #[test]
    fn the_socket_of_docker_is_stored() {
        let host = Some("unix:///srv/docker.sock".to_owned());
        let text = config_template(&InitArgs { runtime: None, port: 4040, force: false }, host.clone());
        assert_eq!(toml::from_str::<ConfigFile>(&text).unwrap().server.runtime.docker.host, host);
    }
}
