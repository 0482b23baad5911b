//! Recovery of a cluster, from a backup or from the data of a stopped member.
//!
//! All log entries of a stopped member are applied, because they may have been acknowledged. The log itself is deleted. The
//! numbers of new entries start far above those of the previous incarnation, so that no revision is used twice.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use ring_state::{Command, Entry, MemberState, Reply, State};
use ring_support::files::missing_ok;
use ring_types::{ClusterId, MemberId, RequestId, Revision, Timestamp};

use crate::disk::Disk;
use crate::disk::failure::Failure;
use crate::disk::identity::{DataDir, storage_error as disk_error};
use crate::history::abstention;
use crate::raft::types::{LogId, Membership, Peer, StoredMembership, Vote, log_id, node_id};
use crate::upgrade::files::remove_folder;
use crate::upgrade::stored::{self, StoredData};
use crate::{Backup, Cipher, Identity, StoreConfig, StoreError};

/// Gap between the last known index and the first one of the new incarnation.
const INDEX_GAP: u64 = 1_000_000_000;

/// The store of a stopped member, with all its data.
pub struct OfflineStore {
    dir: DataDir,
    owner: Identity,
    last: LogId,
    term: u64,
    membership: StoredMembership,
    /// The state after all entries of the log.
    pub state: State,
}

impl OfflineStore {
    /// Reads the store of a stopped member. It migrates data of an older format, without changing the directory.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if the member is running, and all errors of opening a store.
    pub fn open(data_dir: &Path, cipher: &Cipher, cluster: ClusterId, member: MemberId) -> Result<Self, StoreError> {
        let dir = DataDir::lock(data_dir, cipher)?;
        let owner = dir.claim(cluster, member)?;
        let (dir, data) = stored::read(dir, owner)?;
        let empty = || StoreError::Damaged { path: data_dir.to_owned(), cause: "the log is empty".to_owned() };
        let StoredData { state, last, term, membership } = data.ok_or_else(empty)?;
        Ok(Self { dir, owner, last, term, membership, state })
    }

    /// Term and index of the last log entry.
    pub fn last(&self) -> (u64, u64) {
        (self.last.leader_id.term, self.last.index)
    }

    /// Begins a new incarnation with `commands` as its first log entries. This member is the only one, unless these keep the
    /// others, which then take its state.
    ///
    /// # Errors
    /// [`StoreError::Bootstrap`] if a command is rejected. Nothing has changed then.
    pub fn reinitialize(self, name: &str, address: &str, commands: Vec<Command>, at: Timestamp) -> Result<(), StoreError> {
        let begun = InitialState::new(self.state, self.last, commands, at)?;
        // The snapshots belong to the previous incarnation. The rows do not need them if the process ends here.
        let snapshots = self.dir.snapshots();
        missing_ok(fs::remove_dir_all(&snapshots)).map_err(|e| disk_error("remove", &snapshots, &e))?;
        abstention::cancel(self.dir.root())?;
        let peer = Peer { name: name.to_owned(), address: address.to_owned() };
        let has_others = begun.state.members().any(|one| one.id != self.owner.member && one.state != MemberState::Removed);
        let membership = if has_others {
            without_removed(self.membership.membership(), &begun.state)?
        } else {
            alone(self.owner.member, peer)?
        };
        let disk = Disk::open(self.dir, Failure::new())?;
        begun.write(&disk, self.term, self.owner.member, membership)?;
        // The rows name their format, so after a crash here the next start only upgrades the directory.
        remove_folder(disk.dir().root())?;
        disk.dir().set_current_format(self.owner)
    }
}

/// Creates a cluster with one member from a backup, in an empty directory. `commands` are the first log entries.
///
/// After an interruption, the next call starts again.
///
/// # Errors
/// [`StoreError::NotEmpty`], [`StoreError::Bootstrap`] if a command is rejected, and all errors of writing to the directory.
pub fn restore_backup(config: &StoreConfig, backup: Backup, commands: Vec<Command>, at: Timestamp) -> Result<(), StoreError> {
    let dir = DataDir::lock(&config.data_dir, &config.cipher)?;
    dir.begin_cluster(config.cluster, config.member)?;
    let begun = InitialState::new(backup.state, backup.last, commands, at)?;
    let disk = Disk::open(dir, Failure::new())?;
    let peer = Peer { name: config.name.clone(), address: config.address.clone() };
    begun.write(&disk, 0, config.member, alone(config.member, peer)?)?;
    DataDir::finish_cluster(&config.data_dir)
}

fn without_removed(membership: &Membership, state: &State) -> Result<Membership, StoreError> {
    let kept: BTreeSet<_> = state.members().filter(|one| one.state != MemberState::Removed).map(|one| node_id(one.id)).collect();
    let voters = membership.get_joint_config().iter().map(|voters| voters & &kept).collect();
    let nodes = membership.nodes().filter(|(id, _)| kept.contains(id)).map(|(id, peer)| (*id, peer.clone()));
    Membership::new(voters, nodes.collect::<BTreeMap<_, _>>()).map_err(|e| StoreError::Bootstrap { cause: e.to_string() })
}

fn alone(me: MemberId, peer: Peer) -> Result<Membership, StoreError> {
    let membership = Membership::new(vec![BTreeSet::from([node_id(me)])], BTreeMap::from([(node_id(me), peer)]));
    membership.map_err(|e| StoreError::Bootstrap { cause: e.to_string() })
}

/// The first state of a new incarnation.
struct InitialState {
    state: State,
    term: u64,
    index: u64,
}

impl InitialState {
    fn new(mut state: State, last: LogId, commands: Vec<Command>, at: Timestamp) -> Result<Self, StoreError> {
        // A copy that is restored a second time has to pass the indexes of its first restore too.
        let skipped = commands.iter().find_map(|command| match command.without_audit() {
            Command::BeginGeneration(new) => new.generation.number().checked_sub(state.incarnation().number()),
            _ => None,
        });
        let mut index = last.index.max(state.revision().0) + INDEX_GAP * skipped.unwrap_or(1);
        for command in commands {
            index += 1;
            let entry = Entry { at, request: RequestId::NONE, command };
            if let Reply::Refused(refusal) = state.apply(Revision(index), &entry).reply {
                return Err(StoreError::Bootstrap { cause: refusal.to_string() });
            }
        }
        Ok(Self { state, term: last.leader_id.term, index })
    }

    /// Writes all data in one batch.
    fn write(self, disk: &Disk, term: u64, me: MemberId, membership: Membership) -> Result<(), StoreError> {
        let term = term.max(self.term) + 1;
        let (me, last) = (node_id(me), log_id(term, self.index));
        disk.replace_all(&self.state, &last, &StoredMembership::new(Some(last), membership), &Vote::new(term, me))
    }
}
