//! Migrates what earlier releases have stored on a host: cached images, and the record and the rules of the network.

use std::io;

use oci_client::Reference;
use ring_runtime::registry::{HostClient, login};
use ring_runtime::{ImageCheck, RuntimeError, Workload};
use ring_types::{Probe, PullPolicy, StartFailure};

use crate::image::rootfs::RootImage;
use crate::image::{ImageConfig, Images, RemoteImage, SHORT_REGISTRY_TIMEOUT};
use crate::net::{Network, NetworkRecord};

impl Images {
    /// Adds the settings that earlier releases did not cache. The image can run without its volumes, but not without a health check
    /// that the deployment selects.
    pub(crate) async fn complete(&self, workload: &Workload, mut root: RootImage) -> Result<RootImage, RuntimeError> {
        let image = &workload.spec.image;
        let needs_check = root.check.is_none() && workload.spec.health_checks.iter().any(|check| check.kind == Probe::Image);
        if root.volumes.is_some() && !needs_check {
            return Ok(root);
        }
        if let Some((volumes, check)) = self.fetch_settings(workload, &root).await {
            (root.volumes, root.check) = (Some(volumes), Some(Box::new(check)));
            if let Err(error) = self.cache.update(&root) {
                tracing::warn!(image, %error, "cannot save the settings of an image");
            }
        } else if needs_check {
            let message = format!("image '{image}': its health check is not cached, and neither engine nor registry provides it");
            return Err(RuntimeError::start(StartFailure::ImagePull, message));
        }
        Ok(root)
    }

    /// Asks the source of a cached image for its volumes and its health check. None if no source answers.
    async fn fetch_settings(&self, workload: &Workload, root: &RootImage) -> Option<(Vec<String>, ImageCheck)> {
        let image = workload.image();
        let name = if root.from_registry { &*image } else { &root.digest };
        if let Some(local) = self.engine.find(name).await.filter(|local| local.digest == root.digest) {
            return Some((local.volumes, local.check));
        }
        if !root.from_registry || workload.spec.config.image_pull_policy == PullPolicy::Never {
            return None;
        }
        // The tag may have moved to another image.
        let reference = image.parse::<Reference>().ok()?.clone_with_digest(root.digest.clone());
        let login = login(workload, reference.registry(), HostClient::Docker, self.config.logins.as_deref()).await.ok()?;
        let remote = RemoteImage::new(&image, reference, login, &self.config.plain_http).ok()?;
        let manifest = remote.fetch_manifest(SHORT_REGISTRY_TIMEOUT).await.ok()?;
        ImageConfig::parse(&manifest.config).ok().map(|config| (config.run.volumes(), config.run.check()))
    }
}

impl Network {
    /// Moves the forwarding that an earlier release has enabled to the shared record.
    pub(crate) async fn hand_over_forwarding(&self, record: &mut Option<NetworkRecord>) -> io::Result<()> {
        let Some(NetworkRecord { range, switched_on: Some(interfaces) }) = record.clone() else { return Ok(()) };
        self.forwarding.adopt(interfaces).await?;
        let network = NetworkRecord { range, switched_on: None };
        self.files.save_network(Some(&network))?;
        *record = Some(network);
        Ok(())
    }
}

/// Only earlier releases create this chain, so it is only removed.
pub(crate) fn host_chain(chain: &str) -> String {
    format!("{chain}-HOST")
}
