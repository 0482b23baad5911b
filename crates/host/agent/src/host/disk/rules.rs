//! The settings of the clean-up, and the amounts of free space that follow from them.

use ring_types::{Memory, Span};

/// Percentages count at most this size. A large disk with 5 % of free space still has room for many images.
const MAX_BASE: u64 = 100 << 30;

/// When the agent deletes images and archived output, and when it reports disk pressure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskRules {
    /// Whether the agent deletes images without a request of a user.
    pub clean_up: bool,
    /// Time after its last use at which an image is deleted.
    pub keep_unused: Span,
    /// Used percentage of the disk above which images are deleted earlier. None: less than 15 % and 15 GiB are free.
    pub clean_above: Option<u8>,
    /// Free space below which the node has disk pressure. None: 5 %, at most 5 GiB.
    pub min_free: Option<Memory>,
    /// Time for which the archive keeps the output of a removed instance.
    pub keep_logs: Span,
    /// Maximum size of the archive. 0 switches it off.
    pub max_log_size: Memory,
}

impl Default for DiskRules {
    fn default() -> Self {
        let week = Span::seconds(7 * 24 * 3600);
        Self {
            clean_up: true,
            keep_unused: week,
            clean_above: None,
            min_free: None,
            keep_logs: week,
            max_log_size: Memory(1 << 30),
        }
    }
}

/// Amounts of free bytes on one file system. Each condition ends at a higher amount than it begins, so that it does not flap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Thresholds {
    pub(super) pressure_below: u64,
    pub(super) pressure_until: u64,
    pub(super) clean_below: u64,
    pub(super) clean_until: u64,
}

impl DiskRules {
    pub(super) fn thresholds(&self, total: u64) -> Thresholds {
        let percent = total.min(MAX_BASE) / 100;
        let pressure_below = self.min_free.map_or(5 * percent, |bytes| bytes.0);
        let pressure_until = pressure_below.saturating_add(pressure_below.min(5 * percent));
        let configured = self.clean_above.map(|used| total / 100 * 100_u64.saturating_sub(used.into()));
        // The clean-up has to run as long as the pressure lasts.
        let clean_below = configured.unwrap_or(15 * percent).max(pressure_until);
        Thresholds { pressure_below, pressure_until, clean_below, clean_until: clean_below.saturating_add(10 * percent) }
    }
}

impl Thresholds {
    pub(super) const fn has_pressure(&self, free: u64, had_pressure: bool) -> bool {
        free < if had_pressure { self.pressure_until } else { self.pressure_below }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn in_gib(rules: DiskRules, total: u64) -> [u64; 4] {
        let found = rules.thresholds(total * GIB);
        [found.pressure_below, found.pressure_until, found.clean_below, found.clean_until].map(|bytes| (bytes + GIB / 2) / GIB)
    }

    #[test]
    fn percentages_apply_to_small_disks_and_sizes_to_large_ones() {
        assert_eq!(in_gib(DiskRules::default(), 20), [1, 2, 3, 5]);
        assert_eq!(in_gib(DiskRules::default(), 4000), [5, 10, 15, 25]);
    }

    #[test]
    fn configured_values_are_not_capped() {
        assert_eq!(in_gib(DiskRules { clean_above: Some(50), ..DiskRules::default() }, 4000), [5, 10, 2000, 2010]);
        assert_eq!(in_gib(DiskRules { min_free: Some(Memory(50 * GIB)), ..DiskRules::default() }, 4000), [50, 55, 55, 65]);
        assert_eq!(in_gib(DiskRules { clean_above: Some(99), ..DiskRules::default() }, 100), [5, 10, 10, 20]);
        let off = DiskRules { min_free: Some(Memory(0)), ..DiskRules::default() };
        assert!(!off.thresholds(GIB).has_pressure(0, true));
    }
}
