//! Creates and removes the devices of a guest: network, shared directories and disks.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use ring_guest::{Address, Network as GuestNetwork};
use ring_runtime::{RuntimeError, Workload};
use ring_types::{InstanceId, NetworkMode, StartFailure};

use crate::config::VmConfig;
use crate::guest::start_request;
use crate::host::files::blocking;
use crate::instance::Instances;
use crate::instance::layout::InstanceDir;
use crate::instance::record::{BootSource, GuestDevices, InstanceRecord};
use crate::net::{Network, NetworkAttachment};
use crate::storage::config_disk::{ConfigDisks, GuestConfig};
use crate::storage::shares::{self, ShareDirs, SharesConfig};
use crate::vmm::machine_config::Devices;

/// Creates and removes the devices of all guests.
pub(crate) struct DeviceManager {
    instances: Arc<Instances>,
    shares: SharesConfig,
    config_disks: ConfigDisks,
    /// None if guests have no network.
    network: Option<Network>,
}

impl DeviceManager {
    pub(crate) fn new(config: &VmConfig, instances: Arc<Instances>) -> Result<Self, RuntimeError> {
        Ok(Self {
            instances,
            shares: config.shares.clone(),
            config_disks: ConfigDisks::new(config.config_disk_dir.clone()),
            network: config.network.clone().map(Network::new).transpose()?,
        })
    }

    /// Removes the network resources of all instances that are not in `existing`.
    pub(crate) async fn clean(&self, existing: &BTreeSet<InstanceId>) {
        if let Some(network) = &self.network
            && let Err(error) = network.clean(existing).await
        {
            tracing::warn!(%error, "cannot remove all network resources of deleted instances");
        }
    }

    /// Checks whether this host can provide the devices of a workload. Creates nothing.
    pub(crate) fn check(&self, workload: &Workload) -> Result<(), RuntimeError> {
        if workload.spec.network == NetworkMode::Host {
            let message = "network.mode: micro-VMs cannot use the network of the host; remove this field, or use another runtime";
            return Err(RuntimeError::start(StartFailure::Network, message));
        }
        if self.network.is_none() && !workload.spec.ports.is_empty() {
            let key = "server.runtime.cloud_hypervisor.network.enabled";
            let message = format!("ports: the guests of this node have no network; remove the ports, or set {key} on the node");
            return Err(RuntimeError::start(StartFailure::Network, message));
        }
        let dir = self.instances.dir(workload.instance);
        shares::check(&self.shares, share_dirs(&dir), workload.instance, &workload.spec)
    }

    /// Creates the devices of a guest. After an error, [`Self::detach`] removes them.
    pub(crate) async fn attach(
        &self,
        instance: InstanceId,
        record: &InstanceRecord,
        guest_has_acls: bool,
    ) -> Result<(GuestDevices, Devices), RuntimeError> {
        let (mut guest_devices, mut devices) = (GuestDevices::default(), Devices::default());
        let dir = self.instances.dir(instance);
        let config = SharesConfig { guest_has_acls, ..self.shares.clone() };
        let served = shares::start(&config, share_dirs(&dir), instance, (&record.spec, &record.volume_ids)).await?;
        guest_devices.mounts = served.iter().map(Into::into).collect();
        devices.shares = served.into_iter().map(|share| (share.tag, share.socket)).collect();
        let attached = self.attach_network(instance, record).await?;
        if let Some(attached) = &attached {
            devices.nets.push((attached.tap.clone(), attached.mac.clone()));
            guest_devices.address = Some(attached.guest.addr().to_string());
            guest_devices.network = Some(guest_network(attached));
            guest_devices.tap = Some(attached.tap.clone());
        }
        match &record.boot {
            BootSource::Image(image) => devices.disks.push((image.disk.clone(), true)),
            BootSource::Disk(_) => {
                devices.disks.push((dir.disk(), false));
                devices.disks.push((self.write_config_disk(instance, record, &guest_devices, attached).await?, true));
            }
        }
        Ok((guest_devices, devices))
    }

    async fn attach_network(
        &self,
        instance: InstanceId,
        record: &InstanceRecord,
    ) -> Result<Option<NetworkAttachment>, RuntimeError> {
        let Some(network) = &self.network else { return Ok(None) };
        let attached = network.attach_with(instance, &record.spec.namespace, &record.spec.ports, record.cluster.as_ref()).await?;
        // The ports are bound before the guest boots, so that a conflict is detected early.
        network.forward(instance).await?;
        Ok(Some(attached))
    }

    /// Writes the configuration disk of a disk image.
    async fn write_config_disk(
        &self,
        instance: InstanceId,
        record: &InstanceRecord,
        guest_devices: &GuestDevices,
        network: Option<NetworkAttachment>,
    ) -> Result<PathBuf, RuntimeError> {
        let instances = Arc::clone(&self.instances);
        let contents =
            blocking(move || Ok(instances.secret_files.get(instance))).await?.ok_or_else(start_request::secrets_lost)?;
        let files = contents.files.into_iter().map(Into::into).collect();
        let (hostname, mounts) = (start_request::hostname(instance, record), guest_devices.mounts.clone());
        self.config_disks
            .write(GuestConfig { instance, hostname, environment: contents.environment, files, mounts, network })
            .await
    }

    /// Restores the network of a running guest after a restart of the agent. Errors are only logged, because the guest continues.
    pub(crate) async fn reattach(&self, instance: InstanceId) {
        if let Some(network) = &self.network
            && let Err(error) = network.adopt(instance).await
        {
            tracing::error!(%instance, %error, "cannot restore the network or the ports of a running instance");
        }
    }

    /// See [`Network::keep_forwarding`].
    pub(crate) async fn keep_forwarding(&self, instance: InstanceId) {
        if let Some(network) = &self.network {
            network.keep_forwarding(instance).await;
        }
    }

    /// Removes all devices of a guest. Succeeds if there are none.
    pub(crate) async fn detach(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        shares::stop(share_dirs(&self.instances.dir(instance)), instance).await?;
        self.config_disks.remove(instance).await?;
        if let Some(network) = &self.network {
            network.detach(instance).await?;
        }
        Ok(())
    }
}

pub(crate) fn share_dirs(dir: &InstanceDir) -> ShareDirs<'_> {
    ShareDirs { instance: dir.path(), sockets: dir.sockets() }
}

fn guest_network(attached: &NetworkAttachment) -> GuestNetwork {
    let address = Address { address: attached.guest.addr().into(), prefix: attached.guest.prefix_len() };
    GuestNetwork {
        mac: mac(&attached.mac),
        addresses: vec![address],
        gateways: vec![attached.gateway.into()],
        mtu: Some(attached.mtu),
        dns: attached.dns.iter().copied().map(IpAddr::from).collect(),
        search: attached.search.clone(),
        hosts: Vec::new(),
    }
}

fn mac(text: &str) -> [u8; 6] {
    let mut bytes = [0; 6];
    for (byte, part) in bytes.iter_mut().zip(text.split(':')) {
        *byte = u8::from_str_radix(part, 16).unwrap_or_default();
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hardware_address_is_six_bytes() {
        assert_eq!(mac("02:00:0a:ff:10:01"), [2, 0, 10, 255, 16, 1]);
    }
}
