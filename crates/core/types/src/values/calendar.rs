//! Evaluates cron expressions in time zones.
//!
//! Daylight saving changes follow the rule of Vixie cron. An expression has fixed times if its minute and hour have no `*`, and
//! it does not cover all hours. A skipped fixed time runs once, directly after the gap. A repeated one runs at its first
//! occurrence. All other expressions follow the real clock.
//!
//! croner has another rule, so it searches only local times. This module visits the periods between two changes of the offset.
//! Private functions count seconds since 1970: a `time` in UTC, and a `local` time on the clock of the zone.

mod steps;
#[cfg(test)]
mod tests;
mod zone;

use croner::parser::CronParser;
use croner::{Cron, CronError, Direction, YEAR_UPPER_LIMIT};
use jiff::tz::{Offset, TimeZone};

use crate::{Schedule, Timestamp};

/// Maximum length of a cron expression in bytes.
const MAX_CRON_LENGTH: usize = 1_000;
/// The longest time between two matching dates, such as February 29 on a Monday.
const MAX_YEARS_APART: i32 = 40;
/// A search ends after this number of periods, because all times of an expression can be in gaps.
const MAX_PERIODS: i32 = 5 * MAX_YEARS_APART;
const AVERAGE_YEAR_MILLISECONDS: i64 = 31_556_952_000;

/// The times of a schedule.
#[derive(Clone, Debug)]
pub struct Calendar {
    cron: Cron,
    zone: TimeZone,
    fixed_times: bool,
}

/// A field of a schedule is invalid. The text contains the problem and the next step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CalendarError {
    /// The cron expression is invalid.
    #[error("{0}")]
    Cron(String),
    /// The time zone is unknown.
    #[error("{0}")]
    Timezone(String),
}

impl Schedule {
    /// Parses the cron expression, and finds the time zone in the data of this program.
    pub fn calendar(&self) -> Result<Calendar, CalendarError> {
        Ok(Calendar::new(parse_cron(&self.cron)?, zone::find(&self.timezone)?))
    }

    /// The errors of both fields. An expression without any time is also an error.
    pub(crate) fn calendar_errors(&self) -> Vec<CalendarError> {
        let calendar = match (parse_cron(&self.cron), zone::find(&self.timezone)) {
            (Ok(cron), Ok(zone)) => Calendar::new(cron, zone),
            (cron, zone) => return cron.err().into_iter().chain(zone.err()).collect(),
        };
        // Dates repeat. A start near the last year of croner keeps a search without a result short.
        let start = Timestamp(i64::from(YEAR_UPPER_LIMIT - MAX_YEARS_APART - 1970) * AVERAGE_YEAR_MILLISECONDS);
        if calendar.next_after(start).is_some() {
            return Vec::new();
        }
        let message = format!("'{}' never matches in {}: write a date and a time that exist", self.cron, self.timezone);
        vec![CalendarError::Cron(message)]
    }
}

fn parse_cron(text: &str) -> Result<Cron, CalendarError> {
    const FIELDS: &str = "write minute, hour, day, month and weekday, such as '30 2 * * *'";
    if text.len() > MAX_CRON_LENGTH {
        return Err(CalendarError::Cron(format!("cron is longer than {MAX_CRON_LENGTH} bytes: use ranges and steps")));
    }
    let text = text.trim();
    let fail = |reason: &str| CalendarError::Cron(format!("'{}' is not a cron expression: {reason}", text.escape_debug()));
    if !text.chars().all(|c| c.is_ascii_graphic() || matches!(c, ' ' | '\t')) {
        return Err(fail("use only ASCII characters and plain spaces, in one line"));
    }
    if text.starts_with("CRON_TZ=") || text.starts_with("TZ=") {
        return Err(fail("remove the prefix, and write the time zone in schedule.timezone"));
    }
    if text.eq_ignore_ascii_case("@reboot") {
        return Err(fail("a cluster has no boot time: remove schedule to run the job once"));
    }
    if text.starts_with('@') {
        let next = "write @hourly, @daily, @weekly, @monthly, @yearly, or fields such as '*/5 * * * *'";
        return CronParser::new().parse(text).map_err(|_| fail(next));
    }
    if !matches!(text.split_whitespace().count(), 5 | 6) {
        return Err(fail(&format!("{FIELDS}; a field for the second can precede them")));
    }
    CronParser::new().parse(text).map_err(|error| match error {
        CronError::ComponentError(reason) | CronError::IllegalCharacters(reason) => {
            fail(&format!("{FIELDS} ({})", reason.trim_start_matches("CronPattern ").trim_end_matches('.')))
        }
        _ => fail(FIELDS),
    })
}

impl Calendar {
    fn new(cron: Cron, zone: TimeZone) -> Self {
        let (minutes, hours) = (&cron.pattern.minutes, &cron.pattern.hours);
        let fixed_times = !minutes.from_wildcard && !hours.from_wildcard && hours.values().len() < 24;
        Self { cron, zone, fixed_times }
    }

    /// The first scheduled time that is later than `time`.
    pub fn next_after(&self, time: Timestamp) -> Option<Timestamp> {
        let mut from = time.0.div_euclid(1000) + 1;
        for _ in 0..MAX_PERIODS {
            let local = self.search(self.earliest_local(from)?, Direction::Forward)?;
            let found = from.max(local - self.offset(from)?);
            match self.period_end(from) {
                Some(end) if end <= found => from = end,
                _ => return Some(Timestamp(found * 1000)),
            }
        }
        None
    }

    /// The last scheduled time that is not later than `time`.
    pub fn last_until(&self, time: Timestamp) -> Option<Timestamp> {
        let mut until = time.0.div_euclid(1000);
        for _ in 0..MAX_PERIODS {
            let local = self.search(self.local(until)?, Direction::Backward)?;
            let found = local - self.offset(until)?;
            let Some(start) = self.period_start(until) else { return Some(Timestamp(found * 1000)) };
            if local >= self.earliest_local(start)? {
                return Some(Timestamp(found.max(start) * 1000));
            }
            until = start - 1;
        }
        None
    }

    /// The earliest local time that can still run at `time`. For fixed times, this is the first one that the clock has not yet
    /// reached. So the result includes a gap, and excludes a repetition.
    fn earliest_local(&self, time: i64) -> Option<i64> {
        if !self.fixed_times {
            return self.local(time);
        }
        let before_change = self.period_start(time - 1).and_then(|start| self.local(start - 1));
        Some(self.local(time - 1)?.max(before_change.unwrap_or(i64::MIN)) + 1)
    }

    /// The nearest matching local time, including `local` itself.
    fn search(&self, local: i64, direction: Direction) -> Option<i64> {
        let start = Offset::UTC.to_datetime(instant(local)?);
        let found = match direction {
            Direction::Forward => self.cron.find_next_occurrence(&start, true),
            Direction::Backward => self.cron.find_previous_occurrence(&start, true),
        };
        Some(Offset::UTC.to_timestamp(found.ok()?).ok()?.as_second())
    }

    fn offset(&self, time: i64) -> Option<i64> {
        Some(i64::from(self.zone.to_offset(instant(time)?).seconds()))
    }

    fn local(&self, time: i64) -> Option<i64> {
        Some(time + self.offset(time)?)
    }

    /// The last change of the offset that is not later than `time`.
    fn period_start(&self, time: i64) -> Option<i64> {
        Some(self.zone.preceding(instant(time + 1)?).next()?.timestamp().as_second())
    }

    /// The first change of the offset that is later than `time`.
    fn period_end(&self, time: i64) -> Option<i64> {
        Some(self.zone.following(instant(time)?).next()?.timestamp().as_second()).filter(|end| *end > time)
    }
}

fn instant(seconds: i64) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_second(seconds).ok()
}
