//! The clock, and functions that format and parse times.

use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
pub(crate) use ring_support::now;
use ring_types::{Span, Timestamp};

/// Formats a time for tables and messages: local time in seconds. [`parse_since`] can read it.
pub(crate) fn format_time(time: Timestamp) -> String {
    format_time_in(time, &TimeZone::system())
}

fn format_time_in(time: Timestamp, zone: &TimeZone) -> String {
    let local = jiff::Timestamp::from_millisecond(time.0).map(|time| zone.to_datetime(time));
    local.map_or_else(|_| time.to_string(), |local| local.strftime("%Y-%m-%d %H:%M:%S").to_string())
}

/// Formats the age of a time in one unit.
pub(crate) fn format_age(now: Timestamp, time: Timestamp) -> String {
    let seconds = now.0.saturating_sub(time.0).max(0) / 1000;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// Parses a duration before now such as `10m`, a local time from [`format_time`], or an RFC 3339 time.
pub(crate) fn parse_since(text: &str) -> Result<Timestamp, String> {
    parse_since_in(text, &TimeZone::system())
}

fn parse_since_in(text: &str, zone: &TimeZone) -> Result<Timestamp, String> {
    let text = text.trim();
    if let Ok(span) = text.parse::<Span>() {
        return Ok(now() - span);
    }
    // As a local time, a time with an offset would lose the offset. So it comes first.
    if let Ok(time) = text.parse::<Timestamp>() {
        return Ok(time);
    }
    let of_day = text.parse::<Time>().ok().filter(|_| text.find(':') == Some(2));
    let local =
        of_day.map_or_else(|| text.parse::<DateTime>(), |time| last_occurrence(time, zone.to_datetime(jiff::Timestamp::now())));
    let local = local.and_then(|local| zone.to_timestamp(local));
    local.map(|time| Timestamp(time.as_millisecond())).map_err(|_| {
        format!(
            "'{text}' is not a time: write a duration such as 10m, a local time such as 03:00 or '2026-12-18 15:15:18', or an RFC 3339 time"
        )
    })
}

fn last_occurrence(time: Time, now: DateTime) -> Result<DateTime, jiff::Error> {
    let today = now.date().to_datetime(time);
    if today <= now { Ok(today) } else { today.yesterday() }
}

/// Parses a duration with a unit.
pub(crate) fn parse_duration(text: &str) -> Result<Span, String> {
    text.parse::<Span>().map_err(|error| error.to_string())
}

/// Formats a duration for messages.
pub(crate) fn format_duration(span: Span) -> String {
    let seconds = span.0 / 1000;
    match seconds {
        0 => format!("{}ms", span.0),
        1..60 => format!("{}.{}s", seconds, span.0 % 1000 / 100),
        _ => Span::seconds(seconds).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_readably() {
        assert_eq!(format_time_in(Timestamp(1_776_000_000_123), &TimeZone::UTC), "2026-04-12 13:20:00");
        assert_eq!(
            (format_duration(Span(80)), format_duration(Span(3_250)), format_duration(Span(61_000))),
            ("80ms".into(), "3.2s".into(), "61s".into())
        );
        assert_eq!(parse_since("2026-04-12T13:20:00Z"), Ok(Timestamp(1_776_000_000_000)));
        assert!(parse_since("yesterday").is_err());
        let ages = [-5, 90, 3_600, 90_000, 400_000].map(|seconds| format_age(Timestamp(seconds * 1_000), Timestamp(0)));
        assert_eq!(ages, ["0s", "90s", "60m", "25h", "4d"]);
        assert!(now() - parse_since("1h").unwrap().since(Timestamp(0)) >= Timestamp(3_600_000 - 5_000));
    }

    /// A time zone two hours ahead of UTC.
    fn east() -> TimeZone {
        TimeZone::fixed(jiff::tz::offset(2))
    }

    #[test]
    fn a_time_that_a_table_shows_is_read_back() {
        let time = Timestamp(1_776_000_000_000);
        assert_eq!(format_time_in(time, &east()), "2026-04-12 15:20:00");
        for text in
            ["2026-04-12 15:20:00", "2026-04-12T15:20:00", "2026-04-12 15:20", "2026-04-12T13:20:00Z", "2026-04-12 13:20:00Z"]
        {
            assert_eq!(parse_since_in(text, &east()), Ok(time), "{text}");
        }
        assert_eq!(parse_since_in("2026-04-12T14:20:00+01:00", &east()), Ok(time));
        assert_eq!(parse_since_in("2026-04-12", &east()), Ok(Timestamp(time.0 - (15 * 60 + 20) * 60_000)));
    }

    #[test]
    fn a_time_of_day_is_its_last_occurrence() {
        let at = |time: &str| last_occurrence(time.parse().unwrap(), "2026-04-12 09:00".parse().unwrap()).unwrap().to_string();
        assert_eq!([at("03:00"), at("23:30")], ["2026-04-12T03:00:00", "2026-04-11T23:30:00"]);
        assert!(now().since(parse_since("03:00").unwrap()) <= Span::seconds(25 * 3600));
    }

    #[test]
    fn an_invalid_time_reports_the_accepted_formats() {
        for text in ["yesterday", "2026-13-01", "25:15", "15", ""] {
            let error = parse_since_in(text, &east()).unwrap_err();
            assert!(error.contains(text) && error.contains("10m") && error.contains("RFC 3339"), "{error}");
        }
    }
}
