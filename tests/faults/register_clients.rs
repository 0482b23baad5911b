//! Clients that write and read the same configs concurrently. Each config is a register for a limited number of requests.

use std::sync::Mutex;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use ring_testkit::history::{Event, OperationKind, ReadValue};
use ring_testkit::linear::{self, Operation};
use ring_testkit::work::NAMESPACE;
use serde_json::{Value, json};

use crate::faults::load::{ChangeRequest, RequestResult, Workload};

/// The number of requests to one register. It limits the search for an order of all operations.
const REQUESTS_PER_REGISTER: usize = 120;

/// The client number of the reads at the end.
pub(crate) const FINAL_READER: usize = 99;

/// The registers of a run. All clients use the current one.
#[derive(Default)]
pub(crate) struct Registers {
    current: Mutex<Option<Register>>,
    /// Names and ids of all registers.
    all: Mutex<Vec<(String, String)>>,
}

#[derive(Clone)]
struct Register {
    name: String,
    id: String,
    remaining: usize,
}

fn body(name: &str, value: u64) -> Value {
    json!({ "namespace": NAMESPACE, "name": name, "data": { "v": value.to_string() } })
}

/// Returns the value of a config and the log index of its last write.
pub(crate) fn read_value(config: &Value) -> Option<ReadValue> {
    let value = config["data"]["v"].as_str()?.parse().ok()?;
    Some(ReadValue { value, version: config["version"].as_u64() })
}

impl Registers {
    /// Returns the current register. The first client that needs a new one creates it.
    fn current_register(&self, load: &Workload<'_>, client: usize, rng: &mut StdRng) -> Option<Register> {
        let mut present = self.current.lock().unwrap();
        if present.as_ref().is_none_or(|register| register.remaining == 0) {
            *present = Self::create_register(load, client, rng);
            let made = present.iter().map(|register| (register.name.clone(), register.id.clone()));
            self.all.lock().unwrap().extend(made);
        }
        let register = present.as_mut()?;
        register.remaining -= 1;
        Some(register.clone())
    }

    fn create_register(load: &Workload<'_>, client: usize, rng: &mut StdRng) -> Option<Register> {
        let value = load.unique_number();
        let (name, call) = (format!("register-{value}"), load.elapsed_nanos());
        let body = body(&name, value);
        let request = ChangeRequest { method: "POST", path: "/configs".to_owned(), body: Some(&body) };
        match load.send_change(rng, &request, None).0 {
            RequestResult::Done(made, revision) => {
                load.record_change(client, &name, call, Some(value), Some(revision));
                Some(Register { name, id: made["id"].as_str()?.to_owned(), remaining: REQUESTS_PER_REGISTER })
            }
            RequestResult::Rejected(status, said) => {
                load.add_problem(format!("cannot create {name}: {status} {said}"));
                None
            }
            RequestResult::Unknown => {
                load.add_problem(format!("no reply to creating {name}"));
                None
            }
        }
    }

    /// Reads every register from one control node.
    pub(crate) fn read_all(&self, load: &Workload<'_>, control: usize) {
        for (name, id) in self.all.lock().unwrap().iter() {
            let (call, path) = (load.elapsed_nanos(), format!("/configs/{id}"));
            match load.send(control, "GET", &path, None, "") {
                RequestResult::Done(config, revision) => {
                    load.record_read(FINAL_READER, name, call, (revision, read_value(&config), false));
                }
                RequestResult::Rejected(status, said) => {
                    load.add_problem(format!("cannot read {name} at the end: {status} {said}"));
                }
                RequestResult::Unknown => load.add_problem(format!("no reply when reading {name} at the end")),
            }
        }
    }

    /// Runs one client until the run ends.
    pub(crate) fn run_client(&self, load: &Workload<'_>, client: usize, seed: u64) {
        let mut rng = StdRng::seed_from_u64(seed);
        while load.pause_and_check() {
            let Some(register) = self.current_register(load, client, &mut rng) else { continue };
            if rng.random_range(0..5) < 2 {
                write(load, client, &mut rng, &register);
            } else {
                read(load, client, &mut rng, &register);
            }
        }
    }
}

/// Writes once. In half of the cases, the client does not repeat a write without a reply. Its result then stays unknown.
fn write(load: &Workload<'_>, client: usize, rng: &mut StdRng, register: &Register) {
    let (value, call) = (load.unique_number(), load.elapsed_nanos());
    let body = body(&register.name, value);
    let request = ChangeRequest { method: "PUT", path: format!("/configs/{}", register.id), body: Some(&body) };
    let attempts = if rng.random_range(0..2) == 0 { 1 } else { 6 };
    match load.send_change(rng, &request, Some(attempts)).0 {
        RequestResult::Done(done, revision) => {
            if done["version"].as_u64() < Some(revision) {
                load.add_problem(format!("entry {revision} wrote {value} to {}, but the reply is {done}", register.name));
            }
            load.record_change(client, &register.name, call, Some(value), Some(revision));
        }
        RequestResult::Unknown => load.record_change(client, &register.name, call, Some(value), None),
        RequestResult::Rejected(status, said) => load.add_problem(format!("cannot write {}: {status} {said}", register.name)),
    }
}

fn read(load: &Workload<'_>, client: usize, rng: &mut StdRng, register: &Register) {
    let (call, stale) = (load.elapsed_nanos(), rng.random_range(0..5) == 0);
    let path = format!("/configs/{}{}", register.id, if stale { "?consistency=stale" } else { "" });
    match load.send(load.random_control(rng), "GET", &path, None, "") {
        RequestResult::Done(config, revision) => {
            load.record_read(client, &register.name, call, (revision, read_value(&config), stale));
        }
        // An old copy can lack the config. On a control node that has just joined, it can also lack the user.
        RequestResult::Rejected(401 | 404, _) if stale => {}
        RequestResult::Rejected(status, said) => load.add_problem(format!("cannot read {}: {status} {said}", register.name)),
        RequestResult::Unknown => {}
    }
}

/// Checks that one order explains all operations on each register. Returns the number of registers.
pub(crate) fn check_registers(events: &[Event]) -> Result<usize, String> {
    let mut names: Vec<&String> = events.iter().map(|event| &event.key).filter(|key| key.starts_with("register-")).collect();
    names.sort();
    names.dedup();
    for name in &names {
        let of: Vec<Operation> = events.iter().filter(|event| event.key == **name).filter_map(operation).collect();
        if !linear::is_linearizable(&of) {
            return Err(format!("no order explains the replies about {name}: {of:#?}"));
        }
    }
    Ok(names.len())
}

fn operation(event: &Event) -> Option<Operation> {
    let deed = match event.deed {
        OperationKind::Write { value, .. } => linear::RegisterOperation::Write(value?),
        OperationKind::Read { found, stale: false, .. } => linear::RegisterOperation::Read(found?.value),
        OperationKind::Read { .. } => return None,
    };
    Some(Operation { call: event.call, answer: event.answer, deed })
}
