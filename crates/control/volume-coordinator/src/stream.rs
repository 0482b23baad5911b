//! The stream to the agent that works on the data of one volume.

use std::time::Duration;

use ring_dispatcher::{AgentRequestError, RunningExec};
use ring_proto::Wire as _;
use ring_proto::agent::v1::exec_input::Event as Input;
use ring_proto::agent::v1::exec_output::Event as Output;
use ring_proto::agent::v1::volume_stream::Work;
use ring_proto::agent::v1::{ExecStart, VolumeData, VolumeStream};
use ring_state::{State, Transfer, Volume, VolumeCopy};
use ring_types::{BackupLocation, NodeId, VolumeId, VolumeNote};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::{Cluster, Result};

/// Output messages on their way. Clients of an export rely on this number.
const WINDOW: u32 = 64;
/// After an election, agents of the former leader need a moment for their next session.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECT_PAUSE: Duration = Duration::from_millis(250);
/// A pull or a sync of a slow disk sends nothing for minutes. A disk that hangs must still end the transfer.
pub(crate) const SILENCE_LIMIT: Duration = Duration::from_mins(30);

/// The request that starts work on a volume.
pub fn stream_request(volume: VolumeData, work: Work) -> ExecStart {
    let volume = Some(VolumeStream { volume: Some(volume), work: Some(work) });
    ExecStart { stdin: true, window: WINDOW, volume, ..ExecStart::default() }
}

/// The volume that a transfer fills.
pub fn new_data(transfer: &Transfer, copy: &VolumeCopy) -> VolumeData {
    data(transfer, copy, Some(copy.new))
}

/// The data of a volume on its node.
pub fn volume_data(volume: &Volume) -> VolumeData {
    VolumeData {
        volume_id: if volume.stored_by_id { volume.id.to_string() } else { String::new() },
        namespace: volume.namespace.to_string(),
        name: volume.other_stored_name().unwrap_or(&volume.name).to_string(),
        known_successors: volume.lineage.successors.iter().map(ToString::to_string).collect(),
    }
}

pub(crate) fn old_data(state: &State, transfer: &Transfer, copy: &VolumeCopy) -> VolumeData {
    let current = copy.old.and_then(|id| state.volume(id));
    current.map_or_else(|| data(transfer, copy, copy.old.filter(|_| copy.old_by_id)), |volume| volume_data(volume))
}

fn data(transfer: &Transfer, copy: &VolumeCopy, id: Option<VolumeId>) -> VolumeData {
    let volume_id = id.map_or_default(|id| id.to_string());
    VolumeData { volume_id, namespace: transfer.namespace.to_string(), name: copy.name.to_string(), ..VolumeData::default() }
}

/// Dropping it cancels the work on the node.
pub(crate) struct Stream {
    node: String,
    exec: RunningExec,
    unconfirmed: u32,
    /// The target of a backup or a list.
    target: Option<(Cluster, BackupLocation)>,
    pub(crate) has_succeeded: bool,
}

pub(crate) enum Event {
    Data(Vec<u8>),
    Note(VolumeNote),
    /// [`Stream::has_room`] or [`Stream::has_succeeded`] has changed.
    Status,
}

impl Stream {
    pub(crate) async fn open(cluster: &Cluster, node: NodeId, volume: VolumeData, work: Work) -> Result<Self> {
        let repository = match &work {
            Work::Backup(backup) => backup.repository.as_ref(),
            Work::List(repository) => Some(repository),
            _ => None,
        };
        let target = repository.and_then(|one| Some((cluster.clone(), BackupLocation::from_wire(one.location.clone()?).ok()?)));
        let (request, name, deadline) = (stream_request(volume, work), cluster.node_name(node), Instant::now() + CONNECT_TIMEOUT);
        loop {
            match Box::pin(cluster.execs.run(node, request.clone())).await {
                Ok(exec) => return Ok(Self { node: name, exec, unconfirmed: 0, target, has_succeeded: false }),
                Err(AgentRequestError::NotConnected) if Instant::now() < deadline => sleep(CONNECT_PAUSE).await,
                Err(error) => return Err(describe(&name, error)),
            }
        }
    }

    /// A dropped call loses no event. [`Self::confirm`] has to follow each one.
    pub(crate) async fn next(&mut self) -> Result<Event> {
        let silent = |_| format!("node '{}' has made no progress for 30 minutes; check its disk", self.node);
        let event = timeout(SILENCE_LIMIT, self.exec.events.next()).await.map_err(silent)?;
        let event = event.transpose().map_err(|error| describe(&self.node, error))?;
        self.unconfirmed += u32::from(matches!(event, Some(Output::Stdout(_) | Output::Stderr(_))));
        match event {
            Some(Output::Stdout(bytes)) => return Ok(Event::Data(bytes)),
            // A later release can send other notes.
            Some(Output::Stderr(note)) => return Ok(serde_json::from_slice(&note).map_or(Event::Status, Event::Note)),
            Some(Output::InputTaken(messages)) => self.exec.input_window = self.exec.input_window.saturating_add(messages),
            Some(Output::ExitCode(0)) => self.has_succeeded = true,
            _ => return Err(self.incomplete()),
        }
        Ok(Event::Status)
    }

    /// Lets the agent send more output.
    pub(crate) async fn confirm(&mut self) -> Result<()> {
        if self.unconfirmed < WINDOW / 4 {
            return Ok(());
        }
        self.exec.input.acknowledge(std::mem::take(&mut self.unconfirmed)).await.map_err(|error| describe(&self.node, error))
    }

    /// The next note of a stream without data. None after its success.
    pub(crate) async fn note(&mut self) -> Result<Option<VolumeNote>> {
        while !self.has_succeeded {
            if let Event::Note(note) = self.next().await? {
                self.confirm().await?;
                if let (VolumeNote::Mount { depth }, Some((cluster, location))) = (&note, &self.target) {
                    Box::pin(cluster.note_mount(location, *depth)).await;
                }
                return Ok(Some(note));
            }
        }
        Ok(None)
    }

    pub(crate) async fn finish(&mut self) -> Result<()> {
        while self.note().await?.is_some() {}
        Ok(())
    }

    pub(crate) const fn has_room(&self) -> bool {
        self.exec.input_window > 0
    }

    pub(crate) async fn send(&mut self, bytes: Vec<u8>) -> Result<()> {
        self.exec.input_window = self.exec.input_window.saturating_sub(1);
        self.exec.input.send(Input::Data(bytes)).await.map_err(|error| describe(&self.node, error))
    }

    pub(crate) fn incomplete(&self) -> String {
        format!("node '{}' has ended its work without a result; see the log of its agent", self.node)
    }
}

fn describe(node: &str, error: AgentRequestError) -> String {
    match error {
        AgentRequestError::Refused(reason) => format!("node '{node}': {reason}"),
        other => format!("node '{node}': {other}; try again when it is ready"),
    }
}
