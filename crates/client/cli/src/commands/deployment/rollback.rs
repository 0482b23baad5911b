//! `ring deployment rollback`: returns to the previous version.

use ring_api::client::Client;
use ring_api::model::{Deployment, RolloutPhase};
use ring_api::query::DeploymentQuery;
use ring_types::RuntimeKind;

use super::replacement::{ReplacementArgs, report_replacement};
use crate::error::CliError;
use crate::output::Reply;

pub(crate) async fn run(client: &Client, args: ReplacementArgs) -> Result<Reply, CliError> {
    let deployment = args.deployment.find(client).await?;
    // An id can name the old version of a running update. The rollback then leaves the new version.
    let (namespaces, name) = (vec![deployment.namespace.clone()], Some(deployment.name.clone()));
    let versions = client.deployments(&DeploymentQuery { namespaces, name, ..Default::default() }).await?;
    let update = versions.iter().find(|version| version.rollout == Some(RolloutPhase::Progressing));
    let mut details = vec![format!("  from {}", describe_version(update.unwrap_or(&deployment)))];
    let reply = client.rollback_deployment(deployment.id).await?;
    for applied in &reply.deployments {
        // An error would invite a second rollback, which undoes the first one.
        let target = client.deployment(applied.id).await;
        let target =
            target.map_or_else(|error| format!("{} (cannot be read: {error})", applied.id), |found| describe_version(&found));
        details.push(format!("  to   {target}"));
    }
    report_replacement(client, &args, reply, &details).await
}

/// The id of a version, and its image with the digest. A process has a command instead.
fn describe_version(version: &Deployment) -> String {
    let (id, image) = (version.id, &version.image);
    match &version.image_digest {
        _ if version.runtime == RuntimeKind::Process => format!("{id}: command {:?}", version.command),
        Some(digest) => format!("{id}: {image}, digest {digest}"),
        None => format!("{id}: {image}, digest unknown"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::worker;

    #[test]
    fn a_version_is_described_with_its_image_and_digest() {
        let describe = |runtime, digest: Option<&str>| {
            let (image, command) = ("app:1".to_owned(), vec!["serve".to_owned()]);
            describe_version(&Deployment { runtime, image, command, image_digest: digest.map(str::to_owned), ..worker() })
        };
        assert!(describe(RuntimeKind::Docker, Some("sha256:a")).ends_with(": app:1, digest sha256:a"));
        assert!(describe(RuntimeKind::Docker, None).ends_with(": app:1, digest unknown"));
        assert!(describe(RuntimeKind::Process, None).ends_with(r#": command ["serve"]"#));
    }
}
