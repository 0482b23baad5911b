//! Rules for schedules, parallel jobs and concurrency groups.

use std::ops::RangeInclusive;

use crate::specification::spec_limits::MAX_GROUP_LIMIT;
use crate::{CalendarError, Kind, Parallel, Rule, Schedule, Specification, Violation};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let fields = [
        ("schedule", spec.schedule.is_some()),
        ("completions", spec.parallel.is_some()),
        ("concurrency", spec.concurrency.is_some()),
    ];
    for (field, _) in fields.into_iter().filter(|(_, set)| *set && spec.kind != Kind::Job) {
        found.push(violation(field, Rule::Worker, format!("{field} is for jobs: remove it, or write kind: job")));
    }
    if let Some(schedule) = &spec.schedule {
        found.extend(schedule.calendar_errors().into_iter().map(|error| match error {
            CalendarError::Cron(message) => violation("schedule.cron", Rule::Invalid, message),
            CalendarError::Timezone(message) => violation("schedule.timezone", Rule::Unknown, message),
        }));
        found.extend(range("schedule.keep", schedule.keep, 1..=Schedule::MAX_KEEP));
        found.extend(reserved(spec, Schedule::TIME_VARIABLE, "run"));
        let limit = Schedule::MAX_NAME_LENGTH;
        if spec.name.as_str().len() > limit {
            let message = format!("each run adds its time to the name of the job: shorten the name to {limit} characters");
            found.push(violation("name", Rule::Length, message));
        }
    }
    if let Some(parallel) = spec.parallel {
        found.extend(range("completions", parallel.completions, 1..=Parallel::MAX_COMPLETIONS));
        found.extend(range("parallelism", parallel.parallelism, 1..=Parallel::MAX_COMPLETIONS));
        found.extend(range("max_failed", parallel.max_failed.unwrap_or(0), 0..=Parallel::MAX_COMPLETIONS));
        found.extend(reserved(spec, Parallel::INDEX_VARIABLE, "index"));
        found.extend(reserved(spec, Parallel::COUNT_VARIABLE, "index"));
    }
    if let Some(concurrency) = &spec.concurrency {
        found.extend(range("concurrency.limit", concurrency.limit, 1..=MAX_GROUP_LIMIT));
    }
}

fn violation(field: &str, rule: Rule, message: String) -> Violation {
    Violation::new(field, &format!("deployment.{field}"), rule, message)
}

fn range(field: &str, value: u32, valid: RangeInclusive<u32>) -> Option<Violation> {
    let message = || format!("{field} is {value}: write a number from {} to {}", valid.start(), valid.end());
    (!valid.contains(&value)).then(|| violation(field, Rule::Range, message()))
}

fn reserved(spec: &Specification, variable: &str, unit: &str) -> Option<Violation> {
    spec.environment.contains_key(variable).then(|| {
        let message = format!("ring sets {variable} for each {unit}: remove the variable");
        Violation::new(format!("environment.{variable}"), "deployment.environment.name", Rule::Ambiguous, message)
    })
}
