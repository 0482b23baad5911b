//! Creates a container with its image, network, volumes and files.

use bollard::errors::Error;
use bollard::models::ContainerInspectResponse;
use bollard::query_parameters::CreateContainerOptions;
use ring_runtime::priority::Priority;
use ring_runtime::registry::{explain_missing_image, login};
use ring_runtime::{Prepared, RuntimeError, RuntimeErrorKind, Workload, file_mode};
use ring_types::StartFailure;
use tokio::join;

use crate::client::{FILES_TIMEOUT, error_message, status};
use crate::config::Engine;
use crate::containers::Containers;
use crate::fit::fit;
use crate::image::{self, ImageRequest, Images, LocalImage};
use crate::{create, devices, health, labels, mounts, network, other_nodes};

/// Label with the registry digest of the container's image.
const DIGEST: &str = "ring_image_digest";
/// Label with the digest or id of an image that is not known to be in a registry.
const HOST_DIGEST: &str = "ring_image_id";

/// An image that the engine has.
struct ProvidedImage {
    /// The reference for creating a container.
    reference: String,
    prepared: Prepared,
    may_be_fetched: bool,
}

/// Creates the container of a workload, unless it exists.
pub(crate) async fn prepare(containers: &Containers, workload: &Workload) -> Result<Prepared, RuntimeError> {
    let (config, spec) = (&containers.config, &*workload.spec);
    network::local::check_separation(config.engine, workload)?;
    let resolver = network::cluster::resolver_file(config.engine, workload);
    let files: Vec<_> = workload.files.iter().chain(&resolver).cloned().collect();
    let paths = file_paths(containers, workload, files.len())?;
    let mut mounts = mounts::mounts(config, workload, &paths)?;
    mounts.extend(resolver.zip(paths.last()).map(|(file, path)| mounts::read_only_file(path, file.destination)));
    let client = &containers.client;
    // These requests change nothing, so they run concurrently.
    let (image, images) = (workload.image(), Images { client, pulls: &containers.pulls, engine: config.engine });
    let (existing, local_image, networks_exist) =
        join!(containers.inspect(workload.instance), images.local_image(&image), has_networks(containers, workload));
    if let Some(existing) = existing? {
        return Ok(earlier_result(existing));
    }
    if config.engine == Engine::Podman && containers.is_local() {
        mounts::missing_local_path(workload, &host(containers)).map_or(Ok(()), Err)?;
    }
    devices::check_engine(containers, workload).await?;
    let image = provide_image(containers, workload, local_image?).await?;
    // An unused network may be removed during a long pull, so it is checked again.
    if !networks_exist? || image.may_be_fetched {
        for name in network::names_for(workload) {
            network::provide(containers, &name, workload.network.as_ref().map(|attachment| attachment.mtu)).await?;
        }
    }
    other_nodes::check_writers(containers, workload, &mounts).await?;
    mounts::ensure_volumes(client, config, workload).await?;
    containers.files.write(workload.instance, &files, |file| file_mode(spec, &file.destination)).await?;
    let prepared = image.prepared;
    let mut body = create::container(workload, config.node, mounts);
    if config.engine == Engine::Podman {
        mounts::adapt_to_podman(body.host_config.get_or_insert_default(), spec, &paths);
    }
    let is_rootless = containers.probe_cache.is_rootless() || crate::probe::is_user_socket(&config.address());
    create::set_priority(body.host_config.get_or_insert_default(), Priority::of(&spec.resources), is_rootless);
    network::cluster::attach(&mut body, workload);
    devices::attach(body.host_config.get_or_insert_default(), workload, containers).await?;
    if let Some(digest) = prepared.image_digest.clone() {
        let label = if prepared.from_registry { DIGEST } else { HOST_DIGEST };
        body.labels.get_or_insert_default().insert(label.to_owned(), digest);
    }
    body.image = Some(image.reference);
    health::image::attach(containers, spec, &mut body).await?;
    crate::postgres::protect(containers, spec, &mut body).await?;
    crate::inherit::links::resolve(containers, workload, &mut body).await?;
    let created = create_container(containers, workload, body).await;
    if matches!(&created, Err(error) if !error.retryable()) {
        containers.files.remove(workload.instance).await?;
    }
    created.map(|()| prepared)
}

pub(crate) async fn fetch_image(containers: &Containers, workload: &Workload) -> Result<Prepared, RuntimeError> {
    let images = Images { client: &containers.client, pulls: &containers.pulls, engine: containers.config.engine };
    let local_image = images.local_image(&workload.image()).await?;
    Ok(provide_image(containers, workload, local_image).await?.prepared)
}

async fn provide_image(
    containers: &Containers,
    workload: &Workload,
    local: Option<LocalImage>,
) -> Result<ProvidedImage, RuntimeError> {
    if let Some(source) = workload.image_source()? {
        let reference = workload.image().into_owned();
        image::load(containers, source, &reference).await?;
        return Ok(ProvidedImage { reference, prepared: workload.prepared_from(source), may_be_fetched: true });
    }
    let images = Images { client: &containers.client, pulls: &containers.pulls, engine: containers.config.engine };
    let request = image_request(containers, workload).await?;
    let (may_be_fetched, is_missing) = (request.needs_pull(local.as_ref()), local.is_none());
    let explain = |error| if is_missing { explain_missing_image(workload, error) } else { error };
    let image = images.ensure(request, local).await.map_err(explain)?;
    let reference = image.host_id().filter(|_| workload.exact_image).unwrap_or_else(|| image.reference(&workload.spec.image));
    Ok(ProvidedImage { reference, prepared: image.prepared(), may_be_fetched })
}

async fn image_request(containers: &Containers, workload: &Workload) -> Result<ImageRequest, RuntimeError> {
    let (config, spec) = (&containers.config, &*workload.spec);
    let registry = image::registry_of(&spec.image);
    let login = login(workload, registry, config.engine.client(), config.logins.as_deref()).await?;
    let policy = spec.config.image_pull_policy;
    Ok(ImageRequest {
        image: workload.image().into_owned(),
        original_name: spec.image.clone(),
        policy,
        login,
        is_exact: workload.pinned_id().is_some(),
    })
}

/// The result of an earlier preparation, from an existing container.
fn earlier_result(container: ContainerInspectResponse) -> Prepared {
    let mut labels = container.config.and_then(|config| config.labels).unwrap_or_default();
    let digest = labels.remove(DIGEST);
    let from_registry = digest.is_some();
    Prepared { image_digest: digest.or_else(|| labels.remove(HOST_DIGEST)).or(container.image), from_registry }
}

/// Whether all networks of the workload exist.
async fn has_networks(containers: &Containers, workload: &Workload) -> Result<bool, RuntimeError> {
    for name in network::names_for(workload) {
        if !network::is_unique(containers, &name).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Paths of the mounted files. A remote engine cannot see files of this host.
fn file_paths(containers: &Containers, workload: &Workload, count: usize) -> Result<Vec<std::path::PathBuf>, RuntimeError> {
    if count > 0 && !containers.is_local() {
        let message = "configs and secrets can be mounted only when the engine runs on the same host as the agent";
        return Err(RuntimeError::start(StartFailure::Config, message));
    }
    containers.files.paths(workload.instance, count)
}

async fn create_container(
    containers: &Containers,
    workload: &Workload,
    body: bollard::models::ContainerCreateBody,
) -> Result<(), RuntimeError> {
    let options = CreateContainerOptions { name: Some(labels::container_name(workload)), ..CreateContainerOptions::default() };
    let client = &containers.client;
    let body = fit(containers, workload.spec.config.user, body).await?;
    let request =
        client.request_within(FILES_TIMEOUT, |docker| async move { docker.create_container(Some(options), body).await });
    match request.await? {
        Ok(created) => {
            containers.remember_new(workload.instance, created.id);
            Ok(())
        }
        Err(error) if status(&error) == Some(409) => adopt(containers, workload, &error).await,
        Err(error) => Err(create_error(containers, workload, &error)),
    }
}

/// Handles an occupied container name. If the container belongs to this instance, an earlier answer was lost, and it is used.
async fn adopt(containers: &Containers, workload: &Workload, conflict: &Error) -> Result<(), RuntimeError> {
    let request = containers.inspect_container(&labels::container_name(workload)).await?;
    let existing = request.map_err(|error| containers.failed("cannot inspect the existing container", &error))?;
    let labels = existing.config.and_then(|config| config.labels).unwrap_or_default();
    match (labels::instance(&labels), existing.id) {
        (Some(instance), Some(id)) if instance == workload.instance => {
            containers.remember(workload.instance, id);
            Ok(())
        }
        _ => {
            let kind = RuntimeErrorKind::Start(StartFailure::Create);
            Err(containers.client.error(kind, "the container name is already in use", conflict))
        }
    }
}

fn create_error(containers: &Containers, workload: &Workload, error: &Error) -> RuntimeError {
    if let Some(missing) = mounts::missing_path(workload, &error_message(error), &host(containers)) {
        return missing;
    }
    if let Some(explained) = devices::create_error(workload, &error_message(error)) {
        return explained;
    }
    let kind = RuntimeErrorKind::Start(create::cause(&error_message(error)));
    containers
        .client
        .error(kind, "the engine cannot create the container", error)
        .with_obstacle(create::obstacle(&error_message(error)))
}

/// Name of the engine's host.
fn host(containers: &Containers) -> String {
    if containers.is_local() {
        return rustix::system::uname().nodename().to_string_lossy().into_owned();
    }
    containers.config.address()
}
