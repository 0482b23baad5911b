//! The name of this host.

/// Returns the host name. Characters that are invalid in names are replaced.
pub fn host_name() -> String {
    let text = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let usable = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.') { c } else { '-' };
    let name: String = text.trim().chars().take(100).map(usable).collect();
    let name = name.trim_start_matches(['-', '_', '.']);
    if name.is_empty() { "node".to_owned() } else { name.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_has_a_name() {
        assert!(ring_types::Name::new(&host_name()).is_ok());
    }
}
