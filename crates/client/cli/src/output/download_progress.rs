//! Progress of a download.

use indicatif::{HumanBytes, ProgressBar, ProgressStyle};

/// A line with the number of received bytes. Only terminals show it, and it disappears at the end.
pub(crate) struct DownloadProgress(ProgressBar);

impl DownloadProgress {
    /// Starts with 0 bytes.
    pub(crate) fn start() -> Self {
        let bar = ProgressBar::new_spinner();
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}") {
            bar.set_style(style);
        }
        Self(bar)
    }

    /// Shows the number of received bytes.
    pub(crate) fn set_received(&self, bytes: u64) {
        self.0.set_message(format!("{} received", HumanBytes(bytes)));
        self.0.tick();
    }
}

impl Drop for DownloadProgress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
