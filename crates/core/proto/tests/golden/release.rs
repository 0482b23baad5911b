//! Examples for releases.

use std::sync::Arc;

use ring_state::{
    AbortRelease, ApplyConfig, ApplyDeployment, ApplyRelease, Command, Config, ConfigVersion, Deployment, DeploymentChange,
    DeploymentOutcome, EndRelease, HistoryKey, Membership, PinnedConfigs, PreviousVersion, RegistryPassword, Rekey, RekeyedValue,
    Release, ReleaseCommand, ReleaseMember, ReleaseOutcome, ReleaseTarget, Reply, RollbackRelease, Row, SealedValue,
};
use ring_types::{KeyId, OnReleaseFailure, ReleaseStatus, Revision, Span};

use crate::{AT, CONFIG, DEPLOYMENT, LATER, OLDER, map, name, object, spec};

const DEADLINE: Span = Span::seconds(600);

fn key() -> HistoryKey {
    HistoryKey::new(&name("shop"), &name("store"), 41)
}

fn target() -> ReleaseTarget {
    ReleaseTarget { namespace: name("shop"), name: name("store"), if_release: Some(0) }
}

fn pinned(number: u64) -> PinnedConfigs {
    [("site".to_owned(), number)].into()
}

fn config() -> ApplyConfig {
    let (data, binary, labels) = (map(&[("conf", "text")]), [("logo".to_owned(), vec![0xff])].into(), map(&[("tier", "web")]));
    ApplyConfig { id: CONFIG, namespace: name("shop"), name: name("site"), data, binary, labels, private: Vec::new() }
}

pub(crate) fn promote() -> ReleaseCommand {
    ReleaseCommand::Promote(target())
}

pub(crate) fn commands() -> Vec<ReleaseCommand> {
    let apply = ApplyRelease {
        target: target(),
        on_failure: OnReleaseFailure::Rollback,
        author: "ci".to_owned(),
        note: "0a1b".to_owned(),
        prune: true,
        namespaces: vec![name("shop")],
        configs: vec![config()],
        deployments: vec![ApplyDeployment::new(DEPLOYMENT, Arc::new(spec::plain()))],
        force: true,
        rollout_deadline: Some(DEADLINE),
        secrets: Vec::new(),
        files: Vec::new(),
        spared: Vec::new(),
        watch: Span::ZERO,
        partial: false,
    };
    let rollback = RollbackRelease {
        target: target(),
        to: Some(40),
        author: "ci".to_owned(),
        note: "too slow".to_owned(),
        prune: true,
        id_seed: OLDER,
        rollout_deadline: Some(DEADLINE),
    };
    let message = "job 'migrate' failed".to_owned();
    vec![
        ReleaseCommand::Apply(apply),
        ReleaseCommand::Rollback(rollback),
        ReleaseCommand::Abort(AbortRelease { target: target(), author: "ci".to_owned(), id_seed: OLDER }),
        promote(),
        ReleaseCommand::Advance { release: key(), finished: vec![DEPLOYMENT] },
        ReleaseCommand::End(EndRelease {
            accepts_losses: false,
            release: key(),
            status: ReleaseStatus::Failed,
            message,
            id_seed: Some(OLDER),
            member: None,
        }),
    ]
}

pub(crate) fn resealed() -> Command {
    let value = SealedValue::ReleasePassword { release: key(), member: name("web"), digest: [0xef; 32] };
    Command::Reseal(Rekey { key: KeyId(2), values: vec![RekeyedValue { value, sealed: vec![1, 2] }] })
}

pub(crate) fn reply() -> Reply {
    let deployments = vec![DeploymentOutcome { id: DEPLOYMENT, outcome: DeploymentChange::Updated(OLDER) }];
    Reply::Release(ReleaseOutcome { number: 41, created: true, deployments })
}

pub(crate) fn rows() -> Vec<Row> {
    let member = ReleaseMember {
        spec: Arc::new(spec::plain()),
        registry_password: Some(RegistryPassword { sealed: vec![1, 2], key: KeyId(1), digest: [0xef; 32] }),
        deployment: Some(DEPLOYMENT),
        image_digest: Some("sha256:01".to_owned()),
        finished: true,
        replicas_before: Some(3),
        completed: false,
    };
    let release = Release {
        namespace: name("shop"),
        name: name("store"),
        number: 41,
        status: ReleaseStatus::Succeeded,
        message: "pruned old".to_owned(),
        author: "ci".to_owned(),
        note: "0a1b".to_owned(),
        on_failure: OnReleaseFailure::Rollback,
        rollback_to: Some(39),
        prune: true,
        members: vec![member],
        configs: pinned(2),
        deadline: DEADLINE,
        created_at: AT,
        progress_at: LATER,
        ended_at: Some(LATER),
        version: Revision(9),
        secrets: Default::default(),
        files: Vec::new(),
        spared: Vec::new(),
        watch: Span::ZERO,
        failed_member: None,
    };
    let ApplyConfig { id, namespace, name, data, binary, labels, .. } = config();
    let config = Config {
        id,
        namespace,
        name,
        data,
        binary,
        labels,
        private: Vec::new(),
        created_at: AT,
        updated_at: LATER,
        version: Revision(8),
    };
    vec![Row::Release(Arc::new(release)), Row::ConfigVersion(Arc::new(ConfigVersion { number: 2, config: Arc::new(config) }))]
}

pub(crate) fn member() -> Row {
    let membership = Membership {
        folder_nodes: Vec::new(),
        moves_data: false,
        data: Default::default(),
        earlier_data: Vec::new(),
        is_scaled: false,
        release: Some(name("store")),
        configs: pinned(2),
        skipped_dependencies: vec!["migrate".to_owned()],
        runs_to_end: true,
        waited_until: Some(LATER),
        secrets: Default::default(),
    };
    let spec = Arc::new(spec::plain());
    let previous = PreviousVersion {
        completed: false,
        spec,
        registry_password: None,
        volume_origin: None,
        image_digest: None,
        configs: pinned(1),
        untested: false,
        secrets: Default::default(),
    };
    Row::Deployment(Arc::new(Deployment { membership, previous: Some(Arc::new(previous)), ..object::deployment() }))
}
