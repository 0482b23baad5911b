//! Tests of releases. The leader's decisions are written by hand here; the tests of the planner derive them.

mod configs;
mod history;
mod rollbacks;
mod stored_images;

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{
    AbortRelease, Action, ApplyConfig, ApplyDeployment, ApplyRelease, Command, Deployment, DeploymentChange, EndRelease,
    HistoryKey, Release, ReleaseCommand, ReleaseOutcome, ReleaseTarget, Reply, RollbackRelease,
};
use ring_types::{
    ConfigId, DeploymentId, MountSpec, OnReleaseFailure, Permission, ReleaseStatus, Span, Specification, UpdatePolicy,
    VolumeDriver, VolumeKind,
};
use uuid::Uuid;

use crate::common::{self, World, deployment_id, name};

/// A worker whose new version replaces the old one at once, because it has no instance.
fn version(label: &str, command: &str) -> Specification {
    Specification { command: vec![command.to_owned()], ..common::worker(label, 1) }
}

/// A worker whose new version starts a rolling update.
fn rolling(label: &str, command: &str) -> Specification {
    Specification { update: Some(UpdatePolicy::default()), ..version(label, command) }
}

fn mounting(mut spec: Specification, kind: VolumeKind, source: &str) -> Specification {
    spec.volumes.push(MountSpec {
        kind,
        source: source.to_owned(),
        destination: format!("/{source}"),
        key: (kind == VolumeKind::Config).then(|| "conf".to_owned()),
        driver: VolumeDriver::Local,
        permission: Permission::ReadOnly,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    });
    spec
}

/// The config `site` with the key `conf`.
fn site(text: &str) -> ApplyConfig {
    let (data, binary, labels) = ([("conf".to_owned(), text.to_owned())].into(), BTreeMap::new(), BTreeMap::new());
    ApplyConfig {
        id: ConfigId(Uuid::from_u128(7)),
        namespace: name("ns"),
        name: name("site"),
        data,
        binary,
        labels,
        private: Vec::new(),
    }
}

fn shop() -> ReleaseTarget {
    ReleaseTarget { namespace: name("ns"), name: name("shop"), if_release: None }
}

fn key(number: u64) -> HistoryKey {
    HistoryKey::new(&name("ns"), &name("shop"), number)
}

fn changes(outcome: &ReleaseOutcome) -> Vec<DeploymentChange> {
    outcome.deployments.iter().map(|one| one.outcome).collect()
}

impl World {
    /// An id that no other log entry uses.
    fn fresh_id(&self, index: u128) -> DeploymentId {
        deployment_id(u128::from(self.index) * 1000 + index)
    }

    fn manifest(&self, specs: &[Specification]) -> ApplyRelease {
        let request = |(index, spec): (u128, &Specification)| ApplyDeployment::new(self.fresh_id(index), Arc::new(spec.clone()));
        ApplyRelease {
            target: shop(),
            on_failure: OnReleaseFailure::Keep,
            author: "ci".to_owned(),
            note: String::new(),
            prune: false,
            namespaces: Vec::new(),
            configs: Vec::new(),
            deployments: (0..).zip(specs).map(request).collect(),
            force: false,
            rollout_deadline: None,
            secrets: Vec::new(),
            files: Vec::new(),
            spared: Vec::new(),
            watch: Span::ZERO,
            partial: false,
        }
    }

    /// The outcome, or the text of the refusal.
    fn request(&mut self, command: ReleaseCommand) -> Result<ReleaseOutcome, String> {
        match self.run(command.into()) {
            Reply::Release(outcome) => Ok(outcome),
            Reply::Refused(refusal) => Err(refusal.to_string()),
            other => panic!("{other:?}"),
        }
    }

    fn release_with(&mut self, specs: &[Specification], edit: impl FnOnce(&mut ApplyRelease)) -> Result<ReleaseOutcome, String> {
        let mut manifest = self.manifest(specs);
        edit(&mut manifest);
        self.request(ReleaseCommand::Apply(manifest))
    }

    fn release(&mut self, specs: &[Specification]) -> ReleaseOutcome {
        self.release_with(specs, |_| {}).unwrap()
    }

    fn succeeded(&mut self, specs: &[Specification]) {
        self.release(specs);
        self.succeed();
    }

    fn rollback_request(&self, to: Option<u64>) -> RollbackRelease {
        let (author, note) = ("ann".to_owned(), String::new());
        RollbackRelease { target: shop(), to, author, note, prune: false, id_seed: self.fresh_id(0), rollout_deadline: None }
    }

    fn rollback(&mut self, to: Option<u64>) -> Result<ReleaseOutcome, String> {
        self.request(ReleaseCommand::Rollback(self.rollback_request(to)))
    }

    fn abort(&mut self) -> Result<ReleaseOutcome, String> {
        self.request(ReleaseCommand::Abort(AbortRelease { target: shop(), author: "ann".to_owned(), id_seed: self.fresh_id(0) }))
    }

    /// Completes the updates of the newest release by the deletion of their parents, and finishes all members.
    fn succeed(&mut self) {
        let release = self.newest();
        let finished: Vec<_> = release.members.iter().filter_map(|member| member.deployment).collect();
        let children = finished.iter().filter_map(|id| self.state.deployment(*id)).filter(|d| d.is_rolling_out());
        let ids = children.filter_map(|child| child.parent).collect();
        self.run(Command::DeleteDeployments { ids });
        self.run(ReleaseCommand::Advance { release: release.key(), finished }.into());
        assert_eq!(self.newest().status, ReleaseStatus::Succeeded);
    }

    fn fail_release(&mut self, number: u64) -> Reply {
        let (status, message, id_seed) = (ReleaseStatus::Failed, "it broke".to_owned(), Some(self.fresh_id(0)));
        self.run(
            ReleaseCommand::End(EndRelease {
                release: key(number),
                status,
                message,
                id_seed,
                member: None,
                accepts_losses: false,
            })
            .into(),
        )
    }

    fn forget_deleted(&mut self) {
        let deleted = self.state.deployments().filter(|d| d.deleting);
        self.plan(deleted.map(|d| Action::ForgetDeployment { deployment: d.id }).collect());
    }

    fn newest(&self) -> Arc<Release> {
        self.state.newest_release(&name("ns"), &name("shop")).unwrap().clone()
    }

    fn statuses(&self) -> Vec<ReleaseStatus> {
        self.state.releases().map(|release| release.status).collect()
    }

    fn current(&self, label: &str) -> Arc<Deployment> {
        self.state.deployment_named(&name("ns"), &name(label)).unwrap().clone()
    }

    fn has_current(&self, label: &str) -> bool {
        self.state.deployment_named(&name("ns"), &name(label)).is_some()
    }
}
