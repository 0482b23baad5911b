//! The operating system of this program. The client runs on every Unix, but nodes need Linux.

/// Commands ask this type instead of `cfg`, so that a build on Linux compiles and tests the behaviour of both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Platform {
    Linux,
    /// A system without `/proc`, cgroups and systemd, such as macOS.
    Other,
}

impl Platform {
    pub(crate) const CURRENT: Self = if cfg!(target_os = "linux") { Self::Linux } else { Self::Other };

    /// The next step for a user without a cluster.
    pub(crate) const fn without_node(self, on_linux: &'static str) -> &'static str {
        match self {
            Self::Linux => on_linux,
            Self::Other => "nodes run only on Linux; to use a cluster from here, run: ring login --host CONTROL-NODE",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_linux_suggests_a_local_node() {
        assert_eq!(Platform::Linux.without_node("run: ring dev"), "run: ring dev");
        assert!(Platform::Other.without_node("run: ring dev").ends_with("ring login --host CONTROL-NODE"));
    }
}
