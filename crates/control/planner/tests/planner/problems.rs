//! Tests problems and the timeline with the real delays.

use ring_planner::problems::{Pace, RouteWatch, Tracker, broken_routes, of_workloads, ranked};
use ring_state::{Command, ProblemChange, ProblemCommand, Subject, Symptom, limits};
use ring_types::ingress::{ClusterTraffic, RouteDefinition, RouteRates, RouteTls};
use ring_types::{
    DeploymentId, ExitOutcome, InstanceState, ProblemKind, RestartOn, RestartPolicy, Schedule, Span, Specification, TimelineKind,
    Timestamp,
};

use crate::world::{World, job, name, worker};

const KILLED: ExitOutcome = ExitOutcome::Signal { signal: 9, oom_killed: true };

struct Watched {
    world: World,
    tracker: Tracker,
    messages: Vec<String>,
    entries: usize,
    /// Symptoms that a leader would measure.
    measured: Vec<Symptom>,
}

impl Watched {
    fn new() -> (Self, DeploymentId) {
        let mut world = World::with_nodes(2);
        let mut web = worker("web", 1);
        web.restart.max = RestartPolicy::UNLIMITED;
        let (id, tracker) = (world.create(web), Tracker::new(Pace::default(), world.now));
        let mut watched = Self { world, tracker, messages: Vec::new(), entries: 0, measured: Vec::new() };
        watched.run(120, |_| {});
        (watched, id)
    }

    fn run(&mut self, seconds: u64, mut disturb: impl FnMut(&mut World)) {
        for _ in 0..seconds / 2 {
            let world = &mut self.world;
            world.advance(Span::seconds(2));
            disturb(world);
            world.settle();
            world.run_agents();
            world.settle();
            let changes = self.tracker.changes(
                &world.state,
                ranked([of_workloads(&world.state, world.now, Pace::default()), self.measured.clone()].concat()),
                world.now,
            );
            for change in &changes {
                if let ProblemChange::Announce { text, .. } | ProblemChange::Resolve { text, .. } = change {
                    self.messages.extend((!text.is_empty()).then(|| text.clone()));
                }
            }
            if !changes.is_empty() {
                self.entries += 1;
                world.apply(Command::Problems(ProblemCommand::Change { changes }));
            }
        }
    }

    fn labels(&self) -> Vec<&str> {
        self.messages.iter().filter_map(|text| text.split(' ').next()).collect()
    }
}

fn end_running(world: &mut World, id: DeploymentId, outcome: &ExitOutcome) {
    for instance in world.live(id).iter().filter(|one| one.state == InstanceState::Running) {
        world.end(instance.id, outcome.clone());
    }
}

#[test]
fn an_hour_of_crashes_with_an_election_gives_one_down_and_one_ok() {
    let (mut watched, id) = Watched::new();
    let start = watched.world.now;
    for _ in 0..2 {
        watched.run(1800, |world| end_running(world, id, &ExitOutcome::Code(3)));
        watched.tracker = Tracker::new(Pace::default(), watched.world.now);
    }
    assert_eq!(watched.labels(), ["DOWN"], "{:#?}", watched.messages);
    assert!(watched.messages[0].contains("exited with code 3") && watched.messages[0].contains("next: ring logs ns/web"));
    watched.run(900, |_| {});
    assert_eq!(watched.labels(), ["DOWN", "OK"], "{:#?}", watched.messages);
    assert!(!watched.messages[1].contains("repeatedly"), "the end names the announced problem: {}", watched.messages[1]);
    let subject = Subject::of(&watched.world.deployment(id));
    let exits: Vec<_> = watched.world.state.timeline_of(&subject).filter(|one| one.kind == TimelineKind::Exit).collect();
    let end = watched.world.state.timeline_of(&subject).find(|one| one.kind == TimelineKind::Resolved).unwrap();
    assert!(end.at < start + Span::seconds(3600 + 310) && end.at > exits[0].last_at, "{end:?}");
    let started = watched.world.live(id)[0].running_since;
    assert_eq!(Some(end.at), watched.world.live(id)[0].ready_at.or(started), "the problem ends with the last start");
    assert!(exits.len() == 1 && exits[0].count > 10 && exits[0].at < start + Span::seconds(5), "{exits:#?}");
}

#[test]
fn a_good_version_inherits_no_crashes() {
    let (mut watched, old) = Watched::new();
    watched.run(36, |world| end_running(world, old, &ExitOutcome::Code(3)));
    let mut spec = Specification::clone(&watched.world.deployment(old).spec);
    spec.image = "img:good".to_owned();
    watched.world.change(spec, false);
    watched.run(30, |world| end_running(world, old, &ExitOutcome::Code(3)));
    assert_eq!(of_workloads(&watched.world.state, watched.world.now, Pace::default()), []);
    watched.run(600, |_| {});
    assert!(watched.messages.is_empty(), "{:#?}", watched.messages);
}

#[test]
fn a_worker_gets_its_ok_only_when_its_route_works() {
    let (mut watched, _) = Watched::new();
    let site =
        RouteDefinition { host: "shop.example.com".to_owned(), port: 80, tls: RouteTls::Off, ..RouteDefinition::default() };
    let mut spec = Specification { routes: vec![site.clone()], ..worker("shop", 1) };
    spec.restart.max = RestartPolicy::UNLIMITED;
    let id = watched.world.create(spec);
    watched.run(300, |world| end_running(world, id, &ExitOutcome::Code(3)));
    let route = Subject::namespaced(ring_types::SubjectKind::Route, &name("ns"), &site.key());
    watched.measured.push(Symptom::new(ProblemKind::RouteErrors, route, "fails", "", ""));
    watched.run(1800, |_| {});
    assert_eq!(watched.labels(), ["DOWN", "DOWN"], "{:#?}", watched.messages);
    watched.measured.clear();
    watched.run(300, |_| {});
    assert_eq!(watched.labels(), ["DOWN", "DOWN", "OK", "OK"], "{:#?}", watched.messages);
}

#[test]
fn a_leak_sends_one_warning_for_all_its_kills() {
    let (mut watched, id) = Watched::new();
    for _ in 0..5 {
        end_running(&mut watched.world, id, &KILLED);
        watched.run(600, |_| {});
    }
    assert_eq!(watched.labels(), ["WARN"], "{:#?}", watched.messages);
    assert!(watched.messages[0].contains("out of memory") && watched.messages[0].contains("next: ring top ns/web"));
}

#[test]
fn a_memory_kill_stays_in_the_list_until_shortly_before_its_end_message() {
    let (mut watched, id) = Watched::new();
    end_running(&mut watched.world, id, &KILLED);
    watched.run(14 * 60, |_| {});
    let kinds =
        |world: &World| of_workloads(&world.state, world.now, Pace::default()).iter().map(|one| one.kind).collect::<Vec<_>>();
    assert_eq!((kinds(&watched.world), watched.labels()), (vec![ProblemKind::WorkerCrashes], vec!["WARN"]));
    watched.run(4 * 60, |_| {});
    assert_eq!((kinds(&watched.world), watched.labels()), (vec![], vec!["WARN", "OK"]));
    // The worker ran again before the problem had its entry.
    let subject = Subject::of(&watched.world.deployment(id));
    let time = |kind| watched.world.state.timeline_of(&subject).find(|one| one.kind == kind).unwrap().at;
    assert!(time(TimelineKind::Problem) <= time(TimelineKind::Resolved));
}

#[test]
fn updates_failed_jobs_and_one_crash_send_nothing_and_a_quiet_hour_writes_nothing() {
    let (mut watched, mut id) = Watched::new();
    for version in 0..10 {
        id = watched.world.change(Specification { image: format!("img:{version}"), ..worker("web", 2) }, false).id;
        watched.run(60, |_| {});
    }
    let failing = watched.world.create(job("once"));
    watched.run(3600, |world| end_running(world, failing, &ExitOutcome::Code(1)));
    assert_eq!(watched.entries, 0);
    end_running(&mut watched.world, id, &ExitOutcome::Code(1));
    watched.run(900, |_| {});
    assert!(watched.messages.is_empty() && watched.world.state.problems().next().is_none(), "{:#?}", watched.messages);
}

#[test]
fn a_subject_with_many_events_displaces_only_its_own_and_old_ones_expire() {
    let (mut watched, web) = Watched::new();
    end_running(&mut watched.world, web, &KILLED);
    let world = &mut watched.world;
    let fail_job = |world: &mut World, code| {
        let id = world.change(job("noisy"), true).id;
        world.settle();
        world.run_agents();
        world.settle();
        world.run_all(id);
        end_running(world, id, &ExitOutcome::Code(code));
    };
    for code in 1..250 {
        fail_job(world, code);
    }
    let count =
        |world: &World, name: &str| world.state.timeline_since(Timestamp(0)).filter(|one| one.subject.name == name).count();
    assert_eq!((count(world, "noisy"), count(world, "web")), (limits::TIMELINE_ENTRIES_PER_SUBJECT, 1));
    world.advance(Span::seconds(15 * 24 * 3600));
    fail_job(world, 1);
    assert_eq!(world.state.timeline_since(Timestamp(0)).count(), 1);
}

#[test]
fn a_route_without_responses_fails_and_errors_of_an_ended_outage_do_not() {
    let mut world = World::with_nodes(2);
    let site =
        RouteDefinition { host: "shop.example.com".to_owned(), port: 80, tls: RouteTls::Off, ..RouteDefinition::default() };
    let id = world.create(Specification { routes: vec![site], ..worker("web", 1) });
    let starting = world.state.clone();
    crate::releases::run(&mut world, 20);
    let web = Subject::of(world.state.deployment(id).unwrap());
    let route = world.state.route_list().remove(0).name;
    let mut watch = RouteWatch::default();
    let mut observe = |seconds: u64, errors_per_hour, p50_micros, down: &[&Subject]| {
        let rates =
            RouteRates { route: route.clone(), requests_per_hour: 7200, errors_per_hour, p50_micros, ..RouteRates::default() };
        let traffic = ClusterTraffic { span: Span::seconds(30), routes: vec![rates], ..ClusterTraffic::default() };
        let found = watch.observe(&world.state, &traffic, down, world.now + Span::seconds(seconds), Pace::default());
        found.into_iter().map(|one| (one.kind, one.is_covered)).collect::<Vec<_>>()
    };
    assert_eq!(observe(0, 0, None, &[]), [(ProblemKind::RouteErrors, false)]);
    assert_eq!(observe(10, 0, Some(900), &[]), []);
    assert_eq!(observe(20, 7200, Some(900), &[&web]), [(ProblemKind::RouteErrors, true)]);
    assert_eq!(observe(25, 6000, Some(900), &[]), []);
    assert_eq!(observe(70, 6000, Some(900), &[]), [(ProblemKind::RouteErrors, false)]);

    let at = |seconds| world.now + Span::seconds(seconds);
    let night = watch.observe(&world.state, &ClusterTraffic::default(), &[], at(36_000), Pace::default());
    assert!(
        night.len() == 1 && night[0].next_step.ends_with("--requests --tail 20"),
        "only a good request is a recovery: {night:?}"
    );
    let rates = RouteRates {
        route,
        requests_per_hour: 7200,
        errors_per_hour: 7200,
        local_per_hour: 0,
        p50_micros: Some(9),
        p99_micros: Some(5_000_000),
    };
    let (traffic, mut watch) =
        (ClusterTraffic { span: Span::seconds(30), routes: vec![rates], ..ClusterTraffic::default() }, RouteWatch::default());
    let counts = [(&starting, 0), (&starting, 50), (&starting, 60), (&world.state, 62)]
        .map(|(state, seconds)| watch.observe(state, &traffic, &[], at(seconds), Pace::default()).len());
    assert_eq!(counts, [0, 0, 1, 0], "a start is a problem only after a minute, and only until its end");

    assert_eq!(watch.observe(&world.state, &traffic, &[], at(82), Pace::default()).len(), 1, "no request has succeeded since");
    assert_eq!(
        watch.observe(&world.state, &ClusterTraffic { routes: Vec::new(), ..traffic.clone() }, &[], at(101), Pace::default()),
        []
    );

    let mut again = RouteWatch::default();
    let found = [(&starting, 0), (&world.state, 10), (&starting, 30), (&starting, 90)]
        .map(|(state, seconds)| again.observe(state, &traffic, &[], at(seconds), Pace::default()));
    assert_eq!(found[3][0].since, Some(at(30)), "an outage does not date from an earlier start");

    // One request in each window: too few for a new problem, but enough to continue that of the crashes.
    let mut rare = traffic;
    (rare.routes[0].requests_per_hour, rare.routes[0].errors_per_hour, rare.routes[0].p99_micros) = (120, 120, None);
    let counts = [(&ClusterTraffic::default(), 110), (&rare, 130)]
        .map(|(traffic, seconds)| watch.observe(&world.state, traffic, &[], at(seconds), Pace::default()).len());
    assert_eq!(counts, [0, 1]);
}

#[test]
fn an_update_that_crashes_is_listed_while_the_previous_version_serves() {
    let mut world = World::with_nodes(2);
    let old = world.create(crate::world::gated("web", 1, "v1"));
    crate::releases::run(&mut world, 20);
    let new = world.change(crate::world::gated("web", 1, "v2"), false).id;
    let mut kinds = Vec::new();
    for _ in 0..10 {
        world.advance(Span::seconds(2));
        world.settle();
        world.run_all(new);
        end_running(&mut world, new, &ExitOutcome::Code(3));
        world.settle();
        kinds.extend(of_workloads(&world.state, world.now, Pace::default()).into_iter().map(|one| one.kind));
    }
    assert!(!world.live(old).is_empty());
    assert!(kinds.contains(&ProblemKind::UpdateStuck) && !kinds.contains(&ProblemKind::WorkerDown), "{kinds:?}");

    world.delete(new);
    crate::releases::run(&mut world, 20);
    assert_eq!(of_workloads(&world.state, world.now, Pace::default()), [], "the crashes were those of the deleted version");
}

#[test]
fn a_server_that_exits_with_0_is_down_but_a_worker_without_clients_is_done() {
    let mut world = World::with_nodes(2);
    let site =
        RouteDefinition { host: "shop.example.com".to_owned(), port: 80, tls: RouteTls::Off, ..RouteDefinition::default() };
    for (own, routes) in [("web", vec![site]), ("setup", Vec::new())] {
        let mut spec = Specification { routes, ..worker(own, 1) };
        spec.restart_on = RestartOn::Never;
        let id = world.create(spec);
        crate::releases::run(&mut world, 20);
        end_running(&mut world, id, &ExitOutcome::Code(0));
        crate::releases::run(&mut world, 20);
    }
    let found = of_workloads(&world.state, world.now, Pace::default());
    assert_eq!(
        found.iter().map(|one| (one.kind, one.subject.name.as_str())).collect::<Vec<_>>(),
        [(ProblemKind::WorkerDown, "web")]
    );
    assert_eq!(world.state.timeline_since(Timestamp(0)).filter(|one| one.kind == TimelineKind::Exit).count(), 1);
}

#[test]
fn a_run_that_hangs_is_a_problem_after_an_hour() {
    let mut world = World::with_nodes(2);
    world.create(Specification {
        schedule: Some(Schedule { catch_up: Span::seconds(600), ..Schedule::new("* * * * *") }),
        ..job("report")
    });
    let mut kinds_after = |seconds| {
        world.advance(Span::seconds(seconds));
        world.settle();
        for id in world.state.runs_of(&name("ns"), &name("report")).map(|run| run.id).collect::<Vec<_>>() {
            world.run_all(id);
        }
        world.settle();
        of_workloads(&world.state, world.now, Pace::default()).into_iter().map(|one| one.kind).collect::<Vec<_>>()
    };
    assert_eq!([0, 61, 1800, 1800].map(&mut kinds_after), [vec![], vec![], vec![], vec![ProblemKind::RunFailed]]);
}

#[test]
fn a_schedule_recovers_with_its_next_good_run() {
    let (mut watched, _) = Watched::new();
    watched.world.create(Specification { schedule: Some(Schedule::new("* * * * *")), ..job("report") });
    watched.run(240, |world| {
        for id in world.state.runs_of(&name("ns"), &name("report")).map(|run| run.id).collect::<Vec<_>>() {
            end_running(world, id, &ExitOutcome::Code(1));
        }
    });
    watched.run(400, |_| {});
    assert_eq!(watched.labels(), ["WARN", "OK"], "{:#?}", watched.messages);
    assert!(watched.messages[0].ends_with("--all --tail 50"), "{}", watched.messages[0]);
}

#[test]
fn a_subject_that_is_gone_has_not_recovered() {
    use ring_types::SubjectKind::{BackupTarget, Certificate, ControlNode, Webhook};

    let (mut watched, _) = Watched::new();
    let subjects = [BackupTarget, ControlNode, Webhook].map(|kind| Subject::global(kind, &"gone"));
    let subjects = subjects.into_iter().chain([Subject::namespaced(Certificate, &name("ns"), &"gone.test")]);
    watched.measured.extend(subjects.map(|subject| Symptom::new(ProblemKind::CertificateInvalid, subject, "fails", "", "")));
    watched.run(300, |_| {});
    watched.measured.clear();
    watched.run(300, |_| {});
    assert_eq!(watched.labels()[4..], ["ENDED"; 4], "{:#?}", watched.messages);
}

fn with_site() -> (World, DeploymentId) {
    let mut world = World::with_nodes(2);
    let site =
        RouteDefinition { host: "shop.example.com".to_owned(), port: 80, tls: RouteTls::Off, ..RouteDefinition::default() };
    let id = world.create(Specification { routes: vec![site], ..worker("web", 1) });
    crate::releases::run(&mut world, 20);
    (world, id)
}

#[test]
fn requests_that_the_ingress_rejects_neither_hide_nor_cause_nor_end_an_outage() {
    let (world, _) = with_site();
    let (route, mut watch) = (world.state.route_list().remove(0).name, RouteWatch::default());
    let mut observe = |seconds, forwarded: u64, errors_per_hour| {
        let (requests_per_hour, local_per_hour, p50_micros) = (forwarded + 1_000_000, 1_000_000, (forwarded > 0).then_some(9));
        let rates =
            RouteRates { route: route.clone(), requests_per_hour, errors_per_hour, local_per_hour, p50_micros, p99_micros: None };
        let traffic = ClusterTraffic { span: Span::seconds(30), routes: vec![rates], ..ClusterTraffic::default() };
        watch.observe(&world.state, &traffic, &[], world.now + Span::seconds(seconds), Pace::default())
    };
    assert_eq!(observe(0, 0, 0), []);
    assert_eq!(observe(30, 7200, 7200)[0].summary, "fails up to 100 % of its requests");
    assert_eq!(observe(60, 0, 0).len(), 1);
    assert_eq!(observe(90, 7200, 0), []);
}

#[test]
fn a_route_without_an_ingress_node_is_down_and_has_one_problem() {
    let (world, id) = with_site();
    let broken = broken_routes(&world.state);
    assert!(broken.len() == 1 && broken[0].kind.is_critical() && broken[0].cause.contains("ring ingress enable"), "{broken:?}");
    let route = broken[0].subject.name.clone();
    let rates = RouteRates { route, requests_per_hour: 7200, errors_per_hour: 7200, ..RouteRates::default() };
    let traffic = ClusterTraffic { span: Span::seconds(30), routes: vec![rates], ..ClusterTraffic::default() };
    let web = Subject::of(&world.deployment(id));
    let failing = RouteWatch::default().observe(&world.state, &traffic, &[&web], world.now, Pace::default());
    assert_eq!(failing[0].next_step, "ring status ns/web", "a worker that is down explains its route");
    assert_eq!(ranked([failing, broken.clone()].concat()), broken);
}
