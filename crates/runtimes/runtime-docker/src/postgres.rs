//! Puts an init process in front of PostgreSQL.
//!
//! As the first process of a container, PostgreSQL adopts each orphan of a dump, a check or a console. It takes a killed one for a
//! crashed backend: it ends all sessions and empties its unlogged tables.

use bollard::models::{ContainerCreateBody, ImageConfig};
use ring_runtime::RuntimeError;
use ring_types::Specification;

use crate::config::Engine;
use crate::containers::Containers;

/// Only Docker says whether it has an init program. With other engines, [`crate::exec`] ends its commands with more care.
pub(crate) async fn protect(
    containers: &Containers,
    spec: &Specification,
    body: &mut ContainerCreateBody,
) -> Result<(), RuntimeError> {
    if spec.process.init || spec.process.host_pid || containers.config.engine != Engine::Docker || !may_be_postgres(spec) {
        return Ok(());
    }
    let image = crate::image::settings(containers, body.image.as_deref().unwrap_or_default()).await?.unwrap_or_default();
    if !runs_postgres(spec, &image) {
        return Ok(());
    }
    let version = containers.client.request(|docker| async move { docker.version().await }).await?;
    let mut components = version.ok().and_then(|version| version.components).into_iter().flatten();
    if components.any(|component| component.name == "docker-init") {
        body.host_config.get_or_insert_default().init = Some(true);
    }
    Ok(())
}

/// Saves all other containers a request.
fn may_be_postgres(spec: &Specification) -> bool {
    spec.image.contains("postg")
        || spec.environment.keys().any(|name| name.starts_with("POSTGRES_") || name == "PGDATA")
        || spec.volumes.iter().any(|mount| mount.destination.contains("postgres"))
}

/// The entry point of the official image puts `postgres` in front of arguments that start with a dash.
fn runs_postgres(spec: &Specification, image: &ImageConfig) -> bool {
    let is_postgres = |program: Option<&String>| program.is_some_and(|path| path.rsplit('/').next() == Some("postgres"));
    let entrypoint = spec.process.entrypoint.as_ref();
    let has_default = entrypoint.is_none() && spec.command.first().is_none_or(|first| first.starts_with('-'));
    is_postgres(spec.command.first())
        || is_postgres(entrypoint.or(image.entrypoint.as_ref()).and_then(|words| words.first()))
        || (has_default && is_postgres(image.cmd.as_ref().and_then(|words| words.first())))
}

#[cfg(test)]
mod tests {
    use ring_types::{Kind, Name, RuntimeKind};

    use super::*;

    #[test]
    fn only_the_server_itself_gets_an_init_process() {
        let name = Name::new("db").unwrap();
        let runs = |command: &[&str], default: &str| {
            let mut spec = Specification::new(name.clone(), name.clone(), Kind::Worker, RuntimeKind::Docker, "postgres:17");
            spec.command = command.iter().map(|word| (*word).to_owned()).collect();
            runs_postgres(&spec, &ImageConfig { cmd: Some(vec![default.to_owned()]), ..ImageConfig::default() })
        };
        assert!(runs(&[], "postgres") && runs(&["-c", "fsync=on"], "postgres") && runs(&["/usr/bin/postgres"], "sh"));
        assert!(!runs(&["psql"], "postgres") && !runs(&[], "/init") && !runs(&[], "postgrest"));
    }
}
