//! Gives devices and GPUs of the host to a container.

use bollard::models::{DeviceMapping, DeviceRequest, HostConfig};
use ring_runtime::{GpuKind, RuntimeError, RuntimeErrorKind, Workload};
use ring_types::StartFailure;

use crate::config::Engine;
use crate::containers::Containers;
use crate::create::non_empty;

/// Adds the devices and GPUs of a workload to its container.
pub(crate) fn attach(host: &mut HostConfig, workload: &Workload, engine: Engine) {
    let (mut nvidia, mut cdi) = (gpus(workload, GpuKind::Nvidia), gpus(workload, GpuKind::Cdi));
    if engine == Engine::Podman {
        // Podman ignores requests for all drivers except `cdi`.
        cdi.extend(nvidia.drain(..).map(|id| format!("nvidia.com/gpu={id}")));
    }
    let nvidia = request("nvidia", nvidia).map(|one| DeviceRequest { capabilities: Some(vec![vec!["gpu".to_owned()]]), ..one });
    host.device_requests = non_empty(nvidia.into_iter().chain(request("cdi", cdi)));
    host.devices = non_empty(mappings(workload));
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

fn mappings(workload: &Workload) -> Vec<DeviceMapping> {
    let mapping = |source: &str, destination: &str, permissions: &str| DeviceMapping {
        path_on_host: Some(source.to_owned()),
        path_in_container: Some(destination.to_owned()),
        cgroup_permissions: Some(permissions.to_owned()),
    };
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
    RuntimeError::new(RuntimeErrorKind::Start(StartFailure::Create), message)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::create::tests::workload;

    fn attached(ids: &[&str], engine: Engine) -> Value {
        let mut host = HostConfig::default();
        attach(&mut host, &Workload { gpus: ids.iter().map(ToString::to_string).collect(), ..workload() }, engine);
        serde_json::to_value(host).unwrap()
    }

    #[test]
    fn each_engine_receives_gpus_in_its_own_form() {
        let ids = ["GPU-a1", "amd.com/gpu=0", "/dev/gpu"];
        let (docker, podman) = (attached(&ids, Engine::Docker), attached(&ids, Engine::Podman));
        let nvidia = json!({ "Driver": "nvidia", "DeviceIDs": ["GPU-a1"], "Capabilities": [["gpu"]] });
        assert_eq!(docker["DeviceRequests"], json!([nvidia, { "Driver": "cdi", "DeviceIDs": ["amd.com/gpu=0"] }]));
        assert_eq!(
            podman["DeviceRequests"],
            json!([{ "Driver": "cdi", "DeviceIDs": ["amd.com/gpu=0", "nvidia.com/gpu=GPU-a1"] }])
        );
        let devices = json!([{ "PathOnHost": "/dev/gpu", "PathInContainer": "/dev/gpu", "CgroupPermissions": "rw" }]);
        assert_eq!((&docker["Devices"], &podman["Devices"]), (&devices, &devices));
        assert_eq!(attached(&[], Engine::Docker), json!({}));
    }

    #[test]
    fn old_versions_of_podman_have_no_device_requests() {
        for (version, expected) in [("", false), ("4.9.3", false), ("5.3.2", false), ("5.4.0", true), ("6.0.0-dev", true)] {
            assert_eq!(podman_supports_cdi(version), expected, "{version}");
        }
    }
}
