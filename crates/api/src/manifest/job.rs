//! Schedules, indexes and concurrency groups of jobs.

use ring_types::{Concurrency, Name, Parallel, Rule, Schedule};

use super::fields;
use super::parts::read_object;
use super::reader::{FieldPath, Fields, Reader};
use super::table::FromNode;
use super::tree::Node;

impl FromNode for Schedule {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        if node.entries().is_some() {
            return read_object(&fields::SCHEDULE, Self::new(""), reader, node, at);
        }
        reader.text(node, at).map(|cron| Self::new(&cron))
    }
}

impl FromNode for Concurrency {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        if node.entries().is_some() {
            return read_object(&fields::CONCURRENCY, Self { group: Name::least(), limit: 1 }, reader, node, at);
        }
        Name::from_node(reader, node, at).map(|group| Self { group, limit: 1 })
    }
}

/// The fields of a parallel job as they are written.
#[derive(Clone, Copy, Default)]
pub(super) struct ParallelFields {
    pub(super) completions: Option<u32>,
    pub(super) parallelism: Option<u32>,
    pub(super) max_failed: Option<u32>,
}

impl ParallelFields {
    /// Combines the fields. `None` for a deployment without indexes.
    pub(super) fn combine(self, reader: &mut Reader, deployment: &Fields<'_>) -> Option<Parallel> {
        let dependent = ["parallelism", "max_failed"].into_iter().find_map(|name| Some((name, deployment.get(name)?.0.line)));
        if let Some((name, line)) = dependent.filter(|_| deployment.get("completions").is_none()) {
            let message = format!("{name} requires completions: set completions to the number of indexes, or remove {name}");
            reader.fail(&deployment.at.field("completions"), line, Rule::Required, message);
        }
        Some(Parallel { completions: self.completions?, parallelism: self.parallelism.unwrap_or(1), max_failed: self.max_failed })
    }
}
