//! One file for each day. Nothing is synced, so a frame has a checksum, and a damaged end is cut off.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::ops::Range;
use std::path::PathBuf;

const DAY_MS: i64 = 24 * 3600 * 1000;
/// A whole week and the current day.
const MAX_FILES: usize = 8;
const MAX_BYTES: u64 = 128 << 20;
/// The length and the checksum of the content.
const HEADER: usize = 8;

pub(super) struct DayFiles {
    dir: PathBuf,
    /// The day whose file is known to end with a complete frame.
    checked: Option<i64>,
    is_open: bool,
}

impl DayFiles {
    pub(super) const fn new(dir: PathBuf) -> Self {
        Self { dir, checked: None, is_open: false }
    }

    /// Notes whether points exist only in memory. Returns true at the first call after a crash.
    pub(super) fn set_open(&mut self, is_open: bool) -> bool {
        let mark = self.dir.with_extension("open");
        match (std::mem::replace(&mut self.is_open, is_open), is_open) {
            (false, true) => File::create_new(mark).is_err_and(|error| error.kind() == io::ErrorKind::AlreadyExists),
            (true, false) => {
                let _ = fs::remove_file(mark);
                false
            }
            _ => false,
        }
    }

    pub(super) fn append(&mut self, at_ms: i64, content: &[u8]) -> io::Result<()> {
        let day = at_ms.div_euclid(DAY_MS);
        // This fails if the data directory is gone, so that nothing is written in its place.
        fs::create_dir(&self.dir)
            .or_else(|error| if error.kind() == io::ErrorKind::AlreadyExists { Ok(()) } else { Err(error) })?;
        self.make_room(day)?;
        let mut file = File::options().create(true).append(true).open(self.path(day))?;
        if self.checked.take() != Some(day) {
            file.set_len(frames(&fs::read(self.path(day))?).map(|frame| (HEADER + frame.len()) as u64).sum())?;
        }
        file.write_all(&[&(content.len() as u32).to_le_bytes(), &crc32fast::hash(content).to_le_bytes(), content].concat())?;
        self.checked = Some(day);
        Ok(())
    }

    /// Passes the frames of all days that overlap the period.
    pub(super) fn read(&self, period_ms: Range<i64>, mut visit: impl FnMut(&[u8])) {
        let wanted = period_ms.start.div_euclid(DAY_MS)..=period_ms.end.div_euclid(DAY_MS);
        for (day, _) in self.days().into_iter().filter(|(day, _)| wanted.contains(day)) {
            frames(&fs::read(self.path(day)).unwrap_or_default()).for_each(&mut visit);
        }
    }

    /// Deletes by number and size, not by age, so that a wrong clock costs at most one day.
    fn make_room(&self, today: i64) -> io::Result<()> {
        let days = self.days();
        let (mut count, mut bytes) =
            (days.iter().filter(|(day, _)| *day != today).count(), days.iter().map(|(_, size)| size).sum::<u64>());
        for (day, size) in days.into_iter().filter(|(day, _)| *day != today) {
            if count >= MAX_FILES || bytes > MAX_BYTES {
                fs::remove_file(self.path(day))?;
                (count, bytes) = (count - 1, bytes - size);
            }
        }
        if bytes > MAX_BYTES { Err(io::Error::other("the history is full")) } else { Ok(()) }
    }

    /// The days with the sizes of their files, the oldest first.
    fn days(&self) -> Vec<(i64, u64)> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let mut days: Vec<_> =
            entries.filter_map(|one| Some((one.file_name().to_str()?.parse().ok()?, one.metadata().ok()?.len()))).collect();
        days.sort_unstable();
        days
    }

    fn path(&self, day: i64) -> PathBuf {
        self.dir.join(day.to_string())
    }
}

fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = bytes.split_first_chunk::<4>()?;
        let (checksum, rest) = rest.split_first_chunk::<4>()?;
        let (content, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        bytes = rest;
        (crc32fast::hash(content) == u32::from_le_bytes(*checksum)).then_some(content)
    })
}
