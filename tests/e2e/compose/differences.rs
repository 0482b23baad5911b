//! Compares what a program sees over its life under Docker Compose and under ring. The reference lists each difference.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use anyhow::ensure;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{self, HOST, Workstation};
use ring_testkit::{Lab, report, wait};

use super::checkout::Tool;
use super::life::{Life, STEPS, Step, listed};

const REFERENCE: &str = include_str!("../../../docs/reference/compose.md");

/// The value of each subject after each step.
type Views = BTreeMap<(String, Step), String>;

#[test]
fn a_program_sees_only_the_documented_differences_to_compose() {
    let Some(compose) = workstation::compose_or_skip() else { return };
    let Some(mut net) = NetworkLab::start(Lab::builder("life").docker_hosts(["a1", "plain", HOST])).unwrap() else { return };
    net.join(&["a1"]).unwrap();
    let laptop = Workstation::new(&net.lab, &net.cluster).unwrap();
    let observe_on = |host: &str, tool: Tool<'_>| observe(&Life::new(&laptop, net.lab.docker(host), tool, "life", &["app"]));
    let (original, ring) = thread::scope(|scope| {
        let original = scope.spawn(|| observe_on("plain", Tool::Compose(&compose)));
        let ring = observe_on("a1", Tool::Ring);
        (original.join().unwrap(), ring)
    });
    report::line(&listed(&ring));
    assert!(original.keys().eq(ring.keys()));
    assert_eq!(original[&("order of starts".to_owned(), Step::Reset)], "store started, migration has run");
    let found: BTreeSet<_> = ring.keys().filter(|key| original[*key] != ring[*key]).cloned().collect();
    let wrong = listed(found.symmetric_difference(&documented()).map(|key| (key, original.get(key), ring.get(key))));
    assert!(wrong.is_empty(), "the table in the reference is wrong for these values of Compose and of ring:\n{wrong}");
}

fn observe(life: &Life<'_>) -> Views {
    life.shell("chown 1000:7 data && chmod 750 data && chmod 755 conf && chmod 644 conf/app.conf");
    let (mut views, mut host_name, mut read) = (Views::new(), String::new(), 0);
    for (step, _) in STEPS {
        life.take(step, "version");
        let events = settle(life, step, read);
        read += events.len();
        let mut note = |subject: &str, value: String| views.insert((subject.to_owned(), step), value);
        let (mut signals, starts): (Vec<_>, Vec<_>) = events.into_iter().partition(|line| line.contains(" got "));
        // An engine stops all its containers at the same time.
        if step == Step::EngineRestart {
            signals.sort();
        }
        note("signals", signals.join(", "));
        note("order of starts", starts.join(", "));
        if step == Step::Stop {
            note("running containers", life.running_containers().to_string());
            continue;
        }
        for (subject, value) in life.inside("app", "sh /look.sh").unwrap().lines().filter_map(|line| line.split_once(": ")) {
            let renamed = (subject == "host name").then(|| std::mem::replace(&mut host_name, value.to_owned()) != value);
            note(subject, renamed.map_or(value, |is_new| if is_new { "new" } else { "same" }).to_owned());
        }
    }
    views
}

/// Waits until all programs have started and have their names, and returns the lines of the journal after the first `read` ones.
fn settle(life: &Life<'_>, step: Step, read: usize) -> Vec<String> {
    if step == Step::Stop {
        return life.read("app", "/journal/events").lines().skip(read).map(str::to_owned).collect();
    }
    let replicas = if step >= Step::Scale { 2 } else { 1 };
    let names = format!("for name in store life-worker-1 life-worker-{replicas} life-peer-1 life-peer-{replicas}; do");
    let script =
        format!("{names} nslookup -type=a $name | grep -q ^Name: || exit; done; ls /dev/shm/ready && cat /journal/events");
    wait::eventually(2 * IN_TIME, &format!("all programs after {step:?}"), || {
        life.inside("store", "ls /dev/shm/ready")?;
        let events: Vec<_> = life.inside("app", &script)?.lines().skip(1 + read).map(str::to_owned).collect();
        ensure!(matches!(step, Step::Scale | Step::Reset) || events.iter().any(|line| line == "app started"), "{events:?}");
        Ok(Some(events))
    })
    .unwrap()
}

/// Reads the first two columns of the table: the subject, and the steps after which it differs.
fn documented() -> BTreeSet<(String, Step)> {
    let section = REFERENCE.split("\n## ").find(|section| section.starts_with("Differences at run time")).unwrap();
    let mut all = BTreeSet::new();
    for row in section.lines().filter(|line| line.starts_with('|')).skip(2) {
        let cells: Vec<_> = row.split('|').map(|cell| cell.trim().replace('`', "")).collect();
        for name in cells[2].split(", ") {
            // No program sees anything after a stop.
            let is_meant = |(step, known): &&(Step, &str)| *known == name || (name == "each step" && *step != Step::Stop);
            let steps: Vec<_> = STEPS.iter().filter(is_meant).collect();
            assert!(!steps.is_empty(), "'{name}' is no step");
            all.extend(steps.into_iter().map(|(step, _)| (cells[1].clone(), *step)));
        }
    }
    all
}
