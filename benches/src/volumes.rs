//! Measures backups and restores beside restic, and the downtime of a move beside the second pass of rsync.
//!
//! All programs read the same volume from the page cache. Targets and copies are folders on the same disk.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ring_guard::Need;
use ring_testkit::command::{command, run_within};
use ring_testkit::lab::has_programs;
use ring_testkit::process::Memory;
use ring_testkit::volumes::with_volume;
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, Process, ports, wait};

use crate::out;
use crate::stats::median;
use crate::table::Table;

const CHANGED_BYTES: u64 = 50 << 20;
const DEADLINE: Duration = Duration::from_mins(30);
/// The kernel forgets the peak memory of a process at its end.
const MEMORY_INTERVAL: Duration = Duration::from_millis(10);
const ROWS: [&str; 6] = [
    "backup: ring",
    "backup: restic",
    "restore: ring",
    "restore: restic and sync",
    "move: downtime with ring",
    "move: second rsync and sync",
];

struct Cost {
    time: Duration,
    /// Peak resident bytes of the agent or of restic.
    memory: Option<u64>,
}

/// A new cluster with the volume `test/files`.
struct Round {
    cluster: Cluster,
    dir: tempfile::TempDir,
    files: u64,
    bytes: u64,
}

/// Returns one table for `files` files and one for a single file, with median times and the highest memory.
pub fn measure(mebibytes: u64, files: u64, rounds: usize) -> Result<Vec<Table>> {
    if !ring_guard::has(&[Need::Mounts]) {
        return Ok(Vec::new());
    }
    if !has_programs(&["restic", "rsync", "python3"]) {
        return Ok(Vec::new());
    }
    let mut tables = Vec::new();
    for (files, title) in [(files, format!("{mebibytes} MiB in {files} files")), (1, format!("{mebibytes} MiB in one file"))] {
        let mut results = Vec::new();
        for number in 1..=rounds {
            let round = Round { cluster: Cluster::loopback(1, 2)?, dir: tempfile::tempdir()?, files, bytes: mebibytes << 20 };
            let costs = round.run().with_context(|| round.cluster.log_tails())?;
            out::progress(&format!("{title}, round {number}: {:.2?}", costs.each_ref().map(|cost| cost.time)));
            results.push(costs);
        }
        let mut table = Table::new(&[&title, "time", "peak memory"]);
        let seconds = |row: usize| median(results.iter().map(|costs| costs[row].time.as_secs_f64()));
        for (row, name) in ROWS.into_iter().enumerate() {
            let time = seconds(row);
            let memory = results.iter().filter_map(|costs| costs[row].memory).max();
            table.row([
                name.to_owned(),
                format!("{time:.2} s"),
                memory.map_or("–".into(), |bytes| format!("{} MB", bytes / 1_000_000)),
            ]);
        }
        for (row, subject, competitor) in [(0, "backup", "restic"), (2, "restore", "restic"), (4, "move", "rsync")] {
            table.compare(&format!("{subject}, {title}"), competitor, seconds(row + 1) / seconds(row));
        }
        tables.push(table);
    }
    Ok(tables)
}

impl Round {
    /// Returns the costs in the order of [`ROWS`].
    fn run(&self) -> Result<[Cost; 6]> {
        self.deploy()?;
        let (dir, source) = (self.dir.path().display(), self.cluster.volume_dir("files")?);
        self.shell(&format!("mkdir target; {}", self.write("create", &source)))?;
        self.cluster.ring(&format!("backup target create disk --path {dir}/target"))?;
        let backup = self.ring("backup create test/files --target disk --mode live")?;
        let restore = self.ring("volume restore test/files --to restored --node a1")?;
        self.compare(&source, &self.cluster.volume_dir("restored")?)?;
        self.restic("init")?;
        let restic_backup = self.restic(&format!("backup {}", source.display()))?;
        let mut restic_restore = self.restic("restore latest --target restored")?;
        restic_restore.time += self.shell("sync --file-system restored")?;
        // ext4 creates files slowly after many deletions, so the restored files stay until the end of the round.
        self.shell("rm -r target/* repository")?;
        let rsync = self.rsync(&source)?;
        Ok([backup, restic_backup, restore, restic_restore, self.move_volume(&source)?, rsync])
    }

    /// Starts a service that records the times of its start and its end, and writes its changes after SIGTERM.
    fn deploy(&self) -> Result<()> {
        let (dir, mount) = (self.dir.path().display(), self.dir.path().join("mount"));
        fs::write(self.dir.path().join("files.py"), include_str!("volumes/files.py"))?;
        let (note, change) = (format!("date +%s%N >>{dir}/times"), self.write("change", &mount));
        let script = format!("{note}; trap '{change} && {note}; exit' TERM; sleep 100000 & wait");
        let mut service = with_volume(worker("service", Runtime::Process, &script), "files", &mount);
        service["stop_grace"] = "5m".into();
        self.cluster.import_file("files", "a1", b"")?;
        self.cluster.wait_status(&self.cluster.apply_one(service)?, "running").map(drop)
    }

    fn write(&self, action: &str, folder: &Path) -> String {
        let (dir, folder) = (self.dir.path().display(), folder.display());
        format!("python3 {dir}/files.py {action} {folder} {} {} {CHANGED_BYTES}", self.files, self.bytes)
    }

    fn ring(&self, line: &str) -> Result<Cost> {
        let agent = self.cluster.agent(0);
        // This value resets the peak to the current size; see proc(5).
        fs::write(format!("/proc/{}/clear_refs", agent.pid().context("the agent has ended")?), "5")?;
        rustix::fs::sync();
        let time = timed(self.cluster.cli().command(line.split(' ')))?;
        Ok(Cost { time, memory: Some(agent.memory()?.peak) })
    }

    fn restic(&self, line: &str) -> Result<Cost> {
        let mut restic = command("restic", format!("--quiet --repo repository --cache-dir cache {line}").split(' '));
        restic.current_dir(&self.dir).env("RESTIC_PASSWORD", "figures");
        rustix::fs::sync();
        let (start, mut memory) = (Instant::now(), None);
        let process = Process::spawn("restic", restic, &self.dir.path().join("restic.log"))?;
        while process.exited()?.is_none() && start.elapsed() < DEADLINE {
            memory = memory.max(Memory::of(process.pid()).ok().map(|memory| memory.peak));
            std::thread::sleep(MEMORY_INTERVAL);
        }
        ensure!(process.exited()?.is_some_and(|status| status.success()), "{}", process.tail());
        Ok(Cost { time: start.elapsed(), memory })
    }

    fn rsync(&self, source: &Path) -> Result<Cost> {
        let (port, copy) = (ports::free_one()?, self.dir.path().join("copy"));
        fs::create_dir(&copy)?;
        let config = format!("[copy]\npath = {}\nread only = no\nuid = 0\ngid = 0\n", copy.display());
        fs::write(copy.with_extension("conf"), config)?;
        let arguments = format!("--daemon --no-detach --address=127.0.0.1 --port={port} --config={}.conf", copy.display());
        let _daemon = Process::spawn("rsync", command("rsync", arguments.split(' ')), &copy.with_extension("log"))?;
        wait::until(IN_TIME, "rsync to listen", || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok())?;
        // The negative window compares nanoseconds. Without `--inplace`, rsync would write a large file completely.
        let flags = "-aHAX --numeric-ids --delete --inplace --modify-window=-1";
        let pass = format!("rsync {flags} {}/ rsync://127.0.0.1:{port}/copy; sync --file-system copy", source.display());
        self.shell(&format!("{pass}; {}", self.write("change", source)))?;
        let time = self.shell(&pass)?;
        self.compare(source, &copy)?;
        Ok(Cost { time, memory: None })
    }

    fn move_volume(&self, source: &Path) -> Result<Cost> {
        let sender = self.ring("volume move test/files a2 --max-downtime 10m")?;
        let time = wait::eventually(IN_TIME, "the start on the destination", || {
            let times = fs::read_to_string(self.dir.path().join("times"))?;
            let times = times.lines().map(str::parse).collect::<Result<Vec<u64>, _>>()?;
            Ok(if let [_, ended, started] = times[..] { Some(Duration::from_nanos(started - ended)) } else { None })
        })?;
        self.compare(source, &self.cluster.volume_dir("files")?)?;
        Ok(Cost { time, memory: sender.memory.max(Some(self.cluster.agent(1).memory()?.peak)) })
    }

    fn compare(&self, source: &Path, copy: &Path) -> Result<()> {
        self.shell(&format!("diff --recursive --brief {} {}", source.display(), copy.display())).map(drop)
    }

    fn shell(&self, script: &str) -> Result<Duration> {
        let mut shell = command("sh", ["-ec", script]);
        shell.current_dir(&self.dir);
        timed(shell)
    }
}

fn timed(command: Command) -> Result<Duration> {
    let start = Instant::now();
    run_within(command, DEADLINE)?.ok()?;
    Ok(start.elapsed())
}
