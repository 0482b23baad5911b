//! Recovers a cluster from one control node after a permanent loss of the quorum.

use std::path::Path;

use ring_ca::pki::{HostFiles, HostRecord, MemberRecord};
use ring_dispatcher::current_members;
use ring_state::{Member, MemberState};
use ring_store::{OfflineStore, wall_clock};
use ring_types::{ClusterId, ClusterIncarnation, MemberId, Name, Timestamp};

use super::NodeError;
use super::copy_check::{node_replacement, record_start};
use super::host::store_dir;
use super::restore::{audited, incarnation};

/// The recovery of a cluster on a stopped control node.
pub struct Recovery {
    files: HostFiles,
    record: HostRecord,
    member: MemberRecord,
    store: OfflineStore,
}

/// The effects of a recovery, for confirmation by the operator.
#[derive(Clone, Debug)]
pub struct RecoveryPlan {
    pub cluster: ClusterId,
    /// The cluster incarnation before the recovery.
    pub generation: ClusterIncarnation,
    /// The id and name of the remaining control node.
    pub member: (MemberId, String),
    /// The index of its last log entry.
    pub index: u64,
    /// The term of its last log entry.
    pub term: u64,
    /// The time of its last log entry, by the clock of the leader of that time.
    pub at: Timestamp,
    /// The control nodes that the cluster loses: id, name and cluster address.
    pub lost_members: Vec<(MemberId, String, String)>,
}

impl Recovery {
    /// Opens the data directory of a stopped control node.
    ///
    /// # Errors
    /// [`NodeError`] when the control node runs, its data is damaged, or it is the only control node. Data of an agent is an
    /// error too.
    pub fn open(data_dir: &Path, settings: &super::Settings) -> Result<Self, NodeError> {
        let files = HostFiles::new(data_dir);
        let record = files.record()?.ok_or_else(|| NodeError::NotJoined(data_dir.to_owned()))?;
        let member = record.member.clone().ok_or_else(|| NodeError::NotControl(data_dir.to_owned()))?;
        let cipher = super::init::store_cipher(&super::host::secret_key(&files, settings)?);
        let store = OfflineStore::open(&store_dir(data_dir), &cipher, record.cluster, member.id)?;
        let known = store.state.member(member.id).map(|known| known.state);
        if known != Some(MemberState::Active) {
            return Err(NodeError::CannotRecover { id: member.id, why: "its data shows that it is not a voter" });
        }
        let recovery = Self { files, record, member, store };
        // A restored cluster can need a higher incarnation, because its agents follow another restore or recovery.
        if recovery.others().next().is_none() && recovery.record.generation == ClusterIncarnation::FIRST {
            return Err(NodeError::CannotRecover {
                id: recovery.member.id,
                why: "it is the only control node; start it normally",
            });
        }
        Ok(recovery)
    }

    fn others(&self) -> impl Iterator<Item = &Member> {
        current_members(&self.store.state).filter(|member| member.id != self.member.id)
    }

    /// Returns the effects of the recovery.
    pub fn plan(&self) -> RecoveryPlan {
        let (term, index) = self.store.last();
        RecoveryPlan {
            cluster: self.record.cluster,
            generation: self.store.state.incarnation(),
            member: (self.member.id, self.member.name.clone()),
            index,
            term,
            at: self.store.state.clock(),
            lost_members: self.others().map(|m| (m.id, m.name.to_string(), m.address.clone())).collect(),
        }
    }

    /// Runs the recovery and returns the new cluster incarnation.
    ///
    /// # Errors
    /// [`NodeError`] when the data directory cannot be written.
    pub fn run(self) -> Result<ClusterIncarnation, NodeError> {
        let Self { files, record, member, store } = self;
        let name = Name::new(&member.name).map_err(|reason| NodeError::Name { name: member.name.clone(), why: reason })?;
        let generation = store.state.incarnation().after(rand::random());
        let entry = audited("ring cluster recover", "cluster.recover", incarnation(generation, &name, &member));
        // A recovery from a copy of the directory makes this host the original, also for its node.
        let machine = files.fingerprint()?.machine;
        let has_moved = files.last_start()?.is_some_and(|last| last.machine != machine);
        let replacement = node_replacement(&store.state, &files, &record)?.filter(|_| has_moved);
        store.reinitialize(&member.name, &member.address, std::iter::once(entry).chain(replacement).collect(), wall_clock())?;
        record_start(&files);
        let control_addresses = vec![member.address.clone()];
        files.write_record(&HostRecord { generation, control_addresses, ..record })?;
        Ok(generation)
    }
}
