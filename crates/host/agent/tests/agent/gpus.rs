//! GPUs and indexes, from the registration to the runtime.

use ring_agent::Gpus;
use ring_types::{InstanceState, Parallel, Specification};

use crate::host::{Host, job};

fn ids() -> Vec<String> {
    vec!["0".to_owned(), "1".to_owned()]
}

#[tokio::test]
async fn an_instance_receives_its_index_and_its_gpus() {
    let parallel = Some(Parallel { completions: 9, parallelism: 1, max_failed: None });
    let mut host = Host::of(Specification { parallel, ..job() }).await;
    host.rules.gpus = Gpus::new(ids()).unwrap();
    let instance = host.plane.assign(1);
    host.plane.state().instances.entry(instance).and_modify(|known| (known.slot, known.gpus) = (7, ids()));
    host.start();
    host.plane.reaches(instance, InstanceState::Running).await;
    let workload = host.runtime.workload(instance).unwrap();
    assert_eq!(workload.gpus, ids());
    for (name, value) in [("RING_INDEX", "7"), ("RING_COMPLETIONS", "9"), ("RING_GPUS", "0,1")] {
        assert_eq!(workload.environment[name], value);
    }
}
