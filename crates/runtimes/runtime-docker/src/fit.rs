//! Adapts a container to the limits of its engine and to the settings of its image.

use bollard::models::{ContainerCreateBody, HostConfig, ImageConfig};
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_types::{StartFailure, UserConfig};

use crate::config::Engine;
use crate::containers::Containers;
use crate::probe::EngineFacts;
use crate::rotation;

/// Minimum processor limit of an engine, in billionths of a processor.
const MIN_CPU: i64 = 10_000_000;

/// Minimum memory limit of Docker, in bytes.
const MIN_MEMORY: i64 = 6 << 20;

/// Sets limits that the engine accepts, the log rotation, and the parts of user and command that only the image defines.
pub(crate) async fn fit(
    containers: &Containers,
    user: UserConfig,
    mut body: ContainerCreateBody,
) -> Result<ContainerCreateBody, RuntimeError> {
    let facts = match containers.config.engine {
        Engine::Docker => containers.probe_cache.facts(&containers.client).await,
        // Podman does not need these facts, and version 4.3 can hang when several clients request them at the same time.
        Engine::Podman => EngineFacts::default(),
    };
    let host = body.host_config.get_or_insert_default();
    clamp(host, facts.processors);
    host.log_config = host.log_config.take().or_else(|| rotation::options(&containers.config, facts.log_driver.as_deref()));
    let image = body.image.as_deref().unwrap_or_default();
    if body.user.is_none() && user.id.is_some() != user.group.is_some() {
        body.user = Some(merge_user(user, &config_of(containers, image).await?.user.unwrap_or_default()));
    }
    // Podman ignores an empty entrypoint, so the command becomes the entrypoint.
    if body.entrypoint.as_ref().is_some_and(Vec::is_empty) {
        let command = match body.cmd.take() {
            None => config_of(containers, image).await?.cmd.filter(|command| !command.is_empty()),
            command => command,
        };
        let message = "`entrypoint` is empty, and the image has no command: set `command`";
        body.entrypoint = Some(command.ok_or_else(|| RuntimeError::start(StartFailure::Create, message))?);
    }
    Ok(body)
}

/// Limits the values to the range that the engine accepts. A limit above the capacity of the host has no effect.
fn clamp(host: &mut HostConfig, processors: Option<i64>) {
    let max =
        processors.filter(|processors| *processors > 0).map_or(i64::MAX, |processors| processors.saturating_mul(1_000_000_000));
    host.nano_cpus = host.nano_cpus.map(|limit| limit.max(MIN_CPU).min(max));
    host.memory = host.memory.map(|limit| limit.max(MIN_MEMORY));
    host.memory_swap = host.memory_swap.map(|limit| limit.max(MIN_MEMORY));
}

async fn config_of(containers: &Containers, image: &str) -> Result<ImageConfig, RuntimeError> {
    crate::image::settings(containers, image).await?.map_err(|error| {
        containers.client.error(RuntimeErrorKind::Start(StartFailure::Create), &format!("cannot read image '{image}'"), &error)
    })
}

/// Takes the missing part of the user from the image. An image without a user runs as root.
fn merge_user(user: UserConfig, image: &str) -> String {
    let (image_user, image_group) = image.split_once(':').unwrap_or((image, ""));
    let image_user = if image_user.is_empty() { "0" } else { image_user };
    let id = user.id.map_or_else(|| image_user.to_owned(), |id| id.to_string());
    let group = user.group.map_or_else(|| image_group.to_owned(), |group| group.to_string());
    if group.is_empty() { id } else { format!("{id}:{group}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_stay_within_what_an_engine_accepts() {
        let clamped = |cpu: i64, memory: i64| {
            let mut host =
                HostConfig { nano_cpus: Some(cpu), memory: Some(memory), memory_swap: Some(memory), ..HostConfig::default() };
            clamp(&mut host, Some(4));
            assert_eq!(host.memory, host.memory_swap);
            (host.nano_cpus.unwrap(), host.memory.unwrap())
        };
        assert_eq!(clamped(1_500_000_000, 64 << 20), (1_500_000_000, 64 << 20));
        assert_eq!(clamped(64_000_000_000, 1 << 50), (4_000_000_000, 1 << 50));
        assert_eq!(clamped(5_000_000, 4 << 20), (MIN_CPU, MIN_MEMORY));
        let mut host = HostConfig::default();
        clamp(&mut host, Some(4));
        assert_eq!(host, HostConfig::default());
    }

    #[test]
    fn the_part_of_a_user_that_is_not_set_is_the_images() {
        let of = |id, group, image| merge_user(UserConfig { id, group, privileged: false }, image);
        assert_eq!(of(None, Some(1000), "1234"), "1234:1000");
        assert_eq!(of(None, Some(1000), "app:staff"), "app:1000");
        assert_eq!(of(None, Some(1000), ""), "0:1000");
        assert_eq!(of(Some(42), None, "1234:5678"), "42:5678");
        assert_eq!(of(Some(42), None, "app"), "42");
    }
}
