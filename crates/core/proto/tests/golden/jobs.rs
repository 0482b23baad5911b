//! Examples of schedules, parallel jobs, concurrency groups and container options.

use std::sync::Arc;

use ring_state::{Command, Deployment, Instance, Node, ReplaceDeployment, Row, Run, RunSchedule, ScheduleProgress};
use ring_types::{Concurrency, ContainerOptions, Device, Memory, NodeInfo, Overlap, Parallel, Schedule, Specification, Ulimit};

use crate::{AT, DEPLOYMENT, LATER, OLDER, map, name, object, spec};

pub(crate) fn commands() -> Vec<Command> {
    vec![
        Command::RerunFailed(ReplaceDeployment { id: OLDER, successor: DEPLOYMENT, rollout_deadline: None }),
        Command::RunSchedule(RunSchedule { id: OLDER, run: DEPLOYMENT, environment: map(&[("MODE", "full")]) }),
        Command::SuspendSchedule { id: DEPLOYMENT, suspended: true },
    ]
}

pub(crate) fn rows() -> [(&'static str, Row); 3] {
    let container = ContainerOptions {
        gpus: 2,
        devices: vec![Device { source: "/dev/fuse".into(), destination: "/dev/f".into(), permissions: "rw".into() }],
        cap_add: vec!["NET_ADMIN".into()],
        cap_drop: vec!["ALL".into()],
        ulimits: [("core".into(), Ulimit { soft: 5, hard: -1 })].into(),
        shm_size: Some(Memory(1 << 30)),
        sysctls: map(&[("net.core.somaxconn", "1024")]),
        extra_hosts: map(&[("db", "10.0.0.5")]),
        tmpfs: map(&[("/tmp", "size=1m")]),
        read_only: true,
    };
    let spec = Specification {
        schedule: Some(Schedule { overlap: Overlap::Queue, ..Schedule::new("30 2 * * *") }),
        parallel: Some(Parallel { completions: 9, parallelism: 3, max_failed: Some(0) }),
        concurrency: Some(Concurrency { group: name("migrations"), limit: 2 }),
        container: Some(Box::new(container)),
        ..spec::plain()
    };
    let job = Deployment {
        spec: Arc::new(spec),
        schedule: Some(ScheduleProgress { handled_until: LATER, suspended: true }),
        run: Some(Run { schedule: name("backup"), step: None, scheduled_at: AT, manual: true, exclusive: true, replaced: true }),
        order: 17,
        completed_before: vec![0b101, 1],
        ..object::deployment()
    };
    let gpus = vec!["GPU-1".to_owned(), "/dev/dri/renderD128".to_owned()];
    [
        ("deployment_job_options", Row::Deployment(Arc::new(job))),
        ("instance_gpus", Row::Instance(Arc::new(Instance { gpus: gpus.clone(), ..object::instance() }))),
        ("node_gpus", Row::Node(Arc::new(Node { info: NodeInfo { gpus, ..object::info() }, ..object::node() }))),
    ]
}
