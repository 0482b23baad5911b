//! The report of a node about one instance.

use std::collections::BTreeMap;

use ring_types::{
    DataPaths, ExitOutcome, ExitStatus, Health, InstanceId, InstanceState, Interruption, Obstacle, PullProgress, Timestamp,
};

/// The observed state of one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceReport {
    pub instance: InstanceId,
    pub state: InstanceState,
    /// Network address.
    pub address: Option<String>,
    pub image_digest: Option<String>,
    /// Start time of the process.
    pub started_at: Option<Timestamp>,
    /// Exit status. Required from [`InstanceState::Exited`] on if the instance has started.
    pub exit: Option<ExitStatus>,
    /// Results of the health checks. None if they are unchanged.
    pub health: Option<Health>,
    /// The agent stopped the instance because the host had no contact for too long.
    pub cut_off: bool,
    /// Image, secrets and mounts of an instance on hold are ready.
    pub prepared: bool,
    /// The writable anonymous volumes of a worker: the name of the storage by destination.
    pub volumes: BTreeMap<String, String>,
    /// The process of a worker has ended, but its runtime cannot give the exit status now.
    pub process_ended: bool,
    /// Why the instance could not start.
    pub obstacle: Option<Obstacle>,
    /// The node downloads the image at present.
    pub pull: Option<PullProgress>,
    /// How the host has caused the exit.
    pub interruption: Option<Interruption>,
    /// The processes that the kernel has killed for memory since the start, while the instance kept running.
    pub memory_kills: u32,
    /// No registry is known to have `image_digest`.
    pub local_image: bool,
    /// Where a running worker with data looks for its files. Its image can have these settings too, and only the node knows that.
    pub data_paths: DataPaths,
    /// Why the instance has started without the files of its [sources](crate::State::file_sources).
    pub lost_files: Option<String>,
    /// None until the instance listens. Only workers that are judged by their sockets have it.
    pub listener: Option<ring_types::Listener>,
    /// The disk was full while this attempt of a job ran, so its log can lack output.
    pub lost_output: bool,
    /// Why the agent could not store the artifacts of a job.
    pub lost_artifacts: Option<String>,
}

impl InstanceReport {
    /// A report that contains only the state.
    pub fn new(instance: InstanceId, state: InstanceState) -> Self {
        let (exit, health) = (None, None);
        Self {
            instance,
            state,
            address: None,
            image_digest: None,
            started_at: None,
            exit,
            health,
            cut_off: false,
            prepared: false,
            volumes: BTreeMap::new(),
            process_ended: false,
            obstacle: None,
            pull: None,
            interruption: None,
            memory_kills: 0,
            local_image: false,
            data_paths: DataPaths::new(),
            lost_files: None,
            listener: None,
            lost_output: false,
            lost_artifacts: None,
        }
    }

    /// How the instance ended, if it has ended.
    pub fn outcome(&self) -> Option<&ExitOutcome> {
        self.exit.as_ref().map(|exit| &exit.outcome)
    }
}
