//! Merges lines by time. The lines of one source keep their order, and the caller decides when enough lines have arrived.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ring_api::model::{LogLine, LogStream};
use ring_types::Timestamp;

/// The waiting lines of the sources `K`, each with a value `T` of the caller.
pub(super) struct Merge<K, T> {
    queues: BTreeMap<K, VecDeque<(LogLine, T)>>,
    /// The time of the first line of each queue.
    heads: BTreeSet<(Option<Timestamp>, K)>,
    /// The source of the last line, and whether its stdout and its stderr are in the middle of a long line.
    last: Option<(K, [bool; 2])>,
}

impl<K, T> Default for Merge<K, T> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), heads: BTreeSet::new(), last: None }
    }
}

impl<K: Copy + Ord, T> Merge<K, T> {
    pub(super) fn push(&mut self, source: K, line: LogLine, value: T) {
        let queue = self.queues.entry(source).or_default();
        if queue.is_empty() {
            self.heads.insert((line.timestamp, source));
        }
        queue.push_back((line, value));
    }

    pub(super) fn has(&self, source: K) -> bool {
        self.queues.contains_key(&source)
    }

    /// The value of the first line of each source.
    pub(super) fn first_values(&self) -> impl Iterator<Item = &T> {
        self.queues.values().filter_map(|queue| Some(&queue.front()?.1))
    }

    pub(super) fn earliest(&self) -> Option<K> {
        self.heads.first().map(|(_, source)| *source)
    }

    /// The source whose next line continues a long one.
    pub(super) fn unfinished(&self) -> Option<K> {
        self.last.filter(|(_, streams)| streams.contains(&true)).map(|(source, _)| source)
    }

    pub(super) fn abandon_unfinished(&mut self) {
        self.last = None;
    }

    pub(super) fn take(&mut self, source: K) -> Option<(LogLine, T)> {
        let queue = self.queues.get_mut(&source)?;
        let (line, value) = queue.pop_front()?;
        self.heads.remove(&(line.timestamp, source));
        if let Some((next, _)) = queue.front() {
            self.heads.insert((next.timestamp, source));
        } else {
            self.queues.remove(&source);
        }
        let mut streams = self.last.filter(|(last, _)| *last == source).map_or([false; 2], |(_, streams)| streams);
        streams[usize::from(line.stream == LogStream::Stderr)] = line.partial;
        self.last = Some((source, streams));
        Some((line, value))
    }
}
