//! Measures the cluster network between containers on two hosts, and compares it with plain TCP, VXLAN and wireguard-go.

mod baselines;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ring_testkit::command::run;
use ring_testkit::network::{NetworkLab, with_readiness};
use ring_testkit::place::Place;
use ring_testkit::process::Memory;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, wait};
use serde_json::json;

use crate::cpu::Reading;
use crate::out;
use crate::stats::{Times, median, ms};
use crate::table::Table;

const HOSTS: [&str; 2] = ["a1", "a2"];
const IDLE_TIME: Duration = Duration::from_secs(10);
const NEW_INSTANCES: usize = 9;

/// The networks of two containers, and the address of the second one.
struct Pair {
    client: Place,
    server: Place,
    address: String,
}

/// Returns the tables of the traffic and of the network process. Returns none if the lab cannot run.
pub fn measure(rounds: usize) -> Result<Vec<Table>> {
    let Some(mut net) = NetworkLab::start(Lab::builder("network-figures").docker_hosts(HOSTS))? else { return Ok(Vec::new()) };
    net.join(&HOSTS)?;
    net.deploy([net.worker("client", "docker", &["a1"]), net.worker("server", "docker", &["a2"])])?;
    net.wait_reply("client", "server", 8080)?;
    let lab = &net.lab;
    let mut process = Table::new(&["network process", "value"]);
    let pid = net.network_pid("a1")?;
    let memory = || Memory::of(pid).map(|memory| format!("{:.1} MB", memory.own as f64 / 1e6));
    let before = Reading::now(&[pid])?;
    std::thread::sleep(IDLE_TIME);
    let idle = Reading::now(&[pid])?.since(&before).servers / IDLE_TIME.as_secs_f64();
    process.row(["idle CPU, without child processes".to_owned(), format!("{:.1} % of a core", 100.0 * idle)]);
    process.row(["private memory, idle".to_owned(), memory()?]);

    let mut table = Table::new(&["between containers", "throughput", "ping p50", "ping p99", "CPU of the machine per GB"]);
    let ring = newest_containers(lab, net.addresses("server")?.remove(0))?;
    let ring_rate = traffic(lab, &mut table, "ring, userspace device", &ring, rounds)?;
    process.row(["private memory after the transfers".to_owned(), memory()?]);
    baselines::measure(lab, &mut table, rounds, ring_rate)?;

    let times = ready_to_dns(&net)?;
    process.row(["passed readiness check to DNS on another host, median".to_owned(), ms(times.median())]);
    process.row([format!("the same, maximum of {NEW_INSTANCES}"), ms(times.max())]);
    Ok(vec![table, process])
}

fn newest_containers(lab: &Lab, address: String) -> Result<Pair> {
    let place = |host: &str| -> Result<Place> {
        let id = lab.docker(host).ok(["ps", "--latest", "--quiet"])?;
        let pid = lab.docker(host).ok(["inspect", "--format", "{{.State.Pid}}", &id])?;
        Ok(Place::Network(format!("/proc/{pid}/ns/net").into()))
    };
    Ok(Pair { client: place(HOSTS[0])?, server: place(HOSTS[1])?, address })
}

fn shell(place: &Place, script: &str) -> Result<String> {
    let mut command = place.command("sh");
    command.args(["-ec", script]);
    run(command)?.ok()
}

/// Adds the row of one TCP connection, and returns its Gbit/s. The processor time includes both hosts, the kernel and iperf3.
fn traffic(lab: &Lab, table: &mut Table, name: &str, pair: &Pair, rounds: usize) -> Result<f64> {
    out::progress(&format!("measuring {name}"));
    let ping = |count: u32| shell(&pair.client, &format!("busybox ping -W 1 -i 0.005 -c {count} {}", pair.address));
    wait::eventually(IN_TIME, "the first reply", || ping(1).map(Some))?;
    let replies = ping(200)?;
    let times = replies.split_whitespace().filter_map(|word| word.strip_prefix("time=")?.parse::<f64>().ok());
    let times = Times::new(times.map(|time| Duration::from_secs_f64(time / 1e3)).collect());
    let (mut rates, mut costs) = (Vec::new(), Vec::new());
    for _ in 0..rounds {
        let mut iperf = pair.server.command("iperf3");
        iperf.args(["--server", "--one-off", "--forceflush"]);
        let server = lab.host(HOSTS[1]).spawn("iperf3", iperf)?;
        server.wait_log("listening", IN_TIME)?;
        let before = Reading::now(&[])?;
        let mut iperf = pair.client.command("iperf3");
        iperf.args(["--json", "--time", "3", "--client", &pair.address]);
        let report = run(iperf)?.json()?;
        let received = |field: &str| report["end"]["sum_received"][field].as_f64().with_context(|| format!("iperf3: {report}"));
        costs.push(Reading::now(&[])?.busy_since(&before) / (received("bytes")? / 1e9));
        rates.push(received("bits_per_second")? / 1e9);
    }
    let rate = median(rates);
    let cost = format!("{:.2} s", median(costs));
    table.row([name.to_owned(), format!("{rate:.2} Gbit/s"), ms(times.median()), ms(times.percentile(99.0)), cost]);
    Ok(rate)
}

/// The times include the report of the agent, its commit, and up to 15 ms between two queries.
fn ready_to_dns(net: &NetworkLab) -> Result<Times> {
    let mut started = Vec::new();
    for number in 0..NEW_INSTANCES {
        let name = format!("new-{number}");
        let mut worker = with_readiness(net.worker(&name, "docker", &["a2"]));
        worker["environment"]["UNREADY"] = "1".into();
        started.push((name, net.cluster.apply_one(worker)?));
    }
    for (name, id) in &started {
        net.cluster.wait_deployment(id, "a failed check", |one| one["instances"][0]["failing_checks"][0]["check"] == 0)?;
        net.wait_reply(name, "server", 8080)?;
    }
    let mut times = Vec::new();
    for (name, _) in &started {
        let addresses = net.addresses(name)?;
        ensure!(net.call(name, json!(["become_ready"]))? == true, "{name} received no health check");
        let start = Instant::now();
        net.wait_result("client", json!(["resolve", name]), json!(addresses))?;
        times.push(start.elapsed());
    }
    Ok(Times::new(times))
}
