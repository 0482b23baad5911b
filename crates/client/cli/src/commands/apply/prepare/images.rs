//! Builds images, and stores them together with the images that only the local engine has.

use futures::future::join_all;
use ring_api::client::Client;
use ring_api::manifest::client_fields::placeholder;
use ring_api::model::Node;
use ring_types::image::{PREFIX, StoredRef, oci_platform};
use ring_types::{NodeStatus, Placement, RuntimeKind};

use super::deployed::{Deployed, if_permitted};
use super::promotion::Promotion;
use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::commands::image_names::name_part;
use crate::commands::image_progress::{image_error, sent_summary, with_progress};
use crate::error::CliError;
use crate::output::{print_note, print_warning};
use crate::push::{Build, Engine, LocalImage, Origin, Target};
use crate::text::first_names;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Builds {
    Run,
    KeepDeployed,
}

struct PendingPush {
    deployment: FullName,
    /// Name in the cluster.
    name: String,
    image: LocalImage,
}

#[derive(Default)]
pub(super) struct Images {
    engine: Option<Engine>,
    /// The deployments that wait for a build.
    unbuilt: Vec<FullName>,
    pushes: Vec<PendingPush>,
    promotion: Promotion,
}

impl Images {
    /// Finds the necessary builds and pushes. Until they have run, the request has the deployed images or placeholders.
    pub(super) async fn find(
        client: &Client,
        loaded: &mut LoadedManifest,
        deployed: &Deployed,
        builds: Builds,
    ) -> Result<Self, CliError> {
        let mut images = Self::default();
        if loaded.images_from.is_some() {
            return Ok(Self { promotion: Promotion::find(client, loaded, deployed).await?, ..images });
        }
        let built: Vec<_> = loaded.local.builds.iter().map(|one| (one.deployment.clone(), one.written_image.clone())).collect();
        for (name, written) in built {
            let current = deployed.deployment(&name).map(|one| one.image.clone());
            if builds == Builds::KeepDeployed {
                let missing = || CliError::failed(format!("deployment '{name}' has no image yet"), "apply without --no-build");
                loaded.set_image(&name, &current.or(written).ok_or_else(missing)?);
            } else {
                loaded.set_image(&name, &current.filter(|image| image.starts_with(PREFIX)).unwrap_or_else(placeholder));
                if let Some(written) = written.filter(|_| loaded.project.is_some() && deployed.deployment(&name).is_none()) {
                    print_note(&format!(
                        "{name} is built here; to run the published {written} instead, write pull_policy: always"
                    ));
                }
                images.unbuilt.push(name);
            }
        }
        images.find_local(loaded, deployed).await?;
        Ok(images)
    }

    async fn find_local(&mut self, loaded: &mut LoadedManifest, deployed: &Deployed) -> Result<(), CliError> {
        let mut candidates = Vec::new();
        for spec in loaded.specs().filter(|spec| spec.runtime != RuntimeKind::Process) {
            let (deployment, name) = (FullName::of(spec), format!("local/{}", name_part(&spec.image)));
            let earlier =
                deployed.deployment(&deployment).and_then(|one| StoredRef::parse(&one.image)).filter(|one| one.name == name);
            let is_tag = !spec.image.starts_with(PREFIX) && !spec.image.starts_with('/') && !spec.image.contains('@');
            // A converted manifest continues with the images of its project.
            if is_tag && (loaded.project.is_some() || earlier.is_some()) {
                candidates.push((deployment, spec.image.clone(), name, earlier.map(|image| image.to_string())));
            }
        }
        if !candidates.is_empty() {
            // Images of a registry need no engine.
            self.engine = Engine::detect().await.ok();
        }
        let lookups: Vec<_> =
            candidates.iter().map(|(name, tag, ..)| look_up(self.engine.as_ref(), name, tag, deployed)).collect();
        for (found, (deployment, tag, name, earlier)) in join_all(lookups).await.into_iter().zip(candidates) {
            let has_tag = deployed.deployment(&deployment).is_some_and(|one| one.image == tag);
            match (found?, earlier) {
                (Some((_, Origin::Registry)), _) | (None, None) => {}
                // A push would replace the instances of each public image whenever the workstation is offline.
                (Some((_, Origin::Unknown(reason))), None) if has_tag => print_warning(&format!(
                    "the nodes pull '{tag}' for {deployment}, which can differ from the local one; if you have built it, use \
                     `build`, or `ring image push {tag} -n {}` and the name that it prints; its registry fails: {reason}",
                    deployment.namespace
                )),
                (Some((image, _)), None) if check_platform(&deployment, &image.platform, deployed).is_err() => {
                    print_warning(&format!(
                        "no node has the platform of the local '{tag}', so {deployment} uses that of the registry"
                    ));
                }
                (Some((image, _)), earlier) => {
                    check_platform(&deployment, &image.platform, deployed)?;
                    loaded.set_image(&deployment, &earlier.unwrap_or_else(placeholder));
                    self.pushes.push(PendingPush { deployment, name, image });
                }
                (None, Some(earlier)) => {
                    print_warning(&format!(
                        "no local engine has '{tag}', so {deployment} keeps the image that was pushed earlier"
                    ));
                    loaded.set_image(&deployment, &earlier);
                }
            }
        }
        Ok(())
    }

    pub(super) fn print_skipped(&self) {
        if !self.unbuilt.is_empty() || !self.pushes.is_empty() {
            let all = self.unbuilt.iter().chain(self.pushes.iter().map(|push| &push.deployment));
            let names = first_names(all.map(|one| one.name.as_str()));
            print_note(&format!("nothing was built or pushed, so the plan has the deployed image or a placeholder for {names}"));
        }
    }

    pub(super) async fn build_and_push(
        mut self,
        client: &Client,
        loaded: &mut LoadedManifest,
        deployed: &Deployed,
    ) -> Result<(), CliError> {
        self.promotion.copy(client).await?;
        let engine = match (self.engine, self.unbuilt.first()) {
            (Some(engine), _) => engine,
            (None, Some(name)) => Engine::detect().await.map_err(|error| image_error(&format!("cannot build {name}"), error))?,
            (None, None) => return Ok(()),
        };
        let builds = if self.unbuilt.is_empty() { Vec::new() } else { distinct_builds(client, loaded, deployed).await? };
        for (build, users) in builds {
            let subject = users[0].to_string();
            print_note(&format!("building the image of {}", first_names(users.iter().map(|user| user.name.as_str()))));
            let image = with_progress(&subject, async |reporter| engine.build(&build, reporter).await).await;
            let image = image.map_err(|error| image_error(&subject, error))?;
            check_platform(&users[0], &image.platform, deployed)?;
            if let Err(error) = with_progress(&subject, async |reporter| engine.export_cache(&build, reporter).await).await {
                print_warning(&format!("{subject}: cache_to has failed, so a build elsewhere restarts the service: {error}"));
            }
            // Each deployment has its own name, so that its reference does not depend on the other deployments.
            let push =
                |user: FullName| PendingPush { name: name_part(user.name.as_str()), deployment: user, image: image.clone() };
            self.pushes.extend(users.into_iter().map(push));
        }
        for PendingPush { deployment, name, image } in &self.pushes {
            let (subject, namespace) = (format!("image of {deployment}"), &deployment.namespace);
            let pushed = with_progress(&subject, async |reporter| {
                engine.push(image, Target { client, namespace, name, tag: None, reporter }).await
            });
            let pushed = pushed.await.map_err(|error| image_error(&subject, error))?;
            if pushed.sent_layers > 0 {
                print_note(&format!("{subject}: {}", sent_summary(&pushed)));
            }
            loaded.set_image(deployment, &pushed.reference);
        }
        Ok(())
    }
}

async fn look_up(
    engine: Option<&Engine>,
    deployment: &FullName,
    tag: &str,
    deployed: &Deployed,
) -> Result<Option<(LocalImage, Origin)>, CliError> {
    let Some(engine) = engine else { return Ok(None) };
    let found =
        engine.find_for(tag, &deployed.platforms).await.map_err(|error| image_error(&format!("image of {deployment}"), error))?;
    let Some(image) = found else { return Ok(None) };
    let digest = deployed.deployment(deployment).filter(|one| one.image == tag).and_then(|one| one.image_digest.as_deref());
    let origin = engine.origin(tag, &image, digest).await;
    Ok(Some((image, origin)))
}

/// The builds in their order, with platform, tags and the deployments that share each.
async fn distinct_builds(
    client: &Client,
    loaded: &LoadedManifest,
    deployed: &Deployed,
) -> Result<Vec<(Build, Vec<FullName>)>, CliError> {
    let nodes = if deployed.platforms.len() > 1 { if_permitted(client.nodes().await)?.unwrap_or_default() } else { Vec::new() };
    let mut builds: Vec<(Build, Vec<FullName>)> = Vec::new();
    for local in &loaded.local.builds {
        let mut build = local.build.clone();
        let spec = loaded.specs().find(|spec| FullName::of(spec) == local.deployment);
        let current = deployed.deployment(&local.deployment).map_or_default(ring_api::model::Deployment::nodes);
        build.platform =
            build.platform.or_else(|| platform_for(&spec?.placement, &current, &nodes, &deployed.platforms).cloned());
        let known = builds.iter().position(|(other, _)| Build { tags: Vec::new(), ..other.clone() } == build);
        let index = known.unwrap_or_else(|| {
            builds.push((build, Vec::new()));
            builds.len() - 1
        });
        let (build, users) = &mut builds[index];
        if !build.tags.contains(&local.tag) {
            build.tags.push(local.tag.clone());
        }
        users.push(local.deployment.clone());
    }
    Ok(builds)
}

/// The platform of most matching nodes. The `current` nodes of the instances have priority, because they have the data.
fn platform_for<'a>(placement: &Placement, current: &[&str], nodes: &[Node], platforms: &'a [String]) -> Option<&'a String> {
    let matches = |node: &&Node| {
        node.status != NodeStatus::Lost
            && (placement.nodes.is_empty() || placement.nodes.contains(&node.name))
            && placement.constraints.iter().all(|constraint| constraint.allows(&node.labels))
    };
    // The last maximum wins, and the list starts with the most frequent platform.
    platforms.iter().rev().max_by_key(|platform| {
        let of_platform = nodes.iter().filter(matches).filter(|node| oci_platform(&node.platform) == **platform);
        (of_platform.clone().any(|node| current.contains(&node.name.as_str())), of_platform.count())
    })
}

fn check_platform(deployment: &FullName, platform: &str, deployed: &Deployed) -> Result<(), CliError> {
    match deployed.platforms.first() {
        Some(usual) if !deployed.platforms.iter().any(|known| platform.starts_with(known)) => Err(CliError::failed(
            format!("the image of {deployment} has the platform {platform}, which no node has"),
            format!("build it for the platform {usual}"),
        )),
        _ => Ok(()),
    }
}
