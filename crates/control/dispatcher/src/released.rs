//! Code that exists only for clusters of released versions.

pub(crate) mod passwords;

use ring_state::InstanceReport;
use ring_types::{DataFormat, ExitOutcome, Feature, NodeInfo, UnknownExit};

/// Removes the fields that the cluster version does not support. The agent sends them again when the version is raised.
pub(super) fn downgrade_node_info(version: DataFormat, info: NodeInfo) -> NodeInfo {
    let level = if version.has(Feature::AgentVersion) { info.level } else { DataFormat::FIRST };
    let gpus = if version.has(Feature::NodeGpus) { info.gpus } else { Vec::new() };
    let network = info.network.filter(|_| version.has(Feature::Network));
    let network = network.map(|all| if version.has(Feature::NetworkFaults) { all } else { Box::new(all.without_faults()) });
    let max_instances = info.max_instances.filter(|_| version.has(Feature::NodeInstanceLimit));
    NodeInfo {
        level,
        gpus,
        network,
        max_instances,
        disk_pressure: info.disk_pressure && version.has(Feature::DiskPressure),
        ..info
    }
}

/// Replaces values that the cluster version does not support. Version 1 has no exit status for lost virtual machines. Versions
/// below 4 have none for commands that cannot be executed. Versions below 5 know neither anonymous volumes nor ended processes.
pub(super) fn downgrade_report(level: DataFormat, report: &mut InstanceReport) {
    if !level.has(Feature::DataReport) {
        report.volumes.clear();
        report.process_ended = false;
    }
    if let Some(health) = report.health.as_mut().filter(|_| !level.has(Feature::Evidence)) {
        health.unproven = None;
    }
    if !level.has(Feature::Problems) {
        report.memory_kills = 0;
    }
    report.local_image &= level.has(Feature::JobImages);
    if !level.has(Feature::Interruptions) {
        report.drop_interruption();
    }
    let Some(exit) = report.exit.as_mut() else { return };
    match exit.outcome {
        ExitOutcome::Unknown(UnknownExit::VmLost) if !level.has(Feature::VmLost) => {
            exit.outcome = ExitOutcome::Unknown(UnknownExit::InstanceVanished);
        }
        ExitOutcome::CommandError { code, .. } if !level.has(Feature::CommandError) => exit.outcome = ExitOutcome::Code(code),
        _ => {}
    }
}
