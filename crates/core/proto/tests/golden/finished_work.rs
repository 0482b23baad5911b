//! Examples of the fields that keep finished work from running again, or from being skipped.

use std::sync::Arc;

use ring_proto::rows::{decode_row, encode_row};
use ring_state::{Deployment, Instance, PreviousVersion, Release, Row};
use ring_types::{DeploymentStatus, Listener, Specification};

use crate::{VOLUME, check, object, release, spec};

fn deployment() -> Row {
    let Row::Deployment(member) = release::member() else { unreachable!() };
    let mut spec = spec::full();
    spec.depends_on[0].restart = true;
    spec.health_checks[0].implicit_readiness = true;
    let spec = Arc::new(Specification { depends_on: spec.depends_on, health_checks: spec.health_checks, ..spec::plain() });
    let previous = member.previous.as_deref().map(|previous| Arc::new(PreviousVersion { completed: true, ..previous.clone() }));
    let mut new = Deployment { spec, previous, status: DeploymentStatus::Restarting, ..object::deployment() };
    new.membership.data = [("db:/data".to_owned(), VOLUME)].into();
    new.membership.is_scaled = true;
    Row::Deployment(Arc::new(new))
}

fn release() -> Row {
    let Row::Release(old) = release::rows().remove(0) else { unreachable!() };
    let mut new = Release { spared: vec!["debug".to_owned()], ..Release::clone(&old) };
    new.members[0].completed = true;
    Row::Release(Arc::new(new))
}

#[test]
fn the_fields_of_restarts_and_listeners_keep_their_bytes() {
    let restart = Deployment { files_origin: Some(object::deployment().id), follows_dependency: true, ..object::deployment() };
    let mut repeated = object::deployment();
    repeated.membership.earlier_data = vec![VOLUME];
    let awaited = Instance { listener: Some(Listener::Awaited), ..object::instance() };
    let rows = [
        ("deployment_with_files", Row::Deployment(Arc::new(restart))),
        ("deployment_repeated", Row::Deployment(Arc::new(repeated))),
        ("instance_awaited", Row::Instance(Arc::new(awaited))),
    ];
    for (example, row) in rows {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn finished_work_keeps_its_bytes() {
    for (example, row) in [("deployment_finished", deployment()), ("release_finished", release())] {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}
