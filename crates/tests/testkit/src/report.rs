//! Prints messages of the test support: measurements and log paths.

use std::io::Write;

/// Prints a line that the test harness does not capture.
pub fn line(text: &str) {
    // The harness has already written `test NAME ... `, so the text starts on a new line. A closed stderr must not fail the test.
    let _ = std::io::stderr().write_all(format!("\n{text}\n").as_bytes());
}
