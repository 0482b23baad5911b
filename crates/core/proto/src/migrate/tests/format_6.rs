//! Tests the step from format 6 to 7.

use std::sync::Arc;

use prost::Message as _;
use ring_state::{
    ApplyDeployment, ApplySecret, Cause, Command, Deployment, DeploymentChange, Entry, InstanceReport, Phase, Reply, Row, State,
    Table, Volume,
};
use ring_types::{
    DataFormat, DependencySpec, DeploymentId, DeploymentStatus, EnvValue, ExitOutcome, ExitStatus, InstanceState, KeyId,
    Obstacle, Prerequisite, Reason, RequestId, SecretId, Specification, StartFailure, Timestamp, VolumeKind,
};
use uuid::Uuid;

use super::old_cluster::{DEPLOYMENT, INSTANCE, NODE, OldCluster, VOLUME, job, mounting, name, worker};
use crate::state::v1 as wire;

const NEXT: DeploymentId = DeploymentId(Uuid::from_u128(2));
const SECRET: SecretId = SecretId(Uuid::from_u128(1));

fn with_label(mut spec: Specification, key: &str, value: &str) -> Specification {
    spec.labels.insert(key.to_owned(), value.to_owned());
    spec
}

fn manifest(spec: Specification, secrets: Vec<ApplySecret>) -> Command {
    let deployments = vec![ApplyDeployment::new(DeploymentId(Uuid::from_u128(9)), Arc::new(spec))];
    Command::Apply { namespaces: Vec::new(), configs: Vec::new(), secrets, deployments, force: false, rollout_deadline: None }
}

fn outcome_of(mut state: State, command: Command) -> DeploymentChange {
    let entry = Entry { at: Timestamp(1_000_000), request: RequestId::NONE, command };
    match state.apply(state.revision().next(), &entry).reply {
        Reply::Deployments(outcomes) => outcomes[0].outcome,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_finished_job_gets_its_verdict() {
    for (status, phase, cause) in [
        (DeploymentStatus::Completed, Phase::Done, None),
        (DeploymentStatus::Failed, Phase::Failed, Some(Cause::Exited)),
        (DeploymentStatus::InsufficientResources, Phase::Failed, Some(Cause::TooLarge)),
        (DeploymentStatus::Running, Phase::Progressing, None),
    ] {
        for format in 3..=6 {
            let mut old = OldCluster::new(format);
            old.apply(DEPLOYMENT, job());
            old.set_status(status);
            let verdict = old.migrated_deployment().verdict();
            assert_eq!((verdict.phase, verdict.cause), (phase, cause), "{status} at {format}");
        }
    }
}

#[test]
fn an_unknown_reason_is_dropped() {
    for (word, expected) in [("node_lost", Some(Reason::NodeLost)), ("running", None)] {
        let mut old = OldCluster::new(6);
        old.apply(DEPLOYMENT, job());
        old.write_rows();
        let (_, bytes) = old.rows.iter_mut().find(|(table, _)| *table == Table::Deployment as u8).unwrap();
        let stored = wire::Deployment::decode(bytes.as_slice()).unwrap();
        *bytes = wire::Deployment { reason: Some(word.to_owned()), ..stored }.encode_to_vec();
        assert_eq!(old.migrated_deployment().reason, expected);

        old.set_status(DeploymentStatus::Failed);
        let mut entry = wire::Entry::decode(old.tail[0].1.clone()).unwrap();
        let Some(wire::command::Kind::Plan(plan)) = &mut entry.command.as_mut().unwrap().kind else { panic!("no plan") };
        let Some(wire::action::Kind::SetStatus(status)) = &mut plan.actions[0].kind else { panic!("no status") };
        status.reason = Some(word.to_owned());
        old.tail[0].1 = entry.encode_to_vec().into();
        let migrated = old.migrated_deployment();
        assert_eq!((migrated.status, migrated.reason), (DeploymentStatus::Failed, expected));
    }
}

#[test]
fn the_message_of_a_failed_start_gives_its_obstacle() {
    for (cause, message, expected) in [
        (StartFailure::FileSystem, "the data is missing; run `ring start --empty`", Obstacle::DataMissing),
        (StartFailure::Create, "unknown flag --empty", Obstacle::Other),
        (StartFailure::FileSystem, "set `upload.changes`", Obstacle::UploadConflict),
        (StartFailure::Create, "unable to find user app", Obstacle::UnknownUser),
    ] {
        let mut old = OldCluster::new(5);
        old.place(worker(1));
        let outcome = ExitOutcome::NotStarted { cause, message: message.to_owned() };
        let exit = Some(ExitStatus { outcome, started_at: None, finished_at: Timestamp(1), node: NODE });
        old.report(InstanceReport { exit, ..InstanceReport::new(INSTANCE, InstanceState::Exited) });
        assert_eq!(old.state.instance(INSTANCE).unwrap().start_obstacle(), Some(Obstacle::Other), "no rule reads the text");
        assert_eq!(old.migrate().state.instance(INSTANCE).unwrap().start_obstacle(), Some(expected));
    }
}

#[test]
fn an_older_agent_keeps_its_names_of_volumes_and_hosts() {
    let mut old = OldCluster::new(6);
    old.agents = DataFormat(3);
    old.write_rows();
    old.start(Specification { stable_name: true, ..mounting(VolumeKind::Volume, "data") });
    let state = old.migrate().state;
    assert_eq!((state.volume(VOLUME).unwrap().stored_by_id, state.instance(INSTANCE).unwrap().host_suffix), (false, None));
}

#[test]
fn a_repeated_job_does_not_run_again_for_an_unchanged_manifest() {
    let mut old = OldCluster::new(5);
    old.start(with_label(job(), "ring.repeats", "1"));
    old.apply(NEXT, with_label(job(), "ring.repeats", "2"));
    let state = old.migrate().state;
    let repeated = state.deployment(NEXT).unwrap();
    assert_eq!((&*repeated.spec, &*repeated.previous.as_ref().unwrap().spec), (&job(), &job()));
    let generation = |state: &State| state.instance(INSTANCE).unwrap().generation;
    assert_eq!(generation(&state), generation(&old.state).next());
    assert_eq!(outcome_of(state, manifest(job(), Vec::new())), DeploymentChange::Unchanged);
}

fn reader() -> Specification {
    Specification { environment: [("KEY".to_owned(), EnvValue::Secret("key".to_owned()))].into(), ..job() }
}

fn put_secret(old: &mut OldCluster) {
    let (namespace, name) = (name("ns"), name("key"));
    old.run(Command::PutSecret { id: SECRET, namespace, name, sealed: vec![1], key: KeyId(0), create: false });
}

/// A job whose command line has stored the secret first.
fn with_labelled_reader(format: u32) -> OldCluster {
    let mut old = OldCluster::new(format);
    put_secret(&mut old);
    old.apply(DEPLOYMENT, with_label(reader(), "ring.secrets-changed", &old.state.clock().to_string()));
    old.write_rows();
    old
}

fn manifest_with_current_value(state: &State) -> Command {
    let secret = ApplySecret {
        id: SECRET,
        namespace: name("ns"),
        name: name("key"),
        sealed: vec![1],
        key: KeyId(0),
        digest: "digest".to_owned(),
        equal_to: Some(state.secret(SECRET).unwrap().history.number),
    };
    manifest(reader(), vec![secret])
}

#[test]
fn a_reader_of_a_secret_changes_only_if_the_value_has_changed_since_its_apply() {
    for (is_rotated, expected) in [(false, DeploymentChange::Unchanged), (true, DeploymentChange::Replaced(DEPLOYMENT))] {
        let mut old = with_labelled_reader(5);
        if is_rotated {
            put_secret(&mut old);
        }
        let state = old.migrate().state;
        assert_eq!(outcome_of(state.clone(), manifest_with_current_value(&state)), expected);
    }
}

#[test]
fn an_unchanged_apply_with_secrets_in_the_tail_repeats_no_job() {
    let mut old = with_labelled_reader(6);
    old.run(manifest_with_current_value(&old.state));
    assert_eq!(old.migrate().state.deployments().map(|one| (one.id, one.deleting)).collect::<Vec<_>>(), [(DEPLOYMENT, false)]);
}

#[test]
fn only_a_namespace_that_reaches_the_hosts_stays_open() {
    use ring_types::{RuntimeKind, SecurityLevel};
    for (runtime, level, expected) in [
        (RuntimeKind::Process, None, true),
        (RuntimeKind::Docker, None, false),
        (RuntimeKind::Process, Some(SecurityLevel::Baseline), false),
    ] {
        let (mut old, spec) = (OldCluster::new(6), Specification { runtime, ..worker(1) });
        let namespace = spec.namespace.clone();
        old.run(manifest(spec, Vec::new()));
        old.run(Command::SetNamespaceSecurity { name: namespace.clone(), security: level });
        let migrated = old.migrate().state;
        let found = migrated.namespace(&namespace).unwrap();
        assert_eq!((found.security, found.keeps_host_access), (level, expected), "{runtime}");
    }
}

#[test]
fn a_completed_job_belongs_to_the_present_data_unless_that_was_reset_later() {
    for (reset_at, is_skipped) in [(None, false), (Some(Timestamp(900_000)), true)] {
        let mut old = OldCluster::new(6);
        let spec = Specification { volumes: mounting(VolumeKind::Volume, "data").volumes, ..job() };
        old.start(spec);
        let mut volume = Volume::clone(old.state.volume(VOLUME).unwrap());
        (volume.lineage.content, volume.lineage.reset_at) = (Some(VOLUME), reset_at);
        old.state.put_migrated(Row::Volume(Arc::new(volume)));
        let mut done = Deployment::clone(old.state.deployment(DEPLOYMENT).unwrap());
        let exit = ExitStatus { outcome: ExitOutcome::Code(0), started_at: None, finished_at: Timestamp(9000), node: NODE };
        (done.status, done.exit) = (DeploymentStatus::Completed, Some(exit));
        old.state.put_migrated(Row::Deployment(Arc::new(done)));
        old.write_rows();

        let state = old.migrate().state;
        let job = state.deployment(DEPLOYMENT).unwrap();
        assert_eq!((job.membership.data.len(), job.membership.data != state.data_of(job, &[])), (1, is_skipped));
    }
}

#[test]
fn a_prune_in_the_tail_still_deletes_the_job_of_a_dependent() {
    let mut old = OldCluster::new(6);
    old.apply(DEPLOYMENT, job());
    let dependency = DependencySpec { deployment: "app".to_owned(), condition: Prerequisite::Completed, restart: false };
    old.apply(NEXT, Specification { name: name("web"), depends_on: vec![dependency], ..worker(1) });
    old.set_status(DeploymentStatus::Completed);
    old.run(Command::Prune { namespace: name("ns"), all: false });
    assert_eq!((old.state.deployment(DEPLOYMENT).unwrap().deleting, old.migrated_deployment().deleting), (false, true));
}
