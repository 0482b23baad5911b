//! Fail points, where tests can kill the process during a write. They have no effect without the feature `failpoints`.

/// All fail points.
pub const FAILPOINTS: [&str; 17] = [
    "log-before-write",
    "log-after-write",
    "log-before-flush",
    "log-after-flush",
    "vote-after-write",
    "apply-before-write",
    "apply-after-write",
    "snapshot-before-sync",
    "snapshot-before-rename",
    "snapshot-after-rename",
    "install-after-write",
    "purge-after-write",
    "upgrade-after-copy",
    "upgrade-before-vote",
    "upgrade-after-vote",
    "upgrade-after-rows",
    "upgrade-after-snapshot",
];
