//! What a host says about itself.

use std::net::IpAddr;

use ring_types::{ClusterId, DataFormat, MemberId, NodeId};
use serde::Deserialize;

use super::ssh::Ssh;
use crate::error::CliError;
use crate::time::now;

/// Their addresses lead only to this host or its instances.
const LOCAL_INTERFACES: [&str; 9] = ["docker", "br-", "veth", "virbr", "podman", "cni", "flannel", "lxc", "ring"];

/// The part of `identity/host.json` that all releases write.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Identity {
    pub(super) cluster: ClusterId,
    pub(super) name: String,
    pub(super) node: Option<NodeId>,
    pub(super) member: Option<MemberIdentity>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct MemberIdentity {
    pub(super) id: MemberId,
    pub(super) api_address: std::net::SocketAddr,
}

impl Identity {
    pub(super) const fn unit(&self) -> &'static str {
        if self.member.is_some() { "ring-server" } else { "ring-agent" }
    }
}

/// Lines of the form `KEY=VALUE`. A key can repeat.
#[derive(Clone, Debug, Default)]
pub(super) struct Lines(pub(super) String);

impl Lines {
    pub(super) fn all<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix('='))
    }

    pub(super) fn get<'a>(&'a self, key: &'a str) -> Option<&'a str> {
        self.all(key).next()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Facts {
    pub(super) data_dir: String,
    /// The same spelling as in [`std::env::consts::ARCH`].
    pub(super) machine: String,
    pub(super) hostname: String,
    pub(super) boot: String,
    /// The least number of seconds by which the clock differs from that of this machine.
    pub(super) clock_error: u64,
    pub(super) identity: Option<Identity>,
    /// The main process of the running service.
    pub(super) pid: Option<u32>,
    lines: Lines,
}

/// The facts without a value.
#[derive(Clone, Copy)]
pub(super) enum Flag {
    /// The program is in `/usr/bin`.
    Package,
    RebootRequired,
    /// Its shutdown has begun, or is about to.
    Stopping,
    /// An interrupted `ring host reboot --all` has not reached this host.
    RebootPending,
}

impl Facts {
    pub(super) async fn read(ssh: &Ssh) -> Result<Self, CliError> {
        let before = now().0 / 1000;
        let lines = Lines(ssh.run("cannot examine the host", include_str!("facts.sh")).await?);
        let text = |key| lines.get(key).unwrap_or_default().to_owned();
        let identity = lines.get("identity").map(serde_json::from_str).transpose().map_err(|error| {
            let message = format!("{}: {}/identity/host.json is damaged: {error}", ssh.destination, text("data"));
            CliError::failed(message, "delete the folder `identity` there, and add the host again with --replace NODE")
        })?;
        let time: i64 = text("time").parse().unwrap_or_default();
        Ok(Self {
            data_dir: text("data"),
            machine: text("machine"),
            hostname: text("hostname"),
            boot: text("boot"),
            clock_error: (time - time.clamp(before, before.max(now().0 / 1000))).unsigned_abs(),
            identity,
            pid: text("pid").parse().ok(),
            lines,
        })
    }

    pub(super) fn has(&self, flag: Flag) -> bool {
        let key = match flag {
            Flag::Package => "package",
            Flag::RebootRequired => "reboot-required",
            Flag::Stopping => "stopping",
            Flag::RebootPending => "reboot-pending",
        };
        self.lines.get(key).is_some()
    }

    /// The service has ended because the cluster has removed or replaced this host. The unit of a former role keeps its exit code.
    pub(super) fn was_rejected(&self) -> bool {
        !self.runs_ring() && self.identity.as_ref().is_some_and(|own| self.lines.all("rejected").any(|unit| unit == own.unit()))
    }

    /// As a service, or in another way.
    pub(super) fn runs_ring(&self) -> bool {
        self.pid.is_some() || self.lines.get("in-use").is_some()
    }

    /// The data format of the running service.
    pub(super) fn format(&self) -> Option<DataFormat> {
        self.lines.get("level")?.parse().ok().map(DataFormat)
    }

    /// The generation of the cluster that its agent follows.
    pub(super) fn generation(&self) -> &str {
        self.lines.get("generation").unwrap_or_default()
    }

    pub(super) fn has_program(&self, name: &str) -> bool {
        self.lines.all("program").any(|one| one == name)
    }

    pub(super) fn uses_port(&self, port: u16) -> bool {
        self.lines.all("port").any(|one| one.parse() == Ok(port))
    }

    /// A feature of x86-64-v2 that the processor lacks.
    pub(super) fn lacking_feature(&self) -> Option<&str> {
        self.lines.get("lacks")
    }

    /// The reason why the last `ring host reboot` did not begin.
    pub(super) fn reboot_refusal(&self) -> Option<String> {
        self.lines.get("refusal").map(str::to_owned)
    }

    /// The file which says that the data directory once had an identity.
    pub(super) fn record(&self) -> Option<&str> {
        self.lines.get("record")
    }

    /// The fingerprint of the certificate authority, from the running service.
    pub(super) fn authority(&self) -> Option<&str> {
        self.lines.get("authority")
    }

    /// The addresses that other hosts may reach.
    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        let all = self.lines.all("address").filter_map(|line| line.split_once(' '));
        let shared = all.filter(|(interface, _)| !LOCAL_INTERFACES.iter().any(|start| interface.starts_with(start)));
        shared.filter_map(|(_, address)| address.parse().ok()).collect()
    }
}
