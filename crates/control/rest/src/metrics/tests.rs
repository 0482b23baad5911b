//! Tests the values of metrics with a state in memory and scripted agents.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ring_proto::agent::v1::{InstanceStats, NodeMetrics};
use ring_state::{Action, ApplyDeployment, Bootstrap, Command, EnrolNode, Entry, InstanceReport, State};
use ring_store::Update;
use ring_types::network::{NodeNetwork, NodeTunnel};
use ring_types::{
    ClusterId, Cpu, DeploymentId, Epoch, InstanceId, InstanceState, Kind, Memory, Name, NodeCapacity, NodeId, NodeInfo,
    RequestId, Revision, RuntimeKind, RuntimeReport, Schedule, Specification, Timestamp, UserId,
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::readings::Readings;
use super::refresh::{MAX_CONCURRENT, Refresher};
use super::table::{Metric, Table};
use super::totals::Totals;
use super::{Access, deployments, prometheus};

const ID: Uuid = Uuid::from_u128(1);
const LABELS: &str = r#"{deployment="app",namespace="ns",runtime="docker"}"#;

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn instance(slot: u32) -> InstanceId {
    InstanceId(Uuid::from_u128(10 + u128::from(slot)))
}

fn run(state: &mut State, at: i64, command: Command) {
    let entry = Entry { at: Timestamp(at), request: RequestId::NONE, command };
    assert!(!state.apply(Revision(state.revision().0 + 1), &entry).rows.is_empty());
}

fn cluster(nodes: u128) -> State {
    let mut state = State::default();
    let bootstrap = Bootstrap {
        cluster: ClusterId(ID),
        ca_certificate: String::new(),
        ca_key_sealed: Vec::new(),
        data_key_sealed: Vec::new(),
        member_name: name("c"),
        address: String::new(),
        api_address: String::new(),
        admin: UserId(ID),
        admin_password_hash: String::new(),
    };
    run(&mut state, 1, Command::Bootstrap(bootstrap));
    for number in 1..=nodes {
        let (node, name) = (NodeId(Uuid::from_u128(number)), name(&format!("n{number}")));
        run(&mut state, 1, Command::EnrolNode(EnrolNode { token: None, node, name, member: None, labels: BTreeMap::new() }));
        let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
        let info =
            NodeInfo { capacity: NodeCapacity { cpu: Cpu(4000), memory: Memory(1 << 30) }, runtimes, ..NodeInfo::default() };
        run(&mut state, 1, Command::RegisterNode { node, boot: RequestId(ID), info });
    }
    state
}

fn with_deployment(kind: Kind, change: fn(&mut Specification)) -> State {
    let (mut state, mut spec) = (cluster(2), Specification::new(name("ns"), name("app"), kind, RuntimeKind::Docker, "app:1"));
    change(&mut spec);
    let deployments = vec![ApplyDeployment::new(DeploymentId(ID), Arc::new(spec))];
    let (namespaces, configs) = (Vec::new(), Vec::new());
    run(
        &mut state,
        1000,
        Command::Apply { namespaces, configs, deployments, force: false, rollout_deadline: None, secrets: Vec::new() },
    );
    state
}

/// Two of three replicas are placed after 250 ms, and run 2 seconds later.
fn with_worker() -> State {
    let (mut state, node, deployment) = (with_deployment(Kind::Worker, |spec| spec.replicas = 3), NodeId(ID), DeploymentId(ID));
    let create =
        |slot| Action::CreateInstance { id: instance(slot), deployment, slot, attempt: 1, node, restart: false, hold: false };
    run(&mut state, 1250, Command::Plan { actions: vec![create(0), create(1)] });
    run(&mut state, 1300, Command::Claim { node, epoch: Epoch(1), instances: vec![instance(0), instance(1)] });
    let reports = (0..2).map(|slot| InstanceReport::new(instance(slot), InstanceState::Running)).collect();
    run(&mut state, 3250, Command::Report { node, epoch: Some(Epoch(1)), reports });
    state
}

/// The value of a metric of the deployment. Empty without a sample.
fn value(state: &State, readings: &Readings, now: i64, metric: &str) -> String {
    let mut table = Table::default();
    deployments::write(&mut table, state, &Access::ALL, &Totals::default(), readings, Timestamp(now));
    let (text, series) = (prometheus::encode(&table.into_families()), format!("{metric}{LABELS} "));
    text.lines().filter_map(|line| line.strip_prefix(&series)).collect()
}

/// Each instance uses half a processor, and receives 100 bytes a second.
fn answer(instances: u32, second: u64) -> NodeMetrics {
    let stats = InstanceStats {
        at_ms: second as i64 * 1000,
        cpu_time_us: second * 500_000,
        memory_bytes: 64,
        network_received: Some(second * 100),
        network_sent: Some(second),
        ..InstanceStats::default()
    };
    NodeMetrics { instances: (0..instances).map(|slot| (instance(slot).to_string(), stats)).collect(), ..NodeMetrics::default() }
}

#[test]
fn usage_is_added_and_traffic_never_falls() {
    let (state, mut readings) = (with_worker(), Readings::default());
    let metrics = ["cpu_usage_percent", "memory_usage_bytes", "network_rx_bytes_total", "network_tx_bytes_total"];
    for (case, node, answer, expected) in [
        ("another node", 2, Some(answer(2, 5)), ["", "", "", ""]),
        ("first", 1, Some(answer(2, 10)), ["", "128", "0", "0"]),
        ("second", 1, Some(answer(2, 20)), ["100", "128", "2000", "20"]),
        ("repeated", 1, Some(answer(2, 20)), ["100", "128", "2000", "20"]),
        ("one instance", 1, Some(answer(1, 30)), ["50", "64", "3000", "30"]),
        ("silent", 1, None, ["", "", "3000", "30"]),
        ("returned", 1, Some(answer(2, 90)), ["", "128", "3000", "30"]),
    ] {
        readings.record(&state, NodeId(Uuid::from_u128(node)), answer);
        assert_eq!(metrics.map(|metric| value(&state, &readings, 0, &format!("ring_deployment_{metric}"))), expected, "{case}");
    }
    assert_eq!(value(&state, &readings, 0, "ring_deployment_ready_replicas"), "2");
    assert_eq!(value(&state, &readings, 0, "ring_deployment_desired_replicas"), "3");
}

#[test]
fn each_latency_counts_once() {
    let (mut totals, mut table, update) = (Totals::default(), Table::default(), Update::Lagged { state: with_worker() });
    totals.count(&cluster(2), &update);
    totals.count(update.state(), &update);
    totals.write(&mut table);
    let text = prometheus::encode(&table.into_families());
    for expected in [
        r#"ring_scheduling_latency_seconds_bucket{le="0.1"} 0"#,
        r#"ring_scheduling_latency_seconds_bucket{le="0.25"} 1"#,
        r#"ring_scheduling_latency_seconds_bucket{le="+Inf"} 1"#,
        "ring_instance_start_seconds_sum 4",
        "ring_instance_start_seconds_count 2",
    ] {
        assert!(text.lines().any(|line| line == expected), "{expected}: {text}");
    }
}

#[test]
fn a_schedule_is_late_after_its_time() {
    let state = with_deployment(Kind::Job, |spec| spec.schedule = Some(Schedule::new("* * * * *")));
    let lateness = |now| value(&state, &Readings::default(), now, "ring_schedule_lateness_seconds");
    assert_eq!([59_000, 150_500].map(lateness), ["0", "90.5"]);
}

#[test]
fn label_values_are_escaped() {
    let mut table = Table::default();
    table.integer(Metric::RouteRequests, &["n", "a\\\"\n"], 3_u64);
    assert!(prometheus::encode(&table.into_families()).contains(r#"ring_route_requests_total{node="n",route="a\\\"\n"} 3"#));
}

/// Runs three scrapes of 1,000 nodes. Returns the numbers of requests and of nodes with values.
async fn scrape_nodes(is_silent: fn(NodeId) -> bool) -> (usize, usize) {
    let (state, refresher, stop) = (cluster(1000), Arc::new(Refresher::default()), CancellationToken::new());
    let requests = Arc::new(AtomicUsize::new(0));
    for _ in 0..3 {
        let requests = Arc::clone(&requests);
        let ask = move |node, _| {
            requests.fetch_add(1, Ordering::Relaxed);
            async move { if is_silent(node) { std::future::pending().await } else { Some(NodeMetrics::default()) } }
        };
        refresher.refresh(state.clone(), &stop, ask).await;
    }
    let readings = refresher.readings();
    (requests.load(Ordering::Relaxed), state.nodes().filter(|node| readings.node(node.id).is_some()).count())
}

#[tokio::test]
async fn scrapes_share_one_round_and_do_not_wait_for_silent_agents() {
    assert_eq!(scrape_nodes(|_| false).await, (1000, 1000));
    // The complete round would take 32 seconds.
    let (requests, answered) = scrape_nodes(|node| node != NodeId(ID)).await;
    assert!((MAX_CONCURRENT..1000).contains(&requests), "{requests}");
    assert_eq!(answered, 1);
}

#[test]
fn a_silent_tunnel_is_no_problem_while_one_end_has_only_just_become_ready() {
    let (mut state, now) = (cluster(2), crate::clock::now());
    let [old, new] = [2, 3].map(|number| NodeId(Uuid::from_u128(number)));
    let enrol = EnrolNode { token: None, node: new, name: name("new"), member: None, labels: BTreeMap::new() };
    run(&mut state, now.0, Command::EnrolNode(enrol));
    run(&mut state, now.0, Command::RegisterNode { node: new, boot: RequestId(ID), info: NodeInfo::default() });
    let problems = |from, to| {
        let mut node = ring_state::Node::clone(state.node(from).unwrap());
        let tunnel = Some(NodeTunnel { public_key: [1; 32], port: 3032, endpoints: Vec::new(), mtu: 1420 });
        node.info.network = Some(Box::new(NodeNetwork { tunnel, silent_peers: vec![to], ..NodeNetwork::default() }));
        crate::view::node_problems(&state, &node, false).len()
    };
    assert_eq!([problems(old, NodeId(ID)), problems(old, new), problems(new, old)], [1, 0, 0]);
}

#[test]
fn a_node_with_another_format_is_a_problem_with_the_upgrade_as_its_remedy() {
    let mut state = cluster(1);
    let node = NodeId(Uuid::from_u128(1));
    let problems = |state: &State| crate::view::node_problems(state, state.node(node).unwrap(), true);
    assert_eq!(problems(&state), []);
    let info = NodeInfo { format: ring_types::DataFormat(6), ..state.node(node).unwrap().info.clone() };
    run(&mut state, 2, Command::RegisterNode { node, boot: RequestId(ID), info });
    let found = problems(&state);
    assert_eq!((found[0].kind.as_str(), found[0].summary.as_str()), ("other_format", "has data format 6"));
    assert_eq!(found[0].next_step, "ring host upgrade");
}
