//! The forms of GPU ids.

/// The form of a GPU id. It decides how a container receives the GPU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GpuKind {
    /// A UUID or an index of the NVIDIA driver.
    Nvidia,
    /// A name of the Container Device Interface, `vendor/class=name`.
    Cdi,
    /// The absolute path of a device file.
    Path,
}

impl GpuKind {
    /// Returns None if the text is not the id of one GPU.
    pub fn of(id: &str) -> Option<Self> {
        // Commas separate the ids in environment variables.
        if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',') {
            return None;
        }
        if id.starts_with('/') {
            return Some(Self::Path);
        }
        if let Some((class, name)) = id.split_once('=') {
            return (class.contains('/') && !matches!(name, "" | "all")).then_some(Self::Cdi);
        }
        let uuid = id.strip_prefix("GPU-").or_else(|| id.strip_prefix("MIG-"));
        let is_uuid =
            uuid.is_some_and(|uuid| !uuid.is_empty() && uuid.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-'));
        (is_uuid || id.bytes().all(|byte| byte.is_ascii_digit())).then_some(Self::Nvidia)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_names_one_gpu() {
        for id in ["0", "12", "GPU-3a-f0", "MIG-3a-f0"] {
            assert_eq!(GpuKind::of(id), Some(GpuKind::Nvidia), "{id}");
        }
        assert_eq!(GpuKind::of("amd.com/gpu=0"), Some(GpuKind::Cdi));
        assert_eq!(GpuKind::of("/dev/dri/renderD128"), Some(GpuKind::Path));
        for id in ["", "all", "0,1", "GPU-", "GPU-??", "dev/dri", "gpu=0", "nvidia.com/gpu=all"] {
            assert_eq!(GpuKind::of(id), None, "{id}");
        }
    }
}
