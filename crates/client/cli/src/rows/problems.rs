//! Problems, silences and the timeline for people.

use ring_api::model::{OpenProblem, Silence, TimelineEvent};

use crate::output::{Cell, Row, printable};
use crate::time::{format_age, format_time, now};

pub(crate) fn problem_list(problems: &[OpenProblem]) -> String {
    if problems.is_empty() {
        return "No problems".to_owned();
    }
    problems.iter().map(problem).collect::<Vec<_>>().join("\n")
}

fn problem(problem: &OpenProblem) -> String {
    let cause = if problem.cause.is_empty() { String::new() } else { format!(": {}", printable(&problem.cause)) };
    let since = problem.since.map(|since| format!("since {} ({})", format_time(since), format_age(now(), since)));
    let release = problem.release.as_ref().map(|release| {
        let earlier = format_age(problem.since.unwrap_or_else(now), release.created_at);
        format!("{earlier} after release {} of '{}'", release.number, release.name)
    });
    let silence = problem.silenced_until.map(|until| format!("silenced until {}", format_time(until)));
    let times: Vec<_> = [since, release, silence].into_iter().flatten().collect();
    let times = if times.is_empty() { String::new() } else { format!("\n      {}", times.join(", ")) };
    let label = if problem.critical { "DOWN" } else { "WARN" };
    let (title, next) = (printable(&problem.subject.title), printable(&problem.next_step));
    crate::output::with_options(&format!("{label}  {title} {}{cause}{times}\n      next: {next}", problem.summary))
}

/// The message with its node and its repetitions.
pub(crate) fn event_text(event: &TimelineEvent) -> String {
    let node = event.node.as_ref().map_or_default(|node| format!(" [{node}]"));
    let times =
        if event.count > 1 { format!(", {} times until {}", event.count, format_time(event.last_at)) } else { String::new() };
    format!("{}{node}{times}", printable(&event.message))
}

impl Row for TimelineEvent {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Time", false), ("Level", false), ("Subject", false), ("Kind", true), ("Event", false)];

    fn cells(&self) -> Vec<Cell> {
        // The end of a message can be its cause, so a long line wraps. A time stays a time, because the next command needs it.
        let (time, level) = (format_time(self.at), self.level.as_str());
        vec![time.into(), level.into(), printable(&self.subject.title).into(), self.kind.as_str().into(), event_text(self).into()]
    }
}

impl Row for Silence {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Target", false), ("Until", false), ("Created by", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![self.target.as_str().into(), format_time(self.until).into(), self.author.as_str().into()]
    }
}
