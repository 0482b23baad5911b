//! Merges the selected lines of all instances of a search by time, and divides them into pages.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_proto::agent::v1::{InstanceLines, LogLine, LogPage, LogProblem};
use ring_types::{InstanceId, Name};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::scanner::LINE_OVERHEAD;
use super::source::{Shared, Source};

/// A page with this many bytes gets no further line.
const PAGE_BYTES: usize = 128 << 10;
/// Longer lines are sent in parts of this size, as in log streams.
const PART_BYTES: usize = 16 << 10;
const MAX_SEARCHED: u64 = 1 << 30;
/// The time that a search waits for its reader does not count.
const MAX_TIME: Duration = Duration::from_mins(1);
const MAX_MEMORY: usize = 64 << 20;

/// The sources, by the earliest possible time of their next line. A file is opened only when the search reaches its first line.
type Queue = BTreeMap<(i64, InstanceId), Box<Source>>;

pub(super) struct Merge {
    shared: Shared,
    pages: mpsc::Sender<LogPage>,
    page: LogPage,
    page_bytes: usize,
    /// The instance of the last line in the page.
    last_instance: Option<InstanceId>,
    pub(super) searched: u64,
    time: Duration,
    memory: usize,
    /// The limit that has stopped the reading.
    limit: Option<&'static str>,
}

impl Merge {
    pub(super) fn new(shared: Shared, pages: mpsc::Sender<LogPage>) -> Self {
        let (page, time) = (LogPage::default(), Duration::ZERO);
        Self { shared, pages, page, page_bytes: 0, last_instance: None, searched: 0, time, memory: 0, limit: None }
    }

    /// Sends all pages. `live` are the selected instances that the node has not removed.
    pub(super) async fn run(mut self, live: Vec<Source>) {
        let (mut queue, instances) = self.find_sources(live).await;
        while let Some((_, mut source)) = queue.pop_first() {
            let memory = source.memory();
            if let Some(line) = source.pop() {
                self.memory -= memory - source.memory();
                self.add_line(source.instance, &source.deployment, line);
            }
            let is_filled = self.fill(&mut source).await;
            for problem in std::mem::take(&mut source.problems) {
                self.add_problem(problem);
            }
            if let Some(time) = source.next_time().filter(|_| is_filled) {
                queue.insert((time, source.instance), source);
            }
            if self.page_bytes >= PAGE_BYTES {
                self.send_page().await;
            }
        }
        if let Some(limit) = self.limit {
            let reason = format!("the search has reached its limit of {limit}; select a shorter time or fewer deployments");
            self.add_problem(LogProblem { reason, ..LogProblem::default() });
        }
        (self.page.done, self.page.instances) = (true, instances);
        self.send_page().await;
    }

    /// Also returns the number of selected instances, including those outside the time of the search.
    async fn find_sources(&mut self, live: Vec<Source>) -> (Queue, u32) {
        let mut queue: Queue = live.into_iter().map(|source| ((i64::MIN, source.instance), Box::new(source))).collect();
        let mut instances = queue.len() as u32;
        if !self.shared.filter.archived {
            return (queue, instances);
        }
        if !self.shared.archive.is_enabled() {
            let reason = "the archive is switched off in the section server.logs".to_owned();
            self.add_problem(LogProblem { reason, permanent: true, ..LogProblem::default() });
        }
        let filter = &self.shared.filter;
        let entries = self.shared.archive.entries(filter.selection.clone()).await;
        for entry in entries {
            let (instance, first, last) = (entry.header.instance, entry.header.first, entry.header.last);
            if !filter.selects(instance, &entry.header.origin) {
                continue;
            }
            // Between its copy and its removal, an instance is in both places.
            instances += u32::from(queue.remove(&(i64::MIN, instance)).is_none());
            if filter.overlaps(first, last) {
                queue.insert((first.0, instance), Box::new(Source::archived(entry)));
            }
        }
        // This follows the list of the files, so that a file that is deleted in between is not missed.
        if self.shared.archive.is_enabled() {
            for reason in self.shared.archive.deletions(&filter.selection, |first, last| filter.overlaps(first, last)) {
                self.add_problem(LogProblem { reason, permanent: true, ..LogProblem::default() });
            }
        }
        (queue, instances)
    }

    /// Reads until the next line of a source is known. Returns false when a limit prevents that.
    async fn fill(&mut self, source: &mut Source) -> bool {
        while source.needs_input(&self.shared.filter) {
            self.limit = self.limit.or_else(|| self.reached_limit());
            if self.limit.is_some() {
                return false;
            }
            let (begun, memory) = (Instant::now(), source.memory());
            let bytes = source.read(&self.shared).await;
            self.searched += bytes;
            self.time += begun.elapsed();
            self.memory = self.memory + source.memory() - memory;
        }
        true
    }

    fn reached_limit(&self) -> Option<&'static str> {
        let limits = [
            (self.searched >= MAX_SEARCHED, "1 GiB of output"),
            (self.time >= MAX_TIME, "one minute"),
            (self.memory >= MAX_MEMORY, "64 MiB of memory"),
        ];
        limits.into_iter().find(|(is_reached, _)| *is_reached).map(|(_, limit)| limit)
    }

    fn add_line(&mut self, instance: InstanceId, deployment: &Name, line: LogLine) {
        if self.last_instance.replace(instance) != Some(instance) {
            let (instance_id, deployment) = (instance.to_string(), deployment.to_string());
            self.page_bytes += instance_id.len() + deployment.len();
            self.page.outputs.push(InstanceLines { instance_id, deployment, lines: Vec::new() });
        }
        self.page_bytes += line.line.len() + LINE_OVERHEAD;
        let Some(output) = self.page.outputs.last_mut() else { return };
        if line.line.len() <= PART_BYTES {
            output.lines.push(line);
            return;
        }
        let count = line.line.len().div_ceil(PART_BYTES);
        for (index, part) in line.line.chunks(PART_BYTES).enumerate() {
            let partial = index + 1 < count;
            output.lines.push(LogLine { at_ms: line.at_ms, stderr: line.stderr, line: part.to_vec(), partial, gap: false });
        }
    }

    fn add_problem(&mut self, problem: LogProblem) {
        self.page_bytes += problem.reason.len() + LINE_OVERHEAD;
        self.page.problems.push(problem);
    }

    async fn send_page(&mut self) {
        (self.page_bytes, self.last_instance) = (0, None);
        // The task is aborted when its receiver is dropped.
        let _ = self.pages.send(std::mem::take(&mut self.page)).await;
    }
}
