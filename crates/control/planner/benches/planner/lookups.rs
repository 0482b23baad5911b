//! Measures lookups by name and by namespace, with different numbers of objects in other namespaces.

use std::hint::black_box;
use std::time::{Duration, Instant};

use ring_state::{Command, Entry, Refusal, RefusalCode, Reply, State};
use ring_types::{Name, RequestId};

use crate::stats::Times;
use crate::table::Table;
use crate::world::{World, name};

/// The number of calls for each measurement.
const CALLS: u32 = 100;

type LookUp = fn(&mut State, &Name, &Name);

/// Uses a namespace with ten deployments, one secret and one config. Its name sorts after all others.
pub(crate) fn measure(worlds: &[World], times: usize) -> Table {
    let mut table = Table::new(&["lookup", "deployments, secrets and configs elsewhere", "time", "relative"]);
    let all: [(&str, LookUp); 5] = [
        ("deployment_named", |state, space, _| assert!(black_box(state.deployment_named(space, &name("service-3"))).is_some())),
        ("deployments_in", |state, space, _| assert_eq!(black_box(state.deployments_in(space).count()), 10)),
        ("secret_named", |state, space, record| assert!(black_box(state.secret_named(space, record)).is_some())),
        ("config_named", |state, space, record| assert!(black_box(state.config_named(space, record)).is_some())),
        ("rejected: delete of a namespace in use", |state, space, _| {
            let command = Command::DeleteNamespace { name: space.clone() };
            let entry = Entry { at: state.clock(), request: RequestId::NONE, command };
            let reply = state.apply(state.revision().next(), &entry).reply;
            assert!(matches!(reply, Reply::Refused(Refusal { code: RefusalCode::Conflict, .. })), "{reply:?}");
        }),
    ];
    let (space, record) = (name("zz-small"), name("record"));
    for (what, look_up) in all {
        let mut measured = vec![Vec::new(); worlds.len()];
        for _ in 0..times {
            for (n, world) in worlds.iter().enumerate() {
                let mut state = world.state.clone();
                let begin = Instant::now();
                for _ in 0..CALLS {
                    look_up(&mut state, &space, &record);
                }
                measured[n].push(begin.elapsed() / CALLS);
            }
        }
        let medians: Vec<Duration> = measured.into_iter().map(|times| Times::new(times).median()).collect();
        for (world, median) in worlds.iter().zip(&medians) {
            table.row([
                what.to_owned(),
                world.state.secrets().count().to_string(),
                format!("{} ns", median.as_nanos()),
                format!("{:.2} x", median.as_secs_f64() / medians[0].as_secs_f64()),
            ]);
        }
    }
    table
}
