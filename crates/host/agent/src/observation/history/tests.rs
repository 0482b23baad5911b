//! Tests the files of the history and the search in the access log.

use std::fs;

use ring_proto::agent::v1::RequestSearch;

use super::*;

const DAY_MS: i64 = 1440 * MINUTE_MS;
const START: i64 = 20_000 * DAY_MS;

fn add(history: &UsageHistory, at_ms: i64, cpu: u64) {
    let point = UsagePoint { at_ms, cpu_samples: 1, cpu_sum: cpu, cpu_peak: cpu, requests: 1, ..UsagePoint::default() };
    history.add(("shop".into(), "web".into()), &point);
}

/// Minute, mean and peak of each point.
fn points(history: &UsageHistory, created: i64, step_ms: i64) -> Vec<(i64, u64, u64)> {
    let namespaces = [("shop".to_owned(), created)].into();
    let query = UsageQuery { since_ms: START, until_ms: START + 30 * DAY_MS, step_ms, namespaces, ..UsageQuery::default() };
    let points = history.query(&query).series.into_iter().flat_map(|series| series.points);
    points.map(|one| ((one.at_ms - START) / MINUTE_MS, one.cpu_mean().unwrap(), one.cpu_peak)).collect()
}

#[test]
fn a_step_keeps_its_peak_and_a_gap_is_no_zero() {
    let dir = tempfile::tempdir().unwrap();
    let history = UsageHistory::new(dir.path());
    for (minute, cpu) in [(0, 100), (0, 300), (1, 800), (25, 50)] {
        add(&history, START + minute * MINUTE_MS + 5, cpu);
        history.save(Some(Timestamp(START + minute * MINUTE_MS)));
    }
    assert_eq!(points(&history, 0, MINUTE_MS), [(0, 200, 300), (1, 800, 800), (25, 50, 50)]);
    assert_eq!(points(&history, 0, 10 * MINUTE_MS), [(0, 400, 800), (20, 50, 50)]);
    assert_eq!(points(&history, START + 2 * MINUTE_MS, MINUTE_MS), [(25, 50, 50)], "a new namespace sees no earlier points");
    let gap = |since: i64, until: i64| {
        let query =
            UsageQuery { since_ms: START + since * MINUTE_MS, until_ms: START + until * MINUTE_MS, ..UsageQuery::default() };
        history.query(&query).gap.map(|gap| [gap.since_ms, gap.until_ms].map(|at| (at - START) / MINUTE_MS))
    };
    assert_eq!([gap(0, 2), gap(10, 12), gap(25, 30)], [None, Some([2, 25]), None]);
}

#[test]
fn only_a_crash_reports_the_start_of_its_minute_as_missing() {
    for (stops_cleanly, missing) in [(true, None), (false, Some([0, 50_000]))] {
        let dir = tempfile::tempdir().unwrap();
        let [first, second] = [(), ()].map(|()| UsageHistory::new(dir.path()));
        add(&first, START + 40_000, 100);
        first.save(Some(Timestamp(START + 40_000)));
        if stops_cleanly {
            first.save(None);
        }
        add(&second, START + 50_000, 100);
        second.save(Some(Timestamp(START + 50_000)));
        let gap = second.query(&UsageQuery { since_ms: START, until_ms: START + MINUTE_MS, ..UsageQuery::default() }).gap;
        assert_eq!(gap.map(|gap| [gap.since_ms - START, gap.until_ms - START]), missing);
    }
}

#[test]
fn a_torn_write_and_a_clock_that_was_set_back_lose_no_other_minute() {
    let dir = tempfile::tempdir().unwrap();
    let history = UsageHistory::new(dir.path());
    for minute in [5, 6] {
        add(&history, START + minute * MINUTE_MS, 100);
        history.save(None);
    }
    let file = dir.path().join("usage/20000");
    let bytes = fs::read(&file).unwrap();
    fs::write(&file, &bytes[..bytes.len() - 3]).unwrap();
    let restarted = UsageHistory::new(dir.path());
    add(&restarted, START + MINUTE_MS, 200);
    restarted.save(None);
    assert_eq!(points(&restarted, 0, MINUTE_MS), [(1, 200, 200), (5, 100, 100)]);
}

#[test]
fn eight_days_stay_and_no_data_directory_is_created() {
    let dir = tempfile::tempdir().unwrap();
    let history = UsageHistory::new(dir.path());
    for day in 0..12 {
        add(&history, START + day * DAY_MS, 1);
        history.save(None);
    }
    assert_eq!(points(&history, 0, DAY_MS).iter().map(|point| point.0 / 1440).collect::<Vec<_>>(), [4, 5, 6, 7, 8, 9, 10, 11]);
    let mut files = DayFiles::new(dir.path().join("missing/usage"));
    assert!(files.append(START, b"x").is_err() && !dir.path().join("missing").exists());
}

#[test]
fn a_search_covers_both_files_and_only_its_namespace() {
    let dir = tempfile::tempdir().unwrap();
    let line = |n: i64| {
        let (namespace, status) = (if n % 2 == 0 { "shop" } else { "other" }, if n % 10 == 0 { 502 } else { 200 });
        let (time, duration_ms) = (Timestamp(START + n), if n % 100 == 0 { 1500.5 } else { 2.0 });
        let fields = serde_json::json!({ "time": time, "namespace": namespace, "deployment": "web", "status": status,
            "duration_ms": duration_ms, "error": (n % 100 == 2).then_some("cut"), "path": "/\"namespace\":\"shop\"" });
        format!("{fields}\n")
    };
    let paths = [dir.path().join("access.log"), dir.path().join("access.log.1")];
    fs::write(&paths[1], (0..600).map(line).collect::<String>()).unwrap();
    fs::write(&paths[0], (600..1000).map(line).collect::<String>() + "{\"namespace\":\"shop\",\"ti").unwrap();
    let all = RequestSearch { namespace: "shop".into(), limit: 1000, ..RequestSearch::default() };
    let search = |search: RequestSearch| requests::search(&paths, &search).unwrap();
    assert_eq!(search(RequestSearch { slower_ms: 1000, ..all.clone() }).lines.len(), 10);
    assert_eq!(search(RequestSearch { lowest_status: Some(500), highest_status: Some(599), ..all.clone() }).matches, 100);
    assert_eq!(search(RequestSearch { lowest_status: Some(499), or_broken: true, ..all.clone() }).matches, 110);
    assert_eq!(search(RequestSearch { deployments: vec!["db".into()], ..all.clone() }).matches, 0);
    let matching = |pattern: &str| search(RequestSearch { pattern: Some(pattern.to_owned()), ..all.clone() }).matches;
    assert_eq!((matching("web"), matching("^ /.namespace")), (0, 500), "a pattern searches only the request");
    let last = search(RequestSearch { limit: 1, ..all });
    assert_eq!((last.matches, last.lines, last.kept_since_ms), (500, vec![line(998)], Some(START)));
}
