//! A model test of the mistakes of users. Without a flag that names a loss, each acknowledged row stays readable, and a protected
//! route stays protected.
//!
//! The user passes no such flag. Each sequence begins with another step, so that the smallest run has all of them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context as _, Result, bail, ensure};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use ring_testkit::cli::RingCli;
use ring_testkit::lab::IMAGE;
use ring_testkit::network::{CONTROL, NetworkLab, PYTHON};
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, report, wait};
use serde_json::{Value, json};

use super::search::number;

const HOSTS: [&str; 2] = ["a1", "a2"];
const INGRESS: &str = "edge";
const LOGIN: &str = "shop:correct-horse@db";

#[derive(Clone, Copy, Debug)]
enum Step {
    ChangeVariable,
    DeleteAndApply,
    BackUpDamage,
    ForgetFile,
    ForgetVariable,
    RenameService,
    RenameVolume,
    ChangeMount,
}

const STEPS: [Step; 8] = [
    Step::ChangeVariable,
    Step::DeleteAndApply,
    Step::BackUpDamage,
    Step::ForgetFile,
    Step::ForgetVariable,
    Step::RenameService,
    Step::RenameVolume,
    Step::ChangeMount,
];

/// The parts of the files and of the command that a mistake changes.
#[derive(Clone)]
struct Inputs {
    service: &'static str,
    volume: &'static str,
    destination: &'static str,
    zone: String,
    options: &'static str,
}

struct User<'a> {
    net: &'a NetworkLab,
    cli: RingCli,
    name: String,
    folder: PathBuf,
    inputs: Inputs,
    rows: Vec<String>,
}

impl<'a> User<'a> {
    fn new(net: &'a NetworkLab, seed: u64) -> Result<Self> {
        let name = format!("p{seed}");
        let folder = net.lab.dir().join(&name);
        fs::create_dir(&folder)?;
        fs::write(folder.join("production.env"), "PASSWORD=correct-horse\n")?;
        let options = "-f compose.yaml -f production.yaml -e production.env";
        let inputs = Inputs { service: "db", volume: "data", destination: "/data", zone: "UTC".to_owned(), options };
        Ok(Self { net, cli: net.cluster.cli().clone().in_dir(&folder), name, folder, inputs, rows: Vec::new() })
    }

    fn write_files(&self, Inputs { service, volume, destination, zone, .. }: &Inputs) -> Result<()> {
        let program = self.net.lab.dir().join("shared/rows.py");
        let system = ["/usr", "/lib", "/lib64"].into_iter().map(Path::new).filter(|path| path.exists());
        let mut mounts: Vec<_> = system.chain([&*program]).map(|path| format!("{0}:{0}:ro", path.display())).collect();
        mounts.extend([format!("{volume}:{destination}"), "/var/state".to_owned()]);
        let route = |host: &str| json!({ "host": format!("{host}.{}.test", self.name), "port": 8080, "tls": false });
        let database = json!({
            "image": IMAGE, "command": [PYTHON, "-S", program], "init": true, "restart": "always", "volumes": mounts,
            "healthcheck": { "test": ["CMD", "true"], "interval": "1s" },
            "environment": { "TZ": zone, "LOGIN": "shop:${PASSWORD}@db" },
            "x-ring": { "routes": [route("www"), route("admin")], "placement": { "nodes": HOSTS }, "update": { "stop_delay": "0s" } },
        });
        let base = json!({ "name": self.name, "services": { *service: database }, "volumes": { *volume: {} } });
        let mut admin = route("admin");
        admin["allow"] = json!(["192.0.2.1"]);
        let backup = json!({ "target": "disk", "mode": "live", "keep": { "daily": 7, "weekly": 4 } });
        let production = json!({
            "services": { *service: { "x-ring": { "routes": [route("www"), admin] } } },
            "volumes": { *volume: { "x-ring": { "backup": backup } } },
        });
        fs::write(self.folder.join("compose.yaml"), base.to_string())?;
        Ok(fs::write(self.folder.join("production.yaml"), production.to_string())?)
    }

    /// Each apply also changes `TZ`, so that an answer shows which version gives it.
    fn apply(&mut self, change: impl FnOnce(&mut Inputs)) -> Result<bool> {
        let mut inputs = Inputs { zone: format!("Etc/GMT+{}", self.rows.len()), ..self.inputs.clone() };
        change(&mut inputs);
        self.write_files(&inputs)?;
        let mut outcome = self.cli.line(&format!("apply --prune {}", inputs.options))?;
        // The user follows a hint that names no loss.
        let is_stopped = outcome.stderr.contains("stop the old service first");
        if is_stopped {
            self.ok(&format!("stop {}/db", self.name))?;
            outcome = self.cli.line(&format!("apply --prune {}", inputs.options))?;
        }
        match outcome.code {
            Some(0) => self.inputs = Inputs { options: self.inputs.options, ..inputs },
            Some(1 | 5) if is_stopped => drop(self.ok(&format!("start {}/db", self.name))?),
            Some(1 | 5) => {}
            _ => bail!("{outcome:?}"),
        }
        self.write_files(&self.inputs)?;
        Ok(outcome.code == Some(0))
    }

    fn deploy(&mut self) -> Result<()> {
        ensure!(self.apply(|_| ())?, "an ordinary deploy was refused");
        Ok(())
    }

    fn ok(&self, line: &str) -> Result<String> {
        self.cli.ok(line.split(' '))
    }

    fn take(&mut self, step: Step) -> Result<()> {
        let mistake: fn(&mut Inputs) = match step {
            Step::ChangeVariable => return self.deploy(),
            Step::DeleteAndApply => {
                self.ok(&format!("delete {}", self.inputs.options))?;
                return self.deploy();
            }
            Step::BackUpDamage => return self.back_up_damage(),
            Step::ForgetFile => |inputs| inputs.options = "-f compose.yaml -e production.env",
            Step::ForgetVariable => |inputs| inputs.options = "-f compose.yaml -f production.yaml",
            Step::RenameService => |inputs| inputs.service = "database",
            Step::RenameVolume => |inputs| inputs.volume = "db-data",
            Step::ChangeMount => |inputs| inputs.destination = "/srv/data",
        };
        self.apply(mistake).map(drop)
    }

    /// The user saves the damaged data before the repair, and then restores the backup before it.
    fn back_up_damage(&self) -> Result<()> {
        let volume = format!("{}/data", self.name);
        let stored = self.ok(&format!("backup create {volume}"))?;
        let good = stored.split(' ').nth(1).context("the id of the backup")?;
        self.ask("damage")?;
        self.ok(&format!("backup create {volume}"))?;
        self.ok(&format!("volume restore {volume} --backup {good}")).map(drop)
    }

    fn get(&self, host: &str, path: &str) -> Result<(String, String)> {
        let (mut stream, mut answer) = (TcpStream::connect((self.net.lab.host(INGRESS).ip(), 80))?, String::new());
        stream.set_read_timeout(Some(IN_TIME))?;
        write!(stream, "GET /{path} HTTP/1.1\r\nhost: {host}.{}.test\r\nconnection: close\r\n\r\n", self.name)?;
        stream.read_to_string(&mut answer)?;
        let status = answer.split(' ').nth(1).unwrap_or_default().to_owned();
        Ok((status, answer.split_once("\r\n\r\n").unwrap_or_default().1.to_owned()))
    }

    fn ask(&self, path: &str) -> Result<Value> {
        let (status, body) = self.get("www", path)?;
        ensure!(status == "200", "{path}: {status} {body}");
        Ok(serde_json::from_str(&body)?)
    }

    /// Checks the oracle, and writes the next row.
    fn check(&mut self) -> Result<()> {
        // The routes of the old version apply until the end of its update.
        self.ok(&format!("release wait {0}/{0}", self.name))?;
        let current = || self.ask("rows").map(|answer| (answer["zone"] == self.inputs.zone).then_some(answer));
        let answer = wait::eventually(IN_TIME * 2, "an answer of the current version", current)?;
        let rows = json!(self.rows);
        ensure!(answer["named"] == rows && answer["anonymous"] == rows, "acknowledged rows are gone: {rows} became {answer}");
        ensure!(answer["login"] == LOGIN, "the password is gone: {answer}");
        let (status, _) = self.get("admin", "rows")?;
        ensure!(status == "403", "the protected route answers with {status}");
        let row = self.rows.len().to_string();
        self.ask(&format!("add/{row}"))?;
        self.rows.push(row);
        Ok(())
    }
}

fn run(net: &NetworkLab, seed: u64, length: usize) -> Result<()> {
    let (mut user, rng) = (User::new(net, seed)?, &mut StdRng::seed_from_u64(seed));
    user.deploy()?;
    user.check()?;
    let further = std::iter::repeat_with(|| *STEPS.choose(rng).unwrap());
    let steps: Vec<_> = [STEPS[seed as usize % STEPS.len()]].into_iter().chain(further).take(length).collect();
    for (at, step) in steps.iter().enumerate() {
        user.take(*step).and_then(|()| user.check()).with_context(|| format!("seed {seed} after {:?}", &steps[..=at]))?;
    }
    Ok(())
}

#[test]
fn no_mistake_without_a_flag_loses_a_row_or_opens_a_route() {
    let hosts = Lab::builder("mistakes").hosts([INGRESS]).docker_hosts(HOSTS);
    let Some(mut net) = NetworkLab::start_with(hosts, &[CONTROL], |_, options| Ok(options)).unwrap() else { return };
    net.join(&[INGRESS, HOSTS[0], HOSTS[1]]).unwrap();
    net.enable_ingress(&[INGRESS]).unwrap();
    let shared = net.lab.dir().join("shared");
    fs::write(shared.join("rows.py"), include_str!("rows.py")).unwrap();
    fs::create_dir(shared.join("target")).unwrap();
    net.cluster.cli().ok(["backup", "target", "create", "disk", "--path", &shared.join("target").to_string_lossy()]).unwrap();

    let (first, seconds) = (number("RING_MODEL_SEED").unwrap_or(0), number("RING_MODEL_SECONDS").unwrap_or(0));
    let (users, length, start) = (STEPS.len(), if seconds == 0 { 2 } else { 6 }, Instant::now());
    let user = |index: u64| {
        let is_due = |seed: &u64| *seed < first + users as u64 || start.elapsed() < Duration::from_secs(seconds);
        (first + index..).step_by(users).take_while(is_due).map(|seed| run(&net, seed, length)).collect::<Vec<_>>()
    };
    let results: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = (0..users as u64).map(|index| scope.spawn(move || user(index))).collect();
        threads.into_iter().flat_map(|one| one.join().unwrap()).collect()
    });
    let faults: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).map(|error| format!("{error:#}")).collect();
    report::line(&format!("{} sequences of mistakes in {:.0?}, {} with a fault", results.len(), start.elapsed(), faults.len()));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
