//! Time of the last heartbeat that a control node answered. It survives a restart of the agent.
//!
//! All times count from the boot of the host and include suspended time. Changes of the system clock do not affect them. An
//! answered heartbeat counts from the time when it was sent.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;
use std::{fs, io};

use ring_support::files::NewFile;
use ring_support::lock;
use ring_types::Span;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// Minimum time between two writes. A restarted agent may stop disconnected instances too early by this time.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// Time since the boot of the host.
pub(crate) type SinceBoot = Duration;

/// The current time since the boot of the host.
pub(crate) fn since_boot() -> SinceBoot {
    let now = clock_gettime(ClockId::Boottime);
    Duration::new(u64::try_from(now.tv_sec).unwrap_or_default(), u32::try_from(now.tv_nsec).unwrap_or_default())
}

/// The last answered heartbeat.
pub(crate) struct LastHeartbeat {
    path: PathBuf,
    host_boot: String,
    times: Mutex<HeartbeatTimes>,
}

#[derive(Clone, Copy)]
struct HeartbeatTimes {
    answered: SinceBoot,
    /// Value in the file.
    saved: Option<SinceBoot>,
}

#[derive(Serialize, Deserialize)]
struct SavedHeartbeat {
    host_boot: String,
    heard_ms: u64,
}

impl LastHeartbeat {
    /// Loads the last heartbeat from `dir`. Without a saved value of this boot, the time starts now.
    pub(crate) fn open(dir: &Path, host_boot: &str, now: SinceBoot) -> Self {
        let path = dir.join("contact");
        let saved = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice::<SavedHeartbeat>(&bytes).ok());
        // Instances do not survive a boot of the host, so the saved value does not apply to them.
        let saved = saved.filter(|saved| saved.host_boot == host_boot).map(|saved| Duration::from_millis(saved.heard_ms));
        let last = HeartbeatTimes { answered: saved.map_or(now, |saved| saved.min(now)), saved };
        Self { path, host_boot: host_boot.to_owned(), times: Mutex::new(last) }
    }

    /// Records that a control node answered the heartbeat sent at `sent`.
    pub(crate) fn record_answer(&self, sent: SinceBoot) {
        let mut last = lock(&self.times);
        last.answered = last.answered.max(sent);
    }

    /// Time since the last answered heartbeat.
    pub(crate) fn age(&self, now: SinceBoot) -> Span {
        let elapsed = now.saturating_sub(lock(&self.times).answered);
        Span(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
    }

    /// Saves the last heartbeat for the next run of the agent. No fsync: after a crash of the host, the value is not used.
    pub(crate) fn save(&self) -> io::Result<()> {
        let HeartbeatTimes { answered, saved } = *lock(&self.times);
        if saved.is_some_and(|saved| answered < saved + SAVE_INTERVAL) {
            return Ok(());
        }
        let answered_ms = u64::try_from(answered.as_millis()).unwrap_or(u64::MAX);
        let bytes = serde_json::to_vec(&SavedHeartbeat { host_boot: self.host_boot.clone(), heard_ms: answered_ms })?;
        NewFile::create(&self.path)?.fill(&bytes)?.commit_volatile()?;
        lock(&self.times).saved = Some(answered);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> SinceBoot {
        Duration::from_secs(seconds)
    }

    #[test]
    fn the_heartbeat_age_survives_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let contact = LastHeartbeat::open(dir.path(), "boot", at(100));
        assert_eq!(contact.age(at(107)), Span::seconds(7), "without a saved value the time starts now");
        contact.record_answer(at(120));
        contact.record_answer(at(110));
        assert_eq!(contact.age(at(125)), Span::seconds(5));
        contact.save().unwrap();
        assert_eq!(LastHeartbeat::open(dir.path(), "boot", at(150)).age(at(151)), Span::seconds(31));
        // After another boot the time starts again.
        assert_eq!(LastHeartbeat::open(dir.path(), "other", at(10)).age(at(12)), Span::seconds(2));
        fs::write(dir.path().join("contact"), "torn").unwrap();
        assert_eq!(LastHeartbeat::open(dir.path(), "boot", at(160)).age(at(161)), Span::seconds(1));
    }

    #[test]
    fn not_every_heartbeat_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let contact = LastHeartbeat::open(dir.path(), "boot", at(100));
        contact.save().unwrap();
        let written = fs::metadata(dir.path().join("contact")).unwrap().modified().unwrap();
        contact.record_answer(at(100) + Duration::from_millis(999));
        contact.save().unwrap();
        assert_eq!(fs::metadata(dir.path().join("contact")).unwrap().modified().unwrap(), written);
        contact.record_answer(at(101));
        contact.save().unwrap();
        assert_eq!(LastHeartbeat::open(dir.path(), "boot", at(130)).age(at(130)), Span::seconds(29));
    }

    #[test]
    fn the_clock_goes_forward() {
        let before = since_boot();
        assert!(before > Duration::ZERO && since_boot() >= before);
    }
}
