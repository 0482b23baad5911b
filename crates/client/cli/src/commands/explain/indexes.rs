//! Describes the indexes of parallel jobs.

use ring_api::client::Client;
use ring_api::model::{Deployment, IndexCounts};
use ring_types::IndexStatus;

/// Maximum number of ranges in a message.
const MAX_RANGES: usize = 20;

/// `37/100 indexes completed, 2 failed`
pub(crate) fn progress(counts: IndexCounts) -> String {
    let failed = if counts.failed == 0 { String::new() } else { format!(", {} failed", counts.failed) };
    format!("{}/{} indexes completed{failed}", counts.completed, counts.total())
}

/// The failed indexes of a job. A failed request is ignored, because the result only adds details to another error.
pub(crate) async fn failed(client: &Client, job: &Deployment) -> Vec<u32> {
    if job.indexes.is_none_or(|counts| counts.failed == 0) {
        return Vec::new();
    }
    let found = client.indexes(job.id, Some(IndexStatus::Failed)).await.unwrap_or_default();
    found.into_iter().map(|one| one.index).collect()
}

/// Formats ascending indexes, such as `3, 7-9`.
pub(crate) fn ranges(indexes: &[u32]) -> String {
    let mut ranges = indexes.chunk_by(|a, b| a + 1 == *b);
    let text = |range: &[u32]| match range {
        [first, .., last] => format!("{first}-{last}"),
        _ => range[0].to_string(),
    };
    let shown = ranges.by_ref().take(MAX_RANGES).map(text).collect::<Vec<_>>().join(", ");
    match ranges.flatten().count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_joined_and_limited() {
        assert_eq!(ranges(&[0, 3, 4, 7, 8, 9]), "0, 3-4, 7-9");
        assert!(ranges(&(0..10_000).step_by(2).collect::<Vec<_>>()).ends_with("36, 38 and 4980 more"));
    }
}
