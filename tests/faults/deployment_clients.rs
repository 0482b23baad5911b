//! Clients of deployments. Each client changes its own deployments and reads those of all clients.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use ring_testkit::history::ReadValue;
use ring_testkit::work::{NAMESPACE, Runtime, manifest, worker};
use serde_json::{Value, json};

use crate::faults::fault_runner::JOB_HOSTS;
use crate::faults::load::{ChangeRequest, RequestResult, Workload};

/// Higher than any number of replicas. The history stores version and replicas as one number.
const REPLICA_LIMIT: u64 = 10;

/// A deployment that one client changes.
#[derive(Default)]
struct OwnDeployment {
    name: String,
    id: Option<String>,
    version: u64,
}

/// Runs one client until the run ends.
pub(crate) fn run_client(load: &Workload<'_>, client: usize, seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut own = [new_deployment(load, client), new_deployment(load, client)];
    while load.pause_and_check() {
        match rng.random_range(0..8) {
            0 => apply(load, client, &mut rng, &mut own[0], true),
            1 => apply(load, client, &mut rng, &mut own[1], true),
            2 => scale(load, client, &mut rng, &mut own[0]),
            3 => {
                if rng.random_range(0..2) == 0 {
                    delete(load, client, &mut rng, &mut own[1]);
                }
            }
            _ => read_random(load, client, &mut rng),
        }
    }
}

fn new_deployment(load: &Workload<'_>, client: usize) -> OwnDeployment {
    OwnDeployment { name: format!("worker-{client}-{}", load.unique_number()), ..OwnDeployment::default() }
}

fn scale(load: &Workload<'_>, client: usize, rng: &mut StdRng, own: &mut OwnDeployment) {
    let known = own.id.is_some();
    apply(load, client, rng, own, !known);
}

/// Applies a new version, or the same version with another number of replicas.
fn apply(load: &Workload<'_>, client: usize, rng: &mut StdRng, own: &mut OwnDeployment, another: bool) {
    let replicas = rng.random_range(1..3);
    let version = if another { load.unique_number() } else { own.version };
    let mut wanted = worker(&own.name, Runtime::Process, "exec sleep 1000");
    // A process would outlive a wipe of the data host, and ring then demands a reboot.
    wanted["placement"] = json!({ "nodes": JOB_HOSTS });
    wanted["replicas"] = replicas.into();
    wanted["environment"] = json!({ "VERSION": version.to_string() });
    let (body, call) = (manifest([wanted]), load.elapsed_nanos());
    // During a rolling update, the deletion of the new version would leave the old one.
    let request = ChangeRequest { method: "POST", path: format!("/deployments?force={another}"), body: Some(&body) };
    load.add_name(&own.name);
    match load.send_change(rng, &request, None).0 {
        RequestResult::Done(done, revision) => {
            load.record_change(client, &own.name, call, Some(version * REPLICA_LIMIT + replicas), Some(revision));
            own.id = done["deployments"][0]["id"].as_str().map(str::to_owned);
            own.version = version;
        }
        RequestResult::Rejected(status, said) => load.add_problem(format!("cannot apply {}: {status} {said}", own.name)),
        RequestResult::Unknown => load.add_problem(format!("no reply to applying {}", own.name)),
    }
}

fn delete(load: &Workload<'_>, client: usize, rng: &mut StdRng, own: &mut OwnDeployment) {
    let Some(id) = own.id.take() else { return };
    let call = load.elapsed_nanos();
    let request = ChangeRequest { method: "DELETE", path: format!("/deployments/{id}"), body: None };
    match load.send_change(rng, &request, None) {
        (RequestResult::Done(_, revision), _) => load.record_change(client, &own.name, call, None, Some(revision)),
        // An earlier request deleted the record, but its reply was lost. So the log index of the deletion is unknown.
        (RequestResult::Rejected(404, _), 2..) => {
            load.record_change(client, &own.name, call, None, None);
            *own = new_deployment(load, client);
        }
        (RequestResult::Rejected(status, said), _) => load.add_problem(format!("cannot delete {}: {status} {said}", own.name)),
        (RequestResult::Unknown, _) => load.add_problem(format!("no reply to deleting {}", own.name)),
    }
}

fn read_random(load: &Workload<'_>, client: usize, rng: &mut StdRng) {
    let names = load.names();
    if names.is_empty() {
        return;
    }
    // Most reads use recent names, because their deployments still change.
    let first = if rng.random_range(0..4) == 0 { 0 } else { names.len().saturating_sub(12) };
    let control = load.random_control(rng);
    read(load, client, control, &names[rng.random_range(first..names.len())]);
}

/// Reads one deployment from one control node. Returns whether there was a reply.
pub(crate) fn read(load: &Workload<'_>, client: usize, control: usize, name: &str) -> bool {
    let call = load.elapsed_nanos();
    let path = format!("/deployments?namespace%5B%5D={NAMESPACE}&name={name}");
    match load.send(control, "GET", &path, None, "") {
        RequestResult::Done(list, revision) => {
            let all: Vec<ReadValue> = active_versions(&list).filter_map(read_value).collect();
            if all.len() > 1 {
                load.add_problem(format!("{name} has two active versions: {list}"));
            }
            load.record_read(client, name, call, (revision, all.first().copied(), false));
            true
        }
        RequestResult::Rejected(status, said) => {
            load.add_problem(format!("cannot read {name}: {status} {said}"));
            true
        }
        RequestResult::Unknown => false,
    }
}

/// Returns the active versions. During an update there are two versions, and only the new one counts.
fn active_versions(list: &Value) -> impl Iterator<Item = &Value> {
    let all = || list.as_array().into_iter().flatten().filter(|one| one["status"] != "deleted");
    all().filter(move |one| all().all(|other| other["parent_id"] != one["id"]))
}

fn read_value(deployment: &Value) -> Option<ReadValue> {
    let stands = deployment["status"] != "deleted";
    let version: u64 = deployment["environment"]["VERSION"].as_str()?.parse().ok()?;
    let value = version * REPLICA_LIMIT + deployment["desired_replicas"].as_u64()?;
    stands.then_some(ReadValue { value, version: None })
}
