//! Selects how a container receives NVIDIA GPUs.
//!
//! The hook of the NVIDIA toolkit allows devices in the control group without the knowledge of the engine. `systemctl
//! daemon-reload` restores the rules of the engine, and the container loses its GPUs. So the request has to name the devices:
//! by their CDI names, or by their files.

use std::fs;
use std::path::Path;

/// Device files that all GPUs share.
const DRIVER_FILES: [&str; 4] = ["nvidiactl", "nvidia-uvm", "nvidia-uvm-tools", "nvidia-modeset"];

/// The NVIDIA GPUs of one container.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NvidiaGpus {
    pub(super) cdi_names: Vec<String>,
    /// GPUs that the hook adds, with the libraries of the driver.
    pub(super) hook_ids: Vec<String>,
    /// Device files that the hook allows.
    pub(super) files: Vec<String>,
}

impl NvidiaGpus {
    pub(super) fn with_cdi(ids: &[String]) -> Self {
        Self { cdi_names: ids.iter().map(|id| format!("nvidia.com/gpu={id}")).collect(), ..Self::default() }
    }

    /// Uses CDI only if Docker knows all GPUs, because one container cannot mix CDI and the hook. `root` contains `proc` and
    /// `dev` of the engine's host, if they are accessible.
    pub(super) fn for_docker(ids: Vec<String>, known_cdi_names: &[String], root: Option<&Path>) -> Self {
        let cdi = Self::with_cdi(&ids);
        if cdi.cdi_names.iter().all(|name| known_cdi_names.contains(name)) {
            return cdi;
        }
        let files = root.map_or_default(|root| device_files(root, &ids));
        Self { cdi_names: Vec::new(), hook_ids: ids, files }
    }
}

/// The existing files of the GPUs and their driver. An index has no file here: it can differ from the number of the file, and a
/// wrong file would give access to the GPU of another instance.
fn device_files(root: &Path, ids: &[String]) -> Vec<String> {
    let gpus = fs::read_dir(root.join("proc/driver/nvidia/gpus")).into_iter().flatten().flatten();
    let descriptions = gpus.filter_map(|gpu| fs::read_to_string(gpu.path().join("information")).ok());
    let mut names: Vec<_> = descriptions.filter_map(|text| file_name(&text, ids)).collect();
    if names.is_empty() {
        return Vec::new();
    }
    names.sort_unstable();
    names.extend(DRIVER_FILES.map(str::to_owned));
    // A missing file would fail the start.
    names.iter().filter(|name| root.join("dev").join(name).exists()).map(|name| format!("/dev/{name}")).collect()
}

/// The name of the device file in the driver's description of a GPU, if its UUID is one of `ids`.
fn file_name(description: &str, ids: &[String]) -> Option<String> {
    let field = |name: &str| description.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let (uuid, minor) = (field("GPU UUID:")?, field("Device Minor:")?.parse::<u32>().ok()?);
    ids.iter().any(|id| id == uuid).then(|| format!("nvidia{minor}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(words: &[&str]) -> Vec<String> {
        words.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn docker_gets_cdi_names_only_if_it_knows_all_of_them() {
        let known = texts(&["nvidia.com/gpu=GPU-a1", "nvidia.com/gpu=all"]);
        let one = NvidiaGpus::for_docker(texts(&["GPU-a1"]), &known, None);
        assert_eq!(one, NvidiaGpus { cdi_names: texts(&["nvidia.com/gpu=GPU-a1"]), ..NvidiaGpus::default() });
        let two = NvidiaGpus::for_docker(texts(&["GPU-a1", "GPU-b2"]), &known, None);
        assert_eq!(two, NvidiaGpus { hook_ids: texts(&["GPU-a1", "GPU-b2"]), ..NvidiaGpus::default() });
    }

    #[test]
    fn the_hook_comes_with_the_files_of_the_assigned_gpus_only() {
        let root = tempfile::tempdir().unwrap();
        for (bus, uuid, minor) in [(1, "GPU-a1", 1), (2, "GPU-b2", 0)] {
            let dir = root.path().join(format!("proc/driver/nvidia/gpus/0000:0{bus}:00.0"));
            fs::create_dir_all(&dir).unwrap();
            fs::write(dir.join("information"), format!("Model: \t\t T4\nGPU UUID: \t {uuid}\nDevice Minor: \t {minor}\n"))
                .unwrap();
        }
        fs::create_dir(root.path().join("dev")).unwrap();
        for name in ["nvidia0", "nvidia1", "nvidiactl", "nvidia-uvm"] {
            fs::write(root.path().join("dev").join(name), "").unwrap();
        }
        let files = |id: &str| NvidiaGpus::for_docker(texts(&[id]), &[], Some(root.path())).files;
        assert_eq!(files("GPU-a1"), ["/dev/nvidia1", "/dev/nvidiactl", "/dev/nvidia-uvm"]);
        assert_eq!(files("0"), texts(&[]));
    }
}
