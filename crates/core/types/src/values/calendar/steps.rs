//! Steps in cron expressions, such as `*/15` and `0/15`.

use crate::Schedule;

struct CronField {
    name: &'static str,
    first: u32,
    last: u32,
    /// The period after which the step starts again.
    period: &'static str,
}

const fn field(name: &'static str, first: u32, last: u32, period: &'static str) -> CronField {
    CronField { name, first, last, period }
}

static FIELDS: [CronField; 6] = [
    field("second", 0, 59, "minute"),
    field("minute", 0, 59, "hour"),
    field("hour", 0, 23, "day"),
    field("day", 1, 31, "month"),
    field("month", 1, 12, "year"),
    field("weekday", 0, 6, "week"),
];

/// The parts of an expression with their fields. Empty for a name such as `@daily`, and for a wrong number of fields.
fn parts(cron: &str) -> impl Iterator<Item = (&str, &'static CronField)> {
    let fields = match cron.split_ascii_whitespace().count() {
        5 => &FIELDS[1..],
        6 => &FIELDS[..],
        _ => &[],
    };
    cron.split_ascii_whitespace().zip(fields)
}

impl Schedule {
    /// Adds the end to each step that has only a start: `5/15` becomes `5-59/15`, and `/15` becomes `*/15`. Returns `None` if
    /// there is no such step, so that other expressions keep their spelling.
    ///
    /// [`Self::calendar`] reads only closed steps.
    pub fn close_steps(cron: &str) -> Option<String> {
        let close =
            |(part, field): (&str, &CronField)| part.split(',').map(|item| field.close(item)).collect::<Vec<_>>().join(",");
        let closed: Vec<_> = parts(cron).map(close).collect();
        parts(cron).map(|(part, _)| part).ne(closed.iter().map(String::as_str)).then(|| closed.join(" "))
    }

    /// A warning for each step that does not give the interval that it suggests.
    pub fn step_warnings(&self) -> Vec<String> {
        parts(&self.cron).filter_map(|(part, field)| part.split(',').find_map(|item| field.warning(item))).collect()
    }
}

impl CronField {
    fn close(&self, item: &str) -> String {
        match item.split_once('/') {
            Some(("", step)) => format!("*/{step}"),
            Some((start, step)) if start.trim_start_matches('+').bytes().all(|byte| byte.is_ascii_alphanumeric()) => {
                // 7 is also Sunday. No week ends with it, because `1/2` would then include Sunday.
                let last = if self.name == "weekday" && start == "7" { 7 } else { self.last };
                format!("{start}-{last}/{step}")
            }
            _ => item.to_owned(),
        }
    }

    fn warning(&self, item: &str) -> Option<String> {
        let (range, step) = item.split_once('/')?;
        let step: u32 = step.parse().ok()?;
        let (first, last) = match range.split_once('-') {
            Some((first, last)) => (first.parse().ok()?, last.parse().ok()?),
            None => (self.first, self.last),
        };
        let Self { name, period, .. } = self;
        let count = self.last - self.first + 1;
        // Up to half of the period, only one interval in several is shorter. A step of exactly one period is right.
        let is_uneven = last == self.last && step > count / 2 && step != count;
        let is_too_long = step != count && step > last.checked_sub(first)?.saturating_add(1);
        (is_uneven || is_too_long).then(|| {
            let second = first.checked_add(step).filter(|second| *second <= last);
            let matches = second.map_or_else(|| first.to_string(), |second| format!("{first},{second}"));
            format!(
                "schedule.cron: '{item}' does not run every {step} {name}s, because a step starts again in each {period}: it \
                 means {name} {matches}; write that, or a smaller step"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_step_ends_with_its_field() {
        for (open, closed) in [
            ("0/15 * * * *", "0-59/15 * * * *"),
            ("5/10  1,6/4 1/2 2/3 1/2", "5-59/10 1,6-23/4 1-31/2 2-12/3 1-6/2"),
            ("0/30 /5 * ? feb/3 MON/2", "0-59/30 */5 * ? feb-12/3 MON-6/2"),
            ("0 0 1 * +1/2", "0 0 1 * +1-6/2"),
            ("0 0 * * 7/2", "0 0 * * 7-7/2"),
        ] {
            assert_eq!(Schedule::close_steps(open).as_deref(), Some(closed));
            assert_eq!(Schedule::new(closed).calendar_errors(), [], "{closed}");
        }
        for other in ["*/15  * * * *", "0-30/5 * ?/2 * *", "@daily", "0/15", "", "TZ=Europe/Paris 0 0 * * *"] {
            assert_eq!(Schedule::close_steps(other), None, "{other}");
        }
    }

    #[test]
    fn a_step_that_does_not_fit_its_field_is_a_warning() {
        for (cron, meaning) in [
            ("*/90 * * * *", "minute 0;"),
            ("*/45 * * * *", "minute 0,45;"),
            ("10-20/30 * * * *", "minute 10;"),
            ("*/120 * * * * *", "second 0;"),
            ("0 */36 * * *", "hour 0;"),
            ("0 0 */45 * *", "day 1;"),
            ("0 0 1 */18 *", "month 1;"),
            ("0 0 * * */14", "weekday 0;"),
        ] {
            let warnings = Schedule::new(cron).step_warnings();
            assert!(warnings.len() == 1 && warnings[0].contains(meaning), "{cron}: {warnings:?}");
        }
        for cron in ["*/15 * * * *", "*/7 * * * *", "*/60 */24 * * *", "5-59/60 * * * *", "0 8-18/5 */2 */6 MON-FRI/2", "@daily"]
        {
            assert_eq!(Schedule::new(cron).step_warnings(), [""; 0], "{cron}");
        }
    }
}
