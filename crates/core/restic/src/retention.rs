//! Selects the backups that stay.

use std::collections::{BTreeMap, BTreeSet};

use rustic_core::jiff::{SignedDuration, Timestamp};

use crate::snapshot::Backup;

/// No period deletes a younger backup. Otherwise the first backup after a mistake would displace the last good one of the day.
const YOUNG: SignedDuration = SignedDuration::from_hours(24);

/// Each period keeps its newest backup, and periods without a backup do not count. Periods use UTC, and weeks start on Monday.
/// All zero keeps everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct Keep {
    pub last: u32,
    pub hourly: u32,
    pub daily: u32,
    pub weekly: u32,
    pub monthly: u32,
}

impl Keep {
    /// The ids of the backups that no number keeps. Each group counts separately, and backups without a group stay. `all` starts
    /// with the oldest backup.
    pub fn expired<G: Ord>(self, all: &[Backup], group: impl Fn(&Backup) -> Option<G>) -> Vec<String> {
        let mut groups: BTreeMap<G, Vec<&Backup>> = BTreeMap::new();
        for (key, backup) in all.iter().filter_map(|backup| Some((group(backup)?, backup))) {
            groups.entry(key).or_default().push(backup);
        }
        let of_group = |backups: Vec<&Backup>| {
            let times: Vec<_> = backups.iter().map(|one| Timestamp::from_millisecond(one.time_ms).unwrap_or_default()).collect();
            let kept = self.select(&times);
            (0..backups.len()).filter(|at| !kept.contains(at)).map(|at| backups[at].id.clone()).collect::<Vec<_>>()
        };
        groups.into_values().flat_map(of_group).collect()
    }

    /// Returns positions in `times`, which starts with the oldest backup.
    fn select(self, times: &[Timestamp]) -> BTreeSet<usize> {
        let periods = [(self.hourly, "%F %H"), (self.daily, "%F"), (self.weekly, "%G %V"), (self.monthly, "%Y %m")];
        let newest_first = (0..times.len()).rev();
        if self.last == 0 && periods.iter().all(|period| period.0 == 0) {
            return newest_first.collect();
        }
        let mut kept: BTreeSet<_> = newest_first.clone().take(self.last as usize).collect();
        if let Some(newest) = times.last().filter(|_| periods.iter().any(|period| period.0 > 0)) {
            kept.extend(newest_first.clone().take_while(|at| newest.duration_since(times[*at]) < YOUNG));
        }
        for (count, format) in periods {
            let mut seen = BTreeSet::new();
            kept.extend(
                newest_first.clone().filter(|at| seen.insert(times[*at].strftime(format).to_string())).take(count as usize),
            );
        }
        kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(keep: Keep, times: &[&str]) -> Vec<usize> {
        keep.select(&times.iter().map(|time| time.parse().unwrap()).collect::<Vec<_>>()).into_iter().collect()
    }

    #[test]
    fn each_period_keeps_its_newest_backup() {
        let times = ["2025-12-28T23:00Z", "2025-12-31T10:00Z", "2026-01-01T09:00Z", "2026-01-01T10:00Z", "2026-01-01T10:30Z"];
        let (times, none) = ([&times[..], &["2026-01-03T00:00Z"]].concat(), Keep::default());
        for (keep, expected) in [
            (none, &[0, 1, 2, 3, 4, 5][..]),
            (Keep { hourly: 3, ..none }, &[2, 4, 5]),
            (Keep { daily: 9, ..none }, &[0, 1, 4, 5]),
            (Keep { weekly: 2, ..none }, &[0, 5]),
            (Keep { last: 2, monthly: 9, ..none }, &[1, 4, 5]),
        ] {
            assert_eq!(kept(keep, &times), expected, "{keep:?}");
        }
    }

    #[test]
    fn periods_keep_all_backups_of_the_last_day() {
        let times = ["2026-01-01T02:30Z", "2026-01-01T10:30Z", "2026-01-01T10:31Z", "2026-01-02T02:30Z", "2026-01-02T10:30Z"];
        assert_eq!(kept(Keep { daily: 1, ..Keep::default() }, &times), [2, 3, 4]);
        assert_eq!(kept(Keep { last: 1, ..Keep::default() }, &times), [4]);
    }
}
