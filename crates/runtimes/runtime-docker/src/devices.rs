//! Gives devices and GPUs of the host to a container.

mod nvidia;

use std::path::Path;

use bollard::models::{DeviceMapping, DeviceRequest, HostConfig};
use ring_runtime::{GpuKind, RuntimeError, Workload};
use ring_types::StartFailure;

use crate::config::Engine;
use crate::containers::Containers;
use crate::create::non_empty;
use nvidia::NvidiaGpus;

/// Adds the devices and GPUs of a workload to its container.
pub(crate) async fn attach(host: &mut HostConfig, workload: &Workload, containers: &Containers) -> Result<(), RuntimeError> {
    let ids = gpus(workload, GpuKind::Nvidia);
    // Podman ignores requests for all drivers except `cdi`.
    let nvidia = if ids.is_empty() || containers.config.engine == Engine::Podman {
        NvidiaGpus::with_cdi(&ids)
    } else {
        NvidiaGpus::for_docker(ids, &cdi_names(containers).await?, containers.is_local().then_some(Path::new("/")))
    };
    add_devices(host, workload, nvidia);
    Ok(())
}

/// The CDI devices that Docker knows now. Versions before 28.2 list none.
async fn cdi_names(containers: &Containers) -> Result<Vec<String>, RuntimeError> {
    let reply = containers.client.request(|docker| async move { docker.info().await }).await?;
    let info = reply.map_err(|error| containers.failed("cannot read the CDI devices of Docker", &error))?;
    Ok(info.discovered_devices.into_iter().flatten().filter_map(|device| device.id).collect())
}

fn add_devices(host: &mut HostConfig, workload: &Workload, nvidia: NvidiaGpus) {
    let capabilities = Some(vec![vec!["gpu".to_owned()]]);
    let hook = request("nvidia", nvidia.hook_ids).map(|one| DeviceRequest { capabilities, ..one });
    let cdi = request("cdi", [gpus(workload, GpuKind::Cdi), nvidia.cdi_names].concat());
    host.device_requests = non_empty(hook.into_iter().chain(cdi));
    let mut devices = mappings(workload);
    for file in nvidia.files {
        // The manifest can name the same file.
        if !devices.iter().any(|device| device.path_in_container.as_ref() == Some(&file)) {
            devices.push(mapping(&file, &file, "rw"));
        }
    }
    host.devices = non_empty(devices);
}

fn gpus(workload: &Workload, kind: GpuKind) -> Vec<String> {
    workload.gpus.iter().filter(|id| GpuKind::of(id) == Some(kind)).cloned().collect()
}

fn request(driver: &str, ids: Vec<String>) -> Option<DeviceRequest> {
    (!ids.is_empty()).then(|| DeviceRequest {
        driver: Some(driver.to_owned()),
        device_ids: Some(ids),
        ..DeviceRequest::default()
    })
}

fn mapping(source: &str, destination: &str, permissions: &str) -> DeviceMapping {
    DeviceMapping {
        path_on_host: Some(source.to_owned()),
        path_in_container: Some(destination.to_owned()),
        cgroup_permissions: Some(permissions.to_owned()),
    }
}

fn mappings(workload: &Workload) -> Vec<DeviceMapping> {
    let devices = workload.spec.container.iter().flat_map(|options| &options.devices);
    let devices = devices.map(|device| mapping(&device.source, &device.destination, &device.permissions));
    devices.chain(gpus(workload, GpuKind::Path).into_iter().map(|path| mapping(&path, &path, "rw"))).collect()
}

/// Rejects GPUs that the engine would ignore. Podman before 5.4 accepts device requests, but starts the container without them.
pub(crate) async fn check_engine(containers: &Containers, workload: &Workload) -> Result<(), RuntimeError> {
    if containers.config.engine == Engine::Docker || gpus(workload, GpuKind::Path) == workload.gpus {
        return Ok(());
    }
    let reply = containers.client.request(|docker| async move { docker.version().await }).await?;
    let reply = reply.map_err(|error| containers.failed("cannot read the version of Podman", &error))?;
    let version = reply.version.unwrap_or_default();
    if podman_supports_cdi(&version) {
        return Ok(());
    }
    Err(failure(format!("gpus: Podman {version} cannot attach NVIDIA or CDI devices; install Podman 5.4, or use runtime docker")))
}

fn podman_supports_cdi(version: &str) -> bool {
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().unwrap_or(0));
    (numbers.next(), numbers.next()) >= (Some(5), Some(4))
}

/// Explains a failed creation if a device is the cause. Podman reads devices at the creation.
pub(crate) fn create_error(workload: &Workload, message: &str) -> Option<RuntimeError> {
    let mut paths = mappings(workload).into_iter().filter_map(|device| device.path_on_host);
    if paths.any(|path| message.contains(&format!("stat {path}:"))) { Some(missing(message)) } else { start_error(message) }
}

/// Explains a failed start if a device is the cause. Docker reads devices at the start.
pub(crate) fn start_error(message: &str) -> Option<RuntimeError> {
    if message.contains("error gathering device information") {
        return Some(missing(message));
    }
    let is_gpu = ["could not select device driver", "CDI device", "nvidia-container"].iter().any(|words| message.contains(words));
    let advice = "check the GPU driver, the container toolkit and server.agent.gpus of the node";
    is_gpu.then(|| failure(format!("gpus: the engine cannot attach a GPU: {message}; {advice}")))
}

fn missing(message: &str) -> RuntimeError {
    let advice = "check its path in devices or server.agent.gpus, or list the nodes that have it in placement.nodes";
    failure(format!("a device is missing on this node: {message}; {advice}"))
}

fn failure(message: String) -> RuntimeError {
    RuntimeError::start(StartFailure::Create, message)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::create::tests::workload;

    fn attached(ids: &[&str], nvidia: NvidiaGpus) -> Value {
        let mut host = HostConfig::default();
        add_devices(&mut host, &Workload { gpus: ids.iter().map(ToString::to_string).collect(), ..workload() }, nvidia);
        serde_json::to_value(host).unwrap()
    }

    #[test]
    fn each_engine_receives_gpus_in_its_own_form() {
        let ids = ["GPU-a1", "amd.com/gpu=0", "/dev/gpu"];
        let uuids = vec![ids[0].to_owned()];
        let podman = attached(&ids, NvidiaGpus::with_cdi(&uuids));
        let docker = attached(&ids, NvidiaGpus::for_docker(uuids, &[], None));
        let nvidia = json!({ "Driver": "nvidia", "DeviceIDs": ["GPU-a1"], "Capabilities": [["gpu"]] });
        assert_eq!(docker["DeviceRequests"], json!([nvidia, { "Driver": "cdi", "DeviceIDs": ["amd.com/gpu=0"] }]));
        assert_eq!(
            podman["DeviceRequests"],
            json!([{ "Driver": "cdi", "DeviceIDs": ["amd.com/gpu=0", "nvidia.com/gpu=GPU-a1"] }])
        );
        let devices = json!([{ "PathOnHost": "/dev/gpu", "PathInContainer": "/dev/gpu", "CgroupPermissions": "rw" }]);
        assert_eq!((&docker["Devices"], &podman["Devices"]), (&devices, &devices));
        assert_eq!(attached(&[], NvidiaGpus::default()), json!({}));
    }

    #[test]
    fn each_device_file_of_the_hook_is_requested_once() {
        let files = ["/dev/nvidia0", "/dev/nvidiactl"].map(str::to_owned).to_vec();
        let host = attached(&["/dev/nvidiactl"], NvidiaGpus { files, ..NvidiaGpus::default() });
        let paths: Value = host["Devices"].as_array().unwrap().iter().map(|device| device["PathOnHost"].clone()).collect();
        assert_eq!(paths, json!(["/dev/nvidiactl", "/dev/nvidia0"]));
    }

    #[test]
    fn old_versions_of_podman_have_no_device_requests() {
        for (version, expected) in [("", false), ("4.9.3", false), ("5.3.2", false), ("5.4.0", true), ("6.0.0-dev", true)] {
            assert_eq!(podman_supports_cdi(version), expected, "{version}");
        }
    }
}
