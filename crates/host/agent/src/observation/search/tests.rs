//! Tests of searches in a simulated runtime and a real archive.

use std::fs;

use bytes::Bytes;
use ring_proto::agent::v1::LogProblem;
use ring_runtime::{LogLine, LogSource, Runtime};
use ring_types::{Name, Timestamp};

use super::scanner::{MAX_LINE, Scanner};
use super::*;
use crate::observation::archive::tests::{Node, id, shop, timed};

fn all() -> LogSearch {
    LogSearch { selection: Some(shop()), archived: true, ..LogSearch::default() }
}

fn shared(node: &Node, search: LogSearch) -> Shared {
    Shared {
        archive: Arc::clone(&node.archive),
        filter: Arc::new(Filter::new(search).unwrap()),
        turn: Arc::new(Semaphore::new(1)),
    }
}

fn live(node: &Node, number: u128) -> Source {
    Source::live(id(number), Name::new("web").unwrap(), Some(Arc::new(node.runtime.clone()) as Arc<dyn Runtime>))
}

/// Runs a search that has already read `searched` bytes.
async fn search_after(node: &Node, search: LogSearch, running: &[u128], searched: u64) -> (Vec<String>, Vec<LogProblem>) {
    let (sender, mut pages) = mpsc::channel(64);
    let mut merge = Merge::new(shared(node, search), sender);
    merge.searched = searched;
    merge.run(running.iter().map(|number| live(node, *number)).collect()).await;
    let (mut lines, mut problems) = (Vec::new(), Vec::new());
    while let Some(page) = pages.recv().await {
        lines.extend(page.outputs.into_iter().flat_map(|output| output.lines).map(|line| String::from_utf8(line.line).unwrap()));
        problems.extend(page.problems);
    }
    (lines, problems)
}

async fn lines(node: &Node, search: LogSearch, running: &[u128]) -> String {
    let (lines, problems) = search_after(node, search, running, 0).await;
    assert!(problems.is_empty(), "{problems:?}");
    lines.join(" ")
}

/// Instance 1 is archived, 2 is archived but not yet removed, and 3 runs.
async fn three_instances() -> Node {
    let node = Node::new();
    node.create(1, timed(&[(10, "a1"), (40, "a2")])).await;
    node.create(2, timed(&[(20, "b1"), (50, "b2")])).await;
    node.create(3, timed(&[(30, "c1"), (60, "c2")])).await;
    node.copy(1).await;
    node.copy(2).await;
    node.runtime.vanish(id(1));
    node
}

#[tokio::test]
async fn each_line_comes_once_and_in_the_order_of_its_time() {
    let node = three_instances().await;
    assert_eq!(lines(&node, all(), &[2, 3]).await, "a1 b1 c1 a2 b2 c2");
    assert_eq!(lines(&node, LogSearch { archived: false, ..all() }, &[2, 3]).await, "b1 c1 b2 c2");
}

#[tokio::test]
async fn the_tail_counts_the_lines_that_pass_the_other_filters() {
    let node = three_instances().await;
    assert_eq!(lines(&node, LogSearch { since_ms: Some(20), until_ms: Some(50), ..all() }, &[3]).await, "b1 c1 a2");
    assert_eq!(lines(&node, LogSearch { pattern: Some("^[ac]".to_owned()), ..all() }, &[3]).await, "a1 c1 a2 c2");
    let last = LogSearch { tail: Some(1), ..all() };
    assert_eq!(lines(&node, last.clone(), &[3]).await, "a2 b2 c2");
    assert_eq!(lines(&node, LogSearch { pattern: Some("1".to_owned()), ..last.clone() }, &[3]).await, "a1 b1 c1");
    assert_eq!(lines(&node, LogSearch { until_ms: Some(50), ..last }, &[3]).await, "b1 c1 a2");
}

#[tokio::test]
async fn an_instance_that_is_removed_during_a_search_continues_in_the_archive() {
    let node = Node::new();
    // Many lines have the same time, and the first batch ends among them.
    let written: Vec<_> = (0..300_i64).map(|number| (number / 100, format!("{number:01000}"))).collect();
    node.create(1, written.clone()).await;
    let (shared, mut source, mut read) = (shared(&node, all()), live(&node, 1), Vec::new());
    loop {
        while source.needs_input(&shared.filter) {
            source.read(&shared).await;
        }
        let Some(line) = source.pop() else { break };
        read.push((line.at_ms, String::from_utf8(line.line).unwrap()));
        if read.len() == 1 {
            node.copy(1).await;
            node.runtime.vanish(id(1));
        }
    }
    assert_eq!((read.len(), source.problems.len()), (300, 0));
    assert_eq!(read, written);
}

#[tokio::test]
async fn a_damaged_file_is_reported_and_the_others_are_searched() {
    let node = three_instances().await;
    let bytes = fs::read(node.path(1)).unwrap();
    fs::write(node.path(1), &bytes[..bytes.len() - 1]).unwrap();
    let (lines, problems) = search_after(&node, all(), &[3], 0).await;
    assert_eq!(lines, ["b1", "c1", "b2", "c2"]);
    assert_eq!((problems.len(), problems[0].permanent), (1, true));
    assert!(problems[0].instance_id == id(1).to_string() && problems[0].reason.contains("damaged"), "{problems:?}");
}

#[tokio::test]
async fn deleted_files_are_reported_only_in_the_time_of_the_search() {
    let node = three_instances().await;
    node.archive.free(1).await;
    let (found, problems) = search_after(&node, all(), &[3], 0).await;
    assert_eq!(found, ["b1", "c1", "b2", "c2"]);
    assert!(problems.len() == 1 && problems[0].permanent && problems[0].reason.contains("nearly full"), "{problems:?}");
    assert_eq!(lines(&node, LogSearch { since_ms: Some(41), ..all() }, &[3]).await, "b2 c2");
    assert_eq!(lines(&node, LogSearch { until_ms: Some(10), ..all() }, &[3]).await, "");
    assert_eq!(lines(&node, LogSearch { archived: false, ..all() }, &[3]).await, "c1 c2");
}

#[tokio::test]
async fn a_limit_or_a_broken_runtime_never_looks_like_no_match() {
    let node = three_instances().await;
    let nothing = LogSearch { pattern: Some("absent".to_owned()), ..all() };
    let (_, problems) = search_after(&node, nothing.clone(), &[3], (1 << 30) - 1).await;
    assert!(problems.len() == 1 && problems[0].reason.contains("1 GiB") && !problems[0].permanent, "{problems:?}");
    node.runtime.set_problem(Some("the engine is down"));
    let (_, problems) = search_after(&node, nothing, &[3], 0).await;
    assert!(problems.len() == 1 && problems[0].reason == "the engine is down" && !problems[0].permanent, "{problems:?}");
}

fn part(source: LogSource, text: &str, partial: bool) -> LogLine {
    LogLine { partial, ..LogLine::whole(Timestamp(1), source, Bytes::copy_from_slice(text.as_bytes())) }
}

#[test]
fn a_pattern_matches_across_the_parts_of_a_line() {
    let filter = Filter::new(LogSearch { pattern: Some("needle".to_owned()), ..all() }).unwrap();
    let (out, err, mut scanner) = (LogSource::Stdout, LogSource::Stderr, Scanner::default());
    let parts = vec![part(out, "a nee", true), part(err, "dle", false), part(out, "dle", false), part(err, "last needle", true)];
    scanner.scan(parts, &filter);
    assert_eq!(scanner.finish(&filter), None);
    let lines: Vec<_> = std::iter::from_fn(|| scanner.pop()).map(|line| String::from_utf8(line.line).unwrap()).collect();
    assert_eq!(lines, ["a needle", "last needle"]);
}

#[test]
fn an_endless_line_takes_limited_memory_and_a_gap_outlives_its_line() {
    let filter = Filter::new(LogSearch { pattern: Some("needle".to_owned()), ..all() }).unwrap();
    let mut scanner = Scanner::default();
    let long = LogLine { gap: true, ..part(LogSource::Stdout, &"x".repeat(MAX_LINE / 4), true) };
    scanner.scan(vec![long; 5], &filter);
    assert_eq!(scanner.memory(), MAX_LINE / 4);
    assert_eq!(scanner.finish(&filter), Some(Timestamp(1)));
}
