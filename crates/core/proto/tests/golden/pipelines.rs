//! Examples for the values of secrets, watched releases and typed causes.

use std::sync::Arc;

use ring_state::{ApplyDeployment, ApplySecret, Command, InstanceReport, Release, Row, Secret, SecretHistory, SecretValue};
use ring_types::{InstanceState, KeyId, Obstacle, PullProgress, Revision, Span};

use crate::{AT, DEPLOYMENT, INSTANCE, LATER, NODE, SECRET, name, release, spec};

pub(crate) fn commands() -> [(&'static str, Command); 2] {
    let (namespace, digest) = (name("shop"), "0a1b".to_owned());
    let secret =
        ApplySecret { id: SECRET, namespace, name: name("db"), sealed: vec![1, 2], key: KeyId(1), digest, equal_to: Some(7) };
    let deployments = vec![ApplyDeployment { repeat: true, ..ApplyDeployment::new(DEPLOYMENT, Arc::new(spec::plain())) }];
    let (namespaces, configs, secrets) = (Vec::new(), Vec::new(), vec![secret]);
    let (obstacle, pull) = (Some(Obstacle::DataMissing), Some(PullProgress { bytes: 1, total: 2 }));
    let report = InstanceReport { obstacle, pull, ..InstanceReport::new(INSTANCE, InstanceState::Preparing) };
    [
        ("apply_secrets", Command::Apply { namespaces, configs, secrets, deployments, force: false, rollout_deadline: None }),
        ("report_obstacle", Command::Report { node: NODE, epoch: None, reports: vec![report] }),
    ]
}

pub(crate) fn rows() -> [(&'static str, Row); 2] {
    let history = SecretHistory {
        number: 7,
        digest: "0a1b".to_owned(),
        is_rotated: true,
        others: vec![SecretValue { number: 8, sealed: vec![3], key: KeyId(2), digest: "2c3d".to_owned() }],
        pending: Some(8),
        readers: vec![name("web")],
        revoked: vec!["4e5f".to_owned()],
    };
    let (namespace, sealed, key, version) = (name("shop"), vec![1, 2], KeyId(1), Revision(9));
    let secret =
        Secret { id: SECRET, namespace, name: name("db"), sealed, key, history, created_at: AT, updated_at: LATER, version };
    let Row::Release(plain) = release::rows().remove(0) else { panic!("the first row is a release") };
    let watched = Release {
        secrets: [("db".to_owned(), 8)].into(),
        files: vec!["compose.yaml".to_owned()],
        watch: Span::seconds(60),
        failed_member: Some(name("web")),
        ..Release::clone(&plain)
    };
    [("secret_values", Row::Secret(Arc::new(secret))), ("release_watched", Row::Release(Arc::new(watched)))]
}
