//! Reports skipped tests, so that they are visible and counted.

use std::io::Write;

/// Reports that a test was skipped.
pub(crate) fn skipped(why: &str) {
    // The test harness hides the normal output of successful tests. A closed standard error is ignored.
    let _ = std::io::stderr().write_all(format!("\nSKIPPED: micro-VMs: {why}\n").as_bytes());
}
