//! Rules for schedules, artifacts, parallel jobs and concurrency groups.

use std::ops::RangeInclusive;
use std::path::{Component, Path};

use crate::specification::spec_limits::MAX_GROUP_LIMIT;
use crate::{Artifacts, CalendarError, Kind, Parallel, Rule, Schedule, Specification, Violation};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let fields = [
        ("schedule", spec.schedule.is_some()),
        ("artifacts", spec.artifacts.is_some()),
        ("completions", spec.parallel.is_some()),
        ("concurrency", spec.concurrency.is_some()),
        ("logs.live", spec.logs.live),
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
    }
    if spec.is_template() {
        found.extend(reserved(spec, Schedule::TIME_VARIABLE, "run"));
        let limit = Schedule::MAX_NAME_LENGTH;
        if spec.name.as_str().len() > limit {
            let message = format!("each run adds its time to the name of the job: shorten the name to {limit} characters");
            found.push(violation("name", Rule::Length, message));
        }
    }
    if spec.logs.live && (spec.schedule.is_some() || spec.parallel.is_some() || spec.process.tty) {
        let message = "logs.live has one reader, so it excludes schedule, completions and tty: remove it";
        found.push(violation("logs.live", Rule::Invalid, message.to_owned()));
    }
    found.extend(spec.artifacts.as_deref().and_then(|folder| artifacts(spec, folder)));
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

fn artifacts(spec: &Specification, folder: &str) -> Option<Violation> {
    let path = Path::new(folder);
    let is_plain = path.is_absolute() && path.parent().is_some() && !path.components().any(|part| part == Component::ParentDir);
    let (rule, message) = if !is_plain || folder.contains('\0') {
        (Rule::Absolute, "artifacts must be the absolute path of a folder, such as /out".to_owned())
    } else if folder.contains(['*', '?']) {
        (Rule::Invalid, "artifacts takes no pattern: name a folder, such as /out, and write the files there".to_owned())
    } else if path.starts_with(Artifacts::INPUT) && !spec.depends_on.is_empty() {
        (
            Rule::Ambiguous,
            format!("{} has the artifacts of the dependencies: write another folder, such as /out", Artifacts::INPUT),
        )
    } else if let Some(mount) = spec.volumes.iter().find(|mount| Path::new(&mount.destination).starts_with(path)) {
        (
            Rule::Ambiguous,
            format!("the files of the mount at {} would be missing: write a folder without mounts", mount.destination),
        )
    } else if spec.parallel.is_some_and(|parallel| parallel.completions > Artifacts::MAX_COMPLETIONS) {
        (Rule::Range, format!("a job with artifacts has at most {} indexes: lower completions", Artifacts::MAX_COMPLETIONS))
    } else {
        return None;
    };
    Some(violation("artifacts", rule, message))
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
