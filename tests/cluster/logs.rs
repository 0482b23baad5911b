//! Tests large outputs. All lines and bytes must arrive, and no process may need more memory for more output.

mod archive;
mod export;

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use ring_testkit::process::Process;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, worker};
use ring_testkit::{Cluster, wait};
use serde_json::json;

/// The number of portions. The runtime keeps about 20 MiB of output, so the job waits until each portion has arrived.
const PORTIONS: u64 = 12;
/// The number of bytes of an unfinished line that can be held back.
const MAX_UNFINISHED_LINE: u64 = 16 << 10;
/// The allowed growth of memory: half of the long line. A busy process fills more of its buffers, but must not keep the whole
/// line.
const MAX_GROWTH: u64 = 48 << 20;

/// Returns the number of portions. `RING_TEST_PORTIONS` changes it, for a test with realistic sizes.
fn portions() -> u64 {
    std::env::var("RING_TEST_PORTIONS").map_or(PORTIONS, |text| text.parse().unwrap())
}

/// Returns the peak memory of a process since the last reset, in bytes. Returns `None` if the process has ended.
fn peak_memory(pid: i32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| kib << 10)
}

/// Resets the peak memory of a process.
fn reset_peak(pid: i32) {
    fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
}

/// Follows a job that writes many portions. Returns the received output, and a summary of memory and time.
fn follow_job(dir: &Path, portion: &str, bytes: u64) -> (Vec<u8>, String) {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let (count, at) = (portions(), dir.display());
    let script = format!(
        "i=0; while [ $i -lt {count} ]; do {portion}; i=$((i+1)); until [ -e {at}/$i ]; do sleep 0.02; done; done; echo; echo end"
    );
    let id = cluster.apply_one(job("much", Runtime::Process, &script)).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    let begun = Instant::now();
    let out = dir.join("out");
    let reader = cluster.cli().spawn("reader", &out, ["deployment", "logs", "much", "--follow"]).unwrap();
    let nodes =
        [("control", cluster.control(0).pid().unwrap()), ("agent", cluster.agent(0).pid().unwrap()), ("client", reader.pid())];
    let (mut before, mut figures) = (Vec::new(), String::new());
    for portion in 1..=count {
        wait_received(&reader, &out, portion * bytes - MAX_UNFINISHED_LINE);
        if portion == 1 {
            // From now on, more output must not need more memory.
            before = nodes.iter().map(|(_, pid)| (reset_peak(*pid), peak_memory(*pid).unwrap()).1).collect();
        }
        if portion == count {
            for ((name, pid), before) in nodes.iter().zip(&before) {
                let most = peak_memory(*pid).unwrap();
                write!(figures, "{name}: {} MiB, at most {} MiB; ", before >> 20, most >> 20).unwrap();
                assert!(most < before + MAX_GROWTH, "{name}: the memory grew from {before} to {most} bytes");
            }
            write!(figures, "{} bytes in {:?}", count * bytes, begun.elapsed()).unwrap();
        }
        fs::write(dir.join(portion.to_string()), "").unwrap();
    }
    assert!(reader.wait_exit(IN_TIME).unwrap().success(), "{}", reader.tail());
    (fs::read(out).unwrap(), figures)
}

fn wait_received(reader: &Process, out: &Path, bytes: u64) {
    let there = || fs::metadata(out).is_ok_and(|file| file.len() >= bytes);
    wait::until(Duration::from_mins(5), &format!("{bytes} bytes"), there)
        .unwrap_or_else(|error| panic!("{error}: {}", reader.tail()));
}

#[test]
fn a_line_without_end_passes_through_every_process_with_little_memory() {
    let dir = tempfile::tempdir().unwrap();
    let bytes = 8 << 20;
    let (all, figures) = follow_job(dir.path(), &format!("head -c {bytes} /dev/zero | tr '\\0' '\\377'"), bytes);
    println!("{figures}");
    let (line, rest) = all.split_at((portions() * bytes) as usize);
    assert!(line.iter().all(|byte| *byte == 0xff), "all bytes must arrive unchanged");
    assert_eq!(rest, b"\nend\n");
}

#[test]
fn any_number_of_lines_passes_through_every_process_with_little_memory() {
    let dir = tempfile::tempdir().unwrap();
    let (all, figures) = follow_job(dir.path(), "seq -f %07.0f 0 19999", 20_000 * 8);
    println!("{figures}");
    let mut lines = all.split(|byte| *byte == b'\n');
    for portion in 0..portions() {
        for number in 0..20_000 {
            assert_eq!(lines.next().unwrap(), format!("{number:07}").as_bytes(), "portion {portion}");
        }
    }
    assert_eq!(lines.collect::<Vec<_>>(), [&b""[..], b"end", b""]);
}

/// Checks the output of a finished job: the complete output, and a given number of last lines.
#[test]
fn stored_output_is_complete_and_exact() {
    let cluster = Cluster::loopback(2, 1).unwrap();
    let script = r#"head -c 20000 /dev/zero | tr "\0" j; echo; printf "\377\344\n"; seq 30000"#;
    let id = cluster.apply_one(job("output", Runtime::Process, script)).unwrap();
    cluster.wait_status(&id, "completed").unwrap();
    let numbers = |from: u32| {
        let lines: Vec<_> = (from..=30_000).map(|number| number.to_string()).collect();
        [lines.join("\n").as_bytes(), b"\n"].concat()
    };
    let expected = [&b"j".repeat(20_000)[..], b"\n\xff\xe4\n", &numbers(1)].concat();
    // The control node without the agent session must read the output through the other one.
    for control in 0..2 {
        let logs = |more: &[&str]| {
            let arguments = ["deployment", "logs", "output"].iter().chain(more);
            let output = cluster.cli_to(control).command(arguments).output().unwrap();
            assert!(output.status.success() && output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
            output.stdout
        };
        assert!(logs(&[]) == expected, "the output must be complete");
        assert!(logs(&["--raw"]) == expected, "the raw output must be complete");
        assert!(logs(&["--tail", "25000"]) == numbers(5001), "the last 25000 lines");
        assert!(logs(&["--tail", "30002"]) == expected, "a line in several parts must count once");
        assert!(logs(&["--tail", "30001"]) == expected[20_001..], "a line in several parts must be omitted as a whole");
    }
}

#[test]
fn a_notice_reports_deleted_older_output() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let id = cluster.apply_one(job("much", Runtime::Process, "seq -f %01000.0f 40000")).unwrap();
    cluster.wait_status(&id, "completed").unwrap();
    let all = cluster.cli().run(["deployment", "logs", "much"]).unwrap();
    assert_eq!((all.code, all.stderr.lines().count()), (Some(0), 1), "{}", all.stderr);
    assert!(all.stderr.starts_with("warning: output of instance ") && all.stderr.contains(" was deleted: "), "{}", all.stderr);
    let mut lines = all.stdout.lines().map(|line| line.parse::<u64>().unwrap());
    let first = lines.next().unwrap();
    assert!(first > 1 && lines.eq(first + 1..=40_000), "all lines after line {first} must exist");
    let last = cluster.cli().run(["deployment", "logs", "much", "--tail", "10000"]).unwrap();
    assert_eq!((last.stdout.lines().count(), last.stderr.as_str()), (10_000, ""));
}

#[test]
fn a_warning_reports_output_that_was_deleted_on_the_node() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let mut parallel = job("parallel", Runtime::Process, "echo result");
    parallel["completions"] = 2.into();
    for spec in [job("single", Runtime::Process, "echo result"), parallel] {
        let id = cluster.apply_one(spec).unwrap();
        let ended = cluster.wait_status(&id, "completed").unwrap();
        for instance in ended["instances"].as_array().unwrap() {
            let dir = cluster.agent(0).data_dir().join("agent/process").join(instance["id"].as_str().unwrap());
            fs::remove_dir_all(dir).unwrap();
        }
        for options in [&[][..], &["--follow"], &["--tail", "1"]] {
            let logs = cluster.cli().run([&["logs", &id][..], options].concat()).unwrap();
            assert_eq!((logs.code, logs.stdout.as_str()), (Some(0), ""), "{options:?}: {}", logs.stderr);
            assert!(logs.stderr.starts_with("warning: ") && logs.stderr.contains("deleted on the node"), "{}", logs.stderr);
        }
        assert_eq!(cluster.get_from(0, &format!("/deployments/{id}/logs")).unwrap().status, 200);
    }
}

#[test]
fn apply_returns_after_the_first_crash_with_the_output() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let crashing = worker("db", Runtime::Process, "echo no password >&2; exit 3");
    let mut dependent = worker("web", Runtime::Process, "sleep 1000");
    dependent["depends_on"] = json!([{ "deployment": "db", "condition": "running" }]);
    let file = dir.path().join("shop.json");
    fs::write(&file, manifest([crashing, dependent]).to_string()).unwrap();
    let applied = cluster.cli().run(["apply", file.to_str().unwrap()]).unwrap();
    assert!(applied.success(), "{}", applied.stderr);
    for text in
        ["warning: deployment 'test/db' has crashed: exit code 3", "\n  no password\n", "warning: deployment 'test/web' pending"]
    {
        assert!(applied.stderr.contains(text), "{text}: {}", applied.stderr);
    }
}
