//! The newest output as a JSON array, for clients without server-sent events.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_api::query::LogQuery;
use ring_state::State;
use ring_types::DeploymentId;

use super::history::History;
use super::indexed::{IndexEvent, IndexedOutput};
use crate::App;
use crate::body::Json;
use crate::error::{ApiError, Result};

/// Highest number of lines in a reply.
const MAX_LINES: usize = 20_000;
/// Highest size of the output in a reply, in bytes.
const MAX_BYTES: usize = 64 << 20;
/// The header that names instances without available output.
const INCOMPLETE: HeaderName = HeaderName::from_static(ring_api::LOGS_INCOMPLETE);
/// Number of nodes in an error message. The rest are only counted.
const MAX_NODES: usize = 5;
/// Number of instances in the header. The rest are only counted.
const MAX_GAPS: usize = 100;

pub(super) async fn reply(app: &App, state: &State, id: DeploymentId, query: &LogQuery) -> Result<Response> {
    // One additional line shows whether older lines are missing.
    let tail = query.tail.unwrap_or(u32::MAX).min(MAX_LINES as u32 + 1);
    let query = LogQuery { tail: Some(tail), ..query.clone() };
    let (mut history, mut gaps) = History::begin(app, state, id, &query, None).await;
    if history.instances() == 0 && any_unreachable(&gaps) {
        return Err(unreachable(&gaps));
    }
    let mut newest = NewestLines::new(MAX_LINES.min(tail as usize * history.instances()));
    while let Some((line, gap)) = history.next().await {
        newest.push(line);
        gaps.extend(gap);
    }
    Ok(respond(newest, gaps))
}

/// The output of a parallel job.
pub(super) async fn reply_of_indexes(app: &App, id: DeploymentId, indexes: Range<u32>, query: LogQuery) -> Result<Response> {
    let tail = query.tail.unwrap_or(u32::MAX).min(MAX_LINES as u32 + 1);
    let mut output = IndexedOutput::begin(app, id, indexes, LogQuery { tail: Some(tail), ..query }, None);
    let (mut newest, mut gaps) = (NewestLines::new(MAX_LINES), Vec::new());
    while let Some(event) = output.next_event().await {
        match event {
            IndexEvent::Line(_, line) => newest.push(line),
            IndexEvent::Gap(gap) => gaps.push(gap),
            IndexEvent::Stop => return Err(ApiError::new(ErrorCode::ServerStopping, "this control node is stopping")),
        }
    }
    if newest.lines.is_empty() && any_unreachable(&gaps) { Err(unreachable(&gaps)) } else { Ok(respond(newest, gaps)) }
}

fn respond(newest: NewestLines, gaps: Vec<model::LogGap>) -> Response {
    let mut response = Json(newest.lines).into_response();
    if let Some(value) = incomplete(gaps) {
        response.headers_mut().insert(INCOMPLETE, value);
    }
    response
}

/// The newest lines within the limits.
struct NewestLines {
    lines: VecDeque<model::LogLine>,
    limit: usize,
    bytes: usize,
}

impl NewestLines {
    const fn new(limit: usize) -> Self {
        Self { lines: VecDeque::new(), limit, bytes: 0 }
    }

    fn push(&mut self, line: model::LogLine) {
        self.bytes += line.line.len();
        self.lines.push_back(line);
        while self.lines.len() > self.limit || self.bytes > MAX_BYTES {
            let Some(lost) = self.lines.pop_front() else { return };
            self.bytes -= lost.line.len();
            if let Some(first) = self.lines.front_mut() {
                first.gap = true;
            }
        }
    }
}

/// The value of the header, or `None` if all output is available.
fn incomplete(mut gaps: Vec<model::LogGap>) -> Option<HeaderValue> {
    if gaps.is_empty() {
        return None;
    }
    let more = gaps.len().saturating_sub(MAX_GAPS) as u32;
    gaps.truncate(MAX_GAPS);
    HeaderValue::from_bytes(&serde_json::to_vec(&model::LogGaps { gaps, more }).ok()?).ok()
}

/// Whether a later request may return more output.
pub(super) fn any_unreachable(gaps: &[model::LogGap]) -> bool {
    gaps.iter().any(|gap| !gap.deleted)
}

/// The error if no output is available, with one reason for each node.
pub(super) fn unreachable(gaps: &[model::LogGap]) -> ApiError {
    let nodes: BTreeMap<_, _> = gaps.iter().rev().map(|gap| (gap.node.as_str(), gap.reason.as_str())).collect();
    let more = nodes.len().saturating_sub(MAX_NODES);
    let named = nodes.iter().take(MAX_NODES).map(|(node, reason)| format!("no output from node '{node}': {reason}"));
    let more = (more > 0).then(|| format!("no output from {more} more node{}", if more == 1 { "" } else { "s" }));
    ApiError::new(ErrorCode::LogsUnreachable, named.chain(more).collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use ring_types::InstanceId;

    use super::*;

    fn line(text: String) -> model::LogLine {
        let instance = InstanceId(uuid::Uuid::from_u128(1));
        let (node, stream) = (String::new(), model::LogStream::Stdout);
        model::LogLine {
            instance,
            node,
            timestamp: None,
            stream,
            line: text,
            bytes: None,
            partial: false,
            gap: false,
            index: None,
        }
    }

    #[test]
    fn the_newest_lines_are_retained_with_a_truncation_marker() {
        let mut newest = NewestLines::new(2);
        (1..=2).for_each(|number| newest.push(line(number.to_string())));
        assert!(!newest.lines[0].gap);
        newest.push(line("3".to_owned()));
        let found: Vec<_> = newest.lines.iter().map(|line| (line.line.as_str(), line.gap)).collect();
        assert_eq!(found, [("2", true), ("3", false)]);
    }

    #[test]
    fn long_lines_do_not_fill_the_memory() {
        let mut newest = NewestLines::new(MAX_LINES);
        (0..20).for_each(|_| newest.push(line("x".repeat(MAX_BYTES / 8))));
        assert_eq!(newest.lines.len(), 8);
    }
}
