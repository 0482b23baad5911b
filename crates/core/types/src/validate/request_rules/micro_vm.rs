//! Rejects what no guest can start with. The modules of the other fields have their own rules for micro-VMs.

use crate::{NetworkMode, Rule, RuntimeKind, Specification, Violation, VolumeDriver, VolumeKind};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    if spec.runtime != RuntimeKind::CloudHypervisor {
        return;
    }
    if spec.network == NetworkMode::Host {
        let message =
            "a micro-VM has its own kernel, so it cannot use the network of the host: publish its ports, or use runtime docker";
        found.push(Violation::new("network.mode", "deployment.network.mode", Rule::Mismatch, message));
    }
    for (i, mount) in spec.volumes.iter().enumerate() {
        let (field, message) = if mount.driver == VolumeDriver::Nfs {
            ("driver", "a micro-VM cannot mount nfs: mount the export on the node, and bind that folder")
        } else if mount.kind == VolumeKind::Bind && [".sock", ".socket"].iter().any(|end| mount.source.ends_with(end)) {
            ("source", "a micro-VM cannot connect to a socket of the host: use TCP, or runtime docker")
        } else {
            continue;
        };
        found.push(Violation::new(
            format!("volumes[{i}].{field}"),
            &format!("deployment.volumes.{field}"),
            Rule::Mismatch,
            message,
        ));
    }
}
