//! Limits on the access of instances to this host, from its configuration.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use ring_runtime::{RuntimeError, Workload};
use ring_types::{HostPaths, RuntimeKind, RuntimeReport, Specification, StartFailure, VolumeKind};

use crate::host::gpus::Gpus;
use crate::host::path_resolver::PathResolver;

/// Rules that the agent checks before it creates an instance. Control nodes cannot override them.
#[derive(Clone, Debug, Default)]
pub struct HostRules {
    /// Allowed host paths, devices and exports of file servers. None allows all.
    pub paths: Option<HostPaths>,
    /// Capabilities that containers may add, in any case and with or without `CAP_`. None allows all.
    pub capabilities: Option<Vec<String>>,
    /// The GPUs that the node offers. They need no entry in `paths`.
    pub gpus: Gpus,
    /// Runtimes that accept no new instances, each with the reason. Their existing instances stay supervised.
    pub disabled_runtimes: BTreeMap<RuntimeKind, String>,
}

impl HostRules {
    /// Returns the workload with resolved links in its host paths, or the reason why it cannot start.
    pub(crate) async fn check_workload(&self, workload: Workload, resolver: &PathResolver) -> Result<Workload, RuntimeError> {
        if let Some(reason) = self.disabled_runtimes.get(&workload.spec.runtime) {
            return Err(RuntimeError::start(StartFailure::Config, reason));
        }
        self.check_capabilities(&workload.spec)?;
        self.check_gpus(&workload.gpus)?;
        let Some(allowed) = &self.paths else { return Ok(workload) };
        let spec = resolve_paths(&workload.spec, allowed, resolver).await?;
        Ok(Workload { spec: Arc::new(spec), ..workload })
    }

    fn check_capabilities(&self, spec: &Specification) -> Result<(), RuntimeError> {
        let Some(allowed) = &self.capabilities else { return Ok(()) };
        let is_listed = |name: &str| allowed.iter().any(|one| one.to_ascii_uppercase().trim_start_matches("CAP_") == name);
        if is_listed("ALL") || !matches!(spec.runtime, RuntimeKind::Docker | RuntimeKind::Podman) {
            return Ok(());
        }
        let added = spec.container.iter().flat_map(|options| &options.cap_add).map(|name| ("cap_add", name.as_str()));
        // These fields give access to the host without a capability, so they would bypass the list.
        let unconfined = [
            ("config.user.privileged", spec.config.user.privileged),
            ("pid", spec.process.host_pid),
            ("security_opt", spec.process.weakening_options().next().is_some()),
        ];
        let mut requested = added.chain(unconfined.into_iter().filter(|(_, is_set)| *is_set).map(|(field, _)| (field, "ALL")));
        let Some((field, name)) = requested.find(|&(_, name)| !is_listed(name)) else { return Ok(()) };
        let message = format!(
            "{field}: this node does not allow the capability {name}; change the field, or add {name} to \
             server.security.allowed_capabilities of the node"
        );
        Err(RuntimeError::start(StartFailure::Config, message))
    }

    /// An id can be a device path, so the node accepts only its own ids.
    fn check_gpus(&self, assigned: &[String]) -> Result<(), RuntimeError> {
        let Some(id) = assigned.iter().find(|id| !self.gpus.ids().contains(id)) else { return Ok(()) };
        let message = format!("gpus: this node does not offer the GPU '{id}'; check server.agent.gpus of the node");
        Err(RuntimeError::start(StartFailure::Create, message))
    }

    /// Marks a disabled runtime as unusable, so that the planner places nothing there.
    pub(crate) fn apply_to_report(&self, report: RuntimeReport) -> RuntimeReport {
        let off = self.disabled_runtimes.get(&report.kind).cloned();
        RuntimeReport { problem: off.or(report.problem), ..report }
    }
}

async fn resolve_paths(
    spec: &Specification,
    allowed: &HostPaths,
    resolver: &PathResolver,
) -> Result<Specification, RuntimeError> {
    let mut spec = spec.clone();
    for (i, volume) in spec.volumes.iter_mut().enumerate() {
        let field = format!("volumes[{i}].source");
        if volume.kind == VolumeKind::Bind {
            volume.source = resolve(&field, &volume.source, allowed, resolver).await?;
        }
        if let Some(export) = volume.export().filter(|export| !allowed.allow(export)) {
            return Err(RuntimeError::start(StartFailure::Config, path_not_allowed(&field, export, "")));
        }
    }
    if let Some(options) = &mut spec.container {
        for (i, device) in options.devices.iter_mut().enumerate() {
            let field = format!("devices[{i}]");
            device.source = resolve(&field, &device.source, allowed, resolver).await?;
        }
    }
    if spec.runtime == RuntimeKind::CloudHypervisor && spec.image.starts_with('/') {
        spec.image = resolve("image", &spec.image, allowed, resolver).await?;
    }
    Ok(spec)
}

/// Resolves all links. The instance receives the resolved path, so that later changes of a link have no effect.
async fn resolve(field: &str, path: &str, allowed: &HostPaths, resolver: &PathResolver) -> Result<String, RuntimeError> {
    let real = resolver.resolve(Path::new(path)).await.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => RuntimeError::start(
            StartFailure::Config,
            format!(
                "{field}: there is no path '{path}' on this node; create it, or list the nodes that have it in placement.nodes"
            ),
        )
        .with_missing_path(path),
        io::ErrorKind::TimedOut => RuntimeError::start(
            StartFailure::FileSystem,
            format!("{field}: cannot resolve '{path}' on this node: {error}; check the mounts of the node"),
        ),
        _ => RuntimeError::start(StartFailure::Config, format!("{field}: cannot resolve '{path}' on this node: {error}")),
    })?;
    let Some(real) = real.to_str() else {
        return Err(RuntimeError::start(StartFailure::Config, format!("{field}: '{path}' leads to a name that is not UTF-8")));
    };
    if allowed.allow(real) {
        return Ok(real.to_owned());
    }
    let leads = if real == path { String::new() } else { format!(", which leads to '{real}'") };
    Err(RuntimeError::start(StartFailure::Config, path_not_allowed(field, path, &leads)))
}

fn path_not_allowed(field: &str, path: &str, leads: &str) -> String {
    format!(
        "{field}: this node does not allow '{path}'{leads}; use another path, or add it to server.security.allowed_host_paths \
         of the node"
    )
}

#[cfg(test)]
mod tests {
    use ring_runtime::RuntimeErrorKind;
    use std::os::unix::fs::symlink;

    use ring_types::{ContainerOptions, Device, Kind, MountSpec, Name, Permission, VolumeDriver};

    use super::*;

    fn spec(runtime: RuntimeKind, source: &str) -> Specification {
        let name = |text| Name::new(text).unwrap();
        let mut spec = Specification::new(name("ns"), name("web"), Kind::Worker, runtime, "web:1");
        spec.volumes.push(MountSpec {
            kind: VolumeKind::Bind,
            source: source.to_owned(),
            destination: "/data".to_owned(),
            key: None,
            driver: VolumeDriver::Local,
            permission: Permission::ReadWrite,
            rollout_on_change: false,
            shared: false,
            per_replica: false,
            no_backup: false,
            mode: None,
            upload: None,
            create: false,
            backup: None,
        });
        spec
    }

    #[tokio::test]
    async fn links_and_parents_do_not_lead_out_of_the_allowed_paths() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let at = |name: &str| root.join(name).display().to_string();
        std::fs::create_dir_all(root.join("open/inner")).unwrap();
        std::fs::create_dir_all(root.join("closed")).unwrap();
        symlink(root.join("closed"), root.join("open/out")).unwrap();
        symlink(root.join("open/inner"), root.join("open/in")).unwrap();
        let (allowed, resolver) = (HostPaths::new(vec![at("open")]).unwrap(), PathResolver::default());
        for runtime in [RuntimeKind::Docker, RuntimeKind::Podman, RuntimeKind::CloudHypervisor, RuntimeKind::Process] {
            let mounted = async |name: &str| {
                let resolved = resolve_paths(&spec(runtime, &at(name)), &allowed, &resolver).await;
                resolved.map(|spec| spec.volumes[0].source.clone()).map_err(|error| error.message)
            };
            assert_eq!(mounted("open/inner").await, Ok(at("open/inner")), "{runtime}");
            assert_eq!(mounted("open/in").await, Ok(at("open/inner")), "{runtime}: the link must be resolved");
            for out in ["open/out", "open/../closed", "closed", "open/inner/../../closed"] {
                let told = mounted(out).await.unwrap_err();
                assert!(told.contains("volumes[0].source") && told.contains("allowed_host_paths"), "{runtime}: {told}");
            }
            assert!(mounted("open/missing").await.unwrap_err().contains("there is no path"), "{runtime}");
        }
        let mut vm = spec(RuntimeKind::CloudHypervisor, &at("open"));
        vm.image = at("open/out");
        assert!(resolve_paths(&vm, &allowed, &resolver).await.unwrap_err().message.starts_with("image: "));
    }

    #[tokio::test]
    async fn a_path_that_cannot_be_resolved_in_time_is_named() {
        let hung = PathResolver::new(|_| Err(io::ErrorKind::TimedOut.into()), std::time::Duration::from_secs(10));
        let allowed = HostPaths::new(vec!["/mnt".to_owned()]).unwrap();
        let error = resolve_paths(&spec(RuntimeKind::Docker, "/mnt/data"), &allowed, &hung).await.unwrap_err();
        assert_eq!(error.kind, RuntimeErrorKind::Start(StartFailure::FileSystem));
        assert!(error.message.starts_with("volumes[0].source: cannot resolve '/mnt/data'"), "{error}");
    }

    #[test]
    fn a_runtime_that_is_switched_off_is_shown_as_unusable() {
        let rules = HostRules {
            disabled_runtimes: BTreeMap::from([(RuntimeKind::Process, "switched off".to_owned())]),
            ..HostRules::default()
        };
        let report = |kind| RuntimeReport { kind, version: "1".to_owned(), problem: None };
        assert_eq!(rules.apply_to_report(report(RuntimeKind::Process)).problem.as_deref(), Some("switched off"));
        assert_eq!(rules.apply_to_report(report(RuntimeKind::Docker)).problem, None);
    }

    #[tokio::test]
    async fn devices_must_be_below_the_allowed_paths() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let at = |name: &str| root.join(name).display().to_string();
        std::fs::create_dir_all(at("open/device")).unwrap();
        symlink(&root, at("open/out")).unwrap();
        let (allowed, resolver) = (HostPaths::new(vec![at("open")]).unwrap(), PathResolver::default());
        for (name, accepted) in [("open/device", true), ("open/out", false), ("open/missing", false)] {
            let devices = vec![Device { source: at(name), destination: "/dev/x".to_owned(), permissions: "r".to_owned() }];
            let mut spec = spec(RuntimeKind::Docker, &at("open"));
            spec.container = Some(Box::new(ContainerOptions { devices, ..ContainerOptions::default() }));
            let error = resolve_paths(&spec, &allowed, &resolver).await.err();
            assert_eq!(error.is_none(), accepted, "{name}");
            assert!(error.is_none_or(|error| error.message.starts_with("devices[0]: ")), "{name}");
        }
    }

    #[test]
    fn a_node_limits_added_capabilities() {
        let only = |name: &str| HostRules { capabilities: Some(vec![name.to_owned()]), ..HostRules::default() };
        let mut spec = spec(RuntimeKind::Docker, "/srv");
        spec.container =
            Some(Box::new(ContainerOptions { cap_add: vec!["NET_ADMIN".to_owned()], ..ContainerOptions::default() }));
        HostRules::default().check_capabilities(&spec).unwrap();
        only("cap_net_admin").check_capabilities(&spec).unwrap();
        assert!(only("CHOWN").check_capabilities(&spec).unwrap_err().message.starts_with("cap_add: "));
        spec.process.security_opt.push("no-new-privileges=true".to_owned());
        only("NET_ADMIN").check_capabilities(&spec).unwrap();
        spec.process.security_opt.push("seccomp=unconfined".to_owned());
        assert!(only("NET_ADMIN").check_capabilities(&spec).unwrap_err().message.starts_with("security_opt: "));
        spec.process.host_pid = true;
        assert!(only("NET_ADMIN").check_capabilities(&spec).unwrap_err().message.starts_with("pid: "));
        spec.config.user.privileged = true;
        assert!(only("NET_ADMIN").check_capabilities(&spec).unwrap_err().message.starts_with("config.user.privileged: "));
        only("ALL").check_capabilities(&spec).unwrap();
    }

    #[test]
    fn a_node_accepts_only_its_own_gpus() {
        let rules = HostRules { gpus: Gpus::new(vec!["0".to_owned()]).unwrap(), ..HostRules::default() };
        rules.check_gpus(&["0".to_owned()]).unwrap();
        assert!(rules.check_gpus(&["1".to_owned()]).unwrap_err().message.contains("the GPU '1'"));
    }
}
