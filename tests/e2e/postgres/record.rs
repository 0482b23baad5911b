//! Judges the rows that `writer.py` has recorded as acknowledged.

use std::collections::{BTreeMap, HashSet};

use anyhow::{Context, Result, ensure};

#[derive(Debug)]
pub(super) struct Commit {
    pub(super) way: String,
    row: String,
    /// Each new primary has a higher one.
    pub(super) timeline: u32,
    /// Seconds since 1970, like `ended`.
    pub(super) begun: f64,
    ended: f64,
}

pub(super) struct Record(pub(super) Vec<Commit>);

impl Record {
    /// The writer may still be writing the last line.
    pub(super) fn parse(text: &str) -> Result<Self> {
        let commit = |line: &str| {
            let [way, row, timeline, begun, ended] = line.split_whitespace().collect::<Vec<_>>().try_into().ok()?;
            let (timeline, begun, ended) = (u32::from_str_radix(timeline, 16).ok()?, begun.parse().ok()?, ended.parse().ok()?);
            Some(Commit { way: way.to_owned(), row: row.to_owned(), timeline, begun, ended })
        };
        let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        lines.map(|line| commit(line).with_context(|| format!("invalid line {line:?}"))).collect::<Result<_>>().map(Self)
    }

    pub(super) fn check_rows(&self, stored: &str) -> Result<()> {
        let stored: HashSet<_> = stored.lines().collect();
        let lost: Vec<_> = self.0.iter().filter(|commit| !stored.contains(commit.row.as_str())).collect();
        ensure!(lost.is_empty(), "{} of {} acknowledged rows are lost, first {:?}", lost.len(), self.0.len(), lost[0]);
        Ok(())
    }

    /// No request may succeed on a former primary if it has begun after a commit of a later one.
    pub(super) fn check_one_primary(&self) -> Result<()> {
        let mut first_ends = BTreeMap::new();
        for commit in &self.0 {
            first_ends.entry(commit.timeline).and_modify(|end| *end = commit.ended.min(*end)).or_insert(commit.ended);
        }
        let is_late = |commit: &&Commit| first_ends.range(commit.timeline + 1..).any(|(_, end)| *end < commit.begun);
        let late = self.0.iter().find(is_late);
        ensure!(late.is_none(), "two primaries have committed: {late:?}");
        Ok(())
    }

    /// The longest time between two commits of a way, if the later one has ended after `since`.
    pub(super) fn longest_pause(&self, way: &str, since: f64) -> f64 {
        let ends: Vec<_> = self.0.iter().filter(|commit| commit.way == way).map(|commit| commit.ended).collect();
        ends.windows(2).filter(|pair| pair[1] > since).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max)
    }
}

#[test]
fn the_judge_finds_a_lost_row_and_a_second_primary() {
    let record = Record::parse("name a 01 1 2\nslot0 b 01 2 9\nname c 02 6 7\nname unfinis").unwrap();
    assert!(record.check_rows("a\nb\nc").is_ok() && record.check_one_primary().is_ok());
    assert!(record.check_rows("a\nc").is_err());
    assert_eq!(record.longest_pause("name", 0.0).round() as u32, 5);
    assert!(Record::parse("name c 02 6 7\nslot0 b 01 8 9\n").unwrap().check_one_primary().is_err());
}
