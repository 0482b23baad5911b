//! Tests of scheduled times, with tables and with a slow reference.

use jiff::civil::{DateTime, Weekday};

use super::*;
use crate::Span;

const PARIS: &str = "Europe/Paris";
const NEW_YORK: &str = "America/New_York";
/// The offset changes by 30 minutes.
const LORD_HOWE: &str = "Australia/Lord_Howe";
/// The clock skips and repeats the hour after midnight.
const HAVANA: &str = "America/Havana";
/// The clock skips the hour after midnight, and repeats the hour before it.
const SANTIAGO: &str = "America/Santiago";

fn schedule(cron: &str, zone: &str) -> Schedule {
    Schedule { timezone: zone.to_owned(), ..Schedule::new(cron) }
}

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

/// Checks that the calendar has exactly these times in a row. Searches start at both ends of each interval, and at each `step`.
fn assert_times(cron: &str, zone: &str, times: &[Timestamp], step: Span) {
    let calendar = schedule(cron, zone).calendar().unwrap();
    assert!(times.len() > 1, "{cron} in {zone}");
    for (&last, &next) in times.iter().zip(&times[1..]) {
        for start in (last.0..next.0).step_by(step.0 as usize).chain([last.0 + 1, next.0 - 1]).map(Timestamp) {
            let found = (calendar.last_until(start), calendar.next_after(start));
            assert_eq!(found, (Some(last), Some(next)), "{cron} in {zone} from {start}");
        }
    }
}

/// Each row has a zone, an expression and its times in 2025.
fn assert_table(rows: &[(&str, &str, &str)]) {
    for (zone, cron, times) in rows {
        let times: Vec<_> = times.split(' ').map(|time| at(&format!("2025-{time}"))).collect();
        assert_times(cron, zone, &times, Span::seconds(300));
        assert_times(cron, zone, &times, Span(299_999));
    }
}

#[test]
fn a_skipped_fixed_time_runs_once_after_the_gap() {
    assert_table(&[
        (PARIS, "30 2 * * *", "03-29T02:30+01 03-30T03:00+02 03-31T02:30+02"),
        (PARIS, "0 2,14 * * *", "03-29T14:00+01 03-30T03:00+02 03-30T14:00+02"),
        (PARIS, "0,30 1-3 * * *", "03-30T01:30+01 03-30T03:00+02 03-30T03:30+02"),
        (PARIS, "0 2-6/2 * * *", "03-29T06:00+01 03-30T03:00+02 03-30T04:00+02"),
        (PARIS, "*/20 30 2 * * *", "03-29T02:30:40+01 03-30T03:00+02 03-31T02:30+02"),
        (NEW_YORK, "30 2 * * *", "03-08T02:30-05 03-09T03:00-04 03-10T02:30-04"),
        (LORD_HOWE, "15 2 * * *", "10-04T02:15+10:30 10-05T02:30+11 10-06T02:15+11"),
        (HAVANA, "@daily", "03-08T00:00-05 03-09T01:00-04 03-10T00:00-04"),
        (SANTIAGO, "@daily", "09-06T00:00-04 09-07T01:00-03 09-08T00:00-03"),
        ("America/Nuuk", "30 23 * * SAT", "03-22T23:30-02 03-30T00:00-01 04-05T23:30-01"),
    ]);
}

#[test]
fn a_repeated_fixed_time_runs_at_its_first_occurrence() {
    assert_table(&[
        (PARIS, "30 2 * * *", "10-25T02:30+02 10-26T02:30+02 10-27T02:30+01"),
        (PARIS, "0 2,14 * * *", "10-25T14:00+02 10-26T02:00+02 10-26T14:00+01"),
        (PARIS, "0,30 1-3 * * *", "10-26T02:00+02 10-26T02:30+02 10-26T03:00+01"),
        (PARIS, "59 59 2 * * *", "10-25T02:59:59+02 10-26T02:59:59+02 10-27T02:59:59+01"),
        (NEW_YORK, "30 1 * * *", "11-01T01:30-04 11-02T01:30-04 11-03T01:30-05"),
        (LORD_HOWE, "45 1 * * *", "04-05T01:45+11 04-06T01:45+11 04-07T01:45+10:30"),
        (HAVANA, "@daily", "11-01T00:00-04 11-02T00:00-04 11-03T00:00-05"),
        (SANTIAGO, "30 23 * * *", "04-04T23:30-03 04-05T23:30-03 04-06T23:30-04"),
    ]);
}

#[test]
fn other_expressions_follow_the_real_clock() {
    assert_table(&[
        (PARIS, "30 0-23 * * *", "03-30T01:30+01 03-30T03:30+02"),
        (PARIS, "30 0-23 * * *", "10-26T02:30+02 10-26T02:30+01 10-26T03:30+01"),
        (PARIS, "*/30 2 * * *", "03-29T02:30+01 03-31T02:00+02"),
        (PARIS, "* * * * * *", "10-26T02:59:59+02 10-26T02:00+01 10-26T02:00:01+01"),
        (NEW_YORK, "0 */2 * * *", "03-09T00:00-05 03-09T04:00-04"),
        (NEW_YORK, "*/30 1 * * *", "11-02T01:30-04 11-02T01:00-05 11-02T01:30-05 11-03T01:00-05"),
        (LORD_HOWE, "@hourly", "10-05T01:00+10:30 10-05T03:00+11"),
        (LORD_HOWE, "45 * * * *", "04-06T01:45+11 04-06T01:45+10:30 04-06T02:45+10:30"),
        (HAVANA, "30 * * * *", "03-08T23:30-05 03-09T01:30-04"),
        (HAVANA, "@hourly", "11-02T00:00-04 11-02T00:00-05 11-02T01:00-05"),
        (SANTIAGO, "30 * * * *", "09-06T23:30-04 09-07T01:30-03"),
        (SANTIAGO, "@hourly", "04-05T23:00-03 04-05T23:00-04 04-06T00:00-04"),
    ]);
}

#[test]
fn days_and_names_mean_what_the_reference_says() {
    for (cron, days) in [
        ("0 0 10 * FRI", "06-06 06-10 06-13"),
        ("0 0 */10 * FRI", "06-01 06-06 06-11 06-13"),
        ("0 0 13 * +FRI", "06-13"),
        ("0 0 ? * 7", "06-01 06-08"),
        ("0 0 L * *", "06-30 07-31"),
        ("0 0 LW * *", "06-30 07-31 08-29"),
        ("0 0 15W * *", "06-16 07-15"),
        ("0 0 * * FRI#2", "06-13 07-11"),
        ("0 0 * * FRIL", "06-27 07-25"),
        ("0 0 * * 5#L", "06-27 07-25"),
        ("@midnight", "06-01 06-02"),
        ("@weekly", "06-01 06-08"),
        ("@monthly", "06-01 07-01"),
    ] {
        let calendar = schedule(cron, "UTC").calendar().unwrap();
        let mut time = at("2025-05-31T12:00Z");
        for day in days.split(' ') {
            time = calendar.next_after(time).unwrap();
            assert_eq!(time, at(&format!("2025-{day}T00:00Z")), "{cron}");
        }
    }
    for name in ["@yearly", "@annually"] {
        assert_eq!(schedule(name, "UTC").calendar().unwrap().next_after(at("2025-05-31T12:00Z")), Some(at("2026-01-01T00:00Z")));
    }
}

/// An expression, whether it has fixed times, and its meaning without a parser.
type Reference = (&'static str, bool, fn(DateTime) -> bool);

const REFERENCES: [Reference; 7] = [
    ("30 2 * * *", true, |t| t.minute() == 30 && t.hour() == 2),
    ("@daily", true, |t| t.minute() == 0 && t.hour() == 0),
    ("15,45 0-2,23 * * *", true, |t| matches!(t.minute(), 15 | 45) && matches!(t.hour(), 0..=2 | 23)),
    ("0 2 13 * SUN", true, |t| t.minute() == 0 && t.hour() == 2 && (t.day() == 13 || t.weekday() == Weekday::Sunday)),
    ("0 1 L * *", true, |t| t.minute() == 0 && t.hour() == 1 && t.day() == t.days_in_month()),
    ("40 * * * 6,0", false, |t| t.minute() == 40 && matches!(t.weekday(), Weekday::Saturday | Weekday::Sunday)),
    ("*/20 2 * * *", false, |t| matches!(t.minute(), 0 | 20 | 40) && t.hour() == 2),
];

/// Reads the clock in each minute of one year, as a cron daemon does. Returns the times of each reference.
fn slow_times(zone: &TimeZone) -> Vec<Vec<Timestamp>> {
    let clock = |second: i64| second + i64::from(zone.to_offset(instant(second).unwrap()).seconds());
    let start = at("2028-01-01T00:00Z").0 / 1000;
    let mut reached = clock(start - 60);
    let mut all = vec![Vec::new(); REFERENCES.len()];
    for second in (start..start + 366 * 86_400).step_by(60) {
        let (shown, now) = (clock(second), Timestamp(second * 1000));
        let mut minute = shown.min(reached + 60);
        while minute <= shown {
            let civil = Offset::UTC.to_datetime(instant(minute).unwrap());
            for ((_, fixed, is_match), times) in REFERENCES.iter().zip(&mut all) {
                let due = if *fixed { minute > reached } else { minute == shown };
                if due && is_match(civil) && times.last() != Some(&now) {
                    times.push(now);
                }
            }
            minute += 60;
        }
        reached = reached.max(shown);
    }
    all
}

#[test]
fn one_year_equals_the_slow_reference() {
    for name in [PARIS, NEW_YORK, LORD_HOWE, HAVANA, SANTIAGO] {
        let all = slow_times(&zone::find(name).unwrap());
        assert_eq!((all[0].len(), all[1].len()), (366, 366), "{name}");
        for ((cron, ..), times) in REFERENCES.iter().zip(&all) {
            assert_times(cron, name, times, Span::seconds(86_400));
        }
    }
}

#[test]
fn rare_dates_are_found() {
    for (zone, offset) in [("UTC", "Z"), (PARIS, "+01"), ("Asia/Tokyo", "+09")] {
        let times = [2072, 2112].map(|year| at(&format!("{year}-02-29T00:00{offset}")));
        assert_times("0 0 29 2 +MON", zone, &times, Span::seconds(1_000_000_000));
        assert_eq!(schedule("0 0 29 2 +MON", zone).calendar_errors(), []);
    }
}

#[test]
fn errors_name_the_next_step() {
    for (cron, zone, expected) in [
        ("", "UTC", "write minute, hour"),
        ("61 * * * *", "UTC", "out of bounds"),
        ("0 0 0 1 1 * 2030", "UTC", "write minute, hour"),
        ("0\u{a0}0 * * *", "UTC", "plain spaces"),
        ("@reboot", "UTC", "remove schedule"),
        ("@every 5m", "UTC", "write @hourly"),
        ("CRON_TZ=Europe/Paris 0 0 * * *", "UTC", "schedule.timezone"),
        ("0 0 30 2 *", "UTC", "never matches"),
        ("* 2 * 3 0L", PARIS, "never matches"),
        ("@daily", "Europe/Pariss", "did you mean 'Europe/Paris'?"),
        ("@daily", "new york", "did you mean 'America/New_York'?"),
        ("@daily", "GMT+2", "write an IANA name"),
        ("@daily", "Etc/Unknown", "unknown time zone"),
        ("@daily", "localtime", "unknown time zone"),
    ] {
        let errors = schedule(cron, zone).calendar_errors();
        assert!(errors.len() == 1 && errors[0].to_string().contains(expected), "{cron} in {zone}: {errors:?}");
    }
    assert_eq!(schedule("", "").calendar_errors().len(), 2);
}

#[test]
fn times_outside_the_calendar_have_no_result() {
    let calendar = schedule("@daily", PARIS).calendar().unwrap();
    for time in [Timestamp(i64::MIN), Timestamp(i64::MAX)] {
        assert_eq!((calendar.next_after(time), calendar.last_until(time)), (None, None));
    }
}

proptest::proptest! {
    #[test]
    fn no_text_causes_a_panic(cron in r".*|(\* ){2,3}((\*|[1-7]|[0-9*/,#LW?+-]{1,4}) ){3}", zone in "UTC|Europe/Paris|.{0,9}") {
        let schedule = schedule(&cron, &zone);
        if schedule.calendar_errors().is_empty() {
            let calendar = schedule.calendar().unwrap();
            let next = calendar.next_after(at("2025-01-01T00:00Z")).unwrap();
            assert_eq!(calendar.last_until(next), Some(next));
        }
    }
}
