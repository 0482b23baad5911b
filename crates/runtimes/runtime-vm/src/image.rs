//! Creates the root file systems that guests boot.
//!
//! An image comes from the Docker engine of the host if the engine has it, otherwise from its registry. All layers become one
//! ext4 file system. Its key is the digest of the image configuration, which identifies the content independently of the source.
//! Instances share the file system, and write to their own memory.

mod cache;
mod config;
pub(crate) mod disk;
mod engine;
mod layer;
mod registry;
pub(crate) mod rootfs;
mod stored;
mod token;

use std::collections::HashSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use oci_client::Reference;
use ring_runtime::registry::{HostClient, ImageOrigin, PullError, explain_missing_image, login, missing_local_image};
use ring_runtime::{ImageSource, RuntimeError, Workload};
use ring_types::image::by_digest;
use ring_types::{PullPolicy, StartFailure};
use tempfile::TempDir;
use tokio::sync::Semaphore;

use cache::Cache;
pub(crate) use config::ImageConfig;
pub use engine::EngineAddress;
use engine::{Engine, EngineImage};
use layer::Layer;
pub(crate) use registry::RemoteImage;

use crate::image::rootfs::{RootImage, RootfsProvider};
use ring_folder_copy::Layers;

/// Limit for the reply of a registry if the host has the image.
pub(crate) const SHORT_REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

/// Limit for the reply of a registry if the host does not have the image.
const REGISTRY_TIMEOUT: Duration = Duration::from_mins(1);

/// Maximum number of file systems that are created concurrently. Each needs a processor and much disk bandwidth.
const MAX_CONCURRENT_BUILDS: usize = 2;

/// Configuration of image sources and storage.
#[derive(Clone, Debug)]
pub struct ImagesConfig {
    /// Directory of the file systems. Nothing else may use it. The runtime creates it if it is missing.
    pub dir: PathBuf,
    /// Docker engine of the host.
    pub engine: EngineAddress,
    /// Configuration file of the client that logged in to registries. None uses the default path.
    pub logins: Option<PathBuf>,
    /// Registries without TLS, as `host:port`. Registries on loopback need no entry.
    pub plain_http: Vec<String>,
    /// Maximum size of the files of one image in bytes.
    pub max_size: u64,
}

impl ImagesConfig {
    /// Returns the default configuration with images of up to 32 GiB.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into(), engine: EngineAddress::default(), logins: None, plain_http: Vec::new(), max_size: 32 << 30 }
    }
}

/// The root file systems of this host.
pub struct Images {
    pub(crate) config: ImagesConfig,
    pub(crate) cache: Cache,
    pub(crate) engine: Engine,
    slots: Semaphore,
}

/// An image that the host has.
enum Local {
    Ready(Box<RootImage>),
    Engine(EngineImage),
}

impl Images {
    /// Creates the store. It does nothing before the first request for an image.
    pub fn new(config: ImagesConfig) -> Self {
        // Fails if a provider is already installed, which is then used.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let (cache, engine) = (Cache::new(config.dir.clone()), Engine::new(&config.engine));
        Self { config, cache, engine, slots: Semaphore::new(MAX_CONCURRENT_BUILDS) }
    }

    /// Deletes file systems that are not in `in_use` and were not requested within `unused`. Returns their number. `unused` must
    /// be longer than the time until a new instance is recorded, because its image is not yet in `in_use`.
    pub async fn clean(&self, in_use: &HashSet<PathBuf>, unused: Duration) -> io::Result<usize> {
        self.cache.open().await?;
        self.cache.clean(in_use, unused)
    }

    async fn find_local(&self, image: &str) -> Option<Local> {
        let Some(local) = self.engine.find(image).await else {
            return self.cache.find_by_name(image).map(|root| Local::Ready(Box::new(root)));
        };
        let ready = self.cache.find_by_name(&local.id).map(|root| local.describe(root));
        Some(ready.map_or(Local::Engine(local), |root| Local::Ready(Box::new(root))))
    }

    /// Returns the root file system of an image that the host has.
    async fn load_local(&self, image: &str, local: Local) -> Result<RootImage, RuntimeError> {
        let local_image = match local {
            Local::Ready(root) => return Ok(*root),
            Local::Engine(local_image) => local_image,
        };
        let broken = |error: String| {
            RuntimeError::start(StartFailure::ImagePull, format!("image '{image}' in the container engine of this host: {error}"))
        };
        // Only one task saves the image. The others wait for its result.
        let _claim = self.cache.lock_image(&local_image.id).await;
        if let Some(root) = self.cache.find_by_name(&local_image.id) {
            return Ok(local_image.describe(root));
        }
        let work_dir = self.create_work_dir(image)?;
        let (config, layers) = self.engine.save(&local_image, work_dir.path().join("image.tar")).await.map_err(broken)?;
        let config = ImageConfig::parse(&config).map_err(broken)?;
        // Some engines use the digest of the configuration as the id. This digest is already locked.
        let _claim = if config.digest == local_image.id { None } else { Some(self.cache.lock_image(&config.digest).await) };
        let root = match self.cache.find(&config.digest, &local_image.digest) {
            Some(root) => root,
            None => self.build(image, &config, &local_image.digest, layers, work_dir).await?,
        };
        for name in [image, local_image.id.as_str()] {
            self.remember(name, &config.digest, &local_image.digest);
        }
        Ok(local_image.describe(root))
    }

    /// The cache gets no name for a stored image, because any namespace could use this name.
    async fn load_stored(&self, image: &str, source: &ImageSource) -> Result<RootImage, RuntimeError> {
        let digest = source.contents.digest.clone();
        let _claim = self.cache.lock_image(&digest).await;
        let cached = match self.cache.find(&digest, &digest) {
            Some(root) if root.check.is_some() => return Ok(RootImage { from_registry: true, ..root }),
            cached => cached,
        };
        let config = ImageConfig::parse(&stored::fetch_config(source).await?)
            .map_err(|error| RuntimeError::start(StartFailure::ImagePull, format!("stored image '{image}': {error}")))?;
        let disk = if let Some(root) = cached {
            root.disk
        } else {
            let work_dir = self.create_work_dir(image)?;
            let layers = stored::fetch_layers(source, work_dir.path(), |error| self.file_system_error(image, &error)).await?;
            self.build(image, &config, &digest, layers, work_dir).await?.disk
        };
        Ok(RootImage { disk, digest, from_registry: true, ..root_image(&config) })
    }

    async fn pull(&self, image: &str, remote: &RemoteImage, limit: Duration) -> Result<RootImage, PullError> {
        let own = |error| PullError { error, by_registry: true };
        let described = remote.fetch_manifest(limit).await?;
        let broken = |error: String| own(RuntimeError::start(StartFailure::ImagePull, format!("image '{image}': {error}")));
        let config = ImageConfig::parse(&described.config).map_err(broken)?;
        let _claim = self.cache.lock_image(&config.digest).await;
        let root = if let Some(root) = self.cache.find(&config.digest, &described.digest) {
            root
        } else {
            let work_dir = self.create_work_dir(image).map_err(own)?;
            let layers = remote.fetch_layers(&described.layers, work_dir.path()).await?;
            self.build(image, &config, &described.digest, layers, work_dir).await.map_err(own)?
        };
        // Other instances of the deployment request the image by its digest.
        for name in [image, &by_digest(image, &described.digest)] {
            self.remember(name, &config.digest, &described.digest);
        }
        Ok(RootImage { from_registry: true, ..root })
    }

    fn create_work_dir(&self, image: &str) -> Result<Arc<TempDir>, RuntimeError> {
        self.cache.create_work_dir().map(Arc::new).map_err(|error| self.file_system_error(image, &error))
    }

    /// Saves the image of a name. An error only causes an additional request to the registry.
    fn remember(&self, name: &str, image: &str, display_digest: &str) {
        if let Err(error) = self.cache.save_name(name, image, display_digest) {
            tracing::warn!(name, %error, "cannot save the digest of an image name");
        }
    }

    /// Creates the file system and adds it to the cache.
    async fn build(
        &self,
        image: &str,
        config: &ImageConfig,
        digest: &str,
        layers: Vec<Layer>,
        work_dir: Arc<TempDir>,
    ) -> Result<RootImage, RuntimeError> {
        let failed = |error: &io::Error| self.file_system_error(image, error);
        if layers.len() != config.layers.len() {
            let message = format!(
                "image '{image}': the image has {} layers, but its configuration lists {}",
                layers.len(),
                config.layers.len()
            );
            return Err(RuntimeError::start(StartFailure::ImagePull, message));
        }
        // The semaphore is never closed.
        let _slot = self.slots.acquire().await;
        let stop = StopOnDrop(Arc::default());
        let unpacking = {
            let (work_dir, digests) = (Arc::clone(&work_dir), config.layers.clone());
            let (largest, stop) = (self.config.max_size, Arc::clone(&stop.0));
            move || unpack_all(&layers, &digests, work_dir.path(), largest, stop)
        };
        let tree = tokio::task::spawn_blocking(unpacking).await.map_err(|error| failed(&io::Error::other(error)))?;
        let tree = tree.map_err(|error| failed(&error))?;
        let unfinished = Cache::disk_path(work_dir.path()).map_err(|error| failed(&error))?;
        disk::create_ext4(tree, &unfinished).await.map_err(|error| failed(&error))?;
        let root = root_image(config);
        self.cache.publish(work_dir.path(), &config.digest, &root).map_err(|error| failed(&error))?;
        let cached = self.cache.find(&config.digest, digest);
        cached.ok_or_else(|| failed(&io::Error::other("the file system was deleted during its creation")))
    }

    fn file_system_error(&self, image: &str, error: &io::Error) -> RuntimeError {
        let dir = self.config.dir.display();
        RuntimeError::start(
            StartFailure::FileSystem,
            format!("image '{image}': cannot create its root file system in {dir}: {error}"),
        )
    }

    async fn pull_always(&self, workload: &Workload, remote: &RemoteImage, known: bool) -> Result<RootImage, RuntimeError> {
        let image = &*workload.image();
        let local = self.find_local(image).await;
        let timeout = if local.is_some() { SHORT_REGISTRY_TIMEOUT } else { REGISTRY_TIMEOUT };
        let refused = match self.pull(image, remote, timeout).await {
            Ok(root) => return Ok(root),
            Err(refused) => refused,
        };
        match local {
            Some(local) if refused.allows_local_image(local.origin(), known) => {
                tracing::warn!(image, error = %refused.error, "could not fetch the image; using the one that was built on this host");
                self.load_local(image, local).await
            }
            Some(_) => Err(refused.with_local_image_advice()),
            None => Err(explain_missing_image(workload, refused.error)),
        }
    }
}

impl Local {
    fn origin(&self) -> ImageOrigin {
        let from_registry = match self {
            Self::Ready(root) => root.from_registry,
            Self::Engine(local) => local.is_from_registry(),
        };
        if from_registry { ImageOrigin::Registry } else { ImageOrigin::Host }
    }
}

#[async_trait]
impl RootfsProvider for Images {
    /// The policy `Always` uses an image of the host only if no registry knows it, see [`Refused::allows`]. If the digest of the
    /// deployment is recorded, the instance gets that image, from the host if available.
    async fn ensure(&self, workload: &Workload) -> Result<RootImage, RuntimeError> {
        let image = &*workload.image();
        self.cache.open().await.map_err(|error| self.file_system_error(image, &error))?;
        if let Some(source) = workload.image_source()? {
            return self.load_stored(&workload.spec.image, source).await;
        }
        let reference: Reference = image.parse().map_err(|error| {
            RuntimeError::start(StartFailure::ImageNotFound, format!("image '{image}': invalid image name: {error}"))
        })?;
        let file = self.config.logins.as_deref();
        let login = login(workload, reference.registry(), HostClient::Docker, file).await?;
        let known = login.is_some();
        let remote = || RemoteImage::new(image, reference, login, &self.config.plain_http);
        let local = match workload.spec.config.image_pull_policy {
            PullPolicy::Always if workload.image_digest.is_none() => {
                let root = self.pull_always(workload, &remote()?, known).await?;
                return self.complete(workload, root).await;
            }
            _ => match (self.find_local(image).await, workload.pinned_id()) {
                (None, Some(id)) => self.find_local(id).await,
                (local, _) => local,
            },
        };
        let missing = |error| explain_missing_image(workload, error);
        let root = match (local, workload.spec.config.image_pull_policy) {
            (Some(local), _) => self.load_local(image, local).await?,
            (None, PullPolicy::Never) => return Err(missing(missing_local_image(image))),
            (None, _) => self.pull(image, &remote()?, REGISTRY_TIMEOUT).await.map_err(|refused| missing(refused.error))?,
        };
        self.complete(workload, root).await
    }
}

/// Stops the unpacking when its request is dropped.
struct StopOnDrop(Arc<AtomicBool>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Unpacks all layers. Fails if the digest of a layer differs from the image configuration.
fn unpack_all(layers: &[Layer], digests: &[String], work_dir: &Path, largest: u64, stop: Arc<AtomicBool>) -> io::Result<PathBuf> {
    let tree = work_dir.join("tree");
    fs::create_dir(&tree)?;
    fs::set_permissions(&tree, Permissions::from_mode(0o755))?;
    let mut unpacked = Layers::new(&tree, largest).map_err(io::Error::other)?;
    for (layer, digest) in layers.iter().zip(digests) {
        let mut archive = layer.open()?;
        unpacked.add(&mut archive, || stop.load(Ordering::Relaxed)).map_err(io::Error::other)?;
        let found = archive.finish()?;
        if found != *digest {
            return Err(io::Error::other(format!("digest mismatch: a layer has {found}, but the image lists {digest}")));
        }
        // The layer is deleted early to save disk space.
        if layer.offset == 0 {
            let _ = fs::remove_file(&layer.file);
        }
    }
    Ok(tree)
}

fn root_image(config: &ImageConfig) -> RootImage {
    let run = config.run.clone();
    let some = |text: Option<String>| text.filter(|text| !text.is_empty());
    RootImage {
        disk: PathBuf::new(),
        digest: String::new(),
        from_registry: false,
        entrypoint: run.entrypoint.unwrap_or_default(),
        cmd: run.cmd.unwrap_or_default(),
        env: run.env.unwrap_or_default(),
        user: some(run.user),
        working_dir: some(run.working_dir),
        stop_signal: some(run.stop_signal),
        volumes: Some(config.run.volumes()),
        check: Some(Box::new(config.run.check())),
    }
}
