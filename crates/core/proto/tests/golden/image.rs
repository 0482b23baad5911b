//! Examples of stored images, and of a specification that uses them.

use std::sync::Arc;

use ring_state::{ImageCommand, PushImage, Row, StoredImage};
use ring_types::image::{Blob, ImageContents};
use ring_types::{MountSpec, Prerequisite, Probe, ProcessOptions, RestartOn, Revision, Specification, Upload, UploadChanges};

use crate::{AT, name};

fn push() -> PushImage {
    let blob = |digest: &str, size| Blob { digest: digest.into(), size };
    let contents = ImageContents { digest: "sha256:01".into(), config: blob("sha256:01", 2), layers: vec![blob("sha256:03", 4)] };
    PushImage {
        namespace: name("shop"),
        name: "team/web".into(),
        tag: Some("1.4".into()),
        platform: "linux/amd64".into(),
        contents,
    }
}

pub(crate) fn delete() -> ImageCommand {
    ImageCommand::Delete { namespace: name("shop"), image: "web:1.4".into() }
}

pub(crate) fn commands() -> [ImageCommand; 3] {
    let artifacts = ImageCommand::StoreArtifacts { instance: crate::INSTANCE, contents: push().contents };
    [ImageCommand::Push(Box::new(push())), delete(), artifacts]
}

pub(crate) fn row() -> Row {
    let PushImage { namespace, name, tag, platform, contents } = push();
    let tags = Vec::from_iter(tag);
    Row::Image(Arc::new(StoredImage { namespace, name, tags, platform, contents, pushed_at: AT, pushed: Revision(7) }))
}

/// The fields that a Compose service needs.
pub(crate) fn service() -> Specification {
    let mut spec = crate::spec::full();
    spec.process = ProcessOptions {
        entrypoint: Some(Vec::new()),
        working_dir: Some("/app".into()),
        stop_signal: Some("SIGQUIT".into()),
        init: true,
        hostname: Some("web".into()),
        user: Some("www:www".into()),
        group_add: vec!["mail".into()],
        tty: true,
        stdin_open: true,
        host_pid: true,
        pids_limit: Some(64),
        security_opt: vec!["no-new-privileges=true".into()],
    };
    (spec.aliases, spec.stable_name, spec.every_node) = (vec!["www.shop".into()], true, true);
    (spec.node_group, spec.restart_on, spec.keep_anonymous) = (Some("files".parse().unwrap()), RestartOn::Failure, true);
    let upload = Upload { image: "ring.internal/upload/app@sha256:01".into(), file: true, changes: UploadChanges::Overwrite };
    spec.volumes = vec![MountSpec { mode: Some(0o755), upload: Some(Box::new(upload)), create: true, ..spec.volumes[0].clone() }];
    spec.health_checks[0].kind = Probe::Exec { command: vec!["true".into()] };
    spec.health_checks[1].kind = Probe::Image;
    spec.depends_on[0].condition = Prerequisite::Started;
    spec
}
